kedge_library(audit_files SOURCES check.c copy.c entry.c search.c segment.c writer.c LINK kedge_net kedge_proto)
kedge_library(audit SOURCES audit.c followers.c forward.c gather.c record.c serve.c
  LINK kedge_audit_files kedge_auth kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/syslog.c)
target_sources(kedge_api PRIVATE api/audit.c api/audit_hooks.c api/kinds/audit_target.c)
target_sources(kedge_cli PRIVATE cli/audit.c)
target_sources(kedge_resource PRIVATE kinds/audit_target.c)
target_sources(kedged PRIVATE agent/audit.c)
