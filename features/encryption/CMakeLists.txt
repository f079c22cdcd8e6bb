# The part that the CLI needs too.
kedge_library(unlock SOURCES recovery.c seal.c unlock_file.c LINK kedge_resource kedge_storage mbedtls_all)
kedge_library(encryption SOURCES encryption.c opener.c plan.c report.c slot.c wrap.c
  LINK kedge_unlock kedge_keys kedge_store PkgConfig::UV Threads::Threads)

target_sources(kedge_api PRIVATE api/encryption.c api/encryption_view.c api/key_test.c api/kinds/encryption_policy.c
  api/kinds/key_provider.c api/vault_secrets.c)
target_sources(kedge_cli PRIVATE cli/encryption.c cli/encryption_local.c cli/key_provider.c)
target_sources(kedge_resource PRIVATE kinds/encryption_policy.c kinds/key_provider.c)
target_sources(kedged PRIVATE agent/encryption.c agent/locked.c)

add_subdirectory(keys)
