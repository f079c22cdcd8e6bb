pkg_check_modules(PNG REQUIRED IMPORTED_TARGET libpng>=1.6)
kedge_library(cli_apply SOURCES objects/apply_check.c arguments/size.c LINK kedge_resource_files PkgConfig::ZLIB)
kedge_library(cli SOURCES
  commands.c feature.c main.c
  arguments/aliases.c arguments/deadline.c arguments/each.c arguments/field_options.c arguments/input.c
  arguments/labels.c arguments/options.c arguments/prompt.c
  client/ask.c client/context.c client/context_store.c client/follow.c client/local_peer.c client/node_find.c
  client/release.c client/rpc.c client/upload.c client/wait.c
  cluster/cert.c cluster/cert_manage.c cluster/devices.c cluster/drain.c cluster/force.c cluster/init.c cluster/join.c
  cluster/last_replicas.c cluster/node_files.c cluster/node_reset.c cluster/node_stop.c cluster/placement.c
  cluster/power.c cluster/recover.c cluster/remove.c cluster/service.c cluster/witness.c
  objects/apply.c objects/apply_files.c objects/apply_health.c objects/apply_print.c objects/change.c objects/dry_run.c
  objects/edit.c objects/events.c objects/get.c objects/job.c objects/kinds.c objects/merge.c objects/network.c
  objects/project.c objects/set.c objects/show.c
  output/confirm.c output/csv.c output/details.c output/explain.c output/help.c output/manual.c output/markdown.c
  output/result_columns.c output/result_table.c output/times.c output/transfer.c output/wording.c
  vms/cdrom.c vms/console.c vms/create.c vms/exec.c vms/exec_repair.c vms/exec_session.c vms/guest_files.c vms/inside.c
  vms/logs.c vms/password.c vms/move.c vms/screen.c vms/screenshot.c vms/shutdown.c vms/ssh.c vms/vm_items.c
  volumes/convert_image.c volumes/download.c volumes/erasure.c volumes/image.c volumes/source.c volumes/volume.c
  LINK kedge_cli_apply kedge_convert_disk kedge_http kedge_net kedge_proto PkgConfig::JSON PkgConfig::PNG)
kedge_program(kedge SOURCES convert_exec.c LINK kedge_cli)
install(TARGETS kedge)

# The same command line, with import, export and support-bundle.
kedge_program(kedge-convert SOURCES
  client/disk_stream.c
  cluster/support.c
  imports/export.c imports/import.c imports/import_backup.c imports/import_cleanup.c imports/import_disks.c
  imports/import_files.c imports/import_firmware.c imports/import_plan.c imports/import_source.c imports/import_volume.c
  imports/import_choices.c imports/import_node.c imports/import_replicas.c imports/import_warm.c
  imports/export_machine.c imports/import_settings.c
  LINK kedge_cli kedge_convert kedge_support kedge_volume_record)
kedge_install_beside(kedge-convert)
file(RELATIVE_PATH helper_directory ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBEXECDIR}/kedge)
target_compile_definitions(kedge PRIVATE KEDGE_HELPER_DIRECTORY="${helper_directory}")
add_dependencies(kedge kedge-convert)

# Generated from the tables of commands and options.
add_custom_command(OUTPUT kedge.1 kedge.bash _kedge
  COMMAND kedge manual > kedge.1
  COMMAND kedge completion zsh > _kedge
  COMMAND kedge completion > kedge.bash DEPENDS kedge VERBATIM)
add_custom_target(kedge-manual ALL DEPENDS kedge.1 kedge.bash _kedge)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/kedge.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/kedge.bash
  DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME kedge)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/_kedge DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)

add_subdirectory(convert)
add_subdirectory(support)
