/* SPDX-License-Identifier: Apache-2.0
 * Files of images: nothing gets its name unless it is whole and right, and nothing is taken for an image that is none.
 */
#include "agent/image/image_file.h"

#include <dirent.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

/* FIPS 180-2, "abc". */
#define ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"

static char folder[] = "/tmp/kt-image-XXXXXX";
static struct image_space space = {.folder = folder};

static int set_up(void **state)
{
	(void)state;
	memcpy(folder, "/tmp/kt-image-XXXXXX", sizeof folder);
	return mkdtemp(folder) ? 0 : -1;
}

static size_t entries(bool clean)
{
	DIR *dir = opendir(folder);
	struct dirent *entry;
	size_t n = 0;

	while ((entry = readdir(dir))) {
		if (entry->d_name[0] == '.')
			continue;
		n++;
		if (clean)
			(void)unlinkat(dirfd(dir), entry->d_name, 0);
	}
	(void)closedir(dir);
	return n;
}

static int tear_down(void **state)
{
	(void)state;
	(void)entries(true);
	return rmdir(folder);
}

static struct image_writer *writer(const void *p, size_t n)
{
	struct image_writer *w;

	assert_int_equal(image_writer_open(&space, &w, NULL), 0);
	assert_int_equal(image_writer_add(w, p, n, NULL), 0);
	return w;
}

static void kept_when_it_is_right(void **state)
{
	struct image_writer *w = writer("a", 1);
	struct buf back = {0};
	uint64_t total = 0;

	(void)state;
	assert_int_equal(image_writer_add(w, "bc", 2, NULL), 0);
	assert_int_equal(image_writer_bytes(w), 3);
	assert_int_equal(image_writer_finish(w, ABC, NULL), 0);
	assert_int_equal(image_verify(folder, ABC, NULL), -ENOENT);
	assert_int_equal(image_writer_keep(w, NULL), 0);
	w = image_writer_free(w);
	assert_int_equal(entries(false), 1);
	assert_int_equal(image_verify(folder, ABC, NULL), 0);
	assert_int_equal(image_read(folder, ABC, 1, 10, &back, &total), 0);
	assert_int_equal(total, 3);
	assert_int_equal(back.len, 2);
	assert_memory_equal(back.data, "bc", 2);
	buf_free(&back);
}

static void nothing_is_left_otherwise(void **state)
{
	struct image_writer *w = writer("abd", 3);

	(void)state;
	assert_int_equal(image_writer_finish(w, ABC, NULL), -EBADMSG);
	w = image_writer_free(w);
	w = writer("ab", 2); /* cut off */
	w = image_writer_free(w);
	assert_int_equal(entries(false), 0);
}

static void holes_count(void **state)
{
	static uint8_t zeros[1 << 20];
	char digest[DIGEST_BYTES_MAX], path[IMAGE_PATH_MAX];
	struct net_digest *sum = net_digest_new();
	struct image_writer *w = writer(zeros, sizeof zeros);
	struct stat st;

	(void)state;
	net_digest_add(sum, zeros, sizeof zeros);
	net_digest_end(sum, digest);
	sum = net_digest_free(sum);
	assert_int_equal(image_writer_finish(w, digest, NULL), 0);
	assert_int_equal(image_writer_keep(w, NULL), 0);
	w = image_writer_free(w);
	assert_int_equal(image_verify(folder, digest, NULL), 0);
	image_path(folder, digest, path);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_size, sizeof zeros);
	assert_true(st.st_blocks < 16);
}

static void put(const char *name, size_t at, const void *p, size_t n, char ret[IMAGE_PATH_MAX])
{
	FILE *f;

	(void)snprintf(ret, IMAGE_PATH_MAX, "%s/%s", folder, name);
	f = fopen(ret, access(ret, F_OK) == 0 ? "r+" : "w");
	assert_non_null(f);
	assert_int_equal(fseek(f, (long)at, SEEK_SET), 0);
	assert_int_equal(fwrite(p, 1, n, f), n);
	assert_int_equal(fclose(f), 0);
}

