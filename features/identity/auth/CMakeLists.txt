pkg_check_modules(ARGON2 REQUIRED IMPORTED_TARGET libargon2)
kedge_library(auth SOURCES password.c secret.c sessions.c LINK kedge_net PkgConfig::ARGON2)
