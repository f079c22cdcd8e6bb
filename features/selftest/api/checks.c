/* SPDX-License-Identifier: Apache-2.0
 * Measures sync latency, link speed and the MTU, gently enough for a node with guests. */
#include "features/selftest/api/checks.h"

#include "net/lan/lan.h"
#include "net/lan/links.h"
#include "proto/result.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define SYNCS        20
#define SYNC_TIME    (2 * USEC_PER_SEC)
#define SYNC_WARNING (10 * USEC_PER_MS)
#define SYNC_FAILURE (50 * USEC_PER_MS)
#define GIGABIT      1000
#define ECHO_TRIES   3
#define ECHO_WAIT    (200 * USEC_PER_MS)
#define MTU_MAX      9216U

struct check_row {
	const char *check, *result, *detail, *remedy;
};

#define S struct check_row
static const struct result_key node_check_keys[] = {
	{"check", RESULT_STRING, FROM(check)},
	{"result", RESULT_STRING, FROM(result), .values = "ok|unknown|warning|failed"},
	{"detail", RESULT_STRING, FROM(detail)},
	{"remedy", RESULT_STRING | OR_NULL, FROM(remedy)},
	{0},
};
#undef S
const struct result node_check_result = {"NodeCheck", node_check_keys};

void check_pack(struct pack *p, const char *check, enum check_result result, const char *remedy, const char *format,
		...)
{
	static const char *const results[] = {"ok", "unknown", "warning", "failed"};
	char detail[ANSWER_BYTES_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(detail, sizeof detail, format, args);
	va_end(args);
	result_pack(p, &node_check_result,
		    &(struct check_row){check, results[result], detail, result == CHECK_PASSED ? nullptr : remedy});
}

void check_sync(const char *directory, struct pack *p)
{
	static const char page[4096] = "selftest";
	int fd = open(directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600), error = fd < 0 ? errno : 0;
	usec_t began = clock_boottime(), mean;
	unsigned n = 0;

	do {
		if (!error && (pwrite(fd, page, sizeof page, 0) < 0 || fdatasync(fd) < 0))
			error = errno;
	} while (++n < SYNCS && clock_boottime() - began < SYNC_TIME);
	mean = (clock_boottime() - began) / n;
	if (fd >= 0)
		(void)close(fd);
	if (error)
		check_pack(p, "sync", CHECK_FAILED, "check the file system and its free space", "%s: %s", directory,
			   strerror(error));
	else
		check_pack(p, "sync",
			   mean > SYNC_FAILURE   ? CHECK_FAILED
			   : mean > SYNC_WARNING ? CHECK_WARNING
						 : CHECK_PASSED,
			   "use an SSD, best with power-loss protection; every flush of a guest waits for the slowest "
			   "replica",
			   "%.1f ms in %s", (double)mean / USEC_PER_MS, directory);
}

static bool ask_driver(const char *interface, void *command)
{
	struct ifreq request = {.ifr_data = command};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool is_answered;

	text_fit(request.ifr_name, sizeof request.ifr_name, interface);
	is_answered = ioctl(fd, SIOCETHTOOL, &request) == 0;
	(void)close(fd);
	return is_answered;
}

void check_speed(const char *interface, struct pack *p)
{
	struct ethtool_cmd settings = {.cmd = ETHTOOL_GSET};
	int speed = ask_driver(interface, &settings) ? (int)ethtool_cmd_speed(&settings) : 0;

	if (speed <= 0)
		check_pack(p, "speed", CHECK_UNKNOWN, "check that it has a carrier; virtual NICs report no speed",
			   "%s reports none", interface);
	else
		check_pack(p, "speed", speed < GIGABIT || settings.duplex == DUPLEX_HALF ? CHECK_WARNING : CHECK_PASSED,
			   "replace the cable, or use a port with at least 1 Gbit/s", "%d Mbit/s%s on %s", speed,
			   settings.duplex == DUPLEX_HALF ? ", half duplex," : "", interface);
}

void check_offloads(const char *interface, struct pack *p)
{
	struct ethtool_drvinfo info = {.cmd = ETHTOOL_GDRVINFO};
	struct ethtool_value tso = {.cmd = ETHTOOL_GTSO};
	char remedy[REASON_BYTES_MAX];

	if (!ask_driver(interface, &info) || strcmp(info.driver, "e1000e") != 0 || !ask_driver(interface, &tso))
		return;
	(void)snprintf(remedy, sizeof remedy, "run `ethtool -K %.15s tso off`, and repeat that at each boot",
		       interface);
	check_pack(p, "offloads", tso.data ? CHECK_WARNING : CHECK_PASSED, remedy, "%s uses e1000e %s", interface,
		   tso.data ? "with TSO, which can hang it under load" : "without TSO");
}

/* ---- MTU ---- */

/* A raw ICMP socket that sends to @listen's host through @interface, and never fragments; or -1. */
static int open_echo(const char *interface, const char *listen, bool is_v6)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST};
	int fd = socket(is_v6 ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_CLOEXEC,
			is_v6 ? (int)IPPROTO_ICMPV6 : (int)IPPROTO_ICMP);
	const uint32_t index = htonl(if_nametoindex(interface)); /* the reply may take another path */
	const int mode = IP_PMTUDISC_PROBE;
	char host[LAN_ADDRESS_BYTES_MAX];
	struct addrinfo *peer = NULL;
	bool is_open;

	lan_host(listen, host);
	is_open = getaddrinfo(host, NULL, &hints, &peer) == 0 && index != 0 &&
		  setsockopt(fd, is_v6 ? SOL_IPV6 : SOL_IP, is_v6 ? IPV6_UNICAST_IF : IP_UNICAST_IF, &index,
			     sizeof index) == 0 &&
		  setsockopt(fd, is_v6 ? SOL_IPV6 : SOL_IP, is_v6 ? IPV6_MTU_DISCOVER : IP_MTU_DISCOVER, &mode,
			     sizeof mode) == 0 &&
		  connect(fd, peer->ai_addr, peer->ai_addrlen) == 0;
	if (peer)
		freeaddrinfo(peer);
	if (!is_open && fd >= 0)
		(void)close(fd);
	return is_open ? fd : -1;
}

