kedge_library(policy SOURCES debsecan.c defaults.c packages.c policy.c versions.c
  LINK kedge_resource PkgConfig::JSON PkgConfig::ZLIB)

target_link_libraries(kedge_features_api PUBLIC kedge_policy)
target_link_libraries(kedge_features_cli PUBLIC kedge_policy)
