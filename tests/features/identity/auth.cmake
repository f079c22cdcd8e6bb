kedge_test(unit_auth SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_auth.c LINK kedge_auth)
