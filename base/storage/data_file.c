/* SPDX-License-Identifier: Apache-2.0
 * The format of encrypted data files:
 *
 *   | header, 4 KiB | the content under XTS, padded with zeroes to whole blocks | zeroes |
 *                    <------------------- the content's size + 16 bytes ------------------>
 *
 * The file's length thus gives the content's size, and changes atomically with it. A data unit has 4 KiB. Its 16-byte
 * blocks are independent of each other, so an append rewrites at most one earlier block, within one sector, and a torn
 * write harms nothing else. A stored block of zeroes stands for zeroes, which keeps files sparse.
 *
 * The storage key yields a key for each scope, and that a key for each file. Every call derives it again from the
 * header, which takes microseconds, and lets callers keep plain descriptors. */
#include "base/storage/data_file.h"

#include "base/codec.h"
#include "base/storage/storage.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MAGIC          "KDGDATA1"
#define GRANT_VARIABLE "KEDGE_FILE_GRANT"

constexpr uint64_t HEADER_BYTES = 4096;
constexpr uint64_t UNIT_BYTES = 4096;
constexpr uint64_t BLOCK_BYTES = 16;

struct header {
	char magic[8];
	uint8_t scope[16], salt[16];
	uint8_t check[16]; /* derived from the file's key */
};

/* Only @is_enabled changes once there are threads. */
static struct {
	bool has_root, has_own;
	uint8_t root[STORAGE_KEY_BYTES];
	struct data_grant own; /* for new files; kedged's scope is zero */
	_Atomic bool is_enabled;
} keys;

/* ---- keys ---- */

static void derive_grant(struct data_grant *grant)
{
	storage_derive(keys.root, "kedge data scope 1", grant->scope, sizeof grant->scope, grant->key,
		       sizeof grant->key);
}

void data_files_use_key(const uint8_t *key)
{
	memcpy(keys.root, key, sizeof keys.root);
	keys.has_root = keys.has_own = true;
	derive_grant(&keys.own);
}

void data_files_enable(void)
{
	keys.is_enabled = keys.has_own;
}

bool data_files_are_enabled(void)
{
	return keys.is_enabled;
}

void data_grant_new(struct data_grant *ret)
{
	CHECK(keys.has_root && keys.is_enabled);
	random_bytes(ret->scope, sizeof ret->scope);
	derive_grant(ret);
}

void data_grant_use(const struct data_grant *grant)
{
	char text[2 * sizeof *grant + 1];

	keys.own = *grant;
	keys.has_own = keys.is_enabled = true;
	hex_encode(grant, sizeof *grant, text);
	CHECK(setenv(GRANT_VARIABLE, text, 1) == 0);
}

void data_grant_inherit(void)
{
	const char *text = getenv(GRANT_VARIABLE);
	struct data_grant grant;

	if (text && hex_decode(text, sizeof grant, (uint8_t *)&grant))
		data_grant_use(&grant);
}

/* Fills in h->check too. */
static void derive_file_key(struct header *h, uint8_t ret[STORAGE_KEY_BYTES])
{
	struct data_grant grant = keys.own;

	if (keys.has_root && memcmp(h->scope, grant.scope, sizeof grant.scope) != 0) {
		memcpy(grant.scope, h->scope, sizeof grant.scope);
		derive_grant(&grant);
	}
	storage_derive(grant.key, "kedge data file 1", h->salt, sizeof h->salt, ret, STORAGE_KEY_BYTES);
	storage_derive(ret, "kedge data check 1", nullptr, 0, h->check, sizeof h->check);
	explicit_bzero(&grant, sizeof grant);
}

/* ---- the header ---- */

/* Returns 1 if the file is encrypted, 0 if it is plain, or -1. */
static int read_header(int fd, struct header *ret)
{
	ssize_t n = keys.has_own ? pread(fd, ret, sizeof *ret, 0) : 0;

	return n < 0 ? -1 : n == sizeof *ret && memcmp(ret->magic, MAGIC, sizeof ret->magic) == 0;
}

