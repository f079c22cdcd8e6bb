kedge_program(kedged SOURCES
  address.c
  audit.c
  clock.c
  config.c
  consensus.c
  crash.c
  encryption.c
  fallocate.c
  folder.c
  founding.c
  hung.c
  kedged.c descriptors.c
  level.c
  locked.c
  memory.c
  metrics.c
  out.c
  pki.c
  port.c
  raft_log.c
  recovery.c
  refusals.c
  reserve.c
  rooms.c
  self.c
  slow.c
  started.c
  storage.c
  witness.c
  LINK kedge_api PkgConfig::INIH)
kedge_install_beside(kedged)
