kedge_library(backup SOURCES
  anomaly.c
  builtin/clone.c
  builtin/copies.c
  builtin/erase.c
  builtin/former.c
  builtin/links.c
  builtin/quota.c
  builtin/scrub.c
  builtin/shadows.c
  builtin/upkeep.c
  caches.c
  catalog.c
  conflicts.c
  definition.c
  destroy.c
  drill.c
  drill_stack.c
  encrypted.c
  expiry.c
  export.c
  browse/session.c
  hardware.c
  job.c
  liveness.c
  opened_point.c
  operation.c
  plan.c
  points.c
  probe.c
  rebuild/configuration.c
  rebuild/disks.c
  rebuild/guards.c
  rebuild/job.c
  rebuild/merge.c
  rebuild/objects.c
  rebuild/stack.c
  rebuild/survey.c
  repository.c
  instant.c
  restore.c
  restore_run.c
  restore_order.c
  rollback_check.c
  runner.c
  site/carrier.c
  site/carry.c
  site/channel.c
  site/channel_reader.c
  site/channel_writer.c
  site/define.c
  site/disks.c
  site/dormant.c
  site/fate.c
  site/follow.c
  site/health.c
  site/heartbeat.c
  site/job.c
  site/lag.c
  site/move.c
  site/names.c
  site/nics.c
  site/outlook.c
  site/pass.c
  site/runner.c
  site/selection.c
  site/sender.c
  site/senders.c
  site/stall.c
  site/test_snapshot.c
  site/translate.c
  site/update.c
  site/view.c
  skipped.c
  skipped_mounts.c
  spec.c
  subject.c
  take.c
  task.c
  LINK kedge_job kedge_repository kedge_resource kedge_storage)
kedge_program(kedge-files SOURCES browse/guestfs.c browse/main.c browse/names.c browse/tree.c
  LINK kedge_proto Threads::Threads ${CMAKE_DL_LIBS})
kedge_install_beside(kedge-files)
add_dependencies(kedge_backup kedge-backup kedge-files)

target_link_libraries(kedge_features_api PUBLIC kedge_backup)

add_subdirectory(repository)
