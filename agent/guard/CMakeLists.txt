kedge_library(guard_core SOURCES core.c LINK kedge_base)
kedge_program(kedge-guard SOURCES main.c spare.c LINK kedge_guard_core)
kedge_install_beside(kedge-guard)
