kedge_library(outages SOURCES watch.c LINK kedge_base)
target_link_libraries(kedge_features_api PUBLIC kedge_outages)
