kedge_library(service SOURCES bridge.c calls.c core_end.c service_end.c work.c LINK kedge_image)
