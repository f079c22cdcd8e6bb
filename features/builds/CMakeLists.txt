pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp>=2.5)
kedge_library(builds SOURCES catalog.c protocol.c reference.c LINK kedge_proto)
target_link_libraries(kedge_features_api PUBLIC kedge_builds)
target_link_libraries(kedge_features_worker PUBLIC kedge_builds kedge_resource_files kedge_net PkgConfig::SECCOMP)
