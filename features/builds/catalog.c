/* SPDX-License-Identifier: Apache-2.0
 * The vendors' cloud images, and their checksum files. */
#include "features/builds/builds.h"

#include <string.h>

/* clang-format off */
#define DEBIAN(version, name) {"debian-" version, "Debian " version, \
	"https://cloud.debian.org/images/cloud/" name "/latest", \
	"debian-" version "-genericcloud-amd64.qcow2", "SHA512SUMS"}
#define UBUNTU(version, name) {"ubuntu-" version, "Ubuntu " version " LTS", \
	"https://cloud-images.ubuntu.com/releases/" name "/release", \
	"ubuntu-" version "-server-cloudimg-amd64.img", "SHA256SUMS"}
#define ALMA(version, note) {"almalinux-" version, "AlmaLinux " version note, \
	"https://repo.almalinux.org/almalinux/" version "/cloud/x86_64/images", \
	"AlmaLinux-" version "-GenericCloud-latest.x86_64.qcow2", "CHECKSUM"}
#define ALPINE_FILE "generic_alpine-3.24.1-x86_64-bios-cloudinit-r0.qcow2" /* it has no name for the latest one */

static const struct catalog_entry entries[] = {
	DEBIAN("13", "trixie"),
	DEBIAN("12", "bookworm"),
	UBUNTU("26.04", "resolute"),
	UBUNTU("24.04", "noble"),
	ALMA("10", ", for x86-64-v3 CPUs"),
	ALMA("9", ""),
	{"alpine-3.24", "Alpine Linux 3.24.1", "https://dl-cdn.alpinelinux.org/alpine/v3.24/releases/cloud",
	 ALPINE_FILE, ALPINE_FILE ".sha512"},
};
/* clang-format on */

const struct catalog_entry *catalog_at(size_t i)
{
	return i < ARRAY_LEN(entries) ? &entries[i] : NULL;
}

const struct catalog_entry *catalog_find(const char *name)
{
	size_t i = 0;

	while (catalog_at(i) && strcmp(entries[i].name, name) != 0)
		i++;
	return catalog_at(i);
}

const char *catalog_checksum(char *text, const char *file)
{
	while (text) {
		char *line = text_line(strsep(&text, "\r\n"));
		size_t digits = strspn(line, "0123456789abcdef");
		const char *name = line + digits + strspn(line + digits, " *");

		if ((digits == 64 || digits == 128) && (!name[0] || strcmp(name, file) == 0)) {
			line[digits] = '\0';
			return line;
		}
	}
	return NULL;
}
