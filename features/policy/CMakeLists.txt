kedge_library(policy SOURCES defaults.c packages.c policy.c LINK kedge_resource)

target_sources(kedge_api PRIVATE api/compliance.c api/kinds/policy.c api/packages.c api/policies.c)
target_sources(kedge_cli PRIVATE cli/compliance.c cli/compliance_print.c cli/vulnerabilities.c)
target_sources(kedge_resource PRIVATE kinds/condition.c kinds/policy.c)