static void damage_is_seen(void **state)
{
	char path[IMAGE_PATH_MAX];

	(void)state;
	put(ABC, 0, "abc", 3, path);
	assert_int_equal(image_verify(folder, ABC, NULL), 0);
	put(ABC, 1, "x", 1, path);
	assert_int_equal(image_verify(folder, ABC, NULL), -EBADMSG);
	put(ABC, 0, "abcd", 4, path);
	assert_int_equal(image_verify(folder, ABC, NULL), -EBADMSG);
	assert_true(image_drop(folder, ABC, path));
	assert_int_equal(image_verify(folder, ABC, NULL), -ENOENT);
}

static void count_cb(void *ctx, const char *digest)
{
	assert_string_equal(digest, ABC);
	++*(int *)ctx;
}

static void a_start_removes_what_was_cut_off(void **state)
{
	char path[IMAGE_PATH_MAX];
	int found = 0;

	(void)state;
	put(ABC, 0, "abc", 3, path);
	put("0123.part", 0, "abc", 3, path);
	image_scan(folder, count_cb, &found);
	assert_int_equal(found, 1);
	assert_int_equal(entries(false), 1);
}

/* ---- what is in it ---- */

static int qemu_img(const char *const *argv)
{
	const struct child child = {.argv = argv, .patience = 20 * USEC_PER_SEC};
	struct buf text = {0};
	int rc = child_run(&child, &text);

	buf_free(&text);
	return rc;
}

static void make_qcow2(char ret[IMAGE_PATH_MAX])
{
	static uint8_t noise[512 << 10];
	char raw[IMAGE_PATH_MAX];

	random_bytes(noise, sizeof noise);
	put("raw", 0, noise, sizeof noise, raw);
	(void)snprintf(ret, IMAGE_PATH_MAX, "%s/qcow2", folder);
	assert_int_equal(qemu_img((const char *const[]){"qemu-img", "convert", "-O", "qcow2", raw, ret, NULL}), 0);
}

static void formats_are_told_apart(void **state)
{
	char path[IMAGE_PATH_MAX];
	struct image_info info;
	struct err e = {0};

	(void)state;
	make_qcow2(path);
	assert_int_equal(image_inspect(path, NULL, &info, NULL), 0);
	assert_string_equal(info.format, "qcow2");
	assert_int_equal(info.size, 512 << 10);
	(void)snprintf(path, sizeof path, "%s/raw", folder);
	assert_int_equal(image_inspect(path, NULL, &info, NULL), 0);
	assert_string_equal(info.format, "raw");
	assert_int_equal(info.size, 512 << 10);
	put("empty", 0, "", 0, path);
	assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
	put("gz", 0, "\x1f\x8b\x08\0\0\0", 6, path);
	assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
	assert_non_null(strstr(e.text, "decompress"));
}

static void what_people_take_for_images(void **state)
{
	static const struct {
		size_t at;
		const char *bytes, *said;
	} files[] = {{0, "BZh91AY&SY", "bzip2"},           {0, "PK\x03\x04", "zip"},
		     {257, "ustar", "tar archive or OVA"}, {0, "7z\xbc\xaf\x27\x1c", "7z"},
		     {0, "<!DOCTYPE html>", "web page"},   {0, "\r\n  <HTML>", "web page"}};
	char path[IMAGE_PATH_MAX], content[1024];
	struct image_info info;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		struct err e = {0};

		memset(content, 0, sizeof content);
		memcpy(content + files[i].at, files[i].bytes, strlen(files[i].bytes));
		put("odd", 0, content, sizeof content, path);
		assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
		assert_non_null(strstr(e.text, files[i].said));
	}
}

