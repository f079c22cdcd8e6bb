kedge_library(identity SOURCES
  cache.c
  identity.c
  run.c
  ticket.c
  LINK kedge_auth kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/ldap.c worker/oidc.c)
target_link_libraries(kedge_features_api PUBLIC kedge_identity)
target_sources(kedge_cli PRIVATE cli/grant.c cli/login.c cli/login_manage.c cli/login_server.c cli/user.c)
target_sources(kedge_id_token PRIVATE worker/id_token.c)
target_sources(kedge_worker PRIVATE worker/oidc_protocol.c)

add_subdirectory(auth)
