/* SPDX-License-Identifier: Apache-2.0
 * Boot entries for a disk that has come without its own. An entry that has only a file path makes the firmware search
 * all file systems (UEFI 2.10, section 3.1.2), so the node parses none. OVMF tries those on the boot disk first. */
#include "hypervisor/firmware/firmware.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#define FIRST_NUMBER 0x4b00
#define GUID_KEDGE   "\x5c\x1e\x7b\x9d\x42\x60\x4f\x4a\x9b\x31\x6d\x0e\xa2\x57\xc4\x18"

/* Parts of a load option. */
enum { ACTIVE = 1, FILE_PATH = 0x0404, END_OF_PATH = 0xff7f, NODE_HEADER_BYTES = 4 };

static const char *const loaders[] = {
	"debian\\shimx64", "ubuntu\\shimx64",          "redhat\\shimx64", "centos\\shimx64", "almalinux\\shimx64",
	"rocky\\shimx64",  "fedora\\shimx64",          "opensuse\\shim",  "sles\\shim",      "debian\\grubx64",
	"ubuntu\\grubx64", "opensuse\\grubx64",        "sles\\grubx64",   "alpine\\grubx64", "arch\\grubx64",
	"grub\\grubx64",   "systemd\\systemd-bootx64", "freebsd\\loader"};

static void append_u16(struct buf *b, size_t value)
{
	buf_append(b, &(uint16_t){htole16((uint16_t)value)}, sizeof(uint16_t));
}

static void append_text(struct buf *b, const char *text)
{
	for (size_t i = 0; i <= strlen(text); i++)
		append_u16(b, (uint8_t)text[i]);
}

static struct variable_name name_of(const char *vendor, const char *text, struct buf *space)
{
	space->len = 0;
	buf_append(space, vendor, GUID_BYTES);
	append_text(space, text);
	return (struct variable_name){space->data, space->len};
}

static int add_entry(struct state *s, size_t i, struct err *e)
{
	struct buf option = {0}, space = {0};
	struct variable_name name;
	char text[64];
	size_t node_bytes =
		NODE_HEADER_BYTES + 2 * ((size_t)snprintf(text, sizeof text, "\\EFI\\%s.efi", loaders[i]) + 1);
	int rc;

	append_u16(&option, ACTIVE);
	append_u16(&option, 0);
	append_u16(&option, node_bytes + NODE_HEADER_BYTES);
	append_text(&option, text);
	append_u16(&option, FILE_PATH);
	append_u16(&option, node_bytes);
	append_text(&option, text);
	append_u16(&option, END_OF_PATH);
	append_u16(&option, NODE_HEADER_BYTES);
	(void)snprintf(text, sizeof text, "Boot%04zX", FIRST_NUMBER + i);
	name = name_of(GUID_GLOBAL, text, &space);
	rc = variable_set(s, &name, &option, e);
	buf_free(&option);
	buf_free(&space);
	return rc;
}

static int add_entries(struct state *s, struct err *e)
{
	struct buf order = {0}, space = {0};
	const struct variable_name name = name_of(GUID_GLOBAL, "BootOrder", &space);
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(loaders) && rc == 0; i++) {
		rc = add_entry(s, i, e);
		append_u16(&order, FIRST_NUMBER + i);
	}
	variable_get(s, &name, &order);
	if (rc == 0)
		rc = variable_set(s, &name, &order, e);
	buf_free(&order);
	buf_free(&space);
	return rc;
}

/* A marker keeps the guest's later changes to the entries. */
int loaders_add(struct state *s, struct err *e)
{
	struct buf marker = {0}, space = {0};
	const struct variable_name name = name_of(GUID_KEDGE, "LoadersAdded", &space);
	int rc = 0;

	variable_get(s, &name, &marker);
	if (marker.len == 0) {
		append_u16(&marker, 1);
		rc = add_entries(s, e);
		rc = rc < 0 ? rc : variable_set(s, &name, &marker, e);
	}
	buf_free(&marker);
	buf_free(&space);
	return rc < 0 ? rc : state_flush(s, e);
}
