/* SPDX-License-Identifier: Apache-2.0
 * Prepares interfaces for routes that can differ in the two directions. */
#include "features/links/routes.h"

#include "net/lan/inspect.h"
#include "net/lan/links.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>

/* Reverse path filtering is strict on an interface without any address, even in loose mode. */
static void format_placeholder(node_id_t self, char ret[INET_ADDRSTRLEN])
{
	(void)snprintf(ret, INET_ADDRSTRLEN, "169.254.255.%u", (unsigned)(uint8_t)self);
}

static int ensure(const char *name, const char *setting, const char *value, struct err *e)
{
	return inspect_setting(name, "ipv4", setting, value) ? 0 : links_setting(name, "ipv4", setting, value, e);
}

int route_prepare_lan(const char *name, struct err *e)
{
	bool is_off =
		inspect_setting("all", "ipv4", "rp_filter", "0") && inspect_setting(name, "ipv4", "rp_filter", "0");

	return is_off ? 0 : ensure(name, "rp_filter", "2", e);
}

int route_prepare_link(const char *name, node_id_t self, bool brings_up, struct err *e)
{
	char master[IFNAMSIZ], placeholder[INET_ADDRSTRLEN];
	unsigned flags = 0;
	int rc;

	if (!links_flags(name, &flags))
		return err_set(e, -ENODEV, "the interface %s does not exist", name);
	if (links_master(name, master))
		return err_set(e, -EBUSY, "%s is a port of %s; list that instead", name, master);
	format_placeholder(self, placeholder);
	rc = route_prepare_lan(name, e);
	if (rc == 0)
		rc = ensure(name, "ignore_routes_with_linkdown", "1", e);
	if (rc == 0)
		rc = links_own(name, placeholder, e);
	return rc < 0 || !brings_up ? rc : links_set(name, IFF_UP, 0, e);
}

void route_release_link(const char *name, node_id_t self)
{
	char placeholder[INET_ADDRSTRLEN];

	format_placeholder(self, placeholder);
	links_disown(name, placeholder);
}
