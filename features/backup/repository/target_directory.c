/* SPDX-License-Identifier: Apache-2.0
 * The target driver for a local or mounted directory. All access is relative to the directory's descriptor, so an
 * unmount cannot redirect a write to the underlying disk. */
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define STEP_BYTES     (256u << 10)
#define DEPTH_MAX      3 /* directory levels below a cluster's directory: VM/data/00 */
#define OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* ---- the sandbox of kedged.service ---- */

static const char *const writable[] = {"/var/backups/kedge", "/mnt", "/media", "/srv", NULL};
static const char *const hidden[] = {"/home", "/root", "/run/user", "/tmp", "/var/tmp", NULL};

static bool is_sandboxed(void)
{
	return getenv("KEDGE_MANAGED") != NULL;
}

static bool is_below(const char *path, const char *const *directories)
{
	for (; *directories; directories++) {
		size_t n = strlen(*directories);

		if (strncmp(path, *directories, n) == 0 && (!path[n] || path[n] == '/'))
			return true;
	}
	return false;
}

/* Returns whether @directory is one of the sandbox's private replacements, such as its /tmp. That is writable, but is
 * erased when the service stops. */
static bool is_sandbox_private(int directory)
{
	struct stat own, other;

	for (const char *const *path = hidden; is_sandboxed() && *path; path++)
		if (fstat(directory, &own) == 0 && stat(*path, &other) == 0 && own.st_dev == other.st_dev &&
		    own.st_ino == other.st_ino)
			return true;
	return false;
}

/* Returns whether @directory is a mount point on the host, or true if that is unknown. It checks the mounts of PID 1,
 * because inside the sandbox every writable directory looks like a mount point. */
static bool is_mounted_on_host(const char *directory)
{
	FILE *table = setmntent("/proc/1/mounts", "re");
	char *real = realpath(directory, NULL), line[4 * PATH_BYTES_MAX];
	bool ret = !table || !real;
	struct mntent entry;

	while (!ret && getmntent_r(table, &entry, line, sizeof line))
		ret = strcmp(entry.mnt_dir, real) == 0;
	if (table)
		(void)endmntent(table);
	free(real);
	return ret;
}

static int outside_sandbox(const char *url, struct err *e)
{
	return err_set(e, -EACCES,
		       "the directory is outside kedged's sandbox; on each node, add BindPaths=-%s with `systemctl "
		       "edit kedged` and restart it",
		       url);
}

/* ---- files ---- */

/* Converts the positive errno @error to an error code of target.h, and sets @e to a message with a remedy. */
static int fail(const struct target *t, const char *verb, const char *name, int error, struct err *e)
{
	const char *remedy = "";
	int code = -EIO;

	if (error == EROFS && is_sandboxed() && !is_below(t->location->url, writable))
		return outside_sandbox(t->location->url, e);
	if (error == ENOENT) {
		code = -ENOENT;
	} else if (error == ENOSPC || error == EDQUOT) {
		code = -ENOSPC;
		remedy = "; free space there, or enlarge it";
	} else if (error == EROFS) {
		code = -EACCES;
		remedy = "; mount it writable";
	} else if (error == EACCES || error == EPERM) {
		code = -EACCES;
		remedy = "; the repository must be writable for user ID 65534";
	}
	return err_set(e, code, "cannot %s %s/%s/%s: %s%s", verb, t->location->url, t->location->path, name,
		       strerror(error), remedy);
}

/* Calls fsync() on the directory @name. Returns 0 or a positive errno, as the following helpers do. */
static int sync_directory(int at, const char *name)
{
	int fd = openat(at, name, OPEN_DIRECTORY), error = fd < 0 || fsync(fd) < 0 ? errno : 0;

	if (fd >= 0)
		(void)close(fd);
	return error;
}

