/* SPDX-License-Identifier: Apache-2.0
 * An SQLite VFS that encrypts every file with XTS, and the conversion of plaintext databases.
 *
 * Files keep their size and layout. Each is divided into data units that match SQLite's writes, so that a torn write
 * damages nothing else (docs/internals/storage-encryption.md). */
#include "base/storage/storage.h"
#include "store/internal.h"
#include "store/database/sum.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PAGE_BYTES         4096
#define WAL_HEADER_BYTES   32
#define FRAME_HEADER_BYTES 24
#define SECTOR_BYTES       512
#define UNIT_BYTES_MIN     16
#define FILE_BYTES_MAX     ((size_t)2 << 30)
#define DATABASE_MAGIC     "SQLite format 3"
#define WAL_MAGIC          "\x37\x7f\x06" /* the fourth byte gives the byte order */

/* Part of the tweak, and therefore of the format. */
enum layout { LAYOUT_DATABASE = 1, LAYOUT_WAL = 2, LAYOUT_OTHER = 3 };

struct unit {
	uint64_t start;
	size_t bytes;
};

struct cipher_file {
	sqlite3_file base;
	enum layout layout;
	sqlite3_file *inner; /* follows this struct */
};

/* Set once, before there are threads. */
static struct storage_xts *xts;
static sqlite3_vfs *inner_vfs;

/* ---- data units ---- */

static struct unit unit_at(enum layout layout, uint64_t offset)
{
	uint64_t in_frame = (offset - WAL_HEADER_BYTES) % (FRAME_HEADER_BYTES + PAGE_BYTES);
	size_t bytes = layout == LAYOUT_DATABASE ? PAGE_BYTES : SECTOR_BYTES;

	if (layout != LAYOUT_WAL)
		return (struct unit){offset - offset % bytes, bytes};
	if (offset < WAL_HEADER_BYTES)
		return (struct unit){0, WAL_HEADER_BYTES};
	if (in_frame < FRAME_HEADER_BYTES)
		return (struct unit){offset - in_frame, FRAME_HEADER_BYTES};
	return (struct unit){offset - in_frame + FRAME_HEADER_BYTES, PAGE_BYTES};
}

static size_t at_most(size_t value, size_t limit)
{
	return value < limit ? value : limit;
}

static bool is_zero(const uint8_t *p, size_t n)
{
	return p[0] == 0 && memcmp(p, p + 1, n - 1) == 0;
}

/* A hole, and a unit that the end of the file cuts off, read as zeros. */
static int read_unit(struct cipher_file *f, struct unit u, uint8_t *ret)
{
	int rc = f->inner->pMethods->xRead(f->inner, ret, (int)u.bytes, (sqlite3_int64)u.start);

	if (rc != SQLITE_OK)
		memset(ret, 0, u.bytes);
	else if (!is_zero(ret, u.bytes))
		storage_xts_decrypt(xts, f->layout, u.start, ret, u.bytes);
	return rc;
}

/* A last unit that is too short for XTS cannot be read anyway. */
static void encrypt_content(enum layout layout, uint8_t *p, size_t n)
{
	for (size_t at = 0, bytes; at < n; at += bytes) {
		bytes = at_most(unit_at(layout, at).bytes, n - at);
		if (bytes >= UNIT_BYTES_MIN)
			storage_xts_encrypt(xts, layout, at, p + at, bytes);
		else
			memset(p + at, 0, bytes);
	}
}

/* ---- sqlite3_io_methods ---- */

static int file_read_cb(sqlite3_file *file, void *data, int amount, sqlite3_int64 offset)
{
	struct cipher_file *f = (struct cipher_file *)file;
	uint8_t plain[PAGE_BYTES], *out = data;
	int result = SQLITE_OK;

	for (size_t done = 0, n; done < (size_t)amount; done += n) {
		const struct unit u = unit_at(f->layout, (uint64_t)offset + done);
		const size_t skip = (size_t)((uint64_t)offset + done - u.start);
		int rc = read_unit(f, u, plain);

		if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ)
			return rc;
		if (rc != SQLITE_OK)
			result = rc;
		n = at_most(u.bytes - skip, (size_t)amount - done);
		memcpy(out + done, plain + skip, n);
	}
	return result;
}

static int file_write_cb(sqlite3_file *file, const void *data, int amount, sqlite3_int64 offset)
{
	struct cipher_file *f = (struct cipher_file *)file;
	const uint8_t *in = data;
	uint8_t unit[PAGE_BYTES];

	for (size_t done = 0, n; done < (size_t)amount; done += n) {
		const struct unit u = unit_at(f->layout, (uint64_t)offset + done);
		const size_t skip = (size_t)((uint64_t)offset + done - u.start);
		int rc;

		n = at_most(u.bytes - skip, (size_t)amount - done);
		rc = n < u.bytes ? read_unit(f, u, unit) : SQLITE_OK;
		if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ)
			return rc;
		memcpy(unit + skip, in + done, n);
		storage_xts_encrypt(xts, f->layout, u.start, unit, u.bytes);
		rc = f->inner->pMethods->xWrite(f->inner, unit, (int)u.bytes, (sqlite3_int64)u.start);
		if (rc != SQLITE_OK)
			return rc;
	}
	return SQLITE_OK;
}

