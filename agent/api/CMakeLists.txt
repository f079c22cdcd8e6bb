file(GLOB kinds CONFIGURE_DEPENDS kinds/*.c)
kedge_library(api SOURCES
  ${kinds} feature.c kinds.c
  alerts/alert_codes.c alerts/alerts.c alerts/clocks.c alerts/defects.c alerts/findings.c alerts/job_alerts.c
  alerts/level_alerts.c alerts/no_quorum.c
  alerts/outdated.c alerts/placement_alerts.c alerts/routine.c alerts/silences.c alerts/space.c alerts/trouble_list.c alerts/troubles.c
  alerts/troubles_view.c
  apply/apply.c apply/apply_container.c apply/apply_encrypted.c apply/apply_files.c apply/apply_guest.c
  apply/apply_image.c apply/apply_leftovers.c apply/apply_networks.c apply/apply_place.c apply/apply_platform.c apply/apply_pool.c
  apply/apply_primary.c apply/apply_project.c apply/apply_read.c apply/apply_request.c apply/apply_result.c apply/apply_spec.c
  apply/apply_taken.c apply/apply_trial.c apply/apply_volume.c apply/apply_wanted.c apply/apply_warnings.c apply/changed_fields.c
  apply/apply_serial.c vms/rescue.c
  apply/apply_successor.c apply/changed_values.c
  apply/declared_volumes.c apply/nic_addresses.c apply/nic_index.c apply/replaced_nics.c apply/spec.c apply/static_address.c
  cluster/certs.c cluster/certs_view.c cluster/departure.c cluster/drain.c cluster/join.c cluster/methods_force.c cluster/methods_join.c
  cluster/methods_leave.c cluster/methods_node.c cluster/methods_recover.c cluster/methods_token.c
  cluster/node_references.c cluster/power.c cluster/power_update.c cluster/removals.c cluster/witness.c
  objects/controller.c objects/effects.c objects/events.c objects/jobs.c objects/list_cache.c objects/member_status.c
  objects/observations.c objects/readiness.c objects/resource_change.c objects/resource_read.c objects/views.c
  objects/views_image.c objects/views_node.c objects/views_volume.c objects/vm_nics.c
  requests/authorize.c requests/ctl.c requests/ctl_conn.c requests/ctl_files.c requests/ctl_handover.c
  requests/ctl_peer.c requests/ctl_response.c requests/ctl_submit.c requests/ctl_work.c requests/disk_stream.c
  requests/dry_run.c requests/method_check.c requests/method_table.c requests/methods.c requests/params.c
  requests/principal.c requests/results.c requests/scope.c
  standby/checks.c standby/checks_files.c standby/promise.c standby/routers.c
  vms/attachments.c vms/firewall.c vms/health_check.c vms/holds.c vms/home.c vms/hotplug.c vms/pause.c vms/system_disk.c vms/macs.c vms/migration.c vms/network_view.c vms/networks.c vms/nic_options.c
  vms/passthrough.c vms/placement.c vms/placement_admission.c vms/platform.c vms/qos.c vms/restart.c vms/screen.c
  vms/shutdown.c vms/site_zone.c vms/start_stamp.c vms/subnets.c
  LINK kedge_devices kedge_image kedge_job kedge_migration kedge_pki kedge_power kedge_resource)