static void archives_point_to_the_import(void **state)
{
	static const char *const heads[] = {"VMA",  "PK\x03\x04", "7z\xbc\xaf\x27\x1c", "Rar!\x1a\x07",
					    "MSCF", "\x1f\x8b",   "\x28\xb5\x2f\xfd",   "\x89LZO"};
	char path[IMAGE_PATH_MAX];
	struct image_info info;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(heads); i++) {
		char content[1024] = "";
		struct err e = {0};

		memcpy(content, heads[i], strlen(heads[i]));
		put("archive", 0, content, sizeof content, path);
		assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
		assert_non_null(strstr(e.text, "'kedge import'"));
	}
}

static void what_servers_send_instead(void **state)
{
	static const char *const texts[] = {"<!-- -->\n<html>", "<h1>Nicht gefunden \xe2\x80\x93</h1>",
					    "404: Not Found\n", "{\"error\":1}"};
	char path[IMAGE_PATH_MAX], tar[1024] = "a";
	struct image_info info;
	struct err e = {0};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		put("odd", 0, texts[i], strlen(texts[i]), path);
		assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
		assert_non_null(strstr(e.text, "text"));
	}
	put("tar", 0, tar, sizeof tar, path);
	assert_int_equal(image_inspect(path, NULL, &info, &e), 0);
	(void)snprintf(tar + 148, 8, "%06o", 'a' + 8 * ' ');
	put("tar", 0, tar, sizeof tar, path);
	assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
}

/* A partition from sector 2048 on, of so many sectors. */
static void put_mbr(uint8_t *disk, uint8_t type, uint32_t sectors)
{
	disk[510] = 0x55;
	disk[511] = 0xaa;
	disk[446 + 4] = type;
	disk[446 + 9] = 8;
	for (int i = 0; i < 4; i++)
		disk[446 + 12 + i] = (uint8_t)(sectors >> 8 * i);
}

static int inspect_disk(const uint8_t *disk, size_t n, struct err *e)
{
	char path[IMAGE_PATH_MAX];
	struct image_info info;

	(void)snprintf(path, sizeof path, "%s/disk", folder);
	(void)unlink(path);
	put("disk", 0, (const char *)disk, n, path);
	return image_inspect(path, NULL, &info, e);
}

static void a_disk_shorter_than_its_partitions(void **state)
{
	const size_t bytes = 2 << 20;
	uint8_t *disk = xcalloc(1, bytes);
	struct err e = {0};

	(void)state;
	put_mbr(disk, 0x83, 2048);
	assert_int_equal(inspect_disk(disk, bytes, &e), 0);
	assert_int_equal(inspect_disk(disk, bytes - 512, &e), -EINVAL);
	assert_non_null(strstr(e.text, "incomplete"));
	disk[446] = 'x'; /* code: the first sector of a file system */
	assert_int_equal(inspect_disk(disk, bytes - 512, &e), 0);
	disk[446] = 0;
	put_mbr(disk, 0xee, UINT32_MAX); /* a GPT: one partition, sectors 2048 to 4095 */
	memcpy(disk + 512, "EFI PART", 8);
	disk[512 + 72] = 2;
	disk[512 + 80] = disk[512 + 84] = 128;
	disk[1024] = 1;
	disk[1024 + 33] = 8;
	disk[1024 + 40] = 0xff;
	disk[1024 + 41] = 0x0f;
	assert_int_equal(inspect_disk(disk, bytes, &e), 0);
	assert_int_equal(inspect_disk(disk, bytes - 512, &e), -EINVAL);
	disk[1024] = 0; /* none, but the copy of the table is at its end */
	assert_int_equal(inspect_disk(disk, bytes - 512, &e), 0);
	memcpy(disk + 512 + 32, disk + 1024 + 40, 8);
	assert_int_equal(inspect_disk(disk, bytes, &e), 0);
	assert_int_equal(inspect_disk(disk, bytes - 512, &e), -EINVAL);
	free(disk);
}

