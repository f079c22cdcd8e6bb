kedge_library(consensus SOURCES consensus.c disk.c election.c fsm.c integrity.c lease_leader.c lease_node.c links.c log_size.c members.c self.c
  self_members.c proxy.c quiet.c roles.c unstored.c encrypted.c witness.c
  backlog.c snapshot.c work.c
  log_cipher.c log_convert.c
  watch.c watermark.c watermark_file.c wire.c
  LINK kedge_store kedge_net PkgConfig::RAFT PkgConfig::UV)
