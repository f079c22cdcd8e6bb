# What decides is compiled into the simulator too, which plants bugs in it.
kedge_library(node SOURCES
  cluster_time.c
  node.c
  node_admission.c
  node_departure.c
  node_devices.c
  node_drain.c
  node_evidence.c
  node_export.c
  node_failures.c
  node_forecast.c
  node_instance.c
  node_interruptions.c
  node_leader.c node_status.c
  node_lease.c
  link_quality.c node_hearing.c node_links.c
  node_migration.c
  node_mirror.c
  node_movable.c
  network_faults.c node_networks.c
  node_own.c
  node_power_off.c
  node_prepared.c
  node_quorum.c node_rehearsals.c node_risks.c node_standbys.c node_view.c
  node_rules.c node_rules_link.c
  node_shutdown.c
  node_slots.c
  node_start_queue.c
  node_started.c
  node_suspects.c
  node_timing.c
  node_told.c
  node_outages.c node_unreliable.c
  node_unsound.c
  node_disks.c node_volume.c
  node_volume_ask.c
  node_volume_doubt.c node_volume_drop.c node_volume_rollback.c
  node_voters.c votes/handover.c votes/notice.c votes/survey.c
  LINK kedge_consensus kedge_resource kedge_scheduler)
