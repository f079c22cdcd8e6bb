/* SPDX-License-Identifier: Apache-2.0
 * The checksum of the state's file. It applies to one inode and change time, so any write voids it, including that of
 * a release which does not maintain it. */
#include "store/database/sum.h"

#include "store/internal.h"

#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES    65536
#define SUM_PATH_BYTES (PATH_BYTES_MAX + 16)

/* Little-endian. */
struct record {
	uint64_t inode, change_sec, change_nsec;
	uint64_t applied, content_crc;
	uint64_t crc;
};

static void sum_path(const char *path, char ret[SUM_PATH_BYTES])
{
	(void)snprintf(ret, SUM_PATH_BYTES, "%s" STORE_SUM_SUFFIX, path);
}

/* Sets all fields but applied and content_crc. */
static bool complete(const char *path, struct record *r)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return false;
	r->inode = htole64(st.st_ino);
	r->change_sec = htole64((uint64_t)st.st_ctim.tv_sec);
	r->change_nsec = htole64((uint64_t)st.st_ctim.tv_nsec);
	r->crc = htole64(crc32c(0, r, offsetof(struct record, crc)));
	return true;
}

/* False: no intact record applies to the file as it is. */
static bool load(const char *path, struct record *ret)
{
	char file[SUM_PATH_BYTES];
	struct buf stored = {0};
	bool applies;

	sum_path(path, file);
	applies = path[0] != ':' && file_read(file, sizeof *ret, &stored, NULL) == 0 && stored.len == sizeof *ret;
	if (applies) {
		memcpy(ret, stored.data, sizeof *ret);
		applies = complete(path, ret) && memcmp(ret, stored.data, sizeof *ret) == 0;
	}
	buf_free(&stored);
	return applies;
}

/* Of the stored bytes, even if they are encrypted. Closing a descriptor of our own would release SQLite's locks. */
static bool compute(const char *path, uint64_t *ret)
{
	uint8_t *piece = xcalloc(1, PIECE_BYTES);
	sqlite3_file *file = NULL;
	sqlite3 *db = NULL;
	uint32_t crc = 0;
	int rc = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, "unix");

	if (rc == SQLITE_OK)
		rc = sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
	for (sqlite3_int64 at = 0; rc == SQLITE_OK; at += PIECE_BYTES) {
		rc = file->pMethods->xRead(file, piece, PIECE_BYTES, at); /* pads the end with zeroes */
		crc = crc32c(crc, piece, PIECE_BYTES);
	}
	(void)sqlite3_close(db);
	free(piece);
	*ret = htole64(crc);
	return rc == SQLITE_IOERR_SHORT_READ;
}

void store_sum_record(const char *path, uint64_t applied)
{
	struct record r = {.applied = htole64(applied)};
	char file[SUM_PATH_BYTES];

	sum_path(path, file);
	if (path[0] != ':' && compute(path, &r.content_crc) && complete(path, &r))
		(void)file_replace_vital(file, &r, sizeof r, 0600, NULL);
}

void store_sum_forget(const char *path)
{
	char file[SUM_PATH_BYTES];

	sum_path(path, file);
	(void)unlink(file);
}

bool store_sum_differs(const char *path)
{
	struct record r;
	uint64_t crc;

	return load(path, &r) && compute(path, &crc) && crc != r.content_crc;
}

uint64_t store_sum_applied(const char *path)
{
	struct record r;

	return load(path, &r) ? le64toh(r.applied) : 0;
}
