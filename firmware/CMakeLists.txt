# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(NBD REQUIRED IMPORTED_TARGET libnbd>=1.14)
kedge_library(firmware_parts SOURCES flash.c state.c stream.c tpm.c LINK kedge_base PkgConfig::NBD)
kedge_program(kedge-firmware SOURCES main.c LINK kedge_firmware_parts)
kedge_install_beside(kedge-firmware)