/* All but the type is zero, so the checksum is constant; for IPv6, the kernel replaces it. */
static bool is_echoed(int fd, bool is_v6, size_t packet_bytes)
{
	const uint8_t request[MTU_MAX] = {is_v6 ? ICMP6_ECHO_REQUEST : ICMP_ECHO, 0, (uint8_t)~ICMP_ECHO, 0xff};
	size_t bytes = packet_bytes - (is_v6 ? 40 : 20), header = is_v6 ? 0 : 20;
	uint8_t reply[MTU_MAX];

	for (int attempt = 0; attempt < ECHO_TRIES; attempt++) {
		usec_t end = clock_boottime() + ECHO_WAIT;

		(void)send(fd, request, bytes, 0);
		while (clock_boottime() < end && poll(&(struct pollfd){fd, POLLIN, 0}, 1, ECHO_WAIT / USEC_PER_MS) > 0)
			if (recv(fd, reply, sizeof reply, MSG_DONTWAIT) == (ssize_t)(header + bytes) &&
			    reply[header] == (is_v6 ? ICMP6_ECHO_REPLY : ICMP_ECHOREPLY))
				return true;
	}
	return false;
}

static enum check_result try_peer(const char *interface, const char *listen, unsigned mtu)
{
	bool is_v6 = listen[0] == '[';
	int fd = open_echo(interface, listen, is_v6);
	enum check_result result = CHECK_UNKNOWN;

	if (fd < 0)
		return result;
	if (mtu >= IP_MSS && is_echoed(fd, is_v6, 68))
		result = is_echoed(fd, is_v6, mtu) ? CHECK_PASSED : CHECK_FAILED;
	(void)close(fd);
	return result;
}

static unsigned mtu_of(const char *interface)
{
	unsigned mtu = links_mtu(interface);

	return mtu < MTU_MAX ? mtu : MTU_MAX;
}

void check_link(const char *interface, const struct store_node *peers, size_t n, struct pack *p)
{
	unsigned mtu = mtu_of(interface);
	size_t i = 0;

	while (i < n && try_peer(interface, peers[i].address, mtu) != CHECK_PASSED)
		i++;
	check_pack(p, "link", i < n ? CHECK_PASSED : CHECK_FAILED,
		   "check the cable, give both ends the same MTU, and allow ping",
		   "packets of %u bytes from %s reach %s", mtu, interface, i < n ? peers[i].name : "no node");
}

void check_mtu(const char *interface, const struct store_node *peers, size_t n, struct pack *p)
{
	unsigned mtu = mtu_of(interface);

	for (size_t i = 0; i < n; i++) {
		enum check_result result = try_peer(interface, peers[i].address, mtu);

		if (result == CHECK_FAILED)
			check_pack(p, "mtu", result, "give all nodes and switch ports the same MTU",
				   "packets of %u bytes from %s do not reach %s", mtu, interface, peers[i].name);
		else if (result == CHECK_UNKNOWN)
			check_pack(p, "mtu", result, "allow ping between the nodes", "%s does not answer a ping",
				   peers[i].name);
		if (result != CHECK_PASSED)
			return;
	}
	if (n > 0)
		check_pack(p, "mtu", CHECK_PASSED, NULL, "%u bytes on %s", mtu, interface);
}
