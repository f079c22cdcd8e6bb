/* SPDX-License-Identifier: Apache-2.0
 * Runs wol_arm() with a driver for the interfaces wol0 to wol9, because no virtual interface has Wake-on-LAN. */
#include "features/sleep/wol.h"

#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

int real_ioctl(int fd, unsigned long number, struct ifreq *request) __asm__("__real_ioctl");
int driver_ioctl(int fd, unsigned long number, struct ifreq *request) __asm__("__wrap_ioctl");

int driver_ioctl(int fd, unsigned long number, struct ifreq *request)
{
	void *data = number == SIOCETHTOOL && strncmp(request->ifr_name, "wol", 3) == 0 ? request->ifr_data : NULL;

	switch (data ? *(uint32_t *)data : 0) {
	case ETHTOOL_GWOL:
		((struct ethtool_wolinfo *)data)->supported = WAKE_MAGIC | WAKE_ARP;
		return 0;
	case ETHTOOL_SWOL:
		(void)printf("%s=%#x ", request->ifr_name, ((struct ethtool_wolinfo *)data)->wolopts);
		return 0;
	case ETHTOOL_GPERMADDR:
		memset(((struct ethtool_perm_addr *)data)->data, request->ifr_name[3], ETH_ALEN);
		return 0;
	default:
		return real_ioctl(fd, number, request);
	}
}

int main(int argc, char **argv)
{
	char macs[SLEEP_MACS_BYTES] = "";
	struct err e = {0};

	CHECK(argc == 2);
	(void)puts(wol_arm(argv[1], macs, &e) < 0 ? e.text : macs);
	return 0;
}
