kedge_test(unit_inside SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_sample.c LINK kedge_inside)
