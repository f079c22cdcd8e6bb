/* SPDX-License-Identifier: Apache-2.0
 * Encrypted data files: a seeded comparison with a model, the keys, the NBD session, and the overwriting. */
#include "base/storage/data_file.h"

#include "base/overwrite.h"
#include "base/storage/storage.h"
#include "volume/nbd/nbd_wire.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define MARKER "card number 4111"

constexpr size_t MODEL_BYTES = 20000;

static char root[] = "/tmp/kt-data-XXXXXX";
static unsigned seed = 1;

static size_t below(size_t n)
{
	return (size_t)rand_r(&seed) % n;
}

static int new_file(const struct data_grant *grant)
{
	int fd = memfd_create("file", 0);

	assert_int_equal(data_file_begin(fd, grant), 0);
	assert_true(data_file_is_encrypted(fd));
	return fd;
}

static size_t size_of(int fd)
{
	struct stat st;

	assert_int_equal(data_file_stat(fd, &st), 0);
	return (size_t)st.st_size;
}

/* Near the boundaries of blocks and units, where the code has its cases. */
static size_t draw_offset(void)
{
	return below(2) ? below(MODEL_BYTES / 2) : 4096 * (1 + below(2)) - 20 + below(40);
}

static void it_behaves_like_a_plain_file(void **)
{
	static uint8_t model[MODEL_BYTES], data[MODEL_BYTES], found[2 * MODEL_BYTES];
	int fd = new_file(nullptr);
	size_t size = 0;

	for (int step = 0; step < 3000; step++) {
		size_t at = below(4) ? draw_offset() : size % (MODEL_BYTES / 2),
		       n = below(2) ? below(40) : draw_offset();

		for (size_t i = 0; i < n; i++)
			data[i] = (uint8_t)MARKER[i % strlen(MARKER)];
		if (below(4) == 0) {
			assert_int_equal(data_file_truncate(fd, at), 0);
			memset(model + at, 0, MODEL_BYTES - at);
			size = at;
		} else if (n > 0) {
			assert_int_equal(data_file_write(fd, data, n, at), 0);
			memcpy(model + at, data, n);
			size = at + n > size ? at + n : size;
		}
		assert_int_equal(size_of(fd), size);
		at = below(2) ? 0 : draw_offset();
		n = at < size ? size - at : 0;
		assert_int_equal(data_file_read(fd, found, sizeof found, at), n);
		assert_int_equal(memcmp(found, model + at, n), 0);
		assert_null(memmem(found, (size_t)pread(fd, found, sizeof found, 0), MARKER, 8));
	}
	assert_int_equal(close(fd), 0);
}

static void zeroes_take_no_space(void **)
{
	int from = memfd_create("plain", 0), to = new_file(nullptr);
	struct stat st;

	assert_int_equal(pwrite(from, MARKER, 4, 8 << 20), 4);
	assert_int_equal(data_file_copy(from, to, nullptr), 0);
	assert_int_equal(data_file_stat(to, &st), 0);
	assert_int_equal(st.st_size, (8 << 20) + 4);
	assert_true(st.st_blocks * 512 <= 4 << 20);
	assert_int_equal(close(from) | close(to), 0);
}

static void a_foreign_file_is_an_error(void **)
{
	int fd = new_file(nullptr);
	char byte;

	assert_int_equal(data_file_write(fd, "x", 1, 0), 0);
	assert_int_equal(pwrite(fd, "another salt", 12, 24), 12);
	assert_int_equal(data_file_read(fd, &byte, 1, 0), -1);
	assert_int_equal(errno, EIO);
	assert_int_equal(data_file_write(fd, "x", 1, 0), -1);
	assert_int_equal(close(fd), 0);
}

/* Runs in a new process, which has only the grant. */
static int be_helper(int granted, int other)
{
	char text[4];

	data_grant_inherit();
	return data_file_read(granted, text, 4, 0) == 4 && data_file_write(granted, "back", 4, 0) == 0 &&
			       data_file_read(other, text, 4, 0) < 0
		       ? 0
		       : 1;
}

