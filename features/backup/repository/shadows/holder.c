/* SPDX-License-Identifier: Apache-2.0
 * Performs the requests COPY_SHADOW_*, which read and write the shadow files in a copy on this node. */
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY_MODE 0777 /* the engine and kedge-backup run as different users; see SHADOW_MODE */

/* Sets and returns the error of the request @call. Any @rc other than -EBADMSG and -ENOSPC becomes -EIO. */
static int request_error(const struct copy_call *call, int rc, struct err *e)
{
	if (rc == -EBADMSG)
		return err_set(e, rc, "%s is damaged", call->name);
	return err_set(e, rc == -ENOSPC ? rc : -EIO, "%s: %s", call->name, strerror(-rc));
}

static int unknown_request(const struct copy_call *call, struct err *e)
{
	return err_set(e, -EINVAL, "unknown request %u: upgrade the node", call->verb);
}

struct id shadow_fallback_base(const struct id *shadow)
{
	struct id base = {0};

	memcpy(base.bytes, shadow->bytes, VOLUME_ID_BYTES);
	return base;
}

struct target_name shadow_base_name(const struct id *base)
{
	const struct id fallback = shadow_fallback_base(base);

	return target_name(id_equal(base, &fallback) ? PARTIAL_SHADOWS : REPOSITORY_SHADOWS, base);
}

/* Opens the base shadow whose ID is the payload @in, in the copy with the directory @at. */
static int open_base(int at, const struct buf *in, struct shadow *ret)
{
	return in->len == sizeof(struct id) ? shadow_open(at, shadow_base_name(ITEMS(struct id, in)).text, ret)
					    : -EINVAL;
}

/* ---- reading ---- */

/* Performs COPY_SHADOW_USAGE: appends to @ret the allocated bytes of the largest shadow of each volume, summed up. */
static int measure_usage(struct copy *c, struct buf *ret, struct err *e)
{
	struct buf listing = {0};
	int rc = target_list(&c->directory, REPOSITORY_SHADOWS, &listing, e);
	const struct target_file *files = ITEMS(struct target_file, &listing);
	uint64_t total = 0, largest = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &listing); i++) {
		struct stat st;

		if (i > 0 && memcmp(&files[i].id, &files[i - 1].id, VOLUME_ID_BYTES) != 0) {
			total += largest;
			largest = 0;
		}
		if (fstatat(c->directory.directory, target_name(REPOSITORY_SHADOWS, &files[i].id).text, &st, 0) == 0 &&
		    (uint64_t)st.st_blocks * 512 > largest)
			largest = (uint64_t)st.st_blocks * 512;
	}
	total = htole64(total + largest);
	buf_append(ret, &total, sizeof total);
	buf_free(&listing);
	return rc;
}

/* Performs COPY_SHADOW_MAP, COPY_SHADOW_READ or COPY_SHADOW_CHECK on the open shadow @s. Drops the data from the page
 * cache afterwards: guests need the cache, and the next check must read the disk again. */
static int read_shadow(const struct shadow *s, const struct copy_call *call, struct buf *ret)
{
	size_t n = call->verb == COPY_SHADOW_MAP ? s->extents / 8 + 1 : call->length;
	int rc;

	if (n == 0 || n > VOLUME_EXTENT_BYTES)
		return -EINVAL;
	memset(buf_reserve(ret, n), 0, n);
	ret->len = call->verb == COPY_SHADOW_CHECK ? 0 : n;
	if (call->verb == COPY_SHADOW_MAP)
		return shadow_map(s, ret->data);
	rc = shadow_read(s, call->offset, n, ret->data);
	(void)posix_fadvise(s->fd, (off_t)call->offset, (off_t)n, POSIX_FADV_DONTNEED);
	return rc;
}

/* Sets @ret[i] if sector i of the extent at @offset has the same disk address and checksum in @s and in the shadow @id.
 * Leaves @ret unchanged if the shadows cannot be compared. */
