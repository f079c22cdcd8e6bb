kedge_library(disks SOURCES devices.c smart.c LINK kedge_base)
target_link_libraries(kedge_features_api PUBLIC kedge_disks)
install(PROGRAMS kedge-smart.sh DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/kedge RENAME kedge-smart)
