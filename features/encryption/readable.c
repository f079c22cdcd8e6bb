/* SPDX-License-Identifier: Apache-2.0
 * Looks at the files themselves, so that the status does not rest on what other modules believe they have done. */
#include "features/encryption/readable.h"

#include "base/overwrite.h"
#include "base/storage/data_file.h"
#include "store/volumes/guest_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

constexpr int STACKED_MAX = 8; /* devices on top of each other */

/* ---- files ---- */

static bool is_plain(int directory, const char *name)
{
	int fd = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct stat st;
	bool found =
		fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0 && !data_file_is_encrypted(fd);

	if (fd >= 0)
		(void)close(fd);
	return found;
}

/* Returns the number of plain files, except those that it appends to @ret_digests, which may be NULL. A file that is
 * being written for QEMU is left out. */
static uint32_t count_plain(const char *dir, const char *subdirectory, struct buf *ret_digests)
{
	char path[PATH_BYTES_MAX + 32];
	uint32_t n = 0;
	DIR *stream;

	(void)snprintf(path, sizeof path, "%s/%s", dir, subdirectory);
	stream = opendir(path);
	if (!stream)
		return 0;
	for (const struct dirent *entry; (entry = readdir(stream));) {
		if (strstr(entry->d_name, ".part") || !is_plain(dirfd(stream), entry->d_name))
			continue;
		if (ret_digests && strlen(entry->d_name) == DIGEST_BYTES_MAX - 1)
			buf_append(ret_digests, entry->d_name, DIGEST_BYTES_MAX);
		else
			n++;
	}
	(void)closedir(stream);
	return n;
}

void readable_add_images(struct store *store, const struct buf *digests, struct readable *r)
{
	for (size_t at = 0; at < digests->len; at += DIGEST_BYTES_MAX)
		r->images += !store_is_guest_file(store, (const char *)digests->data + at);
}

/* ---- swap ---- */

static bool begins_with(const char *device, const char *attribute, const char *prefix)
{
	char path[PATH_MAX];
	struct buf text = {};
	bool found;

	(void)snprintf(path, sizeof path, "%.3000s/%s", device, attribute);
	found = file_read(path, 4096, &text, nullptr) == 0 && text.len >= strlen(prefix) &&
		memcmp(text.data, prefix, strlen(prefix)) == 0;
	buf_free(&text);
	return found;
}

/* Whether the sysfs directory @device is that of dm-crypt, or of a device that lies only on such devices, as LVM on
 * LUKS does. */
static bool is_encrypted_device(const char *device, int depth)
{
	char path[PATH_MAX];
	size_t n = 0, n_encrypted = 0;
	DIR *below;

	if (begins_with(device, "dm/uuid", "CRYPT-LUKS") || begins_with(device, "dm/uuid", "CRYPT-PLAIN"))
		return true;
	(void)snprintf(path, sizeof path, "%.3000s/slaves", device);
	below = depth < STACKED_MAX ? opendir(path) : nullptr;
	if (!below)
		return false;
	for (const struct dirent *entry; (entry = readdir(below));) {
		if (entry->d_name[0] == '.')
			continue;
		(void)snprintf(path, sizeof path, "%.3000s/slaves/%s", device, entry->d_name);
		n++;
		n_encrypted += is_encrypted_device(path, depth + 1);
	}
	(void)closedir(below);
	return n > 0 && n == n_encrypted;
}

static bool is_safe_swap(const char *area, const char *devices)
{
	char device[PATH_BYTES_MAX];
	struct stat st;
	dev_t number;

	if (strncmp(area, "/dev/zram", strlen("/dev/zram")) == 0)
		return true;
	if (stat(area, &st) < 0)
		return false;
	number = S_ISBLK(st.st_mode) ? st.st_rdev : st.st_dev;
	(void)snprintf(device, sizeof device, "%s/%u:%u", devices, major(number), minor(number));
	return is_encrypted_device(device, 0);
}

void readable_find_swap(char *table, const char *devices, struct readable *ret)
{
	for (char *rest = table; rest && !ret->swap[0];) {
		char *line = strsep(&rest, "\n");

		line[strcspn(line, " \t")] = '\0';
		if (line[0] == '/' && !is_safe_swap(line, devices))
			text_fit(ret->swap, sizeof ret->swap, line);
	}
}

void readable_find(const char *dir, struct readable *ret, struct buf *ret_digests)
{
	char volumes[PATH_BYTES_MAX + 16];
	struct buf table = {};

	(void)snprintf(volumes, sizeof volumes, "%s/volumes", dir);
	*ret = (struct readable){.is_known = true,
				 .images = count_plain(dir, "images", ret_digests),
				 .audit_files = count_plain(dir, "audit", nullptr),
				 .layers = count_plain(dir, "images/build-cache/layers", nullptr),
				 .reach = overwrite_reach_of(access(volumes, F_OK) == 0 ? volumes : dir)};
	if (file_read("/proc/swaps", 1 << 16, &table, nullptr) == 0) {
		buf_append(&table, "", 1);
		readable_find_swap((char *)table.data, "/sys/dev/block", ret);
	}
	buf_free(&table);
}
