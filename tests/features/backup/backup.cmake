kedge_test(unit_store_backup SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_store_backup.c ${store_help}
  LINK kedge_store)
kedge_test(unit_store_former SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_store_former.c ${store_help}
  LINK kedge_store)
kedge_test(unit_backup SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_backup.c LINK kedge_backup)
kedge_test(unit_anomaly SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_anomaly.c LINK kedge_backup)
kedge_test(unit_index_file SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_index_file.c LINK kedge_repository_format)
kedge_test(unit_backup_records SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_records.c
  ${CMAKE_SOURCE_DIR}/features/backup/records.c
  LINK kedge_store)
