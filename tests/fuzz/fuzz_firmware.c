/* SPDX-License-Identifier: Apache-2.0
 * What a guest or its image can control of firmware: the flash connection, the variables, and a partition table. */
#include "firmware/firmware.h"
#include "image/image_file.h"
#include "tests/fuzz/fuzz.h"

#include <libnbd.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define INPUT_BYTES_MAX 8192

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char connection[] = "\0\0\0\1IHAVEOPT\0\0\0\7\0\0\0\0"
					 "\x25\x60\x95\x13\0\0\0\0cookie..\0\0\0\0\0\0\0\0\0\0\0\4"
					 "\x25\x60\x95\x13\0\0\0\1cookie..\0\0\0\0\0\0\0\0\0\0\0\1x";
	uint8_t disk[1536] = {[512] = 'E', 'F', 'I', ' ', 'P', 'A', 'R', 'T', [584] = 2, [592] = 4, [596] = 128};

	if (i == 0)
		buf_append(ret, connection, sizeof connection - 1);
	if (i == 1)
		buf_append(ret, disk, sizeof disk);
	return i < 2;
}

void fuzz_begin(void)
{
}

/* No engine is there, so a write that changes something fails. Replies must not block. */
int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct state s = {.socket = "/nonexistent", .volume = "v", .qemu = -1, .is_loaded = true};
	int pair[2], rc;

	(void)image_head_needs_uefi(p, n);
	if (n == 0 || n > INPUT_BYTES_MAX)
		return 0;
	buf_append(&s.variables, p, n);
	memset(buf_reserve(&s.variables, 512), 0, 512);
	s.variables.len = (n + 511) / 512 * 512;
	CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);
	CHECK(write(pair[0], p, n) == (ssize_t)n);
	for (rc = flash_negotiate(pair[1], s.variables.len); rc == 0;)
		rc = flash_serve(pair[1], s.variables.len, &s);
	rc = state_set_secure_boot(&s, true, NULL);
	CHECK(rc <= 0);
	nbd_close(s.nbd);
	buf_free(&s.variables);
	(void)close(pair[0]);
	(void)close(pair[1]);
	return 0;
}