static void find_shared(int at, const struct shadow *s, const struct id *id, uint64_t offset, bool *ret)
{
	uint32_t own[SHADOW_EXTENT_SECTORS], other[SHADOW_EXTENT_SECTORS];
	struct shadow base;

	if (shadow_open(at, target_name(REPOSITORY_SHADOWS, id).text, &base) < 0)
		return;
	if (shadow_get_sums(s, offset, VOLUME_EXTENT_BYTES, own) == 0 &&
	    shadow_get_sums(&base, offset, VOLUME_EXTENT_BYTES, other) == 0) {
		blocks_compare(s->fd, base.fd, (uint32_t)(offset / VOLUME_EXTENT_BYTES), ret);
		for (size_t i = 0; i < SHADOW_EXTENT_SECTORS; i++)
			ret[i] &= own[i] == other[i];
	}
	(void)close(base.fd);
}

/* Verifies the extent at @offset, but skips the sectors that it shares with the shadow @base, whose ID is the payload
 * of COPY_SHADOW_CHECK. Stores the number of bytes read in @ret, as 8 bytes in little-endian. */
static int check_extent(int at, const struct shadow *s, uint64_t offset, const struct id *base, struct buf *ret)
{
	bool is_shared[SHADOW_EXTENT_SECTORS] = {0};
	uint64_t bytes = 0;
	int rc = 0;

	find_shared(at, s, base, offset, is_shared);
	(void)posix_fadvise(s->fd, 0, 0, POSIX_FADV_RANDOM);
	for (size_t first = 0, end = 0; rc == 0 && first < SHADOW_EXTENT_SECTORS; first = ++end) {
		struct copy_call run = {.verb = COPY_SHADOW_CHECK, .offset = offset + first * VOLUME_SECTOR_BYTES};

		for (; end < SHADOW_EXTENT_SECTORS && !is_shared[end]; end++)
			run.length += VOLUME_SECTOR_BYTES;
		rc = run.length ? read_shadow(s, &run, ret) : 0;
		bytes += run.length;
	}
	bytes = htole64(bytes);
	buf_append(ret, &bytes, sizeof bytes);
	return rc;
}

/* Performs COPY_SHADOW_COMPARE for the extent at @offset of @s and of the shadow @base. */
static void compare_pieces(int at, const struct shadow *s, uint64_t offset, const struct id *base, struct buf *ret)
{
	const size_t sectors = SHADOW_PIECE_BYTES / VOLUME_SECTOR_BYTES;
	bool is_shared[SHADOW_EXTENT_SECTORS] = {0};

	find_shared(at, s, base, offset, is_shared);
	for (size_t i = 0; i < SHADOW_EXTENT_PIECES; i++)
		buf_append(ret, &(uint8_t){!memchr(is_shared + i * sectors, false, sectors)}, 1);
}

void shadow_hash_blocks(const uint8_t *data, size_t n, struct buf *ret)
{
	for (size_t at = 0; at + VOLUME_BLOCK_BYTES <= n; at += VOLUME_BLOCK_BYTES) {
		const struct id hash = id_of(data + at, VOLUME_BLOCK_BYTES);

		buf_append(ret, &hash, sizeof hash);
	}
}

/* Performs COPY_SHADOW_HASH. The stored checksums have only 32 bits, so they cannot prove that two blocks are
 * equal. */
static int hash_blocks(const struct shadow *s, const struct copy_call *call, struct buf *ret)
{
	struct buf data = {0};
	int rc = read_shadow(s, call, &data);

	if (rc == 0)
		shadow_hash_blocks(data.data, data.len, ret);
	buf_free(&data);
	return rc;
}

/* Performs COPY_SHADOW_DIGEST: appends a hash of each requested extent's checksums to @ret, skipping holes in the table
 * of checksums. */
