# The core and the formats decide and encode; the engine is the process around them.
kedge_library(volume SOURCES
  inspect.c
  core/backlog.c core/budget.c core/core.c core/core_active.c core/core_clear.c core/core_cold.c core/core_copy.c
  core/core_disk.c core/core_doubt.c core/core_flush.c core/core_grow.c core/core_guest.c core/core_holes.c
  core/core_need.c core/core_peer.c core/core_repair.c core/core_replica.c core/core_salvage.c core/core_scrub.c
  core/core_shadow.c core/core_watch.c core/fair_queue.c core/pace.c core/window.c
  replica/blocks.c replica/format.c replica/pages.c replica/replica.c replica/replica_create.c replica/replica_grow.c
  replica/replica_move.c replica/replica_origin.c replica/replica_seal.c replica/replica_sums.c replica/replica_write.c
  replica/stamps.c replica/sums.c replica/sums_cache.c replica/sums_file.c
  views/shadow.c
  LINK kedge_base PkgConfig::XXHASH Threads::Threads)
kedge_library(volume_nbd SOURCES
  nbd/nbd.c nbd/nbd_command.c nbd/nbd_conn.c nbd/nbd_op.c nbd/nbd_option.c nbd/nbd_order.c nbd/nbd_pool.c
  nbd/nbd_reply.c
  LINK kedge_volume PkgConfig::UV)
kedge_library(volume_record SOURCES link/record.c link/record_module.c LINK kedge_base PkgConfig::GNUTLS)
kedge_library(volume_cipher SOURCES replica/cipher.c LINK kedge_base PkgConfig::GNUTLS)
# For kedged, which does not load GnuTLS on a witness.
add_library(kedge-records MODULE link/record_module.c)
target_link_libraries(kedge-records PRIVATE kedge_volume_record)
set_target_properties(kedge-records PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
kedge_install_beside(kedge-records)
kedge_library(volume_engine SOURCES
  engine/engine.c engine/engine_agent.c engine/engine_ask.c engine/engine_backlog.c engine/engine_closed.c
  engine/engine_direct.c engine/engine_effects.c engine/engine_erase.c engine/engine_guests.c engine/engine_io.c
  engine/engine_key.c engine/engine_label.c engine/engine_leave.c engine/engine_links.c engine/engine_loss.c
  engine/engine_blank.c engine/engine_meta.c engine/engine_pace.c engine/engine_preview.c engine/engine_room.c engine/engine_scrub.c
  engine/engine_speeds.c
  engine/engine_seal.c engine/engine_sock.c engine/engine_stamps.c engine/engine_static.c engine/engine_sums.c
  engine/engine_tell.c engine/engine_volume.c engine/gate.c engine/static.c engine/static_file.c
  io/closer.c io/disk_do.c io/disk_io.c io/disk_sync.c io/scope.c io/scratch.c io/spin.c io/workers.c
  link/link.c link/link_congestion.c link/link_sender.c link/traffic.c link/wire.c
  pool/move.c pool/pool.c pool/pool_files.c pool/pool_mount.c pool/pool_notes.c pool/pool_place.c pool/pool_scan.c
  pool/pool_unused.c
  replica/sectors.c
  views/fetch.c views/fetch_export.c views/mark.c views/shadow_clone.c views/shadow_name.c views/shadow_order.c
  views/shadow_restore.c views/shadow_space.c views/shadow_take.c views/view.c views/view_copy.c views/view_export.c
  LINK kedge_volume_cipher kedge_volume_nbd kedge_volume_record kedge_proto kedge_storage PkgConfig::URING PkgConfig::GNUTLS Threads::Threads)
kedge_program(kedge-vol SOURCES ask.c inspect_pool.c main.c LINK kedge_volume_engine)
kedge_install_beside(kedge-vol)
if(KEDGE_SANITIZE) # its loops over bitmaps are slow without optimization
  set_source_files_properties(replica/format.c PROPERTIES COMPILE_OPTIONS -O2)
endif()
