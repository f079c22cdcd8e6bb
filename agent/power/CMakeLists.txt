kedge_library(power SOURCES deadline.c local.c power.c reboot.c shutdown.c LINK kedge_node)
kedge_library(watchdog_core SOURCES watchdog.c LINK kedge_base)
kedge_program(kedge-watchdog SOURCES watchdog_main.c LINK kedge_watchdog_core Threads::Threads)
kedge_install_beside(kedge-watchdog)
