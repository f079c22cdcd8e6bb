/* SPDX-License-Identifier: Apache-2.0
 * A guest's frames as QEMU has them carried where the kernel can: by vhost, from the guest's memory to its card. The
 * test plays the guest's driver (VIRTIO 1.2, "Split Virtqueues"), and the card's rules hold all the same. */
#include "net/lan/lan.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/vhost.h>
#include <linux/virtio_ring.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define SEND    1 /* the number of the ring for what a guest sends */
#define ENTRIES 8
#define FRAME   (HEADER + 42)

struct ring {
	struct vring_desc desc[ENTRIES] __attribute__((aligned(4096)));
	struct {
		uint16_t flags;
		_Atomic uint16_t idx;
		uint16_t ring[ENTRIES + 1];
	} avail __attribute__((aligned(4096)));
	struct {
		_Atomic uint16_t flags, idx;
		struct vring_used_elem ring[ENTRIES];
		uint16_t event;
	} used __attribute__((aligned(4096)));
	uint8_t frame[4096];
};

static struct ring memory;

static void give_memory(int vhost)
{
	struct vhost_memory *m = xcalloc(1, sizeof *m + sizeof m->regions[0]);

	m->nregions = 1;
	m->regions[0].guest_phys_addr = m->regions[0].userspace_addr = (uint64_t)(uintptr_t)&memory;
	m->regions[0].memory_size = sizeof memory;
	assert_int_equal(ioctl(vhost, VHOST_SET_MEM_TABLE, m), 0);
	free(m);
}

static void connect_card(int vhost, int kick, int tap)
{
	struct vhost_vring_state entries = {SEND, ENTRIES}, base = {SEND, 0};
	struct vhost_vring_addr at = {.index = SEND,
				      .desc_user_addr = (uint64_t)(uintptr_t)memory.desc,
				      .avail_user_addr = (uint64_t)(uintptr_t)&memory.avail,
				      .used_user_addr = (uint64_t)(uintptr_t)&memory.used};
	struct vhost_vring_file doorbell = {SEND, kick}, card = {SEND, tap};
	uint64_t features = 0;

	assert_int_equal(ioctl(vhost, VHOST_SET_FEATURES, &features), 0);
	assert_int_equal(ioctl(vhost, VHOST_SET_VRING_NUM, &entries), 0);
	assert_int_equal(ioctl(vhost, VHOST_SET_VRING_BASE, &base), 0);
	assert_int_equal(ioctl(vhost, VHOST_SET_VRING_ADDR, &at), 0);
	assert_int_equal(ioctl(vhost, VHOST_SET_VRING_KICK, &doorbell), 0);
	assert_int_equal(ioctl(vhost, VHOST_NET_SET_BACKEND, &card), 0);
}

/* Who has 10.7.0.1? Until the kernel has taken the frame from the ring. */
static void send_question(int kick, const char *mac, const char *address)
{
	const uint64_t one = 1;
	uint16_t before = memory.used.idx;
	int pipes[2];

	assert_int_equal(pipe2(pipes, O_CLOEXEC), 0);
	ask(pipes[1], mac, address);
	assert_int_equal(read(pipes[0], memory.frame, sizeof memory.frame), FRAME);
	(void)close(pipes[0]);
	(void)close(pipes[1]);
	memory.desc[0] = (struct vring_desc){.addr = (uint64_t)(uintptr_t)memory.frame, .len = FRAME};
	memory.avail.ring[memory.avail.idx % ENTRIES] = 0;
	memory.avail.idx++; /* after what it counts */
	assert_int_equal(write(kick, &one, sizeof one), sizeof one);
	for (int i = 0; i < LAN_POLLS && memory.used.idx == before; i++)
		(void)usleep(20000);
	assert_int_not_equal(memory.used.idx, before);
}

static void the_kernel_carries_a_guests_frames(void **)
{
	int vhost = open("/dev/vhost-net", O_RDWR | O_CLOEXEC), kick = eventfd(0, EFD_CLOEXEC), tap;
	struct lan_event ev = {0};
	char device[IFNAMSIZ];
	struct err e = {0};
	struct lan *lan;

	if (vhost < 0) {
		print_message("this kernel has no vhost\n");
		(void)close(kick);
		skip();
	}
	lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	lan_device("/d/libvirt", "web", 0, device);
	if (lan_device_make(device, &eth0, MAC, "web", &e) < 0 || lan_device_guard(device, MAC, &no_limits, &e) < 0)
		fail_msg("%s", e.text);
	tap = open_tap(device);
	assert_int_equal(ioctl(vhost, VHOST_SET_OWNER), 0);
	give_memory(vhost);
	connect_card(vhost, kick, tap);
	assert_int_equal(lan_device_up(device, &e), 0);
	lan_watch(lan, "web", device, MAC, "");
	for (int i = 0; i < 1500 && !lan_poll(lan, &ev); i++) {
		send_question(kick, MAC, "10.7.0.57");
		(void)usleep(20000);
	}
	assert_string_equal(ev.address, "10.7.0.57");
	for (int i = 0; i < 10; i++)
		send_question(kick, OTHER, "10.7.0.66"); /* taken, and not let through */
	(void)usleep(200000);
	assert_false(lan_poll(lan, &ev));
	(void)close(vhost);
	lan_unwatch(lan, "web");
	lan_device_remove(device);
	assert_null(lan_close(lan));
	(void)close(tap);
	(void)close(kick);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_kernel_carries_a_guests_frames)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
