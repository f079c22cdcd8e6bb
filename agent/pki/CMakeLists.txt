kedge_library(pki SOURCES exchange.c files.c leader.c pki.c LINK kedge_node kedge_net PkgConfig::UV)
