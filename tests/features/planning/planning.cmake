kedge_test(unit_trend SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_trend.c LINK kedge_planning_rules)
kedge_test(unit_ledger SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_ledger.c LINK kedge_metrics)
