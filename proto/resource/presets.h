/* SPDX-License-Identifier: Apache-2.0
 * The default sizes of a VM, and the fields of the preset `windows`. /v1/schema publishes them. */
#ifndef KEDGE_RESOURCE_PRESETS_H
#define KEDGE_RESOURCE_PRESETS_H

#define PRESET_MEMORY       "1GiB"
#define PRESET_MEMORY_BYTES (1ull << 30)

/* What a form proposes for a new disk, and for the memory of a VM that boots an installer. */
#define PRESET_DISK_GIB         10
#define PRESET_INSTALLER_MEMORY "2GiB"

/* The minimums of Windows 11. */
#define PRESET_WINDOWS_VCPUS    "2"
#define PRESET_WINDOWS_MEMORY   "4GiB"
#define PRESET_WINDOWS_DISK_GIB 64

/* What Windows needs without further drivers, as X(FIELD, VALUE). A value is both YAML and JSON. */
#define PRESET_WINDOWS_FIELDS(X)       \
	X("devices", "\"compatible\"") \
	X("firmware", "\"uefi\"")      \
	X("secure-boot", "true")       \
	X("tpm", "true")               \
	X("clock", "\"local\"")        \
	X("hyperv", "true")            \
	X("on-shutdown", "\"stop\"")

#endif
