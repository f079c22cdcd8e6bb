kedge_test(unit_power SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_power.c LINK kedge_power kedge_watchdog_core)
kedge_program(watchdog_node SOURCES ${CMAKE_CURRENT_LIST_DIR}/watchdog_node.c LINK kedge_base)
kedge_test(unit_power_deadline SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_power_deadline.c LINK kedge_power kedge_resource)
kedge_test(unit_holds SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_holds.c LINK kedge_scheduler)
