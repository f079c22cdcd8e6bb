kedge_library(proto SOURCES call.c engine.c error.c json.c member.c message.c pack.c peer.c replica_label.c
  result.c result_check.c result_schema.c unpack.c web.c LINK kedge_base PkgConfig::MSGPACK)

add_subdirectory(resource)
