kedge_library(audit_files SOURCES check.c copy.c entry.c search.c segment.c writer.c LINK kedge_net kedge_proto)
kedge_library(audit SOURCES audit.c followers.c forward.c gather.c record.c serve.c
  LINK kedge_audit_files kedge_auth kedge_job kedge_resource)
