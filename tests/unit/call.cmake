kedge_test(unit_call SOURCES unit/test_call.c LINK kedge_proto)
