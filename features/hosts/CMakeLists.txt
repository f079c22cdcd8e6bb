kedge_program(kedge-disks SOURCES api/results.c block.c main.c stack.c usage.c LINK kedge_pool_disk kedge_disks)
kedge_install_beside(kedge-disks)
add_dependencies(kedge_features_api kedge-disks)
