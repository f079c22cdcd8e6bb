kedge_test(unit_config SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_config.c ${CMAKE_SOURCE_DIR}/agent/config.c
  LINK kedge_net PkgConfig::INIH)
kedge_test(unit_yaml SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_yaml.c LINK kedge_cli_apply)
kedge_test(unit_resource SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_resource.c LINK kedge_cli_apply)
target_compile_definitions(unit_resource PRIVATE PAGE="${CMAKE_SOURCE_DIR}/docs/reference/resources.md")
kedge_test(unit_note SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_note.c LINK kedge_resource_files)
kedge_test(unit_result SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_result.c LINK kedge_proto m)
kedge_test(unit_restart SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_restart.c ${CMAKE_SOURCE_DIR}/agent/api/vms/restart.c
  LINK kedge_store kedge_resource)
kedge_test(unit_first_release SOURCES unit/store/test_first_release.c LINK kedge_store PkgConfig::ZLIB)
target_compile_definitions(unit_first_release PRIVATE FOLDER="${CMAKE_SOURCE_DIR}/tests/releases/e93ec8a")
