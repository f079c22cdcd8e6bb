pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85)
pkg_check_modules(SNAPPY REQUIRED IMPORTED_TARGET snappy>=1.1.9)
pkg_check_modules(JOSE REQUIRED IMPORTED_TARGET jose>=11)
kedge_library(id_token SOURCES LINK kedge_proto PkgConfig::JOSE)
kedge_library(worker SOURCES protocol.c LINK kedge_proto)
kedge_program(kedge-worker SOURCES download.c http.c main.c
  LINK kedge_id_token kedge_worker kedge_http PkgConfig::CURL PkgConfig::JSON PkgConfig::SNAPPY)
kedge_install_beside(kedge-worker)

pkg_check_modules(LDAP REQUIRED IMPORTED_TARGET ldap>=2.5)
target_sources(kedge-worker PRIVATE)
target_link_libraries(kedge-worker PRIVATE PkgConfig::LDAP)
