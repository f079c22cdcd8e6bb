kedge_program(bench_record SOURCES record.c LINK kedge_volume_record)
kedge_program(bench_card SOURCES card.c LINK kedge_lan)
kedge_program(bench_fleet SOURCES fleet.c LINK kedge_fleet_channel)
kedge_program(bench_placement SOURCES placement.c LINK kedge_node)
kedge_program(bench_forecast SOURCES forecast.c LINK kedge_planning_rules)
kedge_program(bench_index SOURCES index.c LINK kedge_repository_format)
kedge_program(bench_changes SOURCES changes.c LINK kedge_net kedge_proto Threads::Threads)

# A thousand guests on one machine: many.py puts these in the place of libvirt, of the machine's few
# CPUs, and of QEMU.
add_library(bench_hypervisor MODULE many/hypervisor.c)
target_link_libraries(bench_hypervisor PRIVATE kedge_base Threads::Threads)
set_target_properties(bench_hypervisor PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
add_library(bench_machine MODULE many/machine.c)
set_target_properties(bench_machine PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
kedge_program(bench_guest SOURCES many/guest.c)

pkg_check_modules(NBD REQUIRED IMPORTED_TARGET libnbd>=1.14)
add_library(bench_simple_replies MODULE simple_replies.c)
target_link_libraries(bench_simple_replies PRIVATE PkgConfig::NBD ${CMAKE_DL_LIBS})
target_compile_definitions(bench_simple_replies PRIVATE _GNU_SOURCE)
set_target_properties(bench_simple_replies PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

add_library(bench_iterations MODULE iterations.c)
set_target_properties(bench_iterations PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_compile_definitions(bench_iterations PRIVATE _GNU_SOURCE)
