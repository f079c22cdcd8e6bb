/* SPDX-License-Identifier: Apache-2.0
 * The firmware volume. docs/internals/firmware.md describes its format. */
#include "hypervisor/firmware/firmware.h"

#include "base/firmware_volume.h"

#include <endian.h>
#include <errno.h>
#include <libnbd.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOCK_BYTES    ((size_t)4096)
#define SECTOR_BYTES   ((size_t)512)
#define TPM_SLOT_BYTES ((uint64_t)1 << 20) /* slot 0 is the second MiB, slot 1 the third */
#define RETRY_MS       20

/* The vendor GUID and the name of edk2's SecureBootEnable. Its one byte of data follows. */
static const char secure_boot_enable[] = "\xc7\x0b\xa3\xf0\x08\xaf\x56\x45\x99\xc4\x00\x10\x09\xc9\x3a\x44"
					 "S\0e\0c\0u\0r\0e\0B\0o\0o\0t\0E\0n\0a\0b\0l\0e\0\0";

/* ---- I/O ---- */

enum operation { READ, WRITE, FLUSH };

/* True also while it is frozen. */
static bool qemu_lives(const struct state *s, int wait_ms)
{
	struct pollfd qemu = {.fd = s->qemu, .events = POLLRDHUP};

	return poll(&qemu, 1, wait_ms) <= 0;
}

static int connect_volume(struct state *s)
{
	char preview[NAME_BYTES_MAX];

	(void)snprintf(preview, sizeof preview, "%.*s:preview", (int)strcspn(s->volume, "."), s->volume);
	s->nbd = nbd_create();
	if (!s->nbd || nbd_set_export_name(s->nbd, s->is_preview ? preview : s->volume) < 0)
		return -1;
	return nbd_connect_unix(s->nbd, s->socket);
}

static int attempt(struct state *s, enum operation operation, void *p, size_t n, uint64_t offset)
{
	if (!s->nbd && connect_volume(s) < 0)
		return -1;
	if (!qemu_lives(s, 0)) /* the volume may have another instance's state by now */
		_exit(0);
	if (operation == READ)
		return nbd_pread(s->nbd, p, n, offset, 0);
	return operation == WRITE ? nbd_pwrite(s->nbd, p, n, offset, 0) : nbd_flush(s->nbd, 0);
}

static int perform(struct state *s, enum operation operation, void *p, size_t n, uint64_t offset, struct err *e)
{
	if (s->is_preview && operation != READ)
		return err_set(e, -EROFS, "volume '%s' must be changed before the guest starts", s->volume);
	while (attempt(s, operation, p, n, offset) < 0) {
		if (s->qemu < 0)
			return err_set(e, -EIO, "volume '%s': %s", s->volume, nbd_get_error());
		nbd_close(s->nbd);
		s->nbd = NULL;
		if (!qemu_lives(s, RETRY_MS))
			_exit(0);
	}
	return 0;
}

int state_flush(struct state *s, struct err *e)
{
	int rc = s->is_dirty ? perform(s, FLUSH, NULL, 0, 0, e) : 0;

	if (rc == 0)
		s->is_dirty = false;
	return rc;
}

static int write_durably(struct state *s, void *p, size_t n, uint64_t offset, struct err *e)
{
	int rc = perform(s, WRITE, p, n, offset, e);

	s->is_dirty = true;
	return rc < 0 ? rc : state_flush(s, e);
}

