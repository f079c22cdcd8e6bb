kedge_library(scheduler SOURCES devices.c disks.c memory.c migration.c scheduler.c tolerance.c LINK kedge_proto)
