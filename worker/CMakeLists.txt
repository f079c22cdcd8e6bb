pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85)
pkg_check_modules(SNAPPY REQUIRED IMPORTED_TARGET snappy>=1.1.9)
kedge_library(worker SOURCES acme_protocol.c protocol.c push.c LINK kedge_proto)
kedge_program(kedge-worker SOURCES acme.c download.c http.c main.c notify.c oauth2.c remote_write.c syslog.c
  LINK kedge_worker PkgConfig::CURL PkgConfig::JSON PkgConfig::SNAPPY)
kedge_install_beside(kedge-worker)

pkg_check_modules(LDAP REQUIRED IMPORTED_TARGET ldap>=2.5)
target_sources(kedge-worker PRIVATE ldap.c)
target_link_libraries(kedge-worker PRIVATE PkgConfig::LDAP)
