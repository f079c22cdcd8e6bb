/* SPDX-License-Identifier: Apache-2.0
 * Files of images in DIR/images. */
#include "agent/image/image_file.h"

#include "agent/image/scrub.h"
#include "base/child_files.h"
#include "base/storage/data_discard.h"
#include "base/storage/data_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define HOLE_BYTES  4096
#define READ_BYTES  (256u << 10)
#define PART        ".part"
#define SPARE_BYTES (256u << 20) /* that stay free: the cluster's log is on that disk too */
#define SMALL_BYTES (64u << 20)  /* may take the space of volumes: a VM cannot fail over without its kernel */
#define CACHED_MAX  (2u << 20)

constexpr size_t TOOL_ARGUMENTS_MAX = 16;

struct image_writer {
	const struct image_space *space;
	bool is_beside_volumes; /* on their file system */
	char part[IMAGE_PATH_MAX];
	char digest[DIGEST_BYTES_MAX]; /* once it is finished */
	int fd;
	uint64_t bytes;
	uint64_t cached; /* bytes whose write-back has not begun */
	struct net_digest *sum;
	bool kept;
};

bool image_is_digest(const char *text)
{
	return strlen(text) == DIGEST_BYTES_MAX - 1 && strspn(text, "0123456789abcdef") == DIGEST_BYTES_MAX - 1;
}

void image_path(const char *folder, const char *digest, char ret[IMAGE_PATH_MAX])
{
	CHECK(image_is_digest(digest));
	(void)snprintf(ret, IMAGE_PATH_MAX, "%.1000s/%s", folder, digest);
}

/* ---- writing ---- */

static int open_file(const struct image_space *space, const char *path, int flags, bool is_plain,
		     struct image_writer **ret, struct err *e)
{
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | flags, 0600), rc = -errno;
	char volumes[IMAGE_PATH_MAX];
	struct stat ours, theirs;

	if (fd >= 0 && !is_plain && data_file_begin(fd, NULL) < 0) {
		rc = -errno;
		(void)close(fd);
		(void)unlink(path);
		fd = -1;
	}
	if (fd < 0) {
		(void)err_set(e, rc, "write %s: %s", path, strerror(-rc));
		return rc < 0 ? rc : -EIO;
	}
	*ret = xcalloc(1, sizeof **ret);
	**ret = (struct image_writer){.space = space, .fd = fd, .sum = net_digest_new()};
	(void)snprintf((*ret)->part, sizeof(*ret)->part, "%s", path);
	(void)snprintf(volumes, sizeof volumes, "%.1000s/../volumes", space->folder);
	(*ret)->is_beside_volumes = fstat(fd, &ours) < 0 || stat(volumes, &theirs) < 0 || ours.st_dev == theirs.st_dev;
	return 0;
}

static int open_new(const struct image_space *space, bool is_plain, struct image_writer **ret, struct err *e)
{
	char path[IMAGE_PATH_MAX];

	(void)snprintf(path, sizeof path, "%.1000s/%016llx" PART, space->folder, (unsigned long long)random_u64());
	return open_file(space, path, O_EXCL, is_plain, ret, e);
}

int image_writer_open(const struct image_space *space, struct image_writer **ret, struct err *e)
{
	return open_new(space, false, ret, e);
}

int image_writer_open_plain(const struct image_space *space, struct image_writer **ret, struct err *e)
{
	return open_new(space, true, ret, e);
}

int image_writer_resume(const struct image_space *space, const char *path, const _Atomic bool *cancel,
			struct image_writer **ret, struct err *e)
{
	struct image_writer *w = NULL;
	int rc = open_file(space, path, 0, false, &w, e);
	uint8_t *chunk;
	ssize_t n;

