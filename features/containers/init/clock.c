/* SPDX-License-Identifier: Apache-2.0
 * Keeps the guest's clock at its node's time, because images have no time client. */
#include "features/containers/init/init.h"

#include <fcntl.h>
#include <linux/rtc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND_US    INT64_C(1000000)
#define STEP_US      (SECOND_US / 2) /* a smaller error is slewed, so that time does not run backwards */
#define WRONG_US     (10 * SECOND_US)
#define CLOCK_OF(fd) ((clockid_t)(~(unsigned)(fd) << 3 | 3)) /* see clock_gettime(2) */

/* The node's time lay between these two. */
struct reading {
	int64_t earliest_us, latest_us;
};

/* 0 on failure. */
static int64_t read_us(clockid_t clock)
{
	struct timespec now = {0};

	(void)clock_gettime(clock, &now);
	return now.tv_sec * SECOND_US + now.tv_nsec / 1000;
}

long clock_uptime(void)
{
	return read_us(CLOCK_MONOTONIC) / SECOND_US;
}

/* The kernel has no PTP driver besides KVM's. */
static bool read_kvm(struct reading *ret)
{
	int fd = open("/dev/ptp0", O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return false;
	ret->earliest_us = ret->latest_us = read_us(CLOCK_OF(fd));
	(void)close(fd);
	return ret->earliest_us > 0;
}

/* QEMU's hardware clock follows the node's. It drops the fraction of a second at its start, and again when read. */
static bool read_rtc(struct reading *ret)
{
	int fd = open("/dev/rtc0", O_RDONLY | O_CLOEXEC);
	struct tm now = {0}; /* it begins like struct rtc_time */
	bool is_read;

	if (fd < 0)
		return false;
	is_read = ioctl(fd, RTC_RD_TIME, &now) == 0;
	(void)close(fd);
	ret->earliest_us = timegm(&now) * SECOND_US;
	ret->latest_us = ret->earliest_us + 2 * SECOND_US;
	return is_read;
}

/* Reads KVM's clock, which is exact, unless the hardware clock shows that the cluster has corrected the node's time. */
static bool read_node(struct reading *ret)
{
	struct reading rtc;

	if (!read_rtc(&rtc))
		return read_kvm(ret);
	if (!read_kvm(ret) || llabs(ret->earliest_us - rtc.earliest_us) > WRONG_US)
		*ret = rtc;
	return true;
}

void clock_follow_node(void)
{
	int64_t before = read_us(CLOCK_REALTIME), after, error = 0;
	struct reading node;

	if (!read_node(&node))
		return;
	after = read_us(CLOCK_REALTIME);
	if (after < node.earliest_us)
		error = node.earliest_us - after;
	else if (before > node.latest_us)
		error = node.latest_us - before;
	after += error;
	if (llabs(error) < STEP_US)
		(void)adjtime(&(struct timeval){.tv_usec = error}, NULL);
	else
		(void)settimeofday(&(struct timeval){after / SECOND_US, after % SECOND_US}, NULL);
}
