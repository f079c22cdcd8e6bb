kedge_library(backup SOURCES
  builtin/clone.c
  builtin/copies.c
  builtin/erase.c
  builtin/links.c
  builtin/upkeep.c
  caches.c
  catalog.c
  conflicts.c
  definition.c
  destroy.c
  drill.c
  encrypted.c
  export.c
  job.c
  operation.c
  plan.c
  points.c
  probe.c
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

target_link_libraries(kedge_features_api PUBLIC kedge_backup)

add_subdirectory(repository)
