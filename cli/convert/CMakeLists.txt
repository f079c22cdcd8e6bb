pkg_check_modules(ARCHIVE REQUIRED IMPORTED_TARGET libarchive>=3.6)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85)
pkg_check_modules(NBD REQUIRED IMPORTED_TARGET libnbd>=1.14)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp>=2.5)
pkg_check_modules(SSL REQUIRED IMPORTED_TARGET openssl>=3.0)
# kedge links only the first library. The dependencies of the second are slow to load.
kedge_library(convert_disk SOURCES boot.c disk.c format.c package.c part.c tool.c vmdk.c
  LINK kedge_proto kedge_storage PkgConfig::SECCOMP PkgConfig::ZLIB)
kedge_library(convert SOURCES esxi.c machine.c manifest.c output.c ova.c ovf.c ovf_write.c vmx.c vsphere.c xml.c
  disk_set.c hardware.c libvirt.c proxmox.c uefi.c vma.c
  libvirt_write.c proxmox_firewall.c proxmox_settings.c proxmox_write.c settings.c
  mirror.c qemu_host.c receiver.c target.c
  LINK kedge_convert_disk kedge_resource PkgConfig::ARCHIVE kedge_http PkgConfig::CURL jansson PkgConfig::NBD PkgConfig::SSL PkgConfig::XML)
