kedge_library(inside SOURCES sample.c LINK kedge_proto PkgConfig::JSON)
target_link_libraries(kedge_features_api PUBLIC kedge_inside)