static sqlite3_file *inner_of(sqlite3_file *file)
{
	return ((struct cipher_file *)file)->inner;
}

static int close_cb(sqlite3_file *file)
{
	return inner_of(file)->pMethods->xClose(inner_of(file));
}

/* Rounds up to a whole unit, because a part of one cannot be decrypted. */
static int truncate_cb(sqlite3_file *file, sqlite3_int64 size)
{
	const struct unit u = unit_at(((struct cipher_file *)file)->layout, (uint64_t)size);

	if (u.start < (uint64_t)size)
		size = (sqlite3_int64)u.start + (sqlite3_int64)u.bytes;
	return inner_of(file)->pMethods->xTruncate(inner_of(file), size);
}

static int sync_cb(sqlite3_file *file, int flags)
{
	return inner_of(file)->pMethods->xSync(inner_of(file), flags);
}

static int size_cb(sqlite3_file *file, sqlite3_int64 *ret)
{
	return inner_of(file)->pMethods->xFileSize(inner_of(file), ret);
}

static int lock_cb(sqlite3_file *file, int level)
{
	return inner_of(file)->pMethods->xLock(inner_of(file), level);
}

static int unlock_cb(sqlite3_file *file, int level)
{
	return inner_of(file)->pMethods->xUnlock(inner_of(file), level);
}

static int check_lock_cb(sqlite3_file *file, int *ret)
{
	return inner_of(file)->pMethods->xCheckReservedLock(inner_of(file), ret);
}

static int control_cb(sqlite3_file *file, int operation, void *argument)
{
	return inner_of(file)->pMethods->xFileControl(inner_of(file), operation, argument);
}

static int sector_size_cb(sqlite3_file *file)
{
	return inner_of(file)->pMethods->xSectorSize(inner_of(file));
}

static int characteristics_cb(sqlite3_file *file)
{
	return inner_of(file)->pMethods->xDeviceCharacteristics(inner_of(file));
}

static int shm_map_cb(sqlite3_file *file, int region, int size, int extend, void volatile **ret)
{
	return inner_of(file)->pMethods->xShmMap(inner_of(file), region, size, extend, ret);
}

static int shm_lock_cb(sqlite3_file *file, int offset, int n, int flags)
{
	return inner_of(file)->pMethods->xShmLock(inner_of(file), offset, n, flags);
}

static void shm_barrier_cb(sqlite3_file *file)
{
	inner_of(file)->pMethods->xShmBarrier(inner_of(file));
}

static int shm_unmap_cb(sqlite3_file *file, int removes)
{
	return inner_of(file)->pMethods->xShmUnmap(inner_of(file), removes);
}

/* Version 2 has no xFetch, so SQLite never maps a database. */
static const sqlite3_io_methods methods = {.iVersion = 2,
					   .xClose = close_cb,
					   .xRead = file_read_cb,
					   .xWrite = file_write_cb,
					   .xTruncate = truncate_cb,
					   .xSync = sync_cb,
					   .xFileSize = size_cb,
					   .xLock = lock_cb,
					   .xUnlock = unlock_cb,
					   .xCheckReservedLock = check_lock_cb,
					   .xFileControl = control_cb,
					   .xSectorSize = sector_size_cb,
					   .xDeviceCharacteristics = characteristics_cb,
					   .xShmMap = shm_map_cb,
					   .xShmLock = shm_lock_cb,
					   .xShmBarrier = shm_barrier_cb,
					   .xShmUnmap = shm_unmap_cb};

static int open_cb(sqlite3_vfs *, const char *name, sqlite3_file *file, int flags, int *ret_flags)
{
	struct cipher_file *f = (struct cipher_file *)file;
	int rc;

	*f = (struct cipher_file){.layout = LAYOUT_OTHER, .inner = (sqlite3_file *)(f + 1)};
	if (flags & SQLITE_OPEN_MAIN_DB)
		f->layout = LAYOUT_DATABASE;
	if (flags & SQLITE_OPEN_WAL)
		f->layout = LAYOUT_WAL;
	f->inner->pMethods = NULL;
	rc = inner_vfs->xOpen(inner_vfs, name, f->inner, flags, ret_flags);
	if (f->inner->pMethods)
		f->base.pMethods = &methods;
	return rc;
}

