file(GLOB kinds CONFIGURE_DEPENDS kinds/*.c)
kedge_library(api SOURCES ${kinds}
  alert_codes.c
  alerts.c
  apply.c
  apply_container.c
  apply_encrypted.c
  apply_files.c
  apply_guest.c
  apply_networks.c
  apply_place.c
  apply_platform.c
  apply_pool.c
  apply_project.c
  apply_read.c
  apply_request.c
  apply_spec.c
  apply_taken.c
  apply_trial.c
  apply_volume.c
  apply_warnings.c
  attachments.c
  authorize.c
  certs.c
  certs_view.c
  changed_fields.c
  controller.c
  ctl.c
  ctl_conn.c
  ctl_files.c
  ctl_handover.c
  ctl_peer.c
  ctl_response.c
  ctl_submit.c
  ctl_work.c
  declared_volumes.c
  disk_stream.c
  dry_run.c
  events.c
  feature.c
  firewall.c
  health_check.c
  hotplug.c
  job_alerts.c
  jobs.c
  join.c
  kinds.c
  list_cache.c
  member_status.c
  method_check.c
  method_table.c
  methods.c
  methods_force.c
  methods_join.c
  methods_leave.c
  node_references.c
  methods_node.c
  methods_recover.c
  methods_token.c
  migration.c
  networks.c
  nic_index.c nic_options.c
  params.c
  passthrough.c
  placement.c placement_admission.c placement_alerts.c
  platform.c
  power.c power_update.c
  principal.c
  qos.c
  resource_change.c
  resource_read.c
  restart.c effects.c readiness.c start_stamp.c
  routine.c
  scope.c
  screen.c
  shutdown.c
  silences.c
  spec.c
  static_address.c
  trouble_list.c
  troubles.c defects.c
  findings.c
  views.c
  views_image.c
  vm_nics.c
  views_volume.c
  witness.c
  LINK kedge_devices kedge_image kedge_job kedge_migration kedge_pki kedge_power kedge_resource)
