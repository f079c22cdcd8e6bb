kedge_library(backup SOURCES
  anomaly.c
  caches.c
  catalog.c
  configuration_points.c
  conflicts.c
  definition.c
  definition_restore.c
  destroy.c
  drill.c
  drill_stack.c
  duties.c
  encrypted.c
  expiry.c
  export.c
  freezing.c
  browse/results.c
  browse/session.c
  hardware.c
  job.c
  keep.c
  liveness.c
  needs.c
  opened_point.c
  operation.c
  partial.c
  pause.c
  placement.c
  plan.c
  point_disks.c
  point_list.c
  prune_turns.c
  points.c
  probe.c
  query.c
  rebuild/archive.c
  rebuild/configuration.c
  rebuild/disks.c
  rebuild/guards.c
  rebuild/job.c
  rebuild/merge.c
  rebuild/newest.c
  rebuild/objects.c
  rebuild/stack.c
  rebuild/survey.c
  records.c
  repository.c
  instant.c
  replace.c
  restore.c
  restore_run.c
  restore_order.c
  rollback.c
  rollback_check.c
  schedule.c
  skipped.c
  skipped_mounts.c
  spec.c
  subject.c
  take.c
  target_copy.c
  target_reset.c
  target_rules.c
  task.c
  LINK kedge_job kedge_repository kedge_resource kedge_storage)
kedge_program(kedge-files SOURCES browse/guestfs.c browse/main.c browse/names.c browse/results.c browse/tree.c
  LINK kedge_proto Threads::Threads ${CMAKE_DL_LIBS})
kedge_install_beside(kedge-files)
add_dependencies(kedge_backup kedge-backup kedge-files)

target_link_libraries(kedge_features_api PUBLIC kedge_backup)

add_subdirectory(repository)
