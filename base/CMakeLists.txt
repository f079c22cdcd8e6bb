kedge_library(base SOURCES buf.c calendar.c calendar_zone.c check.c child.c clock.c codec.c compression.c confine.c crash.c crc32c.c firmware_volume.c date.c derive.c err.c fdpass.c fdpass_queue.c file.c guard_file.c
  helper.c listen.c log.c mask.c name.c notify.c overwrite.c process.c random.c room.c shorten.c spawn.c subnet_move.c text.c timing.c utf16.c version.c)
# Only this file: another version builds nothing else anew.
if(NOT KEDGE_VERSION) # debian/rules passes the version of the package
  set(KEDGE_VERSION ${PROJECT_VERSION})
endif()
set_property(SOURCE version.c APPEND PROPERTY COMPILE_DEFINITIONS KEDGE_VERSION="${KEDGE_VERSION}")
if(KEDGE_SANITIZE) # unoptimized, the checksum takes most of the volume tests' time
  set_source_files_properties(crc32c.c firmware_volume.c PROPERTIES COMPILE_OPTIONS -O2)
endif()

kedge_library(crypto SOURCES crypto.c crypto_x25519.c LINK PkgConfig::NETTLE)
add_subdirectory(storage)
