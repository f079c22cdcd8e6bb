kedge_test(unit_fleet SOURCES unit/test_fleet.c LINK kedge_fleet_rules)
