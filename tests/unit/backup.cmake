kedge_test(unit_store_backup SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_store_backup.c ${CMAKE_CURRENT_LIST_DIR}/store_help.c
  LINK kedge_store)
