/* SPDX-License-Identifier: Apache-2.0
 * What a guest or its image can control of firmware: the flash connection, the variables, and a partition table. */
#include "hypervisor/firmware/firmware.h"
#include "agent/image/image_file.h"
#include "tests/fuzz/fuzz.h"

#include <libnbd.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define INPUT_BYTES_MAX 8192

/* A store of 4 KiB with the variable db. */
static void seed_variables(struct buf *ret)
{
	static const char store[] = "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92\xb8\x0f";
	static const char db[] = "\xcb\xb2\x19\xd7\x3a\x3d\x96\x45\xa3\xbc\xda\xd0\x0e\x67\x65\x6f"
				 "d\0b\0\0\0Microsoft Corporation UEFI CA 2011";
	uint8_t flash[4096] = {[100] = 0xaa, 0x55, 0x3f, [136] = 6, [140] = 34};

	memcpy(flash + 72, store, sizeof store);
	memcpy(flash + 144, db, sizeof db);
	memset(flash + 200, 0xff, sizeof flash - 200);
	buf_append(ret, flash, sizeof flash);
}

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
	if (i == 2)
		seed_variables(ret);
	return i < 3;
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
	(void)declaration_parse(p, n, &(struct command_image_declaration){0});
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
	CHECK(enroll_2023_authorities(&s, NULL) <= 0);
	nbd_close(s.nbd);
	buf_free(&s.variables);
	(void)close(pair[0]);
	(void)close(pair[1]);
	return 0;
}
