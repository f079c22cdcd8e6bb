pkg_check_modules(PNG REQUIRED IMPORTED_TARGET libpng>=1.6)
kedge_library(cli_apply SOURCES apply_check.c size.c LINK kedge_resource_files PkgConfig::ZLIB)
kedge_library(cli SOURCES apply.c apply_files.c apply_print.c ask.c cert.c change.c console.c context.c create.c drain.c erasure.c exec.c explain.c force.c get.c help.c image.c
  init.c join.c kinds.c labels.c main.c manual.c network.c node_files.c node_find.c placement.c rpc.c
  service.c show.c inside.c source.c ssh.c upload.c volume.c wait.c witness.c
  aliases.c commands.c context_store.c deadline.c details.c download.c job.c edit.c markdown.c node_reset.c node_stop.c set.c
  cdrom.c confirm.c each.c guest_files.c vm_items.c
  events.c exec_repair.c exec_session.c logs.c
  feature.c field_options.c follow.c options.c times.c wording.c
  devices.c
  csv.c dry_run.c input.c shutdown.c
  project.c
  last_replicas.c recover.c remove.c
  convert_image.c transfer.c
  cert_manage.c
  move.c local_peer.c power.c screen.c screenshot.c
  LINK kedge_cli_apply kedge_convert_disk kedge_http kedge_net kedge_proto PkgConfig::JSON PkgConfig::PNG)
kedge_program(kedge SOURCES convert_exec.c LINK kedge_cli)
install(TARGETS kedge)

# The same command line, with import, export and support-bundle.
kedge_program(kedge-convert SOURCES disk_stream.c export.c import.c import_files.c import_plan.c import_source.c import_volume.c
  import_backup.c import_cleanup.c import_disks.c import_firmware.c import_warm.c support.c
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
