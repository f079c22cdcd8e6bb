kedge_test(unit_audit SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_audit.c LINK kedge_audit_files)
