kedge_test(unit_interruptions SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_interruptions.c LINK kedge_store)
kedge_test(unit_guest_state SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_guest_state.c LINK kedge_store)
