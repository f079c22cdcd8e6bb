kedge_library(second_site SOURCES
  channel.c
  channel_reader.c
  channel_writer.c
  config_watch.c
  define.c
  disks.c
  dormant.c
  failover_preview.c
  follow.c
  handshake.c
  health.c
  heartbeat.c
  job.c
  lag.c
  move.c
  names.c
  nics.c
  object_sync.c
  peer_state.c
  runner.c
  selection.c
  sender.c
  senders.c
  stall.c
  standby_sync.c
  takeover.c
  test_snapshot.c
  translate.c
  update.c
  view.c
  LINK kedge_snapshots)

target_link_libraries(kedge_features_api PUBLIC kedge_second_site)
