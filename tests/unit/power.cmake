kedge_test(unit_power SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_power.c LINK kedge_power kedge_watchdog_core)
kedge_program(watchdog_node SOURCES ${CMAKE_CURRENT_LIST_DIR}/watchdog_node.c LINK kedge_base)