static uint64_t content_bytes(const struct stat *st)
{
	return (uint64_t)st->st_size > HEADER_BYTES + BLOCK_BYTES ? (uint64_t)st->st_size - HEADER_BYTES - BLOCK_BYTES
								  : 0;
}

struct file {
	int fd;
	struct storage_xts *xts;
	uint64_t size;
};

/* Returns as read_header() does. The caller frees the cipher of an encrypted file. */
static int open_file(int fd, struct file *ret)
{
	uint8_t key[STORAGE_KEY_BYTES];
	struct header stored, derived;
	struct stat st;
	int rc = read_header(fd, &stored);

	if (rc <= 0 || fstat(fd, &st) < 0)
		return rc ? -1 : 0;
	derived = stored;
	derive_file_key(&derived, key);
	if (memcmp(derived.check, stored.check, sizeof stored.check) == 0) {
		*ret = (struct file){fd, storage_xts_new(key, "kedge data content 1"), content_bytes(&st)};
	} else {
		errno = EIO;
		rc = -1;
	}
	explicit_bzero(key, sizeof key);
	return rc;
}

static int write_all(int fd, const uint8_t *p, size_t n, uint64_t offset)
{
	for (size_t done = 0; done < n;) {
		ssize_t part = pwrite(fd, p + done, n - done, (off_t)(offset + done));

		if (part < 0 && errno != EINTR)
			return -1;
		done += part < 0 ? 0 : (size_t)part;
	}
	return 0;
}

/* The header is synced, because without it the content would be taken for that of a plain file. */
int data_file_begin(int fd, const struct data_grant *grant)
{
	struct header h = {};
	uint8_t key[STORAGE_KEY_BYTES];
	struct stat st;

	if (!keys.is_enabled)
		return 0;
	if (fstat(fd, &st) < 0)
		return -1;
	if (st.st_size > 0)
		return 0;
	memcpy(h.magic, MAGIC, sizeof h.magic);
	memcpy(h.scope, (grant ? grant : &keys.own)->scope, sizeof h.scope);
	random_bytes(h.salt, sizeof h.salt);
	derive_file_key(&h, key);
	explicit_bzero(key, sizeof key);
	return write_all(fd, (const uint8_t *)&h, sizeof h, 0) < 0 ? -1 : fdatasync(fd);
}

bool data_file_is_encrypted(int fd)
{
	return read_header(fd, &(struct header){}) > 0;
}

int data_file_stat(int fd, struct stat *ret)
{
	if (fstat(fd, ret) < 0)
		return -1;
	if (S_ISREG(ret->st_mode) && data_file_is_encrypted(fd))
		ret->st_size = (off_t)content_bytes(ret);
	return 0;
}

/* ---- the content ---- */

