/* SPDX-License-Identifier: Apache-2.0
 * Clocks. */
#include "base/clock.h"

#include "base/check.h"
#include "base/date.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define READ_TRIES  16
#define READ_MOMENT USEC_PER_MS

static usec_t clock_read(clockid_t id)
{
	struct timespec ts;

	CHECK(clock_gettime(id, &ts) == 0);
	return (usec_t)ts.tv_sec * USEC_PER_SEC + (usec_t)ts.tv_nsec / 1000;
}

usec_t clock_boottime(void)
{
	return clock_read(CLOCK_BOOTTIME);
}

/* How long the machine was suspended: what BOOTTIME is ahead of MONOTONIC. They are read one after the other, so a
 * reading counts only when nobody else ran in between. */
static usec_t suspended(void)
{
	static _Atomic usec_t known;
	usec_t before = atomic_load(&known), least = USEC_INFINITY;

	for (int i = 0; i < READ_TRIES; i++) {
		usec_t monotonic = clock_read(CLOCK_MONOTONIC), ahead = clock_read(CLOCK_BOOTTIME) - monotonic;

		least = ahead < least ? ahead : least;
		if (clock_read(CLOCK_MONOTONIC) - monotonic < READ_MOMENT)
			break;
	}
	if (least <= before + READ_MOMENT)
		return before;
	atomic_store(&known, least);
	return least;
}

usec_t clock_steady(void)
{
	usec_t slept = suspended();

	return clock_read(CLOCK_MONOTONIC_RAW) + slept;
}

usec_t clock_wall(void)
{
	return clock_read(CLOCK_REALTIME);
}

void clock_format(usec_t wall, char *ret, size_t size)
{
	char day[24];

	CHECK(size >= 32);
	CHECK(date_format(wall, DATE_SECOND, day, sizeof day) > 0);
	(void)snprintf(ret, size, "%s.%03uZ", day, (unsigned)(wall / USEC_PER_MS % 1000));
}

static _Atomic usec_t offset; /* from clock_boottime(), modulo 2^64; 0: not known yet */

usec_t clock_cluster(void)
{
	if (offset == 0)
		offset = clock_wall() - clock_boottime();
	return clock_boottime() + offset;
}

void clock_correct(int64_t more)
{
	CHECK(offset != 0);
	offset += (usec_t)more;
}

static int compare(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

bool clock_is_split(const int64_t *behind, size_t n)
{
	return n > 0 && n % 2 == 0 && behind[n / 2] - behind[n / 2 - 1] > (int64_t)CLOCK_DIFFERS;
}

int64_t clock_median(int64_t *behind, size_t n)
{
	if (n == 0)
		return 0;
	qsort(behind, n, sizeof *behind, compare);
	return clock_is_split(behind, n) ? 0 : behind[n / 2];
}
