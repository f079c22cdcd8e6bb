pkg_check_modules(ARCHIVE REQUIRED IMPORTED_TARGET libarchive>=3.6)
kedge_library(support SOURCES bundle.c machine.c redact.c LINK kedge_resource PkgConfig::ARCHIVE)
