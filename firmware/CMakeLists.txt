# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(NBD REQUIRED IMPORTED_TARGET libnbd>=1.14)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp>=2.5)
kedge_library(firmware_parts SOURCES flash.c state.c stream.c tpm.c LINK kedge_base PkgConfig::NBD PkgConfig::SECCOMP)
kedge_program(kedge-firmware SOURCES main.c LINK kedge_firmware_parts)
kedge_install_beside(kedge-firmware)
