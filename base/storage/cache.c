/* SPDX-License-Identifier: Apache-2.0
 * The node's private directory in tmpfs, and the storage key in it.
 *
 * The directory is named after the device, inode and birth time of the data directory, so a copy of that is locked. */
#include "base/storage/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define KEY_FILE       "key"
#define DIRECTORY_MODE 0711
#define NAME_BYTES     80

/* The service manager creates the first root. The second serves a kedged without one, and `kedge join`. */
enum root { ROOT_RUN, ROOT_SHM, ROOTS };

/* Set once, before there are threads. */
static struct {
	char dir[PATH_BYTES_MAX];
	uint8_t key[STORAGE_KEY_BYTES];
} held;

static struct storage_path root_path(enum root root)
{
	struct storage_path path = {"/run/kedge"};

	if (root == ROOT_SHM)
		(void)snprintf(path.text, sizeof path.text, "/dev/shm/kedge-%u", (unsigned)geteuid());
	return path;
}

/* Any user can create entries in /dev/shm. */
static bool is_trusted(const char *path)
{
	struct statfs fs;
	struct stat st;

	return lstat(path, &st) == 0 && S_ISDIR(st.st_mode) && st.st_uid == geteuid() && !(st.st_mode & 022) &&
	       statfs(path, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
}

static bool make_trusted(const char *path)
{
	if (mkdir(path, DIRECTORY_MODE) == 0)
		(void)chmod(path, DIRECTORY_MODE); /* regardless of the umask */
	return is_trusted(path);
}

static int name_of(const char *dir, char ret[NAME_BYTES])
{
	struct statx x = {0};

	if (statx(AT_FDCWD, dir, 0, STATX_INO | STATX_BTIME, &x) < 0)
		return -errno;
	(void)snprintf(ret, NAME_BYTES, "%u.%u-%llu-%lld.%09u", x.stx_dev_major, x.stx_dev_minor,
		       (unsigned long long)x.stx_ino, (long long)x.stx_btime.tv_sec, x.stx_btime.tv_nsec);
	return 0;
}

static bool find_private_dir(const char *dir, struct storage_path *ret)
{
	char name[NAME_BYTES];

	if (name_of(dir, name) < 0)
		return false;
	for (enum root root = 0; root < ROOTS; root++) {
		*ret = storage_path_of(root_path(root).text, name);
		if (is_trusted(root_path(root).text) && is_trusted(ret->text))
			return true;
	}
	return false;
}

int storage_private_dir(const char *dir, char ret[PATH_BYTES_MAX], struct err *e)
{
	struct storage_path root = root_path(ROOT_RUN), path;
	char name[NAME_BYTES];
	int rc = name_of(dir, name);

	if (rc < 0)
		return err_set(e, rc, "open '%s': %s", dir, strerror(-rc));
	if (!find_private_dir(dir, &path)) {
		if (!is_trusted(root.text) || access(root.text, W_OK) < 0)
			root = root_path(ROOT_SHM);
		path = storage_path_of(root.text, name);
		if (!make_trusted(root.text) || !make_trusted(path.text))
			return err_set(e, -EACCES,
				       "cannot use '%.100s': it must be a directory in tmpfs that only this user can "
				       "write to",
				       root.text);
	}
	text_fit(ret, PATH_BYTES_MAX, path.text);
	return 0;
}

static bool read_key(const char *private_dir, uint8_t ret[STORAGE_KEY_BYTES])
{
	struct buf file = {0};
	bool found = file_read(storage_path_of(private_dir, KEY_FILE).text, STORAGE_KEY_BYTES, &file, NULL) == 0 &&
		     file.len == STORAGE_KEY_BYTES;

	if (found)
		memcpy(ret, file.data, STORAGE_KEY_BYTES);
	storage_wipe(&file);
	return found;
}

void storage_key_hold(const char *dir, const uint8_t key[STORAGE_KEY_BYTES])
{
	text_fit(held.dir, sizeof held.dir, dir);
	memcpy(held.key, key, sizeof held.key);
}

bool storage_key_cached(const char *dir, uint8_t ret[STORAGE_KEY_BYTES])
{
	struct storage_path path;

	if (held.dir[0] && strcmp(held.dir, dir) == 0) {
		memcpy(ret, held.key, sizeof held.key);
		return true;
	}
	if (find_private_dir(dir, &path) && read_key(path.text, ret) && storage_marker_accepts(dir, ret))
		return true;
	explicit_bzero(ret, STORAGE_KEY_BYTES);
	return false;
}

static bool find_in_root(const char *root, const uint8_t id[KEY_ID_BYTES], uint8_t ret[STORAGE_KEY_BYTES])
{
	DIR *stream = is_trusted(root) ? opendir(root) : NULL;
	const struct dirent *entry;
	bool found = false;

	if (!stream)
		return false;
	while (!found && (entry = readdir(stream)))
		found = entry->d_name[0] != '.' && read_key(storage_path_of(root, entry->d_name).text, ret) &&
			storage_key_has_id(ret, id);
	(void)closedir(stream);
	return found;
}

bool storage_key_find(const uint8_t id[KEY_ID_BYTES], uint8_t ret[STORAGE_KEY_BYTES])
{
	if (held.dir[0] && storage_key_has_id(held.key, id)) {
		memcpy(ret, held.key, sizeof held.key);
		return true;
	}
	for (enum root root = 0; root < ROOTS; root++)
		if (find_in_root(root_path(root).text, id, ret))
			return true;
	explicit_bzero(ret, STORAGE_KEY_BYTES);
	return false;
}

int storage_key_cache(const char *dir, const uint8_t key[STORAGE_KEY_BYTES], struct err *e)
{
	char path[PATH_BYTES_MAX];
	int rc;

	if (!storage_marker_accepts(dir, key))
		return err_set(e, -EKEYREJECTED, "the files in %s are encrypted with a different storage key", dir);
	rc = storage_private_dir(dir, path, e);
	return rc < 0 ? rc : file_replace(storage_path_of(path, KEY_FILE).text, key, STORAGE_KEY_BYTES, 0600, e);
}

static void remove_tree(int parent, const char *name)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	const struct dirent *entry;
	DIR *stream;

	if (fd < 0) {
		(void)unlinkat(parent, name, 0);
		return;
	}
	stream = fdopendir(fd);
	CHECK(stream != NULL);
	while ((entry = readdir(stream)))
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			remove_tree(fd, entry->d_name);
	(void)closedir(stream);
	(void)unlinkat(parent, name, AT_REMOVEDIR);
}

void storage_key_forget(const char *dir)
{
	struct storage_path path;

	if (strcmp(held.dir, dir) == 0)
		explicit_bzero(&held, sizeof held);
	if (find_private_dir(dir, &path))
		remove_tree(AT_FDCWD, path.text);
}

int storage_locked_error(const char *dir, struct err *e)
{
	return err_set(e, -ENOKEY,
		       "the node in %s is encrypted and locked: start kedged, and wait until it is unlocked", dir);
}
