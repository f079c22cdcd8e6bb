# The simulator compiles the decision code once more, with the planted bugs in it.
set(decision_sources)
foreach(f
    base/buf.c base/check.c base/clock.c base/crc32c.c base/err.c base/file.c base/log.c base/name.c base/random.c base/room.c base/text.c base/timing.c
    proto/engine.c proto/error.c proto/json.c proto/member.c proto/message.c proto/pack.c proto/peer.c proto/unpack.c
    store/apply.c store/apply_address.c store/apply_alert.c store/apply_clock.c store/apply_disk.c store/apply_export.c store/apply_image.c store/apply_kept.c store/apply_node.c store/apply_recover.c store/apply_remove.c store/members.c store/apply_seal.c store/apply_spec.c store/apply_vm.c store/apply_volume.c store/command.c store/level.c store/look.c store/query.c
    store/query_image.c store/query_volume.c store/schema.c store/session.c
    store/backup.c store/hotplug.c store/devices.c scheduler/devices.c node/node_devices.c store/restore.c store/apply_resource.c store/resource.c store/resource_builtin.c store/power.c store/sql.c store/store.c store/touched.c store/job.c store/migration.c scheduler/migration.c node/node_migration.c job/leader.c
    consensus/consensus.c consensus/fsm.c consensus/lease_leader.c consensus/lease_node.c consensus/links.c
    consensus/members.c consensus/roles.c consensus/self.c consensus/self_members.c consensus/watch.c consensus/wire.c
    consensus/encrypted.c consensus/witness.c net/cipher.c store/witness.c store/pki.c node/node_timing.c
    store/apply_project.c store/project.c store/platform.c store/site.c store/snapshots.c node/node_power_off.c
    volume/core.c volume/core_clear.c volume/core_copy.c volume/core_disk.c volume/core_flush.c volume/core_grow.c volume/core_guest.c
    volume/core_need.c volume/core_peer.c volume/core_replica.c volume/core_scrub.c volume/stamps.c volume/format.c
    tests/volume_sim/check.c tests/volume_sim/disk.c tests/volume_sim/grow.c tests/volume_sim/guest.c tests/volume_sim/node.c tests/volume_sim/renew.c
    tests/volume_sim/world.c
    scheduler/disks.c scheduler/memory.c scheduler/scheduler.c scheduler/tolerance.c node/node.c node/node_drain.c node/node_instance.c node/node_leader.c node/node_export.c node/node_lease.c node/node_movable.c node/node_networks.c node/node_started.c node/node_status.c node/node_told.c node/node_unsound.c node/node_volume.c node/node_volume_ask.c node/node_voters.c guard/core.c)
  list(APPEND decision_sources ${CMAKE_SOURCE_DIR}/${f})
endforeach()
kedge_program(kedge-sim SOURCES main.c acts.c acts_disks.c asking.c check.c clients.c disks.c engines.c faults.c folders.c guests.c host.c io.c jobs.c late.c links.c migrations.c stories.c witness.c world.c ${decision_sources}
  LINK PkgConfig::RAFT PkgConfig::SQLITE PkgConfig::MSGPACK PkgConfig::UV mbedtls_all)
target_compile_definitions(kedge-sim PRIVATE KEDGE_TEST_BUILD)
target_compile_options(kedge-sim PRIVATE -O2)
