kedge_test(unit_names SOURCES unit/test_names.c LINK kedge_host kedge_lan kedge_proto)
