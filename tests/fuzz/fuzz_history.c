/* SPDX-License-Identifier: Apache-2.0
 * The files of the metrics history. Whatever one contains, a minute that is appended to it can be read back. */
#include "features/metrics/history.h"
#include "tests/fuzz/fuzz.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define LAST_MINUTE (5 * 3600 + 59 * 60) /* of the first file */

static struct history history = {.dir = "/tmp/kedge-fuzz-history-XXXXXX"};
static char minutes[64], hours[64];

static void remove_files(void)
{
	(void)unlink(minutes);
	(void)unlink(hours);
}

static void remove_dir(void)
{
	remove_files();
	(void)rmdir(history.dir);
}

void fuzz_begin(void)
{
	if (minutes[0])
		return;
	CHECK(mkdtemp(history.dir) && atexit(remove_dir) == 0);
	(void)snprintf(minutes, sizeof minutes, "%.40s/minutes-0", history.dir);
	(void)snprintf(hours, sizeof hours, "%.40s/hours-0", history.dir);
}

static void append(uint64_t sec, size_t objects)
{
	struct history_row rows[] = {{1, {{1}, {1}}}, {2, {{2}, {1}}}, {3, {{3}, {1}}}};

	CHECK(history_append(&history, sec, &(struct history_table){rows, objects}, NULL) == 0);
}

bool fuzz_seed(unsigned i, struct buf *ret)
{
	if (i >= 3)
		return false;
	fuzz_begin();
	append(i * 3000, i + 1);
	CHECK(file_read(minutes, 1 << 20, ret, NULL) == 0);
	return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct history_mean by_hour[6] = {0}, last = {0};
	int fd;

	remove_files();
	fd = open(minutes, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	CHECK(fd >= 0 && write(fd, p, n) == (ssize_t)n && close(fd) == 0);
	CHECK(history_maintain(&history, LAST_MINUTE, NULL) == 0);
	history_read(&history, 2, &(struct history_range){0, 3600, ARRAY_LEN(by_hour)}, by_hour);
	append(LAST_MINUTE, 3);
	history_read(&history, 2, &(struct history_range){LAST_MINUTE, 60, 1}, &last);
	CHECK(last.weights[0] > 0);
	return 0;
}
