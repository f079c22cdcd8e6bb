kedge_library(scans SOURCES protocol.c LINK kedge_policy)
target_link_libraries(kedge_features_api PUBLIC kedge_scans PkgConfig::JSON)
target_link_libraries(kedge_features_worker PUBLIC kedge_scans)
