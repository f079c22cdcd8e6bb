kedge_library(identity SOURCES
  cache.c
  identity.c
  run.c
  ticket.c
  LINK kedge_auth kedge_job kedge_resource)
