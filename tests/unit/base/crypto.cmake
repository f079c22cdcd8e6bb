kedge_test(unit_crypto SOURCES unit/base/test_crypto.c LINK kedge_container_files kedge_net kedge_unlock kedge_features_kinds)
