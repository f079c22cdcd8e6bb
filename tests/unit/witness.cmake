kedge_test(unit_witness SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_witness.c ${CMAKE_CURRENT_LIST_DIR}/encrypted_help.c
  LINK kedge_consensus)
