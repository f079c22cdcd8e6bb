# SPDX-License-Identifier: Apache-2.0
kedge_library(migration SOURCES drain.c migration.c pace.c source.c stream.c target.c LINK kedge_host)
kedge_program(kedge-migrate SOURCES relay.c LINK kedge_net kedge_volume_record)
kedge_install_beside(kedge-migrate)
add_dependencies(kedge_migration kedge-migrate)
