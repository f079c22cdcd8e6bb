/* SPDX-License-Identifier: Apache-2.0
 * Stands for a QEMU in a node's network namespace: gives a guest, which is another namespace, a network card, and
 * carries its packets from and to the device on the node. Emulated guests would be too slow to show what that device
 * costs.
 *
 * usage: bench_card lan ADDRESS:PORT GUEST MAC MTU FOLDER       a card in lan, as kedged makes it
 *        bench_card managed ADDRESS:PORT GUEST MAC MTU FOLDER   one in a network of the cluster of 10.7.0.1
 * and 10.7.0.2 bench_card DEVICE - GUEST MAC MTU FOLDER               a macvtap or a tap that is there
 *
 * GUEST is a process in the namespace: the card is eth0 there. "ready" on standard output; SIGTERM ends it. */
#include "net/lan/lan.h"
#include "net/lan/links.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define TRIES 300 /* each 100 ms, until the network is there */

static const char *mac;

_Noreturn static void fail(const char *what, const char *why)
{
	(void)fprintf(stderr, "bench_card: %s: %s\n", what, why);
	exit(1);
}

static void notify(void *)
{
}

/* What QEMU asks for, too: large segments stay whole, and checksums are left to whoever needs them. */
static void offload(int fd)
{
	if (ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6) < 0)
		fail("offload", strerror(errno));
}

static int open_tap(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);

	(void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0)
		fail(name, strerror(errno));
	offload(fd);
	return fd;
}

static int open_device(const char *name)
{
	char path[32], type[16];
	int fd;

	links_type(name, type);
	if (strcmp(type, "macvtap") != 0)
		return open_tap(name);
	(void)snprintf(path, sizeof path, "/dev/tap%u", if_nametoindex(name));
	fd = open(path, O_RDWR | O_CLOEXEC);
	if (fd < 0)
		fail(path, strerror(errno));
	offload(fd);
	return fd;
}

static void enter(const char *pid)
{
	char path[64];
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%s/ns/net", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || setns(fd, CLONE_NEWNET) < 0)
		fail(path, strerror(errno));
	(void)close(fd);
}

/* ---- as kedged does it ---- */

static struct lan_network network_of(bool is_managed)
{
	struct lan_network ret = {.name = "lan", .is_lan = true};

	if (is_managed) {
		ret = (struct lan_network){.name = "back", .is_bridge = true, .number = 5, .subnet = "10.9.0.0/24"};
		lan_bridge(ret.number, ret.card);
	}
	return ret;
}

/* In a bridge libvirt makes the tap. */
static void make_tap(const char *device, const struct lan_place *place)
{
	char command[160];

	(void)snprintf(command, sizeof command,
		       "ip tuntap add %s mode tap vnet_hdr && ip link set %s address fe%s master %s mtu %u", device,
		       device, mac + 2, place->card, links_mtu(place->card));
	if (system(command) != 0) // NOLINT(cert-env33-c): the words are this file's own
		fail(device, "cannot be made");
}

/* Returns the guest's end. @listen: the node's address. */
static int make_card(struct lan *lan, const char *listen, bool is_managed, const char *run)
{
	const struct lan_network network = network_of(is_managed);
	const struct lan_limits limits = {0};
	struct lan_place place;
	struct err e = {0};
	char device[IFNAMSIZ];
	int fd, rc = -1;

	lan_protect(lan, 1, "10.7.0.1");
	lan_protect(lan, 2, "10.7.0.2");
	lan_set_networks(lan, &network, is_managed);
	for (int i = 0; i < TRIES && rc < 0; i++) {
		rc = lan_find_network(&network, listen, &place, &e);
		(void)usleep(rc < 0 ? 100000 : 0);
	}
	lan_device(run, "guest", 0, device);
	if (rc == 0 && !lan_device_is_own(&place))
		make_tap(device, &place);
	else if (rc == 0)
		rc = lan_device_make(device, &place, mac, "guest", &e);
	if (rc < 0 || lan_device_guard(device, mac, &limits, &e) < 0)
		fail(device, e.text);
	fd = open_device(device);
	if (lan_device_up(device, &e) < 0)
		fail(device, e.text);
	lan_watch(lan, "guest", device, mac, "");
	return fd;
}

/* ---- packets ---- */

struct way {
	int from, to;
};

static void *carry(void *ctx)
{
	static _Thread_local uint8_t packet[65536 + 64];
	const struct way *way = ctx;

	for (;;) {
		ssize_t n = read(way->from, packet, sizeof packet);

		if (n > 0)
			(void)!write(way->to, packet, (size_t)n);
		else if (n < 0 && errno != EINTR && errno != EIO)
			fail("read a packet", strerror(errno));
	}
}

static void start(struct way *way)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, carry, way) != 0)
		fail("start a thread", "no memory");
}

int main(int argc, char **argv)
{
	struct way out, in;
	struct lan *lan = NULL;
	char command[96];
	sigset_t end;
	int number;

	if (argc != 7)
		fail("usage", "bench_card lan|managed|DEVICE ADDRESS:PORT GUEST MAC MTU FOLDER");
	mac = argv[4];
	(void)sigemptyset(&end);
	(void)sigaddset(&end, SIGTERM);
	(void)pthread_sigmask(SIG_BLOCK, &end, NULL);
	if (strcmp(argv[2], "-") != 0)
		lan = lan_open(argv[6], argv[2], notify, NULL);
	out.to = in.from =
		lan ? make_card(lan, argv[2], strcmp(argv[1], "managed") == 0, argv[6]) : open_device(argv[1]);
	enter(argv[3]);
	out.from = in.to = open_tap("eth0");
	(void)snprintf(command, sizeof command, "ip link set eth0 address %s mtu %.5s up", mac, argv[5]);
	if (system(command) != 0) // NOLINT(cert-env33-c): the words are this file's own
		fail("eth0", "cannot be set up");
	start(&out);
	start(&in);
	(void)printf("ready\n");
	(void)fflush(stdout);
	(void)sigwait(&end, &number);
	(void)lan_close(lan);
	return 0;
}