static uint64_t block_end(uint64_t offset)
{
	return (offset + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

static void decrypt_unit(const struct file *f, uint64_t offset, uint8_t *p, size_t n)
{
	static const uint8_t zeroes[UNIT_BYTES];
	uint64_t stored[UNIT_BYTES / sizeof(uint64_t)];

	CHECK(offset % UNIT_BYTES == 0 && n % BLOCK_BYTES == 0 && n <= UNIT_BYTES);
	if (memcmp(p, zeroes, n) == 0)
		return;
	memcpy(stored, p, n);
	storage_xts_decrypt(f->xts, 0, offset, p, n);
	for (size_t i = 0; i < n / BLOCK_BYTES; i++)
		if ((stored[2 * i] | stored[2 * i + 1]) == 0)
			memset(p + i * BLOCK_BYTES, 0, BLOCK_BYTES);
}

/* Reads the whole blocks from the start of a unit up to @end. What is beyond the content is zero. */
static int read_units(const struct file *f, uint64_t start, uint64_t end, uint8_t *ret)
{
	size_t n = end - start, done = 0;

	for (ssize_t part = 1; done < n && part != 0; done += part < 0 ? 0 : (size_t)part) {
		part = pread(f->fd, ret + done, n - done, (off_t)(HEADER_BYTES + start + done));
		if (part < 0 && errno != EINTR)
			return -1;
	}
	done -= done % BLOCK_BYTES;
	for (size_t at = 0; at < done; at += UNIT_BYTES)
		decrypt_unit(f, start + at, ret + at, done - at < UNIT_BYTES ? done - at : UNIT_BYTES);
	if (start + done > f->size)
		done = f->size > start ? f->size - start : 0;
	memset(ret + done, 0, n - done);
	return 0;
}

ssize_t data_file_read(int fd, void *p, size_t n, uint64_t offset)
{
	const uint64_t start = offset - offset % UNIT_BYTES;
	struct file f;
	uint8_t *units;
	int rc = open_file(fd, &f);

	if (rc <= 0)
		return rc < 0 ? -1 : pread(fd, p, n, (off_t)offset);
	n = offset >= f.size ? 0 : f.size - offset < n ? f.size - offset : n;
	units = xrealloc(nullptr, n + UNIT_BYTES + BLOCK_BYTES);
	rc = n > 0 ? read_units(&f, start, block_end(offset + n), units) : 0;
	if (rc == 0)
		memcpy(p, units + (offset - start), n);
	free(units);
	(void)storage_xts_free(f.xts);
	return rc < 0 ? -1 : (ssize_t)n;
}

/* Leaves the file's length to the caller. */
static int write_blocks(const struct file *f, const void *p, size_t n, uint64_t offset)
{
	const uint64_t start = offset - offset % UNIT_BYTES, first = offset - offset % BLOCK_BYTES;
	const uint64_t end = block_end(offset + n), last_unit = (end - 1) / UNIT_BYTES * UNIT_BYTES;
	uint8_t *units = xcalloc(1, end - start);
	int rc = 0;

	CHECK(n > 0);
	if (first != offset)
		rc = read_units(f, start, first + BLOCK_BYTES, units);
	if (rc == 0 && end != offset + n)
		rc = read_units(f, last_unit, end, units + (last_unit - start));
	memcpy(units + (offset - start), p, n);
	for (uint64_t at = start; at < end; at += UNIT_BYTES)
		storage_xts_encrypt(f->xts, 0, at, units + (at - start), end - at < UNIT_BYTES ? end - at : UNIT_BYTES);
	if (rc == 0)
		rc = write_all(f->fd, units + (first - start), end - first, HEADER_BYTES + first);
	free(units);
	return rc;
}

static int set_size(const struct file *f, uint64_t size)
{
	return ftruncate(f->fd, (off_t)(HEADER_BYTES + size + BLOCK_BYTES));
}

int data_file_write(int fd, const void *p, size_t n, uint64_t offset)
{
	struct file f;
	int rc = n > 0 ? open_file(fd, &f) : 0;

	if (rc <= 0)
		return rc < 0 ? -1 : write_all(fd, p, n, offset);
	rc = write_blocks(&f, p, n, offset);
	if (rc == 0 && offset + n > f.size)
		rc = set_size(&f, offset + n);
	(void)storage_xts_free(f.xts);
	return rc;
}

/* The padding is cleared first, so that it reads as zeroes if the file grows again. */
int data_file_truncate(int fd, uint64_t size)
{
	static const uint8_t zeroes[BLOCK_BYTES];
	const size_t padding = block_end(size) - size;
	struct file f;
	int rc = open_file(fd, &f);

	if (rc <= 0)
		return rc < 0 ? -1 : ftruncate(fd, (off_t)size);
	rc = size < f.size && padding > 0 ? write_blocks(&f, zeroes, padding, size) : 0;
	if (rc == 0 && size < f.size)
		rc = write_all(fd, zeroes, BLOCK_BYTES - padding, HEADER_BYTES + block_end(size));
	if (rc == 0)
		rc = set_size(&f, size);
	(void)storage_xts_free(f.xts);
	return rc;
}
