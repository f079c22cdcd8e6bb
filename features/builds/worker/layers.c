/* SPDX-License-Identifier: Apache-2.0
 * A node's cache of container layers.
 *
 * A layer is filed under its digest, its registry and the login, so a manifest that only names the digest of a private
 * layer does not obtain it. Each use verifies the content. The least recently used layers go first. */
#include "features/builds/worker/build.h"

#include "base/codec.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define DIRECTORY       BUILD_CACHE "/layers"
#define CACHE_BYTES_MAX (8ULL << 30)
#define FREE_SHARE      10 /* the cache has at most this fraction of the free space */
#define ORIGIN_BYTES    16

struct layer {
	const char *path;
	struct stat st;
};

static void path_of(const struct fetch *f, const char *digest, char ret[PATH_MAX])
{
	uint8_t sum[CRYPTO_SHA256_BYTES];
	char digits[2 * ORIGIN_BYTES + 1];
	struct buf origin = {0};

	buf_printf(&origin, "%s\n%s", f->origin, f->spec->user);
	crypto_sha256(origin.data, origin.len, sum);
	hex_encode(sum, ORIGIN_BYTES, digits);
	(void)snprintf(ret, PATH_MAX, DIRECTORY "/%s-%s", digits, digest);
	buf_free(&origin);
}

bool layers_take(const struct fetch *f, const char *digest, const char *path)
{
	static char block[1 << 16];
	char cached[PATH_MAX];
	struct output copy;
	struct err e = {0};
	ssize_t n;
	int fd, rc;

	path_of(f, digest, cached);
	fd = open(cached, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return false;
	(void)futimens(fd, NULL);
	rc = output_open(path, CRYPTO_SHA256, 0, &copy, &e);
	while (rc == 0 && (n = read(fd, block, sizeof block)) > 0) {
		rc = output_write(&copy, block, (size_t)n, &e);
		worker_progress(0, 0);
	}
	(void)close(fd);
	if (output_close(&copy, rc, digest, &e) == 0)
		return true;
	(void)unlink(cached);
	return false;
}

void layers_keep(const struct fetch *f, const char *digest, const char *path)
{
	char cached[PATH_MAX];

	path_of(f, digest, cached);
	(void)mkdir(DIRECTORY, 0700);
	(void)!link(path, cached);
}

static int newest_first(const void *a, const void *b)
{
	time_t left = ((const struct layer *)a)->st.st_mtime, right = ((const struct layer *)b)->st.st_mtime;

	return (left < right) - (left > right);
}

void layers_trim(bool sets_aside)
{
	uint64_t limit = CACHE_BYTES_MAX, used = 0;
	struct layer *layers;
	glob_t found = {0};
	struct statvfs fs;

	if (statvfs(".", &fs) == 0 && fs.f_bavail * fs.f_frsize / FREE_SHARE < limit)
		limit = fs.f_bavail * fs.f_frsize / FREE_SHARE;
	(void)glob(DIRECTORY "/*", 0, NULL, &found);
	layers = xcalloc(found.gl_pathc + 1, sizeof *layers);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		layers[i].path = found.gl_pathv[i];
		(void)lstat(layers[i].path, &layers[i].st);
	}
	qsort(layers, found.gl_pathc, sizeof *layers, newest_first);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		used += (uint64_t)layers[i].st.st_size;
		if (used > limit && (!sets_aside || rename(layers[i].path, basename(layers[i].path)) < 0))
			(void)unlink(layers[i].path);
	}
	free(layers);
	globfree(&found);
}
