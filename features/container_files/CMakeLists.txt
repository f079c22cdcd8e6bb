kedge_library(container_files SOURCES seal.c LINK kedge_base kedge_crypto)

target_link_libraries(kedge_features_api PUBLIC kedge_container_files)
