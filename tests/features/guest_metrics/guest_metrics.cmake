kedge_test(unit_guest_metrics SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_sample.c LINK kedge_guest_metrics)
