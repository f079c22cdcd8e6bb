kedge_library(backup SOURCES
  builtin/clone.c
  builtin/copies.c
  builtin/erase.c
  builtin/links.c
  builtin/upkeep.c
  caches.c
  definition.c
  destroy.c
  drill.c
  encrypted.c
  export.c
  job.c
  operation.c
  plan.c
  points.c
  repository.c
  restore.c
  runner.c
  site/define.c
  site/job.c
  site/pass.c
  site/runner.c
  site/update.c
  site/view.c
  spec.c
  take.c
  task.c
  LINK kedge_job kedge_repository kedge_resource kedge_storage)
add_dependencies(kedge_backup kedge-backup)

target_sources(kedge_api PRIVATE api/backup_destroy.c api/backup_jobs.c api/backup_reports.c api/backups.c
  api/kinds/backup_policy.c api/kinds/backup_target.c api/kinds/recovery_plan.c api/sites.c api/snapshots.c
  api/volume_unlock.c)
target_sources(kedge_cli PRIVATE cli/backup.c cli/backup_rm.c cli/backup_show.c cli/site.c cli/volume_unlock.c)
target_sources(kedge_resource PRIVATE kinds/backup_policy.c kinds/backup_target.c kinds/recovery_plan.c)

add_subdirectory(repository)
