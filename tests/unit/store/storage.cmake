kedge_test(unit_storage SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_storage.c LINK kedge_store)
kedge_test(unit_storage_convert SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_storage_convert.c
  ${CMAKE_SOURCE_DIR}/agent/storage.c LINK kedge_consensus)
kedge_test(unit_data_file SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_data_file.c LINK kedge_storage)
