kedge_test(unit_rehearsals SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_rehearsals.c ${store_help} LINK kedge_node)
target_link_options(unit_rehearsals PRIVATE -Wl,--wrap=consensus_view)
