kedge_test(unit_fleet SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_fleet.c LINK kedge_fleet_rules)
kedge_test(unit_fleet_texts SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_texts.c LINK kedge_fleet_rules)
