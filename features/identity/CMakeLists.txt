kedge_library(identity SOURCES
  cache.c
  identity.c
  run.c
  ticket.c
  LINK kedge_auth kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/ldap.c worker/oidc.c)
target_sources(kedge_api PRIVATE api/directory.c api/identity.c api/identity_providers.c api/kinds/identity_provider.c
  api/kinds/role_grant.c api/kinds/user.c api/login_exchange.c api/logins.c api/oidc.c api/oidc_login.c
  api/role_grants.c api/user_credentials.c api/users.c)
target_sources(kedge_cli PRIVATE cli/grant.c cli/login.c cli/login_manage.c cli/login_server.c cli/user.c)
target_sources(kedge_id_token PRIVATE worker/id_token.c)
target_sources(kedge_resource PRIVATE kinds/identity_provider.c kinds/role_grant.c kinds/user.c kinds/user_token.c)
target_sources(kedge_worker PRIVATE worker/oidc_protocol.c)

add_subdirectory(auth)
