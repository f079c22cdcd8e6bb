kedge_library(scheduler SOURCES devices.c disks.c first_start.c flapping.c forecast.c holds.c layout.c memory.c migration.c order.c
  pools.c preempt.c reserve.c rules.c rules_disks.c scheduler.c
  sizing.c unreliable.c woken.c LINK kedge_proto m)
