kedge_test(unit_hypervisor SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_hypervisor.c ${CMAKE_CURRENT_LIST_DIR}/guest_help.c
  LINK kedge_hypervisor_parts)
target_compile_definitions(unit_hypervisor PRIVATE GUEST_FOLDER="${CMAKE_SOURCE_DIR}/build/guest"
  BIOS_GUEST_FOLDER="${CMAKE_SOURCE_DIR}/build/bios-guest")
kedge_test(unit_domain_xml SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_domain_xml.c LINK kedge_hypervisor_parts)
kedge_test(unit_group_acl SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_group_acl.c ${CMAKE_SOURCE_DIR}/hypervisor/group_acl.c)
