kedge_library(host SOURCES
  bulk_maker.c
  cards.c
  console.c
  disk_room.c
  engine_health.c
  engine_link.c
  fsfreeze.c
  guard_link.c
  guest_agent.c
  guest_disks.c
  guest_health.c
  guest_migration.c
  guest_platform.c
  guest_usb.c
  guests.c
  guests_open.c
  logs.c
  marks.c
  notify.c
  repairs.c
  screen.c
  spawn.c
  strays.c
  volumes.c
  volumes_submit.c
  web_link.c
  LINK kedge_health kedge_lan kedge_node kedge_net ${CMAKE_DL_LIBS})
