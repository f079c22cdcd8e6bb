kedge_library(net SOURCES admission.c blocking.c bulk.c cipher.c client.c conn.c digest.c handover.c hello.c leased.c links.c locked.c names.c net.c peer.c pki.c records.c reissue.c segments.c session.c throttle.c tls.c tls_library.c trust.c validity.c
  LINK kedge_base kedge_crypto kedge_proto kedge_storage PkgConfig::UV mbedtls_all Threads::Threads)

add_subdirectory(http)
add_subdirectory(lan)
