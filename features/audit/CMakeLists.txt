kedge_library(audit_files SOURCES check.c copy.c entry.c search.c segment.c writer.c LINK kedge_net kedge_proto)
kedge_library(audit SOURCES audit.c followers.c forward.c gather.c record.c serve.c
  LINK kedge_audit_files kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/syslog.c)
target_link_libraries(kedge_features_api PUBLIC kedge_audit)
target_sources(kedge_cli PRIVATE cli/audit.c)
