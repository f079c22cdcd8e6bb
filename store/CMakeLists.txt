kedge_library(store SOURCES apply.c apply_address.c apply_alert.c apply_clock.c apply_disk.c apply_export.c apply_image.c apply_node.c apply_remove.c apply_seal.c apply_spec.c apply_vm.c apply_volume.c command.c level.c look.c query.c query_image.c query_volume.c reserve.c schema.c session.c sql.c store.c touched.c
  LINK kedge_proto PkgConfig::SQLITE)
