kedge_test(unit_packages SOURCES unit/test_packages.c LINK kedge_policy)
