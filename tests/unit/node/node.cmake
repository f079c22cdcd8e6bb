# What a node decides, without a cluster around it.
kedge_test(unit_started SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_started.c ${store_help} LINK kedge_node)
kedge_test(unit_engine_health SOURCES unit/engine/test_engine_health.c ${CMAKE_SOURCE_DIR}/agent/host/engine_health.c LINK kedge_base)
kedge_test(unit_store_remove SOURCES unit/store/test_store_remove.c ${store_help} LINK kedge_store)
kedge_test(unit_cluster_time SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_cluster_time.c LINK kedge_node)
kedge_test(unit_give_back SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_give_back.c ${store_help} LINK kedge_node)
# What surrounds it is the test's own.
kedge_test(unit_volumes SOURCES unit/engine/test_volumes.c ${store_help}
  unit/engine/volumes_fixture.c ${CMAKE_SOURCE_DIR}/agent/host/volumes.c ${CMAKE_SOURCE_DIR}/agent/host/volumes_local.c
  ${CMAKE_SOURCE_DIR}/agent/host/volumes_health.c ${CMAKE_SOURCE_DIR}/agent/host/volumes_submit.c
  ${CMAKE_SOURCE_DIR}/agent/host/disk_room.c LINK kedge_store kedge_storage)
target_link_options(unit_volumes PRIVATE -Wl,--wrap=clock_boottime)
kedge_test(unit_logs SOURCES unit/base/test_logs.c ${CMAKE_SOURCE_DIR}/agent/host/logs.c
  ${CMAKE_SOURCE_DIR}/agent/host/guest_files.c LINK kedge_storage kedge_store PkgConfig::UV)
kedge_test(unit_shorten SOURCES unit/base/test_shorten.c LINK kedge_base)
kedge_test(unit_notify SOURCES unit/base/test_notify.c LINK kedge_base)
foreach(name volume rollback)
  kedge_test(unit_node_${name} SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_node_${name}.c ${store_help}
    ${CMAKE_CURRENT_LIST_DIR}/node_volume_fixture.c ${CMAKE_SOURCE_DIR}/agent/node/node_disks.c
    ${CMAKE_SOURCE_DIR}/agent/node/node_volume.c ${CMAKE_SOURCE_DIR}/agent/node/node_volume_doubt.c ${CMAKE_SOURCE_DIR}/agent/node/node_volume_drop.c
    ${CMAKE_SOURCE_DIR}/agent/node/node_volume_rollback.c
    ${CMAKE_SOURCE_DIR}/agent/node/node_told.c LINK kedge_store kedge_scheduler)
endforeach()
kedge_test(unit_ctl_files SOURCES unit/requests/test_ctl_files.c ${store_help}
  ${CMAKE_SOURCE_DIR}/agent/api/requests/ctl_files.c LINK kedge_store)
kedge_test(unit_store_hold SOURCES unit/store/test_store_hold.c ${store_help} LINK kedge_store)
kedge_test(unit_told SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_told.c ${CMAKE_SOURCE_DIR}/agent/node/node_told.c LINK kedge_proto)
target_link_options(unit_told PRIVATE -Wl,--wrap=message_decode)
kedge_test(unit_turns SOURCES unit/requests/test_turns.c unit/requests/turns_dry_run.c
  ${CMAKE_SOURCE_DIR}/agent/api/requests/ctl.c
  ${CMAKE_SOURCE_DIR}/agent/api/requests/ctl_response.c ${CMAKE_SOURCE_DIR}/agent/api/requests/ctl_peer.c
  ${CMAKE_SOURCE_DIR}/agent/api/requests/ctl_work.c ${CMAKE_SOURCE_DIR}/store/command.c LINK kedge_proto)
target_link_options(unit_turns PRIVATE -Wl,--wrap=clock_boottime)
kedge_test(unit_node_rows SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_node_rows.c ${store_help} LINK kedge_node)
target_link_options(unit_node_rows PRIVATE -Wl,--wrap=sql_row -Wl,--wrap=consensus_view)
kedge_test(unit_store_work SOURCES unit/store/test_store_work.c ${store_help} LINK kedge_node)
target_link_options(unit_store_work PRIVATE -Wl,--wrap=consensus_view)
kedge_test(unit_store_kill SOURCES unit/store/test_store_kill.c ${store_help} LINK kedge_store)
target_link_options(unit_store_kill PRIVATE -Wl,--wrap=file_replace_vital)
kedge_test(unit_start_queue SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_start_queue.c ${store_help} LINK kedge_node)
kedge_test(unit_prepared SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_prepared.c ${store_help} LINK kedge_node)
target_link_options(unit_prepared PRIVATE -Wl,--wrap=consensus_view)
kedge_test(unit_node_ends SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_node_ends.c LINK kedge_node)
