/* SPDX-License-Identifier: Apache-2.0
 * The nftables tables of the services, and the gate that the kernel closes when the lease expires.
 *
 * The gate is open while a set element with a timeout exists. A timeout starts when the kernel receives it, and this
 * process can be stopped for any time before that. A renewal therefore fills the set that is not in use, checks the
 * clock, and only then switches to that set. */
#include "features/load_balancers/lan/internal.h"
#include "net/lan/tables.h"

#include <stdlib.h>
#include <string.h>

#define SLACK (LAN_FREEZE_MAX_MS * USEC_PER_MS * 2 / 3) /* the rest covers the kernel's tick */

static const struct {
	const char *family, *protocol;
} tables[] = {{"ip", "ip"}, {"netdev", "arp"}};

static const struct {
	const char *family, *name, *hook, *rule;
} chains[] = {
	{"netdev", "claims", NULL, NULL},
	{"netdev", "owners", NULL, NULL},
	{"ip", "publish", NULL, NULL},
	{"ip", "arrive", "filter hook prerouting priority -141", NULL},
	{"ip", "leave", "filter hook output priority -141", NULL},
	{"ip", "local", "filter hook input priority 0", NULL},
	{"ip", "through", "filter hook forward priority 0", NULL},
	{"ip", "from_others", "nat hook prerouting priority -110", "jump publish"},
	{"ip", "from_node", "nat hook output priority -110", "jump publish"},
	{"ip", "source", "nat hook postrouting priority 90", NULL},
};

/* Frees @text. */
static int run(struct gate *g, struct buf *text, struct err *e)
{
	int rc;

	buf_append(text, "", 1);
	rc = tables_run((const char *)text->data, NULL, e);
	buf_free(text);
	g->is_known = rc == 0;
	return rc;
}

static void add_gate(struct buf *text, const char *family, unsigned set)
{
	buf_printf(text,
		   "flush chain %s " SERVICES_TABLE " gate\nadd rule %s " SERVICES_TABLE
		   " gate meta protocol != @lease%u drop\n",
		   family, family, set);
}

static void add_chains(struct buf *text)
{
	for (size_t i = 0; i < ARRAY_LEN(chains); i++) {
		buf_printf(text, "add chain %s " SERVICES_TABLE " %s", chains[i].family, chains[i].name);
		if (chains[i].hook)
			buf_printf(text, " { type %s; }", chains[i].hook);
		buf_printf(text, "\nflush chain %s " SERVICES_TABLE " %s\n", chains[i].family, chains[i].name);
		if (chains[i].rule)
			buf_printf(text, IP_RULE "%s %s\n", chains[i].name, chains[i].rule);
	}
}

/* The previous kedged may have left an open gate. False: there is none, and the sets cannot be trusted. */
static bool find_active(struct gate *g)
{
	char *listed = NULL;
	bool exists = tables_run("list chain ip " SERVICES_TABLE " gate\n", &listed, NULL) == 0;

	g->active = exists && strstr(listed, "@lease1");
	g->deadline = 0;
	free(listed);
	return exists;
}

int gate_install(struct gate *g, const struct buf *rules, struct err *e)
{
	struct buf text = {0};
	bool is_kept;

	if (g->is_known && rules->len == g->rules.len &&
	    (rules->len == 0 || memcmp(rules->data, g->rules.data, rules->len) == 0))
		return 0;
	is_kept = rules->len > 0 && ((g->is_known && g->rules.len > 0) || find_active(g));
	for (size_t i = 0; i < ARRAY_LEN(tables) && !is_kept; i++) {
		const char *family = tables[i].family;

		buf_printf(&text, "table %s " SERVICES_TABLE " {\nflags owner\n}\ndelete table %s " SERVICES_TABLE "\n",
			   family, family);
		if (rules->len > 0)
			buf_printf(&text,
				   "table %s " SERVICES_TABLE " {\nflags owner\n"
				   "set lease0 {\ntype ether_type\nflags timeout\n}\n"
				   "set lease1 {\ntype ether_type\nflags timeout\n}\nchain gate {\ndrop\n}\n}\n",
				   family);
	}
	if (rules->len > 0)
		add_chains(&text);
	buf_append(&text, rules->data, rules->len);
	g->rules.len = 0;
	buf_append(&g->rules, rules->data, rules->len);
	return run(g, &text, e);
}

int gate_renew(struct gate *g, usec_t deadline, struct err *e)
{
	usec_t began = clock_boottime(), lag = g->lag, took;
	unsigned spare = !g->active;
	struct buf text = {0};
	int rc;

	g->lag = 0;
	if (deadline == g->deadline || began + lag + SLACK >= deadline) /* a timeout of 0 would never expire */
		return 0;
	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		buf_printf(&text,
			   "flush set %s " SERVICES_TABLE " lease%u\nadd element %s " SERVICES_TABLE
			   " lease%u { %s timeout %llums }\n",
			   tables[i].family, spare, tables[i].family, spare, tables[i].protocol,
			   (unsigned long long)((deadline - began - lag) / USEC_PER_MS));
	rc = run(g, &text, e);
	took = clock_boottime() - began;
	if (rc < 0 || took > lag + SLACK) {
		g->lag = took; /* the next attempt allows for a slow machine */
		return rc;
	}
	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		add_gate(&text, tables[i].family, spare);
	g->active = spare;
	g->deadline = deadline;
	return run(g, &text, e);
}