	if (rc < 0)
		return rc;
	w->kept = true;
	chunk = xcalloc(1, READ_BYTES);
	while ((n = data_file_read(w->fd, chunk, READ_BYTES, w->bytes)) > 0 && !atomic_load(cancel)) {
		net_digest_add(w->sum, chunk, (size_t)n);
		w->bytes += (uint64_t)n;
	}
	if (n == 0) {
		*ret = w;
	} else {
		rc = n < 0 ? -errno : -ECANCELED;
		(void)err_set(e, rc, "read %s: %s", path, strerror(-rc));
		(void)image_writer_free(w);
	}
	free(chunk);
	return rc;
}

static bool is_zero(const uint8_t *p, size_t n)
{
	return n == 0 || (p[0] == 0 && memcmp(p, p + 1, n - 1) == 0);
}

/* One sync of a whole image would hold up the guests and the log, which share this disk. */
static int write_behind(struct image_writer *w, struct err *e)
{
	if (w->cached < CACHED_MAX)
		return 0;
	w->cached = 0;
	if (sync_file_range(w->fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) < 0)
		return err_set(e, -errno, "write %s: %s", w->part, strerror(errno));
	return 0;
}

static int write_at(struct image_writer *w, const uint8_t *p, size_t n, struct err *e)
{
	if (data_file_write(w->fd, p, n, w->bytes) < 0)
		return err_set(e, -errno, "write %s: %s", w->part, strerror(errno));
	w->cached += n;
	return write_behind(w, e);
}

uint64_t image_writer_allocated(const struct image_writer *w)
{
	struct stat st;

	return fstat(w->fd, &st) == 0 ? (uint64_t)st.st_blocks * 512 : w->bytes;
}

int image_writer_expect(const struct image_writer *w, uint64_t n, struct err *e)
{
	uint64_t reserved = w->is_beside_volumes ? atomic_load(&w->space->reserved) : 0, free_bytes;
	struct statvfs st;

	if (fstatvfs(w->fd, &st) < 0)
		return 0;
	free_bytes = (uint64_t)st.f_bavail * st.f_frsize;
	if (free_bytes < SPARE_BYTES || free_bytes - SPARE_BYTES < n)
		return err_set(e, -ENOSPC, "write %s: less than %u MiB would be left on the disk", w->part,
			       SPARE_BYTES >> 20);
	if (free_bytes - SPARE_BYTES - n >= reserved || image_writer_allocated(w) + n <= SMALL_BYTES)
		return 0;
	return err_set(
		e, -ENOSPC,
		"not enough disk space: %llu MiB of what is free is provisioned to volumes; delete unused images "
		"or volumes, or use another node",
		(unsigned long long)((reserved < free_bytes ? reserved : free_bytes) >> 20));
}

void image_writer_skip(struct image_writer *w, uint64_t n)
{
	static const uint8_t zeroes[HOLE_BYTES];

	w->bytes += n;
	for (size_t part; n > 0; n -= part) {
		part = n < sizeof zeroes ? (size_t)n : sizeof zeroes;
		net_digest_add(w->sum, zeroes, part);
	}
}

int image_writer_add(struct image_writer *w, const void *p, size_t n, struct err *e)
{
	const uint8_t *at = p;
	int rc = image_writer_expect(w, n, e);

	if (rc < 0)
		return rc;
	net_digest_add(w->sum, p, n);
	while (n > 0 && rc == 0) {
		size_t part = n < HOLE_BYTES ? n : HOLE_BYTES;

		if (!is_zero(at, part)) {
			while (n - part >= HOLE_BYTES && !is_zero(at + part, HOLE_BYTES))
				part += HOLE_BYTES;
			rc = write_at(w, at, part, e);
		}
		w->bytes += part;
		at += part;
		n -= part;
	}
	return rc;
}

uint64_t image_writer_bytes(const struct image_writer *w)
{
	return w->bytes;
}

const char *image_writer_path(const struct image_writer *w)
{
	return w->part;
}

