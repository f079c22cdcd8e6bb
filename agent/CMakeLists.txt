kedge_program(kedged SOURCES
  address.c
  audit.c
  clock.c
  config.c
  consensus.c
  crash.c
  fallocate.c
  folder.c
  founding.c
  hung.c
  kedged.c
  level.c
  memory.c
  metrics.c
  out.c
  port.c
  raft_log.c
  recovery.c
  refusals.c
  reserve.c
  rooms.c
  self.c
  slow.c
  started.c
  witness.c
  LINK kedge_api PkgConfig::INIH)
kedge_install_beside(kedged)
