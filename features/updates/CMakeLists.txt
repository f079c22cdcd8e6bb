install(PROGRAMS kedge-host.sh DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/kedge RENAME kedge-host)
install(PROGRAMS kedge-update.sh DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/kedge RENAME kedge-update)
