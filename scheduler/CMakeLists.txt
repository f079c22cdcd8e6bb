kedge_library(scheduler SOURCES disks.c memory.c migration.c scheduler.c tolerance.c LINK kedge_proto)
