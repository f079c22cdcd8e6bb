kedge_test(unit_subnet_move SOURCES unit/base/test_subnet_move.c LINK kedge_base)
