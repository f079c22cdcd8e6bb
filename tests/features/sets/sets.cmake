kedge_test(unit_sets SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_sets.c LINK kedge_sets kedge_holder)