static int sync_parent(int at, const char *name)
{
	const char *slash = strrchr(name, '/');
	char parent[PATH_BYTES_MAX] = ".";

	if (slash)
		(void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
	return sync_directory(at, parent);
}

/* Creates the parent directories of @name, durably. Existing directories are synced too, because their creator may have
 * crashed before its sync. */
static int make_parents(int at, const char *name)
{
	char parent[PATH_BYTES_MAX];
	int error = 0;

	for (const char *slash = strchr(name, '/'); slash && !error; slash = strchr(slash + 1, '/')) {
		(void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
		error = mkdirat(at, parent, 0755) < 0 && errno != EEXIST ? errno : sync_parent(at, parent);
	}
	return error;
}

static int write_file(int at, const char *name, const struct buf *content)
{
	int fd = openat(at, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644), error = 0;

	if (fd < 0)
		return errno;
	for (size_t done = 0; done < content->len && !error;) {
		ssize_t n = write(fd, content->data + done,
				  content->len - done < STEP_BYTES ? content->len - done : STEP_BYTES);

		if (n < 0) {
			error = errno;
		} else {
			done += (size_t)n;
			supervisor_transfer(&progress.sent, (size_t)n);
		}
	}
	if (!error && fsync(fd) < 0)
		error = errno;
	(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* leave the page cache to the guests */
	return close(fd) < 0 && !error ? errno : error;
}

static void measure(struct target *t, struct target_space *ret)
{
	struct statvfs fs;

	if (fstatvfs(t->directory, &fs) == 0)
		*ret = target_space_of(fs.f_blocks, fs.f_bfree, fs.f_bavail, fs.f_frsize);
}

/* Returns whether the file @name fits. Only packs are checked, because other files may use the reserve. */
static bool has_space(struct target *t, const char *name, size_t bytes)
{
	struct target_space space = {0};

	if (strncmp(name, "data/", 5) == 0)
		measure(t, &space);
	return target_pack_fits(bytes, &space);
}

/* Writes a temporary file, syncs it, renames it to @name, and syncs the directory. */
static int put_file(struct target *t, const char *name, const struct buf *content, struct err *e)
{
	struct target_name temporary;
	struct id id;
	int error;

	if (t->directory < 0 || !has_space(t, name, content->len))
		return fail(t, "write", name, t->directory < 0 ? ENOENT : ENOSPC, e);
	random_bytes(&id, sizeof id);
	temporary = target_name("tmp", &id);
	(void)mkdirat(t->directory, "tmp", 0755);
	error = make_parents(t->directory, name);
	if (!error)
		error = write_file(t->directory, temporary.text, content);
	if (!error)
		error = renameat(t->directory, temporary.text, t->directory, name) < 0
				? errno
				: sync_parent(t->directory, name);
	if (!error)
		return 0;
	(void)unlinkat(t->directory, temporary.text, 0);
	return fail(t, "write", name, error, e);
}

static int read_range(int fd, uint64_t offset, size_t length, struct buf *ret)
{
	(void)buf_reserve(ret, length);
	while (ret->len < length) {
		size_t step = length - ret->len < STEP_BYTES ? length - ret->len : STEP_BYTES;
		ssize_t n = pread(fd, ret->data + ret->len, step, (off_t)(offset + ret->len));

		if (n <= 0)
			return n < 0 ? errno : 0;
		ret->len += (size_t)n;
		supervisor_transfer(&progress.received, (size_t)n);
	}
	return 0;
}

static int get_file(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e)
{
	struct stat st;
	int fd, error;

	if (t->directory < 0)
		return fail(t, "read", name, ENOENT, e);
	fd = openat(t->directory, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return fail(t, "read", name, errno, e);
	if (fstat(fd, &st) < 0)
		error = errno;
	else if (!length && st.st_size > TARGET_FILE_BYTES_MAX)
		error = EFBIG;
	else
		error = read_range(fd, offset, length ? length : (size_t)st.st_size, ret);
	(void)close(fd);
	return error ? fail(t, "read", name, error, e) : 0;
}

/* Returns whether the directory @name contains only empty directories, down to @depth levels. With @removes, also
 * deletes the empty subdirectories. */
static bool is_empty(int at, const char *name, unsigned depth, bool removes)
{
	int fd = openat(at, name, OPEN_DIRECTORY);
	DIR *directory = fd < 0 ? NULL : fdopendir(fd);
	bool has_files = false;

	if (!directory)
		return false;
	for (const struct dirent *entry; (removes || !has_files) && (entry = readdir(directory));) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		if (depth == 0 || !is_empty(fd, entry->d_name, depth - 1, removes))
			has_files = true;
		else if (removes)
			(void)unlinkat(fd, entry->d_name, AT_REMOVEDIR);
	}
	(void)closedir(directory);
	return !has_files;
}

/* Deletes the file @name, and syncs its directory: the deletion of an index file must be durable before its packs are
 * deleted (B12). */
static int remove_file(struct target *t, const char *name, struct err *e)
{
	int error = ENOENT;

	progress.activity++;
	if (t->directory >= 0)
		error = unlinkat(t->directory, name, 0) < 0 ? errno : sync_parent(t->directory, name);
	if (!error && strcmp(name, "config") == 0) /* `config` is deleted last, so remove the empty directories now */
		(void)is_empty(t->directory, ".", DEPTH_MAX, true);
	return error ? fail(t, "delete", name, error, e) : 0;
}

struct walk {
	target_found found;
	void *ctx;
	bool wants_directories, wants_clusters;
};

static int walk_directory(const struct walk *w, int fd, const char *prefix);

/* Reports the entry @name to w->found, or descends into it if it is a first-level subdirectory. */
static int walk_entry(const struct walk *w, int at, const char *prefix, const char *name)
{
	char path[2 * sizeof(((struct dirent *)0)->d_name) + 2];
	struct stat st;

	if (fstatat(at, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : errno;
	(void)snprintf(path, sizeof path, "%.255s%s%.255s", prefix, prefix[0] ? "/" : "", name);
	/* Skip empty directories, which a bucket would not list. */
	if (w->wants_directories && is_empty(at, name, DEPTH_MAX, false))
		return 0;
	if (S_ISDIR(st.st_mode) == w->wants_directories)
		w->found(w->ctx, path, (uint64_t)st.st_size);
	else if (S_ISDIR(st.st_mode) && !prefix[0])
		return walk_directory(w, openat(at, name, OPEN_DIRECTORY), name);
	return 0;
}

/* Lists the directory @fd, and closes @fd. A negative @fd means that opening failed, with the error in errno. A missing
 * directory is treated as empty, as in a bucket. Returns 0 or a positive errno. */
static int walk_directory(const struct walk *w, int fd, const char *prefix)
{
	DIR *directory = fd < 0 ? NULL : fdopendir(fd);
	int error = 0;

	if (!directory)
		return errno == ENOENT ? 0 : errno;
	while (!error) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(directory);
		if (!entry) {
			error = errno;
			break;
		}
		if (w->wants_clusters ? repository_is_cluster(entry->d_name) : entry->d_name[0] != '.')
			error = walk_entry(w, fd, prefix, entry->d_name);
	}
	(void)closedir(directory);
	return error;
}

static int list_files(struct target *t, const char *directory, target_found found, void *ctx, struct err *e)
{
	const char *name = directory ? directory : ".";
	int error = 0;

	progress.activity++;
	if (t->directory >= 0)
		error = walk_directory(&(struct walk){found, ctx, !directory, t->lists_clusters},
				       openat(t->directory, name, OPEN_DIRECTORY), "");
	return error ? fail(t, "list", name, error, e) : 0;
}

static const struct target_driver driver = {put_file, get_file, remove_file, list_files, .measure = measure};

/* Replaces *@fd by its subdirectory @name, and creates that if @creates. Directories above the repository get mode
 * 0700, so only root can traverse them. Returns 0 or a positive errno. */
static int descend(int *fd, const char *name, bool creates, bool is_last)
{
	bool is_new = creates && mkdirat(*fd, name, is_last ? 0755 : 0700) == 0;
	int error = creates && !is_new && errno != EEXIST ? errno : 0;
	int next = openat(*fd, name, OPEN_DIRECTORY);

	if (next >= 0) {
		/* The set-group-ID bit keeps files readable that root later writes here with restic. */
		if (creates && is_last && fchown(next, TARGET_USER, TARGET_USER) == 0)
			(void)fchmod(next, 02755);
		error = is_new ? sync_directory(*fd, ".") : 0;
	} else if (!error) {
		error = errno;
	}
	(void)close(*fd);
	*fd = next;
	return error;
}

static bool is_unmounted(const char *directory)
{
	struct statx st;

	if (is_sandboxed() && !is_mounted_on_host(directory))
		return true;
	return statx(AT_FDCWD, directory, 0, 0, &st) == 0 && st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT &&
	       !(st.stx_attributes & STATX_ATTR_MOUNT_ROOT);
}

/* Fails if @url is on a mount point in /etc/fstab that is not mounted. A first backup has no repository ID that would
 * reveal this, and would fill the underlying file system. */
static int check_mounts(const char *url, struct err *e)
{
	FILE *table = setmntent("/etc/fstab", "re");
	const struct mntent *entry;
	int rc = 0;

	if (!table)
		return 0;
	while (rc == 0 && (entry = getmntent(table)) != NULL) {
		size_t n = strlen(entry->mnt_dir);

		while (n > 0 && entry->mnt_dir[n - 1] == '/')
			n--;
		if (n > 0 && strncmp(url, entry->mnt_dir, n) == 0 && (!url[n] || url[n] == '/') &&
		    is_unmounted(entry->mnt_dir))
			rc = err_set(e, -ENOENT, "%s is in /etc/fstab but not mounted; mount it", entry->mnt_dir);
	}
	(void)endmntent(table);
	return rc;
}

int target_directory_open(struct target *t, bool creates, struct err *e)
{
	const char *url = t->location->url;
	char path[PATH_BYTES_MAX], *rest = path;
	int error = 0;

	t->driver = &driver;
	if (url[0] != '/')
		return err_set(e, -EINVAL, "directory '%s' is not an absolute path", url);
	t->directory = open(url, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (t->directory < 0 && is_sandboxed() && is_below(url, hidden))
		return outside_sandbox(url, e);
	if (t->directory < 0)
		return err_set(e, errno == ENOENT ? -ENOENT : -EIO, "cannot open directory %s: %s; is it mounted?", url,
			       strerror(errno));
	if (is_sandbox_private(t->directory))
		return err_set(e, -EACCES,
			       "kedged's sandbox replaces %s by a temporary directory; use one below /mnt or /srv",
			       url);
	if (check_mounts(url, e) < 0)
		return -ENOENT;
	memcpy(path, t->location->path, sizeof path);
	while (!error && rest && rest[0]) {
		const char *name = strsep(&rest, "/");

		error = descend(&t->directory, name, creates, !rest);
	}
	return !error || (error == ENOENT && !creates) ? 0 : fail(t, "open", "", error, e);
}
