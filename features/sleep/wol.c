/* SPDX-License-Identifier: Apache-2.0
 * Arms interfaces and sends magic packets. These are plain Ethernet frames, so they need neither IPv4 nor a route. */
#include "features/sleep/wol.h"

#include "net/lan/lan.h"

#include <arpa/inet.h>
#include <errno.h>
#include <glob.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define ETHERTYPE_WOL  0x0842
#define REPETITIONS    16
#define MAC_TEXT_BYTES 18
#define LOWER          "lower_"

struct ports {
	int fd;
	char armed[SLEEP_MACS_BYTES], all[SLEEP_MACS_BYTES];
};

static bool ethtool(int fd, const char *port, void *command)
{
	struct ifreq request = {.ifr_data = command};

	text_fit(request.ifr_name, sizeof request.ifr_name, port);
	return ioctl(fd, SIOCETHTOOL, &request) == 0;
}

static void add_mac(const uint8_t *mac, char macs[SLEEP_MACS_BYTES])
{
	char text[MAC_TEXT_BYTES];
	size_t n = strlen(macs);

	(void)snprintf(text, sizeof text, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4],
		       mac[5]);
	if (memcmp(mac, (uint8_t[ETH_ALEN]){0}, ETH_ALEN) != 0 && !strstr(macs, text) &&
	    n + sizeof text < SLEEP_MACS_BYTES)
		(void)snprintf(macs + n, SLEEP_MACS_BYTES - n, "%s%s", n ? " " : "", text);
}

/* A bond changes the address of its ports. Depending on the driver, a port that is off has that or its own. */
static void add_port(int fd, const char *port, char macs[SLEEP_MACS_BYTES])
{
	struct ethtool_perm_addr *permanent = xcalloc(1, sizeof *permanent + ETH_ALEN);
	struct ifreq request = {0};

	permanent->cmd = ETHTOOL_GPERMADDR;
	permanent->size = ETH_ALEN;
	if (ethtool(fd, port, permanent))
		add_mac(permanent->data, macs);
	free(permanent);
	text_fit(request.ifr_name, sizeof request.ifr_name, port);
	if (ioctl(fd, SIOCGIFHWADDR, &request) == 0)
		add_mac((const uint8_t *)request.ifr_hwaddr.sa_data, macs);
}

/* Other triggers are turned off, because the peers keep trying to connect. */
static void arm_port(struct ports *ports, const char *port)
{
	struct ethtool_drvinfo driver = {.cmd = ETHTOOL_GDRVINFO};
	struct ethtool_wolinfo wol = {.cmd = ETHTOOL_GWOL};

	if (ethtool(ports->fd, port, &driver) && strcmp(driver.driver, "tun") == 0) /* of a guest */
		return;
	add_port(ports->fd, port, ports->all);
	if (ethtool(ports->fd, port, &wol) && wol.supported & WAKE_MAGIC &&
	    ethtool(ports->fd, port, &(struct ethtool_wolinfo){.cmd = ETHTOOL_SWOL, .wolopts = WAKE_MAGIC}))
		add_port(ports->fd, port, ports->armed);
}

/* The kernel limits the depth. */
static void arm_below(struct ports *ports, const char *interface)
{
	char pattern[PATH_BYTES_MAX];
	glob_t lower = {0};

	(void)snprintf(pattern, sizeof pattern, "/sys/class/net/%s/" LOWER "*", interface);
	if (glob(pattern, 0, NULL, &lower) != 0)
		arm_port(ports, interface);
	for (size_t i = 0; i < lower.gl_pathc; i++)
		arm_below(ports, strrchr(lower.gl_pathv[i], '/') + strlen("/" LOWER));
	globfree(&lower);
}

/* Returns a socket that receives nothing. */
static int open_lan(const char *listen, struct lan_place *ret, struct err *e)
{
	int rc = lan_find(listen, ret, e);

	if (rc < 0)
		return rc;
	rc = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	return rc < 0 ? err_set(e, -errno, "cannot open a packet socket: %s", strerror(errno)) : rc;
}

int wol_arm(const char *listen, char ret_macs[SLEEP_MACS_BYTES], struct err *e)
{
	struct lan_place lan;
	struct ports ports = {.fd = open_lan(listen, &lan, e)};

	if (ports.fd < 0)
		return ports.fd;
	arm_below(&ports, lan.card);
	(void)close(ports.fd);
	memcpy(ret_macs, ports.armed[0] ? ports.armed : ports.all, SLEEP_MACS_BYTES);
	if (!ports.armed[0])
		return err_set(e, -EOPNOTSUPP,
			       "interface %s does not support Wake-on-LAN; enable it in the firmware, or use --force",
			       lan.card);
	return 0;
}

int wol_send(const char *listen, const char *macs, struct err *e)
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_protocol = htons(ETHERTYPE_WOL), .sll_halen = ETH_ALEN};
	struct ether_addr packet[1 + REPETITIONS], mac;
	struct lan_place lan;
	int fd = open_lan(listen, &lan, e), rc = 0;

	if (fd < 0)
		return fd;
	to.sll_ifindex = (int)if_nametoindex(lan.card);
	memset(to.sll_addr, 0xff, ETH_ALEN);
	memset(packet, 0xff, ETH_ALEN);
	for (size_t at = 0; at < strlen(macs) && ether_aton_r(macs + at, &mac); at += MAC_TEXT_BYTES) {
		for (size_t i = 1; i <= REPETITIONS; i++)
			packet[i] = mac;
		if (sendto(fd, packet, sizeof packet, 0, (struct sockaddr *)&to, sizeof to) < 0)
			rc = err_set(e, -errno, "cannot send on %s: %s", lan.card, strerror(errno));
	}
	(void)close(fd);
	return rc;
}
