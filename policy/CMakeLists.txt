kedge_library(policy SOURCES defaults.c packages.c policy.c LINK kedge_resource)
