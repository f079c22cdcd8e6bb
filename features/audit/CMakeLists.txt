kedge_library(audit_files SOURCES check.c copy.c entry.c search.c segment.c writer.c LINK kedge_net kedge_proto)
kedge_library(audit SOURCES audit.c followers.c forward.c gather.c record.c serve.c
  LINK kedge_audit_files kedge_job kedge_resource)

target_link_libraries(kedge_features_api PUBLIC kedge_audit)

kedge_library(audit_worker_protocol SOURCES worker_protocol.c LINK kedge_proto)
target_link_libraries(kedge_audit PUBLIC kedge_audit_worker_protocol)
target_link_libraries(kedge_features_worker PUBLIC kedge_audit_worker_protocol)
