# Only the tests install libfuse. A module that was missing is searched for again at each configuration.
pkg_check_modules(FUSE QUIET IMPORTED_TARGET fuse3)
if(FUSE_FOUND)
  kedge_program(model-disk SOURCES model_disk.c LINK kedge_base PkgConfig::FUSE)
endif()
