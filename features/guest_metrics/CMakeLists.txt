kedge_library(guest_metrics SOURCES sample.c LINK kedge_proto PkgConfig::JSON)
target_link_libraries(kedge_features_api PUBLIC kedge_guest_metrics)
