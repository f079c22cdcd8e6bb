/* SPDX-License-Identifier: Apache-2.0
 * What guests write beside their disks: it is kept short, and goes with the VM. The state is the test's. */
#include "agent/host/logs.h"

#include "agent/host/guest_files.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#define LONG_BYTES (9 << 20)

static char dir[64];
static bool knows;

bool node_knows(const struct node *)
{
	return knows;
}

const struct store_vm *node_find_vm(const struct node *, const char *name)
{
	static const struct store_vm vm;

	return strcmp(name, "here") == 0 ? &vm : NULL;
}

static const char *path_of(const char *file)
{
	static char path[128];

	(void)snprintf(path, sizeof path, "%s/%s", dir, file);
	return path;
}

static off_t size_of(const char *file)
{
	struct stat st;

	return stat(path_of(file), &st) == 0 ? st.st_size : -1;
}

static void write_log(const char *file, off_t size)
{
	assert_int_equal(file_replace(path_of(file), "said", 4, 0600, NULL), 0);
	assert_int_equal(truncate(path_of(file), size), 0);
}

/* One look at all of them. */
static void look(void)
{
	uv_loop_t loop;
	struct logs *l;

	assert_int_equal(uv_loop_init(&loop), 0);
	l = logs_new(&loop, dir, NULL);
	logs_step(l);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_null(logs_free(l));
	assert_int_equal(uv_loop_close(&loop), 0);
}

static int set_up(void **)
{
	(void)snprintf(dir, sizeof dir, "/tmp/kedge-logs-XXXXXX");
	if (!mkdtemp(dir) || file_make_folder(path_of("console"), 0700, NULL) < 0)
		return -1;
	knows = true;
	return file_make_folder(path_of("libvirt/log/qemu"), 0700, NULL);
}

static int tear_down(void **)
{
	static const char *const files[] = {
		"console/here.log",   "console/here.log.1",        "console/here.sock",        "console/gone.log",
		"console/gone.log.1", "libvirt/log/qemu/gone.log", "libvirt/log/qemu/here.log"};
	static const char *const folders[] = {"console", "libvirt/log/qemu", "libvirt/log", "libvirt", ""};

	for (size_t i = 0; i < ARRAY_LEN(files); i++)
		(void)unlink(path_of(files[i]));
	for (size_t i = 0; i < ARRAY_LEN(folders); i++)
		if (rmdir(path_of(folders[i])) < 0)
			return -1;
	return 0;
}

static void long_ones_are_cut(void **)
{
	write_log("console/here.log", LONG_BYTES);
	write_log("libvirt/log/qemu/here.log", 1000);
	look();
	assert_int_equal(size_of("console/here.log"), 0);
	assert_int_equal(size_of("console/here.log.1"), 1 << 20);
	assert_int_equal(size_of("libvirt/log/qemu/here.log"), 1000);
}

static void they_go_with_their_vm(void **)
{
	write_log("console/here.log", 4);
	write_log("console/here.sock", 4);
	write_log("console/gone.log", LONG_BYTES);
	write_log("libvirt/log/qemu/gone.log", 4);
	knows = false;
	look();
	assert_int_equal(size_of("console/gone.log.1"), 1 << 20);
	assert_int_equal(size_of("libvirt/log/qemu/gone.log"), 4); /* the state may be an old one */
	knows = true;
	look();
	assert_int_equal(size_of("console/gone.log"), -1);
	assert_int_equal(size_of("console/gone.log.1"), -1);
	assert_int_equal(size_of("libvirt/log/qemu/gone.log"), -1);
	assert_int_equal(size_of("console/here.log"), 4);
	assert_int_equal(size_of("console/here.sock"), 4);
}

static void say(const char *file, const char *text)
{
	int fd = open(path_of(file), O_WRONLY | O_APPEND);

	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_int_equal(close(fd), 0);
}

static void old_logs_are_moved_once(void **)
{
	struct buf moved = {0}, left = {0};
	char memory[128];

	text_fit(memory, sizeof memory, path_of("libvirt"));
	assert_int_equal(file_make_folder(path_of("libvirt/console"), 0700, NULL), 0);
	write_log("console/here.log", 4);
	assert_true(guest_files_drain(dir, memory));
	assert_true(guest_files_drain(dir, memory));
	say("console/here.log", " twice");
	assert_true(guest_files_drain(dir, memory));
	assert_int_equal(file_read(path_of("libvirt/console/here.log"), 100, &moved, NULL), 0);
	assert_int_equal(moved.len, strlen("said twice"));
	assert_memory_equal(moved.data, "said twice", moved.len);
	assert_int_equal(file_read(path_of("console/here.log"), 100, &left, NULL), 0);
	for (size_t i = 0; i < left.len; i++)
		assert_int_equal(left.data[i], 0);
	guest_files_forget(dir, dir, "here"); /* as on a node without encryption */
	assert_true(guest_files_drain(dir, memory));
	say("console/here.log", ".");
	guest_files_forget(dir, memory, "here");
	assert_int_equal(size_of("libvirt/console/here.log"), strlen("said twice."));
	assert_false(guest_files_drain(dir, memory));
	assert_int_equal(unlink(path_of("libvirt/console/here.log")), 0);
	assert_int_equal(rmdir(path_of("libvirt/console")), 0);
	buf_free(&moved);
	buf_free(&left);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(long_ones_are_cut, set_up, tear_down),
		cmocka_unit_test_setup_teardown(they_go_with_their_vm, set_up, tear_down),
		cmocka_unit_test_setup_teardown(old_logs_are_moved_once, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
