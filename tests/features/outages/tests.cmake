kedge_test(unit_outages SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_rules.c LINK kedge_outages kedge_scheduler kedge_store)
