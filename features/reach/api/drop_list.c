/* SPDX-License-Identifier: Apache-2.0
 * The result of vm.drops. */
#include "features/reach/api/reach.h"

#include "agent/api/vms/firewall.h"
#include "net/lan/drops.h"
#include "net/lan/filter.h"
#include "net/lan/filter_trusted.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LISTED_MAX 50 /* of each NIC */

static const struct {
	const char *code, *text;
	bool in;
} reasons[DROP_REASONS] = {
	[DROP_DENIED_OUT] = {"rule", "denied by rule", false},
	[DROP_DENIED_IN] = {"rule", "denied by rule", true},
	[DROP_UNMATCHED_OUT] = {"no-rule", "no outbound rule allows it", false},
	[DROP_UNMATCHED_IN] = {"no-rule", "no inbound rule allows it", true},
	[DROP_TAGGED_OUT] = {"priority-tag", "rules cannot examine a packet with a priority tag", false},
	[DROP_TAGGED_IN] = {"priority-tag", "rules cannot examine a packet with a priority tag", true},
	[DROP_MAC] = {"mac", "anti-spoofing: not the NIC's MAC address", false},
	[DROP_VLAN] = {"vlan", "anti-spoofing: a VLAN outside the NIC's trunk", false},
	[DROP_ADDRESS] = {"address", "anti-spoofing: not the NIC's address; a router needs forwards", false},
	[DROP_FOREIGN] = {"foreign-address", "anti-spoofing: the address of another VM", false},
	[DROP_BANDWIDTH] = {"bandwidth", "above qos.network-bandwidth", false},
	[DROP_TRUSTED] = {"trusts-node", "the guest would have its node's address at", false},
};

static int by_age(const void *a, const void *b)
{
	const struct drop *x = a, *y = b;

	if (x->age_sec != y->age_sec)
		return x->age_sec < y->age_sec ? -1 : 1;
	return x->port != y->port ? x->port - y->port : strcmp(x->to, y->to);
}

static bool is_listed(const struct drop *d, const struct drop *const *listed, size_t n)
{
	for (const struct drop *const *at = listed; at < listed + n; at++)
		if ((*at)->reason == d->reason && (*at)->protocol == d->protocol && (*at)->port == d->port &&
		    strcmp((*at)->from, d->from) == 0 && strcmp((*at)->to, d->to) == 0)
			return true;
	return false;
}

struct drop_row {
	const struct reach_nic *nic;
	const struct drop *d;
	const char *direction, *protocol, *reason, *text;
	bool has_rule;
};

#define S struct drop_row
static const struct result_key drop_keys[] = {
	{"nic", RESULT_INTEGER, VIA(nic, index), COLUMN(1, "NIC")},
	{"network", RESULT_STRING, VIA(nic, network)},
	{"age_seconds", RESULT_INTEGER, VIA(d, age_sec), COLUMN(2, "LAST", COLUMN_OWN)},
	{"direction", RESULT_STRING, FROM(direction), COLUMN(3, "DIRECTION")},
	{"protocol", RESULT_STRING | OR_NULL, FROM(protocol), COLUMN(4, "PROTOCOL")},
	{"source", RESULT_STRING, VIA(d, from), COLUMN(5, "SOURCE")},
	{"destination", RESULT_STRING | OR_NULL, VIA(d, to), COLUMN(6, "DESTINATION")},
	{"port", RESULT_INTEGER | OR_NULL, VIA(d, port), COLUMN(7, "PORT")},
	{"reason", RESULT_STRING, FROM(reason),
	 .values = "rule|no-rule|priority-tag|mac|vlan|address|foreign-address|bandwidth|trusts-node"},
	{"rule", RESULT_INTEGER, VIA(d, rule), KNOWN(has_rule)},
	{"text", RESULT_STRING, FROM(text), COLUMN(8, "REASON")},
	{0},
};
#undef S
static const struct result drop_result = {"DroppedPacket", drop_keys};

#define S struct reach_question
static const struct result_key drop_list_keys[] = {
	{"name", RESULT_STRING, FROM(vm)},
	{"drops", RESULT_OBJECT | AS_STREAM, .of = &drop_result},
	{0},
};
#undef S
const struct result drop_list_result = {"DroppedPacketList", drop_list_keys};

static void pack_drop(const struct inquiry *i, const struct reach_nic *nic, const struct drop *d, struct pack *p)
{
	const bool has_rule = d->reason == DROP_DENIED_OUT || d->reason == DROP_DENIED_IN;
	const char *protocol = d->detail == DROPS_ARP ? "arp" : firewall_protocol_name(d->protocol);
	struct buf text = {0};
	char number[4];

	(void)snprintf(number, sizeof number, "%u", d->protocol);
	buf_printf(&text, "%s", reasons[d->reason].text);
	if (d->reason == DROP_TRUSTED)
		buf_printf(&text, " %s (kedge vm reach)", filter_trusted_name(d->rule));
	if (has_rule && d->rule < i->spec.n_firewall) {
		buf_printf(&text, " %u (", d->rule);
		firewall_describe(&i->spec.firewall[d->rule], &text);
		buf_printf(&text, ")");
	}
	buf_append(&text, "", 1);
	protocol = d->detail == DROPS_FRAMES ? nullptr : protocol ? protocol : number;
	result_pack(p, &drop_result,
		    &(struct drop_row){nic, d, filter_directions[reasons[d->reason].in], protocol,
				       reasons[d->reason].code, (char *)text.data, has_rule});
	buf_free(&text);
}

/* The node records these for all guests together, and their source address names the NIC. */
static void read_trusted_drops(const struct reach_nic *nic, struct buf *ret)
{
	struct buf all = {0};
	struct lan_ip from;

	filter_trusted_read_drops(&all);
	for (size_t k = 0; k < all.len / sizeof(struct drop); k++) {
		const struct drop *d = (const struct drop *)(const void *)all.data + k;

		if (lan_ip_parse(d->from, &from) &&
		    (inquiry_list_has(nic->addresses, &from) || inquiry_list_has(nic->limits.address, &from)))
			buf_append(ret, d, sizeof *d);
	}
	buf_free(&all);
}

static void pack_nic(const struct inquiry *i, const struct reach_nic *nic, struct pack *p)
{
	const struct drop *listed[LISTED_MAX];
	struct buf all = {0};
	struct drop *drops;
	size_t n, n_listed = 0;

	filter_read_drops(nic->device, &all);
	if (nic->uses_nat)
		read_trusted_drops(nic, &all);
	drops = (void *)all.data;
	n = all.len / sizeof *drops;
	if (n > 0)
		qsort(drops, n, sizeof *drops, by_age);
	for (size_t k = 0; k < n && n_listed < LISTED_MAX; k++)
		if (!is_listed(&drops[k], listed, n_listed)) {
			listed[n_listed++] = &drops[k];
			pack_drop(i, nic, &drops[k], p);
		}
	buf_free(&all);
}

void inquiry_list_drops(struct inquiry *i, struct pack *p)
{
	unsigned position = 0;

	(void)result_pack_until(p, &drop_list_result, &i->question, &position);
	for (size_t k = 0; k < i->question.n_nics; k++)
		pack_nic(i, &i->nics[k], p);
	(void)result_pack_until(p, &drop_list_result, &i->question, &position);
}
