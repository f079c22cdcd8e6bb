kedge_test(unit_reach SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_reach.c ${CMAKE_CURRENT_LIST_DIR}/stage.c ${lan_help} LINK kedge_reach)
