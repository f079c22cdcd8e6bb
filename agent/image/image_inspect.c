/* SPDX-License-Identifier: Apache-2.0
 * What is in an image. Its format is decided once, here: nobody guesses at it again, since a guest could write into a
 * raw disk what looks like another format, with a path of the host in it. */
#include "agent/image/image_file.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define HEAD_BYTES      512
#define SECTOR_BYTES    512
#define TAR_SUM_AT      148
#define TAR_SUM_BYTES   8
#define CHECK_PATIENCE  (300 * USEC_PER_SEC)
#define CHECK_PER_GIB   USEC_PER_SEC /* it seeks to every table, and prints no progress */
#define QCOW2_DATA_FILE 4            /* bit 2 of the incompatible features */
#define CHECK_LEAKS     3            /* exit codes of `qemu-img check`: there are clusters that nobody uses */

#define EXTRACT              "extract it; then use 'kedge import' for a VM, or add the disk image inside"
#define IMPORT_OR_EXTRACT    "use 'kedge import', or extract it and add the disk image inside"
#define DECOMPRESS_OR_IMPORT "decompress it first, or use 'kedge import' for a Proxmox backup"
#define CONVERT_LOCALLY      "save it as an uncompressed file and add that with 'kedge image add', which converts it"

/* What a raw disk never begins with. */
static const struct magic {
	const char *bytes;
	size_t n, at;
	const char *what;
} magics[] = {
	{"KDMV", 4, 0, "a VMDK image: " CONVERT_LOCALLY},
	{"# Disk Descriptor", 17, 0, "a VMDK descriptor: " CONVERT_LOCALLY},
	{"vhdxfile", 8, 0, "a VHDX image: " CONVERT_LOCALLY},
	{"conectix", 8, 0, "a VHD image: " CONVERT_LOCALLY},
	{"QED", 4, 0, "a QED image: convert it with 'qemu-img convert -O qcow2'"},
	{"\x7f\x10\xda\xbe", 4, 64, "a VDI image: " CONVERT_LOCALLY},
	{"\x1f\x8b", 2, 0, "compressed with gzip: " DECOMPRESS_OR_IMPORT},
	{"\xfd"
	 "7zXZ",
	 6, 0, "compressed with xz: decompress it first"},
	{"\x28\xb5\x2f\xfd", 4, 0, "compressed with zstd: " DECOMPRESS_OR_IMPORT},
	{"1AY&SY", 6, 4, "compressed with bzip2: decompress it first"},
	{"PK\x03\x04", 4, 0, "a zip archive: " EXTRACT},
	{"7z\xbc\xaf\x27\x1c", 6, 0, "a 7z archive: " EXTRACT},
	{"VMA\0", 4, 0, "a Proxmox backup: use 'kedge import', which creates its VM"},
	{"\x89LZO", 4, 0, "compressed with lzop: " DECOMPRESS_OR_IMPORT},
	{"\x04\x22\x4d\x18", 4, 0, "compressed with lz4: decompress it first"},
	{"Rar!\x1a\x07", 6, 0, "a RAR archive: " EXTRACT},
	{"MSCF\0\0\0\0", 8, 0, "a cabinet archive: " EXTRACT},
	{"MSWIM\0\0\0", 8, 0, "a WIM archive, which holds files and not a disk"},
	{"ustar", 5, 257, "a tar archive or OVA: " IMPORT_OR_EXTRACT},
};

static uint64_t big_endian(const uint8_t *p, size_t n)
{
	uint64_t v = 0;

	for (size_t i = 0; i < n; i++)
		v = v << 8 | p[i];
	return v;
}

/* The first line that says what is wrong; without it, "". */
static void find_reason(const char *text, char ret[120])
{
	const char *line = strstr(text, "ERROR");

	if (!line)
		line = strstr(text, "qemu-img: ");
	(void)snprintf(ret, 120, "%s%.*s", line ? ": " : "", line ? (int)strcspn(line, "\n") : 0, line ? line : "");
}

