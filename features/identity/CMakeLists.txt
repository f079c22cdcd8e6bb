kedge_library(identity SOURCES
  account.c
  cache.c
  identity.c
  names.c
  run.c
  ticket.c
  totp.c
  LINK kedge_auth kedge_crypto kedge_job kedge_resource)

pkg_check_modules(QRENCODE REQUIRED IMPORTED_TARGET GLOBAL libqrencode)
target_link_libraries(kedge_features_api PUBLIC kedge_identity PkgConfig::QRENCODE)

add_subdirectory(auth)

kedge_library(identity_worker_protocol SOURCES worker_protocol.c LINK kedge_proto)
target_link_libraries(kedge_identity PUBLIC kedge_identity_worker_protocol)
pkg_check_modules(IDENTITY_WORKER REQUIRED IMPORTED_TARGET GLOBAL jose>=11 ldap>=2.5)
target_link_libraries(kedge_features_worker PUBLIC kedge_identity_worker_protocol PkgConfig::IDENTITY_WORKER)
