kedge_test(unit_link_quality SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_link_quality.c LINK kedge_node)
kedge_test(unit_pace SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_pace.c LINK kedge_volume)