/* `check` lets one missing cluster pass: the last one must at least begin in the file. */
static bool ends_early(const char *text, uint64_t bytes, uint64_t cluster)
{
	static const char key[] = "\"image-end-offset\": ";
	const char *at = strstr(text, key);

	return !at || strtoull(at + strlen(key), NULL, 10) >= bytes + cluster;
}

static int check_qcow2(const char *path, uint64_t bytes, uint64_t cluster, const _Atomic bool *cancel, struct err *e)
{
	const char *const argv[] = {"qemu-img", "check", "--output=json", "-f", "qcow2", IMAGE_TOOL_FILE, NULL};
	const struct child child = {
		.argv = argv, .patience = CHECK_PATIENCE + (bytes >> 30) * CHECK_PER_GIB, .cancel = cancel};
	struct buf text = {0};
	char reason[120];
	int rc = image_run_tool(&child, path, -1, &text);

	find_reason((char *)text.data, reason);
	if (rc == 127)
		rc = err_set(e, -ENOENT, "cannot run qemu-img; install the package qemu-utils on this node");
	else if (rc == -ECANCELED)
		rc = err_set(e, rc, "kedged is stopping");
	else if (rc == -ETIME)
		rc = err_set(e, rc, "checking the qcow2 image timed out; try again when the node's disk is less busy");
	else if (rc != 0 && rc != CHECK_LEAKS)
		rc = err_set(e, -EINVAL, "the qcow2 image is damaged or incomplete%s", reason);
	else if (ends_early((char *)text.data, bytes, cluster))
		rc = err_set(e, -EINVAL, "the qcow2 image is incomplete: the file is truncated");
	else
		rc = 0;
	buf_free(&text);
	return rc;
}

/* Its header: docs/interop/qcow2.txt of QEMU. */
static int inspect_qcow2(const char *path, const uint8_t *head, size_t n, uint64_t bytes, const _Atomic bool *cancel,
			 struct image_info *ret, struct err *e)
{
	uint64_t version = big_endian(head + 4, 4), cluster_bits = big_endian(head + 20, 4);
	const char *wrong = NULL;

	if (n < 72 || (version != 2 && version != 3) || (version == 3 && n < 104) || cluster_bits < 9 ||
	    cluster_bits > 21)
		wrong = "the qcow2 image is damaged or incomplete: invalid header";
	else if (big_endian(head + 8, 8) != 0)
		wrong = "the qcow2 image has a backing file; flatten it with 'qemu-img convert -O qcow2'";
	else if (big_endian(head + 32, 4) != 0)
		wrong = "the qcow2 image is encrypted";
	else if (version == 3 && big_endian(head + 72, 8) & QCOW2_DATA_FILE)
		wrong = "the qcow2 image has an external data file; flatten it with 'qemu-img convert -O qcow2'";
	else if (big_endian(head + 24, 8) == 0)
		wrong = "the image has a virtual size of 0";
	else if (big_endian(head + 24, 8) > VOLUME_BYTES_MAX)
		wrong = "the image is larger than 64 TiB, the maximum volume size";
	if (wrong)
		return err_set(e, -EINVAL, "%s", wrong);
	memcpy(ret->format, "qcow2", sizeof "qcow2");
	ret->size = big_endian(head + 24, 8);
	return check_qcow2(path, bytes, 1ULL << cluster_bits, cancel, e);
}

/* What a server sends instead of a file that it does not have. */
static bool is_page(const uint8_t *head, size_t n)
{
	static const char *const begins[] = {"<!doctype", "<html", "<?xml", "<head"};
	const char *at = (const char *)head;

	if (n >= 3 && memcmp(head, "\xef\xbb\xbf", 3) == 0) { /* as text of Windows begins */
		at += 3;
		n -= 3;
	}
	for (; n > 0 && (*at == ' ' || (*at >= '\t' && *at <= '\r')); n--)
		at++;
	for (size_t i = 0; i < ARRAY_LEN(begins); i++)
		if (n >= strlen(begins[i]) && strncasecmp(at, begins[i], strlen(begins[i])) == 0)
			return true;
	return false;
}

