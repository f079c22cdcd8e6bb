/* SPDX-License-Identifier: Apache-2.0
 * The file DIR/encrypted, which identifies the storage key and records whether the conversion is complete. */
#include "base/storage/internal.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MAGIC "KDGSTOR1"

struct marker {
	char magic[8];
	uint8_t key_id[KEY_ID_BYTES];
	uint32_t is_converted, crc; /* little-endian */
};

struct storage_path storage_path_of(const char *dir, const char *name)
{
	struct storage_path path;

	(void)snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
	return path;
}

static uint32_t checksum(const struct marker *m)
{
	return htole32(crc32c(0, m, offsetof(struct marker, crc)));
}

static bool read_marker(const char *dir, struct marker *ret)
{
	struct buf file = {0};

	*ret = (struct marker){0};
	if (file_read(storage_path_of(dir, STORAGE_MARKER_FILE).text, sizeof *ret, &file, NULL) == 0 &&
	    file.len == sizeof *ret)
		memcpy(ret, file.data, sizeof *ret);
	buf_free(&file);
	return memcmp(ret->magic, MAGIC, sizeof ret->magic) == 0 && ret->crc == checksum(ret);
}

bool storage_marker_is_intact(const char *dir)
{
	struct marker m;

	return read_marker(dir, &m);
}

bool storage_marker_accepts(const char *dir, const uint8_t key[STORAGE_KEY_BYTES])
{
	struct marker m;

	return !read_marker(dir, &m) || storage_key_has_id(key, m.key_id);
}

bool storage_is_encrypted(const char *dir)
{
	return access(storage_path_of(dir, STORAGE_UNLOCK_FILE).text, F_OK) == 0 ||
	       access(storage_path_of(dir, STORAGE_MARKER_FILE).text, F_OK) == 0;
}

bool storage_is_converted(const char *dir)
{
	struct marker m;

	return read_marker(dir, &m) && m.is_converted;
}

int storage_set_converted(const char *dir, const uint8_t key[STORAGE_KEY_BYTES], bool is_converted, struct err *e)
{
	struct marker m = {.is_converted = htole32(is_converted)};

	memcpy(m.magic, MAGIC, sizeof m.magic);
	storage_key_id(key, m.key_id);
	m.crc = checksum(&m);
	return file_replace_vital(storage_path_of(dir, STORAGE_MARKER_FILE).text, &m, sizeof m, 0600, e);
}

int storage_sync_directory(const char *path, struct err *e)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		(void)close(fd);
	return rc < 0 ? err_set(e, rc, "sync '%s': %s", path, strerror(-rc)) : 0;
}
