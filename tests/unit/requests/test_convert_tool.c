/* SPDX-License-Identifier: Apache-2.0
 * The confinement of qemu-img. It is aimed only at this test's own file and socket. */
#include "cli/convert/tool.h"

#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

static char path[] = "/tmp/kt-convert-XXXXXX";
static int file;

static int never_cancel(unsigned, struct err *)
{
	return 0;
}

static int cancel(unsigned, struct err *e)
{
	return err_set(e, PROTO_E_TIMED_OUT, "cancelled");
}

static int unconfined(const char *const *argv)
{
	struct buf text = {0};
	int rc = child_run(&(struct child){.argv = argv, .patience = 300 * USEC_PER_SEC}, &text);

	buf_free(&text);
	return rc;
}

static int confined(const char *const *argv, int input, int output, struct err *e)
{
	return tool_run(&(struct tool){argv, &input, 1, output, never_cancel, 0}, NULL, e);
}

static void reads_only_its_inputs(void **)
{
	char name[TOOL_NAME_BYTES];
	const char *const by_path[] = {"qemu-img", "info", path, NULL}, *const by_fd[] = {"qemu-img", "info", name,
											  NULL};
	struct err e = {0};

	tool_file_name(file, name);
	assert_int_equal(unconfined(by_path), 0);
	assert_int_equal(confined(by_path, -1, -1, &e), PROTO_E_INVALID);
	assert_non_null(strstr(e.text, "Permission denied"));
	assert_int_equal(confined(by_fd, -1, -1, &e), PROTO_E_INVALID);
	assert_int_equal(confined(by_fd, file, -1, &e), 0);
}

static void writes_only_its_output(void **)
{
	const char *const resize[] = {"qemu-img", "resize", "-f", "raw", path, "+1M", NULL};
	const char *const change_mode[] = {"chmod", "600", path, NULL};
	struct err e = {0};

	assert_int_equal(confined(resize, -1, file, &e), 0);
	assert_int_equal(confined(resize, file, -1, &e), PROTO_E_INVALID);
	assert_non_null(strstr(e.text, "Permission denied"));
	assert_int_equal(unconfined(change_mode), 0);
	assert_int_equal(confined(change_mode, -1, file, &e), PROTO_E_INVALID);
}

static void opens_no_socket(void **)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	struct pollfd listener = {.fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), .events = POLLIN};
	char uri[sizeof address.sun_path + 32];
	const char *const argv[] = {"qemu-img", "info", uri, NULL};
	struct err e = {0};

	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s.sock", path);
	(void)snprintf(uri, sizeof uri, "nbd+unix:///?socket=%s", address.sun_path);
	assert_int_equal(bind(listener.fd, (struct sockaddr *)&address, sizeof address), 0);
	assert_int_equal(listen(listener.fd, 1), 0);
	assert_int_equal(confined(argv, -1, -1, &e), PROTO_E_INVALID);
	assert_non_null(strstr(e.text, "Function not implemented"));
	assert_int_equal(poll(&listener, 1, 0), 0);
	(void)unlink(address.sun_path);
	(void)close(listener.fd);
}

static void can_be_cancelled_or_missing(void **)
{
	const char *const sleeper[] = {"sleep", "3600", NULL}, *const missing[] = {"kedge-no-such-program", NULL};
	struct err e = {0};

	assert_int_equal(tool_run(&(struct tool){.argv = sleeper, .output = -1, .watch = cancel}, NULL, &e),
			 PROTO_E_TIMED_OUT);
	assert_int_equal(confined(missing, -1, -1, &e), PROTO_E_INVALID);
	assert_non_null(strstr(e.text, "install the package qemu-utils"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_only_its_inputs),
		cmocka_unit_test(writes_only_its_output),
		cmocka_unit_test(opens_no_socket),
		cmocka_unit_test(can_be_cancelled_or_missing),
	};
	int failed;

	file = mkostemp(path, O_CLOEXEC);
	CHECK(file >= 0 && ftruncate(file, 1 << 20) == 0);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	(void)unlink(path);
	return failed;
}
