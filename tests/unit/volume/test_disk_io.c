/* SPDX-License-Identifier: Apache-2.0
 * I/O on a file while the kernel cannot send it on its way to the disk; the hashes of holes. */
#include "volume/io/disk_do.h"
#include "volume/io/disk_io.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

static struct disk_io *disk;
static int file, calls, calls_before_first_end, syncs, first_rc, second_rc;
static char data[VOLUME_SECTOR_BYTES];
static struct volume_io flush = {.kind = VOLUME_IO_SYNC};

/* In the place of the C library's. */
int sync_file_range(int, off_t, off_t, unsigned)
{
	calls++;
	errno = EIO;
	return -1;
}

static void synced(void *, struct volume_io *io, int rc)
{
	if (syncs++ == 0) {
		first_rc = rc;
		calls_before_first_end = calls;
		disk_io_begin(disk, file, false, io, synced, NULL);
	} else {
		second_rc = rc;
	}
}

/* As a flush that is expected: it begins in the turn of the write. */
static void written(void *, struct volume_io *, int rc)
{
	assert_int_equal(rc, 0);
	disk_io_begin(disk, file, false, &flush, synced, NULL);
}

static void closed(void *)
{
}

static void begin(uv_loop_t *loop)
{
	char path[] = "disk_io.XXXXXX";

	file = mkstemp(path);
	assert_true(file >= 0);
	(void)unlink(path);
	assert_int_equal(uv_loop_init(loop), 0);
	disk = disk_io_new(loop, false);
}

static void end(uv_loop_t *loop)
{
	disk_io_close(disk, closed, NULL);
	(void)uv_run(loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(loop), 0);
	(void)close(file);
}

static void one_sync_tells_what_failed_on_its_way(void **)
{
	struct volume_io w = {.kind = VOLUME_IO_WRITE, .hurries = true, .data = data, .length = sizeof data};
	uv_loop_t loop;

	begin(&loop);
	disk_io_begin(disk, file, false, &w, written, NULL);
	while (syncs < 2)
		(void)uv_run(&loop, UV_RUN_NOWAIT);
	if (calls) { /* else there is no io_uring here */
		assert_int_equal(first_rc, calls_before_first_end ? -EIO : 0);
		assert_int_equal(second_rc, calls_before_first_end ? 0 : -EIO);
	}
	end(&loop);
}

static void copied(void *ctx, struct volume_io *, int rc)
{
	*(int *)ctx = rc;
}

static void a_copy_tells_what_failed_on_its_way(void **)
{
	struct volume_io w = {.kind = VOLUME_IO_WRITE, .is_copy = true, .data = data, .length = sizeof data};
	uv_loop_t loop;
	int rc = 1;

	begin(&loop);
	disk_io_begin(disk, file, false, &w, copied, &rc);
	while (rc == 1)
		(void)uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(rc, -EIO);
	end(&loop);
}

static size_t hashed_bytes;

/* Replaces the function of GnuTLS, to count its work. */
int gnutls_hash(gnutls_hash_hd_t handle, const void *text, size_t textlen)
{
	void *symbol = dlsym(RTLD_NEXT, "gnutls_hash");
	int (*real)(gnutls_hash_hd_t, const void *, size_t);

	memcpy(&real, &symbol, sizeof real);
	hashed_bytes += textlen;
	return real(handle, text, textlen);
}

/* Checks the hash against the file's content. Returns the number of bytes that were hashed for it. */
static size_t check_hash(uint64_t offset, uint64_t length)
{
	static char content[2 * VOLUME_COPY_BYTES];
	struct volume_io io = {.kind = VOLUME_IO_HASH, .offset = offset, .length = length};
	uint8_t expected[sizeof io.hash];

	assert_int_equal(pread(file, content, length, (off_t)offset), length);
	assert_int_equal(gnutls_hash_fast(GNUTLS_DIG_SHA256, content, length, expected), 0);
	hashed_bytes = 0;
	assert_int_equal(disk_do(file, &io, false), 0);
	assert_memory_equal(io.hash, expected, sizeof expected);
	return hashed_bytes;
}

static void holes_of_one_length_are_hashed_once(void **)
{
	const uint64_t block = VOLUME_BLOCK_BYTES, run = VOLUME_COPY_BYTES;
	uv_loop_t loop;

	begin(&loop);
	assert_int_equal(ftruncate(file, (off_t)(4 * run)), 0);
	for (uint64_t length = block; length <= run; length += block) {
		assert_int_equal(check_hash(0, length), length);
		assert_int_equal(check_hash(2 * run, length), 0);
	}
	(void)check_hash(0, VOLUME_SECTOR_BYTES);
	(void)check_hash(0, block + VOLUME_SECTOR_BYTES);
	(void)check_hash(0, run + block);
	assert_int_equal(pwrite(file, "x", 1, (off_t)(run - 1)), 1);
	assert_int_equal(check_hash(run - block, block), block);
	assert_int_equal(check_hash(0, run), run);
	(void)check_hash(run, block);
	end(&loop);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(one_sync_tells_what_failed_on_its_way),
					   cmocka_unit_test(a_copy_tells_what_failed_on_its_way),
					   cmocka_unit_test(holes_of_one_length_are_hashed_once)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