static int digest_extents(const struct shadow *s, const struct copy_call *call, struct buf *ret)
{
	uint64_t table = shadow_sum_offset(s->extents, 0);
	uint8_t record[SHADOW_RECORD_BYTES];

	if (call->length > DIGEST_EXTENTS_MAX)
		return -EINVAL;
	for (uint64_t extent = call->offset; extent < s->extents; extent++) {
		off_t at = lseek(s->fd, (off_t)(table + extent * sizeof record), SEEK_DATA);

		if (at < 0)
			return errno == ENXIO ? 0 : -errno;
		extent = ((uint64_t)at - table) / sizeof record;
		if (extent >= call->offset + call->length)
			break;
		if (pread(s->fd, record, sizeof record, (off_t)(table + extent * sizeof record)) != sizeof record)
			return -EIO;
		shadow_digest_add((uint32_t)extent, record, ret);
	}
	return 0;
}

int holder_read(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret, struct err *e)
{
	struct shadow s;
	int rc;

	progress.activity++;
	if (call->verb < COPY_SHADOW_READ)
		return unknown_request(call, e);
	if (call->verb == COPY_SHADOW_USAGE)
		return measure_usage(c, ret, e);
	rc = shadow_open(c->directory.directory, call->name, &s);
	if (rc == 0) {
		if (call->verb == COPY_SHADOW_DIGEST)
			rc = digest_extents(&s, call, ret);
		else if (call->verb == COPY_SHADOW_HASH)
			rc = hash_blocks(&s, call, ret);
		else if (call->verb == COPY_SHADOW_COMPARE && in->len == sizeof(struct id))
			compare_pieces(c->directory.directory, &s, call->offset, ITEMS(struct id, in), ret);
		else if (call->verb == COPY_SHADOW_CHECK && call->length == VOLUME_EXTENT_BYTES &&
			 in->len == sizeof(struct id))
			rc = check_extent(c->directory.directory, &s, call->offset, ITEMS(struct id, in), ret);
		else
			rc = read_shadow(&s, call, ret);
		(void)close(s.fd);
	}
	return rc < 0 ? request_error(call, rc == -ENOENT || rc == -EIO ? -EBADMSG : rc, e) : 0;
}

/* ---- changing ---- */

int holder_make_directory(int at, const char *name)
{
	if (mkdirat(at, name, DIRECTORY_MODE) < 0 && errno != EEXIST)
		return -errno;
	return fchmodat(at, name, DIRECTORY_MODE, 0) < 0 || fsync(at) < 0 ? -errno : 0;
}

static int write_at(int fd, const void *p, size_t n, uint64_t offset)
{
	errno = ENOSPC; /* a short write sets no errno, and means that the disk is full */
	return pwrite(fd, p, n, (off_t)offset) == (ssize_t)n ? 0 : -errno;
}

/* Performs COPY_SHADOW_SHARE: reflinks a range into the file @fd from the shadow whose ID is in @in. On a file system
 * without reflinks, the kernel copies the data. */
static int share_range(int at, int fd, const struct copy_call *call, const struct buf *in)
{
	off_t from = (off_t)call->offset, to = from;
	struct shadow base;
	int rc = open_base(at, in, &base);

	if (rc < 0)
		return rc;
	errno = ENOSPC;
	rc = copy_file_range(base.fd, &from, fd, &to, call->length, 0) == (ssize_t)call->length ? 0 : -errno;
	(void)close(base.fd);
	return rc;
}

/* Performs COPY_SHADOW_INHERIT: reflinks a range into the partly transferred file @fd from the shadow whose ID is in
 * @in, and copies its checksums. */
static int inherit_range(int at, int fd, const struct copy_call *call, const struct buf *in)
{
	uint32_t sums[SHADOW_EXTENT_SECTORS];
	struct shadow base, own = {.fd = fd};
	struct stat st;
	int rc;

	if (fstat(fd, &st) < 0)
		return -errno;
	own.extents = shadow_extents((uint64_t)st.st_size - sizeof(uint64_t)); /* see save_progress() */
	if (call->length == 0 || call->offset / VOLUME_EXTENT_BYTES >= own.extents)
		return -EINVAL;
	rc = open_base(at, in, &base);
	if (rc < 0)
		return rc;
	rc = shadow_get_sums(&base, call->offset, call->length, sums);
	if (rc == 0)
		rc = shadow_share(base.fd, fd, call->offset, call->length);
	(void)close(base.fd);
	return rc < 0 ? rc : shadow_put_sums(&own, call->offset, call->length, sums);
}

