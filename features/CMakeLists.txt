# A feature may use only those above it.
set(KEDGE_FEATURES
  metrics
  disks
  links
  subnets
  slow_parts
  outages
  rehearsals
  planning
  incidents
  guest_metrics
  maintenance
  backup
  snapshots
  second_site
  isolation
  audit
  identity
  encryption
  notification
  silences
  policy
  scans
  load_balancers
  guest_filter
  reach
  patching
  containers
  container_files
  downloads
  builds
  selftest
  sets
  updates
  hosts
  sleep
  fleet
  assessment
  gitops
  schedules
  expiry
  rename
  undelete
  templates
  installer
  summary
  azure
  compose
  web
)

kedge_feature_part(kinds kedge_resource kinds "struct kind_row" proto/resource/kinds.h)
kedge_feature_part(files kedge_resource_files files "struct document_rule" proto/resource/document.h)
kedge_feature_part(api kedge_api feature "struct feature" agent/api/feature.h)
kedge_feature_part(cli kedge_cli cli "struct cli_feature" cli/feature.h)
kedge_feature_part(worker kedge_worker_tasks tasks "struct worker_task" agent/worker/task.h)

foreach(feature ${KEDGE_FEATURES})
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${feature}/CMakeLists.txt)
    add_subdirectory(${feature})
  endif()
endforeach()
