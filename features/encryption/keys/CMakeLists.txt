pkg_check_modules(KEYS REQUIRED IMPORTED_TARGET libcurl>=7.85 jose>=11 p11-kit-1>=0.24 libcrypto>=3.0)
kedge_library(keys SOURCES call.c load.c protocol.c LINK kedge_resource kedge_store)
kedge_program(kedge-keys SOURCES azure.c http.c main.c pkcs11.c pkcs11_login.c protocol.c tang.c tpm2.c vault.c
  LINK kedge_http kedge_proto PkgConfig::KEYS PkgConfig::JSON)
kedge_install_beside(kedge-keys)
add_dependencies(kedge_keys kedge-keys)
