kedge_library(store SOURCES
  apply.c command.c level.c query.c schema.c store.c
  backups/backup.c backups/backup_site.c backups/backup_watch.c backups/former_copies.c backups/restore.c backups/site.c
  backups/verified.c
  backups/site_notes.c backups/site_report.c backups/site_volume.c backups/snapshots.c
  cluster/apply_address.c cluster/apply_clock.c cluster/apply_node.c cluster/apply_recover.c cluster/apply_remove.c
  cluster/encryption.c cluster/members.c cluster/pki.c cluster/power.c cluster/sleep.c cluster/unreliable.c
  cluster/witness.c
  database/background.c database/bounds.c database/cipher.c database/look.c database/reserve.c database/session.c
  database/sql.c database/sum.c database/touched.c database/unreadable.c database/widths.c
  history/apply_alert.c history/apply_interruption.c history/downtime.c history/events.c history/guest_labels.c
  history/guest_state.c history/interruption_notes.c history/interruptions.c history/silences.c
  objects/apply_project.c objects/apply_resource.c objects/job.c objects/owners.c objects/project.c objects/resource.c
  objects/resource_builtin.c
  vms/boot_once.c
  vms/apply_deleted.c vms/apply_spec.c vms/apply_vm.c vms/condition.c vms/deleted.c vms/devices.c vms/disk_names.c
  vms/drill.c vms/failures.c vms/hotplug.c vms/migration.c vms/patching.c vms/platform.c vms/protect.c vms/rename.c vms/shutdown.c
  volumes/absent.c volumes/apply_disk.c volumes/apply_export.c volumes/apply_image.c volumes/apply_kept.c
  volumes/apply_seal.c volumes/apply_volume.c volumes/apply_volume_delete.c volumes/declaration.c volumes/fetch.c
  volumes/findings.c volumes/query_image.c volumes/query_volume.c volumes/rewinds.c volumes/rollback.c
  volumes/replacement.c volumes/successor.c volumes/volume_encryption.c volumes/volume_tuning.c
  LINK kedge_proto kedge_storage PkgConfig::SQLITE)
set_source_files_properties(database/touched.c PROPERTIES COMPILE_DEFINITIONS SQLITE_ENABLE_PREUPDATE_HOOK)