int image_writer_finish(struct image_writer *w, const char *digest, struct err *e)
{
	if (data_file_truncate(w->fd, w->bytes) < 0 || fsync(w->fd) < 0)
		return err_set(e, -errno, "write %s: %s", w->part, strerror(errno));
	net_digest_end(w->sum, w->digest);
	if (digest && strcmp(w->digest, digest) != 0)
		return err_set(e, -EBADMSG, "digest mismatch: the received data differs from what was sent");
	return 0;
}

const char *image_writer_digest(const struct image_writer *w)
{
	return w->digest;
}

int image_writer_copy(struct image_writer *w, int fd, const _Atomic bool *cancel, struct err *e)
{
	uint8_t *chunk = xcalloc(1, READ_BYTES);
	int rc = 0;

	for (ssize_t n; rc == 0 && (n = data_file_read(fd, chunk, READ_BYTES, w->bytes)) != 0;) {
		if (n < 0)
			rc = err_set(e, -EIO, "read the file: %s", strerror(errno));
		else
			rc = *cancel ? err_set(e, -ECANCELED, "cancelled") : image_writer_add(w, chunk, (size_t)n, e);
	}
	free(chunk);
	return rc;
}

static int take_name(struct image_writer *w, struct err *e)
{
	char path[IMAGE_PATH_MAX];
	int fd, rc = 0;

	image_path(w->space->folder, w->digest, path);
	if (rename(w->part, path) < 0)
		return err_set(e, -errno, "rename to %s: %s", path, strerror(errno));
	w->kept = true;
	fd = open(w->space->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 || fsync(fd) < 0)
		rc = err_set(e, -errno, "sync %s: %s", w->space->folder, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

/* An intact plain file stays, because QEMU may be about to open it. */
int image_writer_keep(struct image_writer *w, struct err *e)
{
	const char *folder = w->space->folder;

	if (data_file_is_encrypted(w->fd) && !image_is_encrypted(folder, w->digest) &&
	    image_verify(folder, w->digest, NULL) == 0)
		return 0;
	return take_name(w, e);
}

int image_convert(const struct image_space *space, const char *digest, bool encrypts, const _Atomic bool *cancel,
		  struct err *e)
{
	struct image_writer *w = NULL;
	char path[IMAGE_PATH_MAX];
	int fd, rc;

	image_path(space->folder, digest, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_set(e, -errno, "read %s: %s", path, strerror(errno));
	rc = open_new(space, !encrypts, &w, e);
	if (rc == 0)
		rc = image_writer_copy(w, fd, cancel, e);
	(void)close(fd);
	if (rc == 0)
		rc = image_writer_finish(w, digest, e);
	if (rc == 0 && encrypts && data_file_retire(path) < 0)
		rc = err_set(e, -errno, "link %s: %s", path, strerror(errno));
	if (rc == 0)
		rc = take_name(w, e);
	(void)image_writer_free(w);
	return rc;
}

struct image_writer *image_writer_free(struct image_writer *w)
{
	if (!w)
		return NULL;
	(void)close(w->fd);
	if (!w->kept)
		(void)data_file_discard(w->part);
	(void)net_digest_free(w->sum);
	free(w);
	return NULL;
}

/* ---- reading ---- */

int image_verify(const char *folder, const char *digest, const _Atomic bool *cancel)
{
	return image_scrub(folder, digest, 0, cancel);
}

int image_scrub(const char *folder, const char *digest, uint64_t bytes_per_sec, const _Atomic bool *cancel)
{
	char path[IMAGE_PATH_MAX], found[DIGEST_BYTES_MAX];
	struct net_digest *sum;
	uint8_t *room;
	ssize_t n = 0;
	int fd, rc = 0;

	image_path(folder, digest, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	sum = net_digest_new();
	room = xcalloc(1, READ_BYTES);
	for (uint64_t at = 0; rc == 0 && (n = data_file_read(fd, room, READ_BYTES, at)) != 0;
	     at += n > 0 ? (size_t)n : 0) {
		if (n > 0)
			net_digest_add(sum, room, (size_t)n);
		else if (errno != EINTR)
			rc = -errno;
		if (n > 0 && bytes_per_sec)
			(void)usleep((useconds_t)((uint64_t)n * USEC_PER_SEC / bytes_per_sec));
		if (cancel && atomic_load(cancel))
			rc = -ECANCELED;
	}
	net_digest_end(sum, found);
	if (rc == 0 && strcmp(found, digest) != 0)
		rc = -EBADMSG;
	free(room);
	(void)net_digest_free(sum);
	(void)close(fd);
	return rc;
}

int image_read(const char *folder, const char *digest, uint64_t offset, size_t max, struct buf *ret,
	       uint64_t *ret_total)
{
	char path[IMAGE_PATH_MAX];
	struct stat st = {0};
	ssize_t n;
	int fd, rc = 0;

	image_path(folder, digest, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	n = data_file_read(fd, buf_reserve(ret, max), max, offset);
	if (n < 0 || data_file_stat(fd, &st) < 0)
		rc = -errno;
	(void)close(fd);
	if (rc < 0)
		return rc;
	ret->len += (size_t)n;
	*ret_total = (uint64_t)st.st_size;
	return 0;
}

bool image_is_encrypted(const char *folder, const char *digest)
{
	char path[IMAGE_PATH_MAX];
	bool is_encrypted;
	int fd;

	image_path(folder, digest, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	is_encrypted = data_file_is_encrypted(fd);
	(void)close(fd);
	return is_encrypted;
}

int image_run_tool(const struct child *c, const char *path, int output, struct buf *text)
{
	char file[DATA_FILE_SPEC_BYTES], name[sizeof file + 32];
	int fd = open(path, O_RDONLY | O_CLOEXEC), input = fd < 0 ? -1 : data_file_share_with_qemu(fd, false),
	    rc = -errno;
	const char *argv[TOOL_ARGUMENTS_MAX + 1] = {0};
	struct child tool = *c;

	if (input < 0) {
		if (fd >= 0)
			(void)close(fd);
		buf_append(text, "", 1);
		return rc;
	}
	data_file_describe(fd, CHILD_INPUT_FD, file);
	(void)close(fd);
	for (size_t i = 0; c->argv[i]; i++) {
		const char *at = strstr(c->argv[i], IMAGE_TOOL_FILE);

		CHECK(i < TOOL_ARGUMENTS_MAX);
		argv[i] = at ? name : c->argv[i];
		if (at)
			(void)snprintf(name, sizeof name, "%.*sjson:{\"file\":%s}", (int)(at - c->argv[i]), c->argv[i],
				       file);
	}
	tool.argv = argv;
	rc = child_run_with(&tool, input, output, text);
	(void)close(input);
	return rc;
}

/* ---- the folder ---- */

bool image_drop(const char *folder, const char *digest, char ret_part[IMAGE_PATH_MAX])
{
	char path[IMAGE_PATH_MAX];

	image_path(folder, digest, path);
	(void)snprintf(ret_part, IMAGE_PATH_MAX, "%.1000s/%016llx" PART, folder, (unsigned long long)random_u64());
	return rename(path, ret_part) == 0;
}

void image_scan(const char *folder, void (*found)(void *ctx, const char *digest), void *ctx)
{
	DIR *dir = opendir(folder);
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		size_t n = strlen(entry->d_name);
		char path[IMAGE_PATH_MAX + NAME_MAX];

		(void)snprintf(path, sizeof path, "%.1000s/%s", folder, entry->d_name);
		if (n > strlen(PART) && strcmp(entry->d_name + n - strlen(PART), PART) == 0)
			(void)data_file_discard(path);
		else if (image_is_digest(entry->d_name))
			found(ctx, entry->d_name);
	}
	if (dir)
		(void)closedir(dir);
}
