/* SPDX-License-Identifier: Apache-2.0
 * The devices of guests. */
#include "base/codec.h"
#include "net/lan/bridge.h"
#include "net/lan/filter.h"
#include "net/lan/lan.h"
#include "net/lan/links.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define ALIAS_PREFIX "kedge "

/* ---- a guest's ---- */

void lan_device(const char *root, const char *vm, size_t i, char ret[IFNAMSIZ])
{
	uint64_t hash = fnv64(fnv64(FNV64_START, root, strlen(root) + 1), vm, strlen(vm) + 1);

	(void)snprintf(ret, IFNAMSIZ, "k%010llxn%zu", (unsigned long long)(hash >> 24), i % 100);
}

/* libvirt opens /dev/tapN. Where /dev is no devtmpfs, as in containers, nobody makes it but us. */
static int make_node(const char *device, struct err *e)
{
	unsigned index = if_nametoindex(device), major, minor;
	char path[128], name[32], text[32] = "";
	ssize_t n;
	int fd;

	(void)snprintf(name, sizeof name, "/dev/tap%u", index);
	if (access(name, F_OK) == 0)
		return 0;
	(void)snprintf(path, sizeof path, "/sys/class/net/%s/macvtap/tap%u/dev", device, index);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	n = fd < 0 ? -1 : read(fd, text, sizeof text - 1);
	if (fd >= 0)
		(void)close(fd);
	if (n <= 0 || sscanf(text, "%u:%u", &major, &minor) != 2)
		return err_set(e, -ENOENT, "cannot open the macvtap device: neither %s nor %s exists", name, path);
	if (mknod(name, S_IFCHR | 0600, makedev(major, minor)) < 0 && errno != EEXIST)
		return err_set(e, -errno, "cannot create %s: %s", name, strerror(errno));
	return 0;
}

static void remove_node(const char *device)
{
	char name[32];

	(void)snprintf(name, sizeof name, "/dev/tap%u", if_nametoindex(device));
	(void)unlink(name); /* a devtmpfs does it by itself */
}

bool lan_device_is_own(const struct lan_place *place)
{
	return !place->is_bridge || place->vlan;
}

/* The host has no part in this card: else it would answer for its own address with the guest's MAC. */
int lan_device_make(const char *device, const struct lan_place *place, const char *mac, const char *vm, struct err *e)
{
	char alias[NAME_BYTES_MAX + 8];
	int rc;

	(void)snprintf(alias, sizeof alias, ALIAS_PREFIX "%s", vm);
	lan_device_remove(device);
	rc = place->is_bridge ? bridge_tap(device, place->card, place->vlan, mac, alias, place->is_multiqueue, e)
			      : links_add(device, "macvtap", place->card, mac, alias, e);
	if (rc == 0)
		rc = links_set(device, IFF_NOARP, 0, e);
	if (rc == 0)
		rc = links_setting(device, "ipv6", "disable_ipv6", "1", e);
	if (rc == 0 && !place->is_bridge)
		rc = make_node(device, e);
	if (rc < 0)
		lan_device_remove(device);
	return rc;
}

bool lan_device_is_down(const char *root, const char *device, char ret_vm[NAME_BYTES_MAX])
{
	char alias[sizeof ALIAS_PREFIX - 1 + NAME_BYTES_MAX] = "", first[IFNAMSIZ];
	unsigned flags;

	if (!links_flags(device, &flags) || flags & IFF_UP)
		return false;
	links_alias(device, alias, sizeof alias);
	memcpy(ret_vm, alias + strlen(ALIAS_PREFIX), NAME_BYTES_MAX);
	lan_device(root, ret_vm, 0, first);
	return ret_vm[0] && strncmp(device, first, strlen(first) - 1) == 0; /* in any slot */
}

/* With br_netfilter, a guest's connection to a load balancer that chooses the same guest is bridged, not routed. */
int lan_device_guard(const char *device, const char *mac, const struct lan_limits *limits, struct err *e)
{
	char bridge[IFNAMSIZ];
	bool is_port = links_master(device, bridge);
	int rc = filter_guest(device, is_port, mac, limits, e);

	if (rc == 0 && is_port && links_is_ours(bridge))
		bridge_reflect(device, !limits->options.allows_any_mac);
	if (rc < 0 || !is_port || !bridge_filters(bridge))
		return rc;
	return bridge_set_trunk(device, bridge, limits->options.trunk, limits->options.n_trunk, e);
}

/* Without IFF_ALLMULTI nobody finds the guest by IPv6. */
int lan_device_up(const char *device, struct err *e)
{
	return links_set(device, IFF_UP | IFF_ALLMULTI, 0, e);
}

void lan_device_remove(const char *device)
{
	if (if_nametoindex(device)) { /* a tap is gone already, with its QEMU */
		remove_node(device);
		(void)links_remove(device, NULL);
	}
	filter_remove(device);
}

/* A tap has the guest's address but for the first byte. */
bool lan_device_is(const char *device, const struct lan_place *place, const char *mac)
{
	char card[IFNAMSIZ], own[18];
	bool is_port = links_master(device, card);

	links_address(device, own);
	if (strlen(own) != 17 || strcasecmp(own + 2, mac + 2) != 0)
		return false;
	if (!place)
		return is_port && !links_is_ours(device);
	return is_port == place->is_bridge && (is_port || links_parent(device, card)) &&
	       strcmp(card, place->card) == 0 && (!is_port || bridge_tap_vlan(device) == place->vlan);
}
