/* SPDX-License-Identifier: Apache-2.0
 * Per-interface IPv4 forwarding and the table that restricts it. */
#include "net/lan/forward.h"

#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/tables.h"

#include <errno.h>
#include <ifaddrs.h>
#include <stdlib.h>
#include <string.h>

#define TABLE "kedge_forward"

static bool contains(const struct forward *f, unsigned index)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->v[i] == index)
			return true;
	return false;
}

static void add(struct forward *f, unsigned index)
{
	if (index == 0 || contains(f, index))
		return;
	f->v = xrealloc(f->v, (f->n + 1) * sizeof *f->v);
	f->v[f->n++] = index;
}

/* A reply can arrive on any interface with an IPv4 address. One that has lost its address still forwards. */
static struct forward find_interfaces(const struct forward *known)
{
	struct forward found = {.admits_dnat = known->admits_dnat};
	struct ifaddrs *all = NULL;
	char name[IFNAMSIZ];

	for (size_t i = 0; i < known->n; i++)
		if (if_indextoname(known->v[i], name) || errno != ENXIO)
			add(&found, known->v[i]);
	if (getifaddrs(&all) < 0)
		return found;
	for (const struct ifaddrs *i = all; i; i = i->ifa_next)
		if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET && !(i->ifa_flags & IFF_LOOPBACK))
			add(&found, if_nametoindex(i->ifa_name));
	freeifaddrs(all);
	return found;
}

static bool is_router(void)
{
	return !inspect_setting("all", "ipv4", "forwarding", "0");
}

/* With br_netfilter, frames between two ports of a bridge pass this hook too. */
static int restrict_forwarding(const struct forward *f, struct err *e)
{
	struct buf text = {0};
	int rc;

	buf_printf(&text, "chain through {\ntype filter hook forward priority 0\npolicy accept\n"
			  "iifname \"kn*\" accept\noifname \"kn*\" accept\n");
	if (f->admits_dnat)
		buf_printf(&text, "ct status dnat accept\n");
	for (size_t i = 0; i < f->n; i++) {
		char name[IFNAMSIZ], type[16] = "";

		if (if_indextoname(f->v[i], name))
			links_type(name, type);
		if (strcmp(type, "bridge") == 0)
			buf_printf(&text, "iif %u oif != %u drop\n", f->v[i], f->v[i]);
		else
			buf_printf(&text, "iif %u drop\n", f->v[i]);
	}
	buf_append(&text, "}\n", sizeof "}\n");
	rc = tables_set("ip", TABLE, (const char *)text.data, e);
	buf_free(&text);
	return rc;
}

int forward_enable(struct forward *f, struct err *e)
{
	struct forward found = find_interfaces(f);
	bool routes = is_router(), was_off = false;
	int rc = routes ? 0 : restrict_forwarding(&found, e);

	if (routes && (f->n == 0 || tables_has("ip", TABLE)))
		tables_remove("ip", TABLE);
	for (size_t i = 0; i < found.n && rc == 0; i++) {
		char name[IFNAMSIZ];

		if (!if_indextoname(found.v[i], name) || inspect_setting(name, "ipv4", "forwarding", "1") ||
		    (routes && !links_is_ours(name)))
			continue;
		was_off |= contains(f, found.v[i]);
		rc = links_setting(name, "ipv4", "forwarding", "1", e);
	}
	free(f->v);
	*f = found;
	return rc < 0 ? rc : was_off;
}

void forward_disable(struct forward *f)
{
	struct forward found = {0};
	char name[IFNAMSIZ];
	bool is_off = true;

	if (!tables_has("ip", TABLE))
		return;
	if (!is_router())
		found = find_interfaces(f);
	for (size_t i = 0; i < found.n; i++)
		if (if_indextoname(found.v[i], name))
			is_off &= links_setting(name, "ipv4", "forwarding", "0", NULL) == 0;
	free(found.v);
	if (is_off) {
		tables_remove("ip", TABLE);
		f->n = 0;
	}
}
