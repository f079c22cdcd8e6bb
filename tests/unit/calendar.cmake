kedge_test(unit_calendar SOURCES unit/test_calendar.c LINK kedge_base)
