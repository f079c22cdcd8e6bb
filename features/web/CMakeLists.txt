pkg_check_modules(WEBSOCKETS REQUIRED IMPORTED_TARGET libwebsockets>=4.1.6)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl>=3.0)
# The library has no I/O, for the fuzzer.
kedge_library(web SOURCES input.c openapi.c openapi_results.c routes.c schema.c
  LINK kedge_resource_files PkgConfig::JSON PkgConfig::OPENSSL)
kedge_program(kedge-web SOURCES compose.c conn.c console.c feed.c files.c link.c main.c overflow.c request.c rest.c support.c tls.c
  upload.c LINK kedge_web kedge_compose kedge_support PkgConfig::WEBSOCKETS PkgConfig::ZLIB)
file(RELATIVE_PATH ui_installed ${CMAKE_INSTALL_FULL_LIBEXECDIR}/kedge ${CMAKE_INSTALL_FULL_DATADIR}/kedge/ui)
target_compile_definitions(kedge-web PRIVATE KEDGE_UI_INSTALLED="${ui_installed}")
kedge_install_beside(kedge-web)

kedge_library(web_link SOURCES web_link.c LINK kedge_host)
target_link_libraries(kedge_features_api PUBLIC kedge_web_link)

add_subdirectory(ui)

kedge_library(web_worker_protocol SOURCES worker_protocol.c LINK kedge_proto)
target_link_libraries(kedge_features_api PUBLIC kedge_web_worker_protocol)
target_link_libraries(kedge_features_worker PUBLIC kedge_web_worker_protocol)