void store_use_key(const uint8_t *storage_key)
{
	static sqlite3_vfs vfs;

	CHECK(!xts);
	xts = storage_xts_new(storage_key, "kedge state database 1");
	inner_vfs = sqlite3_vfs_find(NULL);
	CHECK(inner_vfs != NULL);
	vfs = *inner_vfs;
	vfs.zName = "kedge-encrypted";
	vfs.szOsFile += (int)sizeof(struct cipher_file);
	vfs.xOpen = open_cb;
	CHECK(sqlite3_vfs_register(&vfs, 1) == SQLITE_OK);
}

/* ---- whole files ---- */

int store_write_image(const char *path, const void *p, size_t n, struct err *e)
{
	uint8_t *copy;
	int rc;

	if (!xts)
		return file_replace_vital(path, p, n, 0600, e);
	copy = memcpy(xcalloc(1, n), p, n);
	encrypt_content(LAYOUT_DATABASE, copy, n);
	rc = file_replace_vital(path, copy, n, 0600, e);
	free(copy);
	return rc;
}

static bool has_magic(enum layout layout, const uint8_t *p)
{
	return layout == LAYOUT_WAL ? memcmp(p, WAL_MAGIC, strlen(WAL_MAGIC)) == 0
				    : memcmp(p, DATABASE_MAGIC, sizeof DATABASE_MAGIC) == 0;
}

static bool is_encrypted(enum layout layout, const struct buf *file)
{
	const size_t bytes = unit_at(layout, 0).bytes;
	uint8_t first[PAGE_BYTES];

	if (file->len < bytes || has_magic(layout, file->data))
		return false;
	memcpy(first, file->data, bytes);
	storage_xts_decrypt(xts, layout, 0, first, bytes);
	return has_magic(layout, first);
}

bool store_file_is_plaintext(const char *path)
{
	uint8_t header[sizeof DATABASE_MAGIC];
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool is_plaintext;

	if (fd < 0)
		return false;
	is_plaintext = read(fd, header, sizeof header) == (ssize_t)sizeof header && has_magic(LAYOUT_DATABASE, header);
	(void)close(fd);
	return is_plaintext;
}

static bool ends_with(const char *name, const char *suffix)
{
	return strlen(name) >= strlen(suffix) && strcmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

/* The bytes are not interpreted, so a damaged file is as damaged afterwards. */
static int encrypt_file(const char *path, bool is_live, struct err *e)
{
	const enum layout layout = ends_with(path, "-wal") ? LAYOUT_WAL : LAYOUT_DATABASE;
	struct buf file = {0};
	int rc = file_read(path, FILE_BYTES_MAX, &file, e);

	if (rc == 0 && file.len > 0 && !is_encrypted(layout, &file)) {
		encrypt_content(layout, file.data, file.len);
		rc = is_live ? store_unmark(path, e) : 0;
		if (rc == 0)
			rc = file_replace_vital(path, file.data, file.len, 0600, e);
	}
	buf_free(&file);
	return rc;
}

/* A rollback journal exists only while an empty or a just restored database switches to the WAL. */
static bool is_disposable(const char *name)
{
	return ends_with(name, ".new") || ends_with(name, "-shm") || ends_with(name, "-journal") ||
	       ends_with(name, STORE_SUM_SUFFIX);
}

static int convert_entry(const char *live, const char *suffix, struct err *e)
{
	char path[PATH_BYTES_MAX + 320];
	int rc;

	(void)snprintf(path, sizeof path, "%s%s", live, suffix);
	if (ends_with(suffix, "-mark"))
		return 0;
	if (is_disposable(suffix) && unlink(path) < 0 && errno != ENOENT)
		return err_set(e, -errno, "remove '%s': %s", path, strerror(errno));
	if (is_disposable(suffix))
		return 0;
	rc = encrypt_file(path, suffix[0] == '\0', e);
	return rc == -EISDIR ? 0 : rc;
}

int store_encrypt_files(const char *path, struct err *e)
{
	const char *slash = strrchr(path, '/'), *name;
	char dir[PATH_BYTES_MAX];
	struct dirent **names;
	int n, rc = 0;

	CHECK(xts && slash);
	name = slash + 1;
	(void)snprintf(dir, sizeof dir, "%.*s", (int)(name - path), path);
	n = scandir(dir, &names, NULL, alphasort);
	if (n < 0)
		return err_set(e, -errno, "list '%s': %s", dir, strerror(errno));
	for (int i = 0; i < n; i++) {
		if (rc == 0 && strncmp(names[i]->d_name, name, strlen(name)) == 0)
			rc = convert_entry(path, names[i]->d_name + strlen(name), e);
		free(names[i]);
	}
	free(names);
	return rc < 0 ? rc : storage_sync_directory(dir, e);
}
