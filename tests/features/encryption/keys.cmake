pkg_check_modules(P11 REQUIRED IMPORTED_TARGET p11-kit-1)
kedge_test(unit_pkcs11_login SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_pkcs11_login.c
  ${CMAKE_SOURCE_DIR}/features/encryption/keys/pkcs11_login.c LINK kedge_base PkgConfig::P11)
