pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto>=3.0)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85)
pkg_check_modules(NBD REQUIRED IMPORTED_TARGET libnbd>=1.14)
pkg_check_modules(NFS REQUIRED IMPORTED_TARGET libnfs)
pkg_check_modules(SMB REQUIRED smbclient) # loaded when it is needed
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd>=1.5)
# Supervisors link only the protocol.
kedge_library(repository SOURCES protocol.c LINK kedge_proto)
kedge_library(repository_format SOURCES crypto.c deltas/object.c format.c index_file.c ledger_page.c listing.c retention.c
  LINK kedge_repository PkgConfig::CRYPTO PkgConfig::JSON PkgConfig::XML PkgConfig::ZSTD Threads::Threads)
kedge_program(kedge-backup SOURCES backup.c cache.c collect.c deletion.c device.c export.c index.c inputs.c inspect.c
  fetch.c lock.c lookup.c lookup_files.c main.c marks.c open.c points.c prefetch.c protect.c reader.c restore.c spool.c
  ledger.c ledger_write.c query.c repack.c state.c supervisor.c target.c target_directory.c
  nas_bin.c nas_nfs.c nas_smb.c s3_signature.c bucket.c target_azure_secret.c target_http.c target_nas.c
  target_refusals.c rotation.c transfer.c target_versions.c verify.c writer.c
  copies/catch_up.c copies/copy.c copies/link.c copies/mirror.c copies/reuse.c copies/scrub.c
  deltas/heartbeats.c deltas/receive.c deltas/run.c deltas/send.c
  shadows/digest.c shadows/holder.c shadows/points.c shadows/reader.c shadows/restore.c shadows/transfer.c shadows/verify.c
  LINK kedge_repository_format kedge_volume_cipher kedge_volume_nbd kedge_volume_record kedge_http PkgConfig::CURL PkgConfig::NBD PkgConfig::SQLITE
  PkgConfig::NFS ${CMAKE_DL_LIBS})
target_include_directories(kedge-backup SYSTEM PRIVATE ${SMB_INCLUDE_DIRS})
target_link_options(kedge-backup PRIVATE LINKER:--export-dynamic-symbol=map_open_params_to_ntcreate)
kedge_install_beside(kedge-backup)