static void a_grant_opens_only_its_files(void **)
{
	struct data_grant grant;
	int other = new_file(nullptr), granted, status;
	char text[5] = "";
	pid_t pid;

	data_grant_new(&grant);
	granted = new_file(&grant);
	assert_int_equal(data_file_write(granted, "mine", 4, 0) | data_file_write(other, "ours", 4, 0), 0);
	pid = fork();
	if (pid == 0) {
		data_grant_use(&grant);
		if (dup2(granted, 100) >= 0 && dup2(other, 101) >= 0)
			(void)execl("/proc/self/exe", "test", "helper", nullptr);
		_exit(2);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_int_equal(data_file_read(granted, text, 4, 0), 4);
	assert_string_equal(text, "back");
	assert_int_equal(close(granted) | close(other), 0);
}

/* Requests with random fields neither crash the server nor change a read-only file. */
static void the_session_survives_any_request(void **)
{
	uint8_t option[20] = {}, request[NBD_REQUEST_BYTES], reply[4096];
	int fd = new_file(nullptr);

	assert_int_equal(data_file_write(fd, MARKER, sizeof MARKER, 0), 0);
	(void)nbd_put32(nbd_put64(option + 4, NBD_MAGIC_OPTION), NBD_OPT_EXPORT_NAME);
	for (int round = 0; round < 300; round++) {
		int sock = data_file_share(fd, false);

		(void)send(sock, option, sizeof option, MSG_NOSIGNAL);
		for (int i = 0; i < 8; i++) {
			uint8_t *p = nbd_put16(nbd_put16(nbd_put32(request, NBD_MAGIC_REQUEST), 0), (uint16_t)below(9));

			p = nbd_put64(nbd_put64(p, 7), below(4) ? below(20) : UINT64_MAX - below(20));
			(void)nbd_put32(p, (uint32_t)(below(8) ? below(20) : UINT32_MAX - below(20)));
			(void)send(sock, request, sizeof request, MSG_NOSIGNAL);
		}
		assert_int_equal(shutdown(sock, SHUT_WR), 0);
		while (recv(sock, reply, sizeof reply, 0) > 0)
			continue;
		assert_int_equal(close(sock), 0);
	}
	assert_int_equal(data_file_read(fd, reply, sizeof reply, 0), sizeof MARKER);
	assert_string_equal((char *)reply, MARKER);
	assert_int_equal(close(fd), 0);
}

static void only_an_unused_file_is_overwritten(void **)
{
	char path[64], text[sizeof MARKER];
	int reader;

	(void)snprintf(path, sizeof path, "%s/old", root);
	assert_int_equal(file_replace(path, MARKER, sizeof MARKER, 0600, nullptr), 0);
	assert_int_equal(data_file_retire(path), 0);
	assert_int_equal(data_files_sweep(root, nullptr), 0); /* as after a crash before the replacement */
	reader = open(path, O_RDONLY);
	assert_int_equal(data_file_retire(path), 0);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(data_files_sweep(root, nullptr), 1);
	assert_int_equal(pread(reader, text, sizeof text, 0), sizeof text);
	assert_string_equal(text, MARKER);
	assert_int_equal(close(reader), 0);
	assert_int_equal(data_files_sweep(root, nullptr), 0);
	assert_int_equal(rmdir(root), 0);
}

static void overwriting_ends_with_an_empty_file(void **)
{
	int fd = memfd_create("sparse", 0), steps = 0, rc;

	for (off_t i = 0; i < 200; i++)
		assert_int_equal(pwrite(fd, MARKER, 5, i * (3 << 20) + 4095), 5);
	while ((rc = overwrite_step(fd)) > 0)
		steps++;
	assert_int_equal(rc, 0);
	assert_true(steps > 1);
	assert_int_equal(lseek(fd, 0, SEEK_DATA), -1);
	assert_int_equal(close(fd), 0);
}

int main(int argc, char **)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_behaves_like_a_plain_file),
		cmocka_unit_test(zeroes_take_no_space),
		cmocka_unit_test(a_foreign_file_is_an_error),
		cmocka_unit_test(a_grant_opens_only_its_files),
		cmocka_unit_test(the_session_survives_any_request),
		cmocka_unit_test(only_an_unused_file_is_overwritten),
		cmocka_unit_test(overwriting_ends_with_an_empty_file),
	};

	if (argc > 1)
		return be_helper(100, 101);
	CHECK(mkdtemp(root) != nullptr);
	data_files_use_key((const uint8_t[STORAGE_KEY_BYTES]){1});
	data_files_enable();
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
