kedge_test(unit_identity SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_identity.c LINK kedge_identity kedge_features_worker)
