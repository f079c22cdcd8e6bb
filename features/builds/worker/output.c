/* SPDX-License-Identifier: Apache-2.0
 * Writes and verifies downloads. */
#include "features/builds/worker/build.h"

#include "base/codec.h"
#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FREE_BYTES_MIN (1ULL << 30)

int output_check_space(struct err *e)
{
	struct statvfs st;

	if (statvfs(".", &st) == 0 && st.f_bavail * st.f_frsize < FREE_BYTES_MIN)
		return err_set(e, -ENOSPC, "less than 1 GiB is left on the node; free some space");
	return 0;
}

int output_open(const char *path, enum crypto_algorithm hash, uint64_t bytes_max, struct output *ret, struct err *e)
{
	*ret = (struct output){.bytes_max = bytes_max};
	crypto_hash_begin(&ret->hash, hash);
	ret->fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
	if (ret->fd < 0 || data_file_begin(ret->fd, NULL) < 0)
		return err_set(e, -EIO, "create %s: %s", path, strerror(errno));
	return 0;
}

int output_write(void *output, const void *p, size_t n, struct err *e)
{
	struct output *o = output;

	o->bytes += n;
	if (o->bytes_max && o->bytes > o->bytes_max)
		return err_set(e, -EINVAL, "the server sent more than %llu bytes", (unsigned long long)o->bytes_max);
	crypto_hash_add(&o->hash, p, n);
	if (data_file_write(o->fd, p, n, o->bytes - n) < 0)
		return err_set(e, -EIO, "write: %s", strerror(errno));
	return output_check_space(e);
}

int output_close(struct output *o, int rc, const char *expected, struct err *e)
{
	uint8_t digest[CRYPTO_SHA512_BYTES];
	size_t n = crypto_hash_end(&o->hash, digest);

	hex_encode(digest, n, o->digest);
	if (o->fd >= 0 && close(o->fd) != 0 && rc == 0)
		rc = err_set(e, -EIO, "write: %s", strerror(errno));
	if (rc == 0 && expected && strcasecmp(expected, o->digest) != 0)
		rc = err_set(e, -EINVAL, "checksum mismatch: expected %.64s, received %.64s", expected, o->digest);
	return rc;
}
