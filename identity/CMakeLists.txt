kedge_library(identity SOURCES
  identity.c
  LINK kedge_auth kedge_resource)
