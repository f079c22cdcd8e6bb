/* SPDX-License-Identifier: Apache-2.0
 * A node with one card. */
#include "lan_fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

const struct lan_limits no_limits = {0};
const struct lan_place eth0 = {.card = "eth0"};
static int wake = -1;

void run(const char *command)
{
	if (system(command) != 0) // NOLINT(cert-env33-c): the words are this file's own
		fail_msg("failed: %s", command);
}

bool says(const char *command, const char *text)
{
	char out[16384];
	FILE *f = popen(command, "re");
	size_t n = f ? fread(out, 1, sizeof out - 1, f) : 0;

	out[n] = '\0';
	if (f)
		(void)pclose(f);
	return strstr(out, text) != NULL;
}

void await(const char *command, const char *text, bool wanted)
{
	for (usec_t end = clock_boottime() + 120 * USEC_PER_SEC; clock_boottime() < end;) {
		if (says(command, text) == wanted)
			return;
		(void)usleep(20000);
	}
	fail_msg("'%s' %s '%s'", command, wanted ? "never said" : "went on saying", text);
}

/* How many frames came in there. */
unsigned long count(const char *device)
{
	char path[96], text[32] = "";
	FILE *f;

	(void)snprintf(path, sizeof path, "ip -s -j link show %s | sed 's/.*\"rx\":{[^,]*,\"packets\"://; s/,.*//'",
		       device);
	f = popen(path, "re");
	assert_non_null(f);
	assert_non_null(fgets(text, sizeof text, f));
	(void)pclose(f);
	return strtoul(text, NULL, 10);
}

/* A card, eth0, on a network in which nobody else is. */
int set_up(void **)
{
	wake = eventfd(0, EFD_CLOEXEC);
	if (wake < 0 || unshare(CLONE_NEWNET) < 0)
		return -1;
	run("ip link add eth0 type veth peer name other0 && ip link set other0 up && ip link set lo up &&"
	    " ip link set eth0 up && ip addr add 10.6.0.1/24 dev other0 && ip addr add 10.7.0.1/24 dev eth0");
	return 0;
}

int tear_down(void **)
{
	return close(wake);
}

void notify(void *)
{
	const uint64_t one = 1;

	assert_int_equal(write(wake, &one, sizeof one), sizeof one);
}

/* ---- a guest that speaks ---- */

int open_tap(const char *device)
{
	char path[32];

	(void)snprintf(path, sizeof path, "/dev/tap%u", if_nametoindex(device));
	return open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
}

/* It asks who has 10.7.0.1. */
void ask(int tap, const char *mac, const char *address)
{
	uint8_t frame[HEADER + 42] = {0}, *p = frame + HEADER;

	memset(p, 0xff, 6);
	assert_int_equal(sscanf(mac, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &p[6], &p[7], &p[8], &p[9], &p[10], &p[11]), 6);
	memcpy(p + 12, "\x08\x06\x00\x01\x08\x00\x06\x04\x00\x01", 10);
	memcpy(p + 22, p + 6, 6);
	assert_int_equal(inet_pton(AF_INET, address, p + 28), 1);
	assert_int_equal(inet_pton(AF_INET, "10.7.0.1", p + 38), 1);
	assert_int_equal(write(tap, frame, sizeof frame), sizeof frame);
}

/* It goes on until somebody listens: the device is there before its listener. */
struct lan_event heard(struct lan *lan, int tap, const char *mac, const char *address)
{
	struct lan_event ev = {0};

	for (int i = 0; i < LAN_POLLS && !lan_poll(lan, &ev); i++) {
		ask(tap, mac, address);
		(void)usleep(20000);
	}
	assert_string_equal(ev.address, address);
	return ev;
}
