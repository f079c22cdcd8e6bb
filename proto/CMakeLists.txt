kedge_library(proto SOURCES call.c engine.c error.c json.c member.c message.c pack.c peer.c replica_label.c unpack.c web.c LINK kedge_base PkgConfig::MSGPACK)

add_subdirectory(resource)