static void truncated_is_refused(void **state)
{
	char path[IMAGE_PATH_MAX];
	struct image_info info;
	struct err e = {0};
	struct stat st;

	(void)state;
	make_qcow2(path);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(truncate(path, st.st_size - 65536), 0); /* one cluster: qemu-img lets that pass */
	assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
	for (off_t n = st.st_size - 65536; n >= 0; n -= 65536 * 3) {
		assert_int_equal(truncate(path, n > 0 ? n : 50), 0);
		assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
	}
	assert_non_null(strstr(e.text, "incomplete"));
}

static void backing_files_are_refused(void **state)
{
	char path[IMAGE_PATH_MAX], over[IMAGE_PATH_MAX];
	struct image_info info;
	struct err e = {0};

	(void)state;
	make_qcow2(path);
	(void)snprintf(over, sizeof over, "%s/over", folder);
	assert_int_equal(qemu_img((const char *const[]){"qemu-img", "create", "-f", "qcow2", "-F", "qcow2", "-b", path,
							over, NULL}),
			 0);
	assert_int_equal(image_inspect(over, NULL, &info, &e), -EINVAL);
	assert_non_null(strstr(e.text, "backing file"));
}

static void no_volume_is_so_large(void **)
{
	char path[IMAGE_PATH_MAX];
	struct image_info info;
	struct err e = {0};

	(void)snprintf(path, sizeof path, "%s/large", folder);
	assert_int_equal(qemu_img((const char *const[]){"qemu-img", "create", "-f", "qcow2", path, "64T", NULL}), 0);
	assert_int_equal(image_inspect(path, NULL, &info, &e), 0);
	assert_int_equal(qemu_img((const char *const[]){"qemu-img", "create", "-f", "qcow2", path, "65T", NULL}), 0);
	assert_int_equal(image_inspect(path, NULL, &info, &e), -EINVAL);
	assert_non_null(strstr(e.text, "larger than 64 TiB"));
}

/* A stop of the agent does not wait for a check, however long that takes. */
static void a_check_ends_with_the_agent(void **)
{
	static const char slow[] = "#!/bin/sh\nexec sleep 30\n";
	uint8_t head[104] = "QFI\xfb";
	char path[IMAGE_PATH_MAX], tool[IMAGE_PATH_MAX], paths[IMAGE_PATH_MAX];
	const _Atomic bool stopping = true;
	struct image_info info;
	char *before = strdup(getenv("PATH"));

	head[7] = 3;   /* version */
	head[23] = 16; /* cluster bits */
	head[29] = 1;  /* size: 64 KiB */
	put("long", 0, (const char *)head, sizeof head, path);
	put("qemu-img", 0, slow, sizeof slow - 1, tool);
	assert_int_equal(chmod(tool, 0700), 0);
	(void)snprintf(paths, sizeof paths, "%s:%s", folder, before);
	assert_int_equal(setenv("PATH", paths, 1), 0);
	assert_int_equal(image_inspect(path, &stopping, &info, NULL), -ECANCELED);
	assert_int_equal(setenv("PATH", before, 1), 0);
	free(before);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(kept_when_it_is_right, set_up, tear_down),
		cmocka_unit_test_setup_teardown(nothing_is_left_otherwise, set_up, tear_down),
		cmocka_unit_test_setup_teardown(holes_count, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_check_ends_with_the_agent, set_up, tear_down),
		cmocka_unit_test_setup_teardown(damage_is_seen, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_start_removes_what_was_cut_off, set_up, tear_down),
		cmocka_unit_test_setup_teardown(formats_are_told_apart, set_up, tear_down),
		cmocka_unit_test_setup_teardown(truncated_is_refused, set_up, tear_down),
		cmocka_unit_test_setup_teardown(what_people_take_for_images, set_up, tear_down),
		cmocka_unit_test_setup_teardown(archives_point_to_the_import, set_up, tear_down),
		cmocka_unit_test_setup_teardown(what_servers_send_instead, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_disk_shorter_than_its_partitions, set_up, tear_down),
		cmocka_unit_test_setup_teardown(backing_files_are_refused, set_up, tear_down),
		cmocka_unit_test_setup_teardown(no_volume_is_so_large, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
