kedge_library(reach SOURCES diagnosis.c names.c steps_nic.c steps_path.c wire.c LINK kedge_lan resolv)
target_link_libraries(kedge_features_api PUBLIC kedge_reach)
