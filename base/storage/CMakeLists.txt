kedge_library(storage SOURCES cache.c cipher.c data_export.c data_file.c data_replace.c marker.c protected.c
  LINK kedge_base kedge_crypto Threads::Threads)
