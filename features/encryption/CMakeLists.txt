# The part that the CLI needs too.
kedge_library(unlock SOURCES recovery.c seal.c unlock_file.c LINK kedge_resource kedge_storage kedge_crypto)
kedge_library(encryption SOURCES encryption.c opener.c plan.c readable.c report.c slot.c wrap.c
  LINK kedge_unlock kedge_keys kedge_service PkgConfig::UV Threads::Threads)

target_link_libraries(kedge_features_api PUBLIC kedge_encryption)
target_link_libraries(kedge_features_cli PUBLIC kedge_unlock)

add_subdirectory(keys)
