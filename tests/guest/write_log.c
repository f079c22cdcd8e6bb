/* SPDX-License-Identifier: Apache-2.0
 * write-log BOOT [PAUSE]: write_log() of deploy/guest/init, with the same output and disk format. It starts no
 * processes, which cost an emulated guest most of its CPU time. */
#include <fcntl.h>
#include <nettle/md5.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOCK 4096
#define RING  1024

static const char *boot;
static char line[BLOCK];

static void report(const char *what, long long value)
{
	(void)dprintf(STDOUT_FILENO, "kedge-guest boot=%s %s=%lld\n", boot, what, value);
}

/* The number of the line at @offset, or 0. */
static long long number_at(int disk, off_t offset)
{
	char text[32] = "";

	return pread(disk, text, sizeof text - 1, offset) > 0 ? strtoll(text, NULL, 10) : 0;
}

static void format_line(long long n)
{
	uint8_t digest[MD5_DIGEST_SIZE];
	struct md5_ctx md5;
	int length;

	memset(line, 0, sizeof line);
	length = snprintf(line, sizeof line, "%lld %s\n", n, boot);
	md5_init(&md5);
	md5_update(&md5, (size_t)length, (uint8_t *)line);
	md5_digest(&md5, sizeof digest, digest);
	line[length - 1] = ' ';
	for (size_t i = 0; i < sizeof digest; i++)
		length += snprintf(line + length, 3, "%02x", digest[i]);
	line[length] = '\n';
}

static int store_line(int disk, off_t offset)
{
	return pwrite(disk, line, BLOCK, offset) == BLOCK ? fsync(disk) : -1;
}

static off_t last_block(off_t size)
{
	return (size / BLOCK - 1) * BLOCK;
}

int main(int argc, char **argv)
{
	int disk = open("/dev/vda", O_RDWR | O_CLOEXEC);
	double pause_s = argc > 2 ? strtod(argv[2], NULL) : 0;
	long long n = 0, found;
	off_t size;

	if (argc < 2 || disk < 0)
		return EXIT_FAILURE;
	boot = argv[1];
	for (off_t i = 0; i < RING; i++) {
		found = number_at(disk, i * BLOCK);
		n = found > n ? found : n;
	}
	report("found", n);
	size = lseek(disk, 0, SEEK_END);
	report("size", size);
	found = number_at(disk, last_block(size));
	if (found)
		report("end", found);
	for (;;) {
		off_t now = lseek(disk, 0, SEEK_END);

		if (now != size && store_line(disk, last_block(now)) == 0)
			report("grown", now);
		size = now;
		format_line(++n);
		report(store_line(disk, n % RING * BLOCK) == 0 ? "wrote" : "failed", n);
		(void)usleep((useconds_t)(pause_s * 1e6));
	}
}
