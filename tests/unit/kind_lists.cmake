kedge_test(unit_kind_lists SOURCES unit/test_kind_lists.c unit/store_help.c LINK kedge_api kedge_resource_files)