/* Prepares the empty file @fd to share blocks with the shadow whose ID is in @in, if there is one. */
static void match_base(int at, int fd, const struct buf *in)
{
	struct shadow base;

	if (open_base(at, in, &base) < 0)
		return;
	blocks_match_cow(fd, base.fd);
	(void)close(base.fd);
}

/* Moves the completely transferred file @name from PARTIAL_SHADOWS to the directory of shadows, durably. */
static int publish(int at, const char *name)
{
	int rc = holder_make_directory(at, REPOSITORY_SHADOWS);
	int directory = rc < 0 ? -1 : openat(at, REPOSITORY_SHADOWS, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (directory < 0)
		return rc < 0 ? rc : -errno;
	rc = renameat(at, name, directory, name + strlen(PARTIAL_SHADOWS "/")) < 0 || fsync(directory) < 0 ? -errno : 0;
	(void)close(directory);
	return rc;
}

/* Performs COPY_SHADOW_SAVE: syncs a partly transferred shadow, and stores the number of its durable extents after its
 * regular end. Once all extents are there, removes that number and publishes the file. */
static int save_progress(int at, int fd, const struct copy_call *call)
{
	uint64_t bytes = shadow_bytes((uint32_t)call->length), done = htole64(call->offset);

	if (call->offset < call->length)
		return fsync(fd) < 0 ? -errno : write_at(fd, &done, sizeof done, bytes);
	if (ftruncate(fd, (off_t)bytes) < 0 || fsync(fd) < 0)
		return -errno;
	(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	return publish(at, call->name);
}

/* Performs a request other than a write on the partly transferred file @fd. */
static int change_partial(int at, int fd, const struct copy_call *call, const struct buf *in)
{
	if (call->verb == COPY_SHADOW_SHARE)
		return share_range(at, fd, call, in);
	if (call->verb == COPY_SHADOW_INHERIT)
		return inherit_range(at, fd, call, in);
	if (call->offset == 0)
		match_base(at, fd, in);
	return save_progress(at, fd, call);
}

/* Opens the shadow file of @call, and performs the request on it. A file outside PARTIAL_SHADOWS is
 * being repaired, so it accepts only writes, and each write is synced. */
static int change_file(int at, const struct copy_call *call, const struct buf *in)
{
	bool is_partial = strncmp(call->name, PARTIAL_SHADOWS "/", strlen(PARTIAL_SHADOWS "/")) == 0;
	bool begins = is_partial && call->verb == COPY_SHADOW_SAVE && call->offset == 0;
	int rc = begins ? holder_make_directory(at, PARTIAL_SHADOWS) : 0, fd;

	if (rc < 0)
		return rc;
	fd = openat(at, call->name,
		    O_WRONLY | O_NOFOLLOW | O_CLOEXEC | (begins ? O_CREAT | O_TRUNC : 0) | (is_partial ? 0 : O_DSYNC),
		    SHADOW_MODE);
	if (fd < 0)
		return -errno;
	if (call->verb == COPY_SHADOW_WRITE)
		rc = write_at(fd, in->data, in->len, call->offset);
	else
		rc = is_partial ? change_partial(at, fd, call, in) : -EINVAL;
	(void)close(fd);
	return rc;
}

int holder_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e)
{
	int at = c->directory.directory, rc;

	CHECK(c->opening.generation > 0); /* B14: only an owner changes shadows */
	progress.activity++;
	if (call->verb > COPY_SHADOW_SAVE && call->verb != COPY_SHADOW_INHERIT)
		return unknown_request(call, e);
	if (call->verb == COPY_SHADOW_PREPARE)
		rc = shadow_is_supported(at) ? holder_make_directory(at, REPOSITORY_SHADOWS) : -EOPNOTSUPP;
	else if (copy_check_room(c, call->verb == COPY_SHADOW_SHARE ? call->length : in->len, e) < 0)
		return e->code;
	else
		rc = change_file(at, call, in);
	return rc < 0 ? request_error(call, rc, e) : 0;
}
