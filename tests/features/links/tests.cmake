kedge_test(unit_path_choice SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_path_choice.c LINK kedge_links)
