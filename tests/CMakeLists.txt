# Optimizing a test program takes longer than running it. The simulators set their own level.
string(APPEND CMAKE_C_FLAGS_RELEASE " -O0 -g1")
kedge_test_objects(store_help SOURCES unit/store/store_help.c LINK kedge_store)
kedge_test_objects(pki_help SOURCES unit/net/pki_help.c LINK kedge_net)
kedge_test_objects(lan_help SOURCES unit/net/lan_fixture.c LINK kedge_lan)
file(GLOB parts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/*/*.cmake ${CMAKE_CURRENT_SOURCE_DIR}/features/*/*.cmake)
foreach(part ${parts})
  include(${part})
endforeach()
# Those that wait longest begin first: several run at a time.
set_tests_properties(unit_engine_damage unit_lan_places unit_hypervisor unit_engine_link unit_engine_pair
  PROPERTIES COST 100)
add_subdirectory(example)
add_subdirectory(reference)
add_subdirectory(sim)
add_subdirectory(volume_sim)
if(KEDGE_FUZZ)
  add_subdirectory(fuzz)
endif()
