/* SPDX-License-Identifier: Apache-2.0
 * QEMU loads a damaged firmware file without complaint, and the guest then never boots. A rehearsal executes nothing,
 * so it looks up each file that the VM needs in dpkg's list of MD5 sums, and hashes it. A file that no package lists,
 * or that an administrator has diverted, is accepted. */
#include "hypervisor/roms.h"

#include "base/codec.h"
#include "base/crypto.h"
#include "hypervisor/buses_xml.h"
#include "hypervisor/platform_xml.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define DPKG           "/var/lib/dpkg"
#define FILE_BYTES_MAX (16U << 20)
#define HEX_DIGITS     ((size_t)2 * CRYPTO_MD5_BYTES)

/* Returns the text of a file with a terminating zero; it is empty if the file cannot be read. */
static struct buf read_text(const char *path)
{
	struct buf text = {0};

	if (file_read(path, FILE_BYTES_MAX, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	return text;
}

static bool is_diverted(const char *path)
{
	struct buf diversions = read_text(DPKG "/diversions");
	bool is_listed = strstr((const char *)diversions.data, path) != NULL;

	buf_free(&diversions);
	return is_listed;
}

static bool has_sum(const char *path, const char *hex)
{
	uint8_t digest[CRYPTO_MD5_BYTES];
	char found[HEX_DIGITS + 1];
	struct buf content = {0};
	bool is_read = file_read(path, FILE_BYTES_MAX, &content, NULL) == 0;

	crypto_md5(content.data, content.len, digest);
	hex_encode(digest, sizeof digest, found);
	buf_free(&content);
	return is_read && memcmp(found, hex, HEX_DIGITS) == 0;
}

/* Each line of the list is "SUM  PATH", without the path's leading slash. */
static int verify(const char *package, const char *name, struct err *e)
{
	char path[PATH_BYTES_MAX], *rest;
	struct buf sums;
	int rc = 0;

	(void)snprintf(path, sizeof path, DPKG "/info/%s.md5sums", package);
	sums = read_text(path);
	rest = (char *)sums.data;
	for (const char *line; rc == 0 && (line = strsep(&rest, "\n"));) {
		const char *slash = strrchr(line, '/');

		if (!slash || slash < line + HEX_DIGITS + 2 || strcmp(slash + 1, name) != 0)
			continue;
		(void)snprintf(path, sizeof path, "/%s", line + HEX_DIGITS + 2);
		if (!has_sum(path, line) && !is_diverted(path))
			rc = err_set(e, -EBADMSG, "%s is damaged or missing; reinstall the package %s", path, package);
	}
	buf_free(&sums);
	return rc;
}

/* Debian has moved OVMF from the package ovmf to ovmf-generic. */
static int verify_uefi(const struct hypervisor_platform *platform, struct err *e)
{
	const char *name = strrchr(platform_firmware_code(platform), '/') + 1;
	int rc = verify("ovmf", name, e);

	return rc < 0 ? rc : verify("ovmf-generic", name, e);
}

static int verify_nic(const struct hypervisor_vm *vm, const struct hypervisor_card *nic, struct err *e)
{
	char name[32];

	(void)snprintf(name, sizeof name, "efi-%s.rom",
		       nic->model[0] ? nic->model : buses_nic_model(vm->platform.devices));
	return verify("ipxe-qemu", name, e);
}

int roms_verify(const struct hypervisor_vm *vm, struct err *e)
{
	int rc = vm->platform.is_uefi ? verify_uefi(&vm->platform, e) : verify("seabios", "bios-256k.bin", e);

	if (rc == 0)
		rc = verify("seabios", "vgabios-stdvga.bin", e);
	if (rc == 0 && !vm->platform.is_uefi)
		rc = verify("qemu-system-data", "kvmvapic.bin", e);
	if (rc == 0 && !vm->platform.is_uefi && vm->kernel[0])
		rc = verify("qemu-system-data", "linuxboot_dma.bin", e);
	for (size_t i = 0; rc == 0 && i < vm->cards.n && platform_boots_from_network(&vm->platform); i++)
		rc = verify_nic(vm, &vm->cards.v[i], e);
	return rc;
}