/* Any other answer of a server: markup, JSON, or a status code. A disk may begin with text, too, but it has whole
 * sectors. */
static bool is_text(const uint8_t *head, size_t n, uint64_t bytes)
{
	size_t at = 0;

	for (size_t i = 0; i < n; i++)
		if (head[i] < '\t' || (head[i] > '\r' && head[i] < ' '))
			return false;
	while (at < n && (head[at] <= ' ' || head[at] > '~')) /* spaces, a byte order mark */
		at++;
	return at < n && strchr("<{[45", head[at]) && bytes % SECTOR_BYTES != 0;
}

/* The oldest format has no magic. Its header has its own sum in octal digits, which count as spaces. */
static bool is_tar(const uint8_t head[HEAD_BYTES])
{
	char digits[TAR_SUM_BYTES + 1] = {0};
	unsigned long sum = 0;

	for (size_t i = 0; i < HEAD_BYTES; i++)
		sum += i >= TAR_SUM_AT && i < TAR_SUM_AT + TAR_SUM_BYTES ? ' ' : head[i];
	memcpy(digits, head + TAR_SUM_AT, TAR_SUM_BYTES);
	return strtoul(digits, NULL, 8) == sum;
}

static int inspect_raw(int fd, uint64_t bytes, struct image_info *ret, struct err *e)
{
	uint64_t end = image_table_end(fd);

	if (bytes == 0)
		return err_set(e, -EINVAL, "the file is empty");
	if (bytes < end)
		return err_set(e, -EINVAL,
			       "the image is incomplete: its partition table requires at least %llu bytes, but the "
			       "file has %llu",
			       (unsigned long long)end, (unsigned long long)bytes);
	memcpy(ret->format, "raw", sizeof "raw");
	ret->size = bytes;
	return 0;
}

static int inspect_head(const char *path, int fd, const uint8_t *head, size_t n, uint64_t bytes,
			const _Atomic bool *cancel, struct image_info *ret, struct err *e)
{
	if (n >= 4 && memcmp(head, "QFI\xfb", 4) == 0)
		return inspect_qcow2(path, head, n, bytes, cancel, ret, e);
	for (size_t i = 0; i < ARRAY_LEN(magics); i++)
		if (n >= magics[i].at + magics[i].n && memcmp(head + magics[i].at, magics[i].bytes, magics[i].n) == 0)
			return err_set(e, -EINVAL, "the file is %s", magics[i].what);
	if (is_page(head, n))
		return err_set(e, -EINVAL, "the file is a web page, not a disk image; use the direct download URL");
	if (is_text(head, n, bytes))
		return err_set(e, -EINVAL, "the file is text, not a disk image; use the direct download URL");
	if (is_tar(head))
		return err_set(e, -EINVAL, "the file is a tar archive: " IMPORT_OR_EXTRACT);
	return inspect_raw(fd, bytes, ret, e);
}

int image_inspect(const char *path, const _Atomic bool *cancel, struct image_info *ret, struct err *e)
{
	uint8_t head[HEAD_BYTES] = {0};
	struct image_info info = {0};
	struct stat st = {0};
	int fd = open(path, O_RDONLY | O_CLOEXEC), rc;
	ssize_t n = fd < 0 ? -1 : data_file_read(fd, head, sizeof head, 0);

	if (n < 0 || data_file_stat(fd, &st) < 0) {
		rc = err_set(e, -errno, "read %s: %s", path, strerror(errno));
	} else {
		rc = inspect_head(path, fd, head, (size_t)n, (uint64_t)st.st_size, cancel, &info, e);
		info.is_container = declaration_read(fd, &info.declaration);
	}
	if (fd >= 0)
		(void)close(fd);
	info.needs_uefi = rc == 0 && image_needs_uefi(path, info.format, cancel);
	if (rc == 0)
		*ret = info;
	return rc;
}
