kedge_library(policy SOURCES defaults.c packages.c policy.c LINK kedge_resource)

target_link_libraries(kedge_features_api PUBLIC kedge_policy)
target_sources(kedge_cli PRIVATE cli/compliance.c cli/compliance_print.c cli/vulnerabilities.c)
