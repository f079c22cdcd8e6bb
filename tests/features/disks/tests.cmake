kedge_program(list-disks SOURCES ${CMAKE_CURRENT_LIST_DIR}/list_disks.c LINK kedge_disks)
