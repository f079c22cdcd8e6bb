# The simulator compiles the files with planted bugs once more. The others come from the libraries.
set(planted_sources
  consensus/election.c consensus/lease_leader.c consensus/lease_node.c consensus/self.c consensus/unstored.c agent/guard/core.c
  agent/node/node.c agent/node/node_instance.c agent/node/node_leader.c agent/node/node_migration.c agent/node/node_movable.c agent/node/node_prepared.c agent/node/node_started.c
  agent/node/node_failures.c agent/node/node_hearing.c agent/node/node_interruptions.c agent/node/node_start_queue.c
  agent/node/node_outages.c agent/node/node_timing.c agent/scheduler/disks.c agent/service/core_end.c agent/service/service_end.c
  agent/node/votes/handover.c agent/node/votes/notice.c store/volumes/apply_kept.c store/vms/apply_vm.c store/objects/job.c)
list(TRANSFORM planted_sources PREPEND ${CMAKE_SOURCE_DIR}/)
add_library(kedge_planted OBJECT ${planted_sources})
target_link_libraries(kedge_planted PUBLIC kedge_flags kedge_simulated_volume kedge_job kedge_node kedge_volume)
foreach(program kedge-sim kedge-voters-sim)
  kedge_program(${program} SOURCES main.c acts.c acts_disks.c asking.c broken.c check.c clients.c departures.c disks.c end_states.c engines.c faults.c folders.c guests.c host.c io.c jobs.c late.c links.c migrations.c outages.c pools.c sequences.c services.c sick.c slow_syncs.c stories.c witness.c world.c
    LINK kedge_planted kedge_simulated_volume)
endforeach()
target_compile_definitions(kedge-voters-sim PRIVATE SIM_NODES=5)