static size_t padded(size_t n)
{
	return (n + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

static int read_into(struct state *s, uint64_t offset, size_t n, struct buf *ret, struct err *e)
{
	int rc = perform(s, READ, buf_reserve(ret, padded(n)), padded(n), offset, e);

	ret->len = n;
	return rc;
}

/* ---- headers ---- */

static bool is_blank(const struct firmware_header *h)
{
	static const struct firmware_header blank;

	return memcmp(h, &blank, sizeof blank) == 0;
}

static bool is_plausible(const struct firmware_header *h, size_t bytes_max)
{
	return memcmp(h->magic, FIRMWARE_MAGIC, sizeof h->magic) == 0 && h->bytes != 0 &&
	       le32toh(h->bytes) <= bytes_max;
}

/* ---- loading ---- */

/* The header is written last, so an interrupted attempt leaves a blank volume. */
static int initialize(struct state *s, const char *template, struct err *e)
{
	struct firmware_header h;
	int rc = file_read(template, VARIABLES_BYTES_MAX, &s->variables, e);

	if (rc < 0 || s->variables.len == 0 || s->variables.len % BLOCK_BYTES != 0)
		return err_set(e, -ENOENT, "cannot use %s; install the package ovmf on this node", template);
	h = firmware_header_make(0, s->variables.len);
	h.checksum = firmware_header_checksum(&h, NULL, 0);
	rc = write_durably(s, s->variables.data, s->variables.len, FIRMWARE_VARIABLES_AT, e);
	return rc < 0 ? rc : write_durably(s, &h, sizeof h, 0, e);
}

/* Takes the slot's state if it is intact and newer. Returns whether the slot was ever written, or an error. */
static int load_tpm_slot(struct state *s, unsigned slot, struct err *e)
{
	uint64_t at = (slot + 1) * TPM_SLOT_BYTES;
	struct buf data = {0};
	struct firmware_header h = {0};
	int rc = perform(s, READ, &h, sizeof h, at, e);

	if (rc == 0 && is_plausible(&h, TPM_BYTES_MAX) && le64toh(h.sequence) > s->tpm_sequence)
		rc = read_into(s, at + sizeof h, le32toh(h.bytes), &data, e);
	if (rc == 0 && data.len > 0 && h.checksum == firmware_header_checksum(&h, data.data, data.len)) {
		s->tpm.len = 0;
		buf_append(&s->tpm, data.data, data.len);
		s->tpm_sequence = le64toh(h.sequence);
	}
	buf_free(&data);
	return rc < 0 ? rc : !is_blank(&h);
}

/* The first state goes to slot 1. Only that write can be torn without an older state to fall back to. */
static int load_tpm(struct state *s, struct err *e)
{
	int has_second = load_tpm_slot(s, 0, e), rc = has_second < 0 ? has_second : load_tpm_slot(s, 1, e);

	if (rc >= 0 && has_second && s->tpm_sequence == 0)
		return err_set(e, -EBADMSG, "volume '%s': the TPM state is damaged; restore the VM from a backup",
			       s->volume);
	return rc < 0 ? rc : 0;
}

int state_load(struct state *s, const char *template, struct err *e)
{
	struct firmware_header h = {0};
	int rc = perform(s, READ, &h, sizeof h, 0, e);

	if (rc < 0)
		return rc;
	if (template && is_blank(&h))
		rc = initialize(s, template, e);
	else if (is_plausible(&h, VARIABLES_BYTES_MAX) && h.checksum == firmware_header_checksum(&h, NULL, 0))
		rc = read_into(s, FIRMWARE_VARIABLES_AT, le32toh(h.bytes), &s->variables, e);
	else
		rc = err_set(
			e, -EBADMSG,
			"volume '%s' holds other data than UEFI variables; roll the VM back to a snapshot or backup",
			s->volume);
	if (rc == 0)
		rc = load_tpm(s, e);
	s->is_loaded = rc == 0;
	return rc;
}

static bool is_same(const struct buf *a, const struct buf *b)
{
	return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

int state_verify(struct state *s)
{
	struct state now = {.socket = s->socket, .volume = s->volume, .qemu = s->qemu};
	bool is_current = state_load(&now, NULL, NULL) == 0 && is_same(&now.variables, &s->variables) &&
			  is_same(&now.tpm, &s->tpm) && now.tpm_sequence == s->tpm_sequence;

	nbd_close(s->nbd);
	s->nbd = now.nbd;
	s->is_preview = !is_current;
	buf_free(&now.variables);
	buf_free(&now.tpm);
	return is_current ? 0 : -ESTALE;
}

/* ---- writing ---- */

/* Flash is written byte by byte, and its recovery relies on the order. A flush between writes to different sectors
 * keeps that order in a power loss, at a fraction of the cost of one for each byte. */
static int write_sector(struct state *s, size_t sector, struct err *e)
{
	int rc = s->dirty_sector == sector ? 0 : state_flush(s, e);

	if (rc < 0)
		return rc;
	s->is_dirty = true;
	s->dirty_sector = sector;
	return perform(s, WRITE, s->variables.data + sector * SECTOR_BYTES, SECTOR_BYTES,
		       FIRMWARE_VARIABLES_AT + sector * SECTOR_BYTES, e);
}

int state_write_variables(struct state *s, size_t offset, const uint8_t *p, size_t n, struct err *e)
{
	int rc = 0;

	CHECK(s->is_loaded && offset <= s->variables.len && n <= s->variables.len - offset);
	for (size_t at = offset, step; rc == 0 && at < offset + n; at += step) {
		step = SECTOR_BYTES - at % SECTOR_BYTES;
		if (step > offset + n - at)
			step = offset + n - at;
		if (memcmp(s->variables.data + at, p + (at - offset), step) == 0)
			continue;
		memcpy(s->variables.data + at, p + (at - offset), step);
		rc = write_sector(s, at / SECTOR_BYTES, e);
	}
	return rc;
}

/* Superseded copies of the variable are changed too, which has no effect. */
int state_set_secure_boot(struct state *s, bool is_on, struct err *e)
{
	const uint8_t value = is_on;
	int rc = 0;

	for (size_t at = 0; rc == 0 && at + 1 < s->variables.len;) {
		const uint8_t *found = memmem(s->variables.data + at, s->variables.len - at - 1, secure_boot_enable,
					      sizeof secure_boot_enable);

		if (!found)
			break;
		at = (size_t)(found - s->variables.data) + sizeof secure_boot_enable;
		rc = state_write_variables(s, at, &value, 1, e);
	}
	return rc < 0 ? rc : state_flush(s, e);
}

int state_write_tpm(struct state *s, const uint8_t *p, size_t n, struct err *e)
{
	struct firmware_header h = firmware_header_make(s->tpm_sequence + 1, n);
	uint8_t *slot;
	int rc;

	CHECK(s->is_loaded && n > 0 && n <= TPM_BYTES_MAX);
	if (n == s->tpm.len && memcmp(p, s->tpm.data, n) == 0)
		return 0;
	h.checksum = firmware_header_checksum(&h, p, n);
	slot = xcalloc(1, sizeof h + padded(n));
	memcpy(slot, &h, sizeof h);
	memcpy(slot + sizeof h, p, n);
	s->tpm_sequence++;
	s->tpm.len = 0;
	buf_append(&s->tpm, p, n);
	rc = write_durably(s, slot, sizeof h + padded(n), (s->tpm_sequence % 2 + 1) * TPM_SLOT_BYTES, e);
	free(slot);
	return rc;
}
