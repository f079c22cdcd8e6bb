kedge_library(keys SOURCES call.c load.c protocol.c LINK kedge_resource kedge_store)
