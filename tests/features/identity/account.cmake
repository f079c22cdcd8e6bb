kedge_test(unit_account SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_account.c LINK kedge_identity kedge_features_kinds)
