kedge_program(list-disks SOURCES ${CMAKE_CURRENT_LIST_DIR}/list_disks.c LINK kedge_disks)
kedge_test(unit_smart SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_smart.c LINK kedge_disks)
