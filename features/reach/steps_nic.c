/* SPDX-License-Identifier: Apache-2.0
 * The steps at the guest's own NIC: its link, its address, anti-spoofing and the rules. */
#include "features/reach/steps.h"

#include "net/lan/drops.h"
#include "net/lan/filter.h"
#include "net/lan/links.h"
#include "net/lan/filter_trusted.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CANDIDATES_MAX 8
#define RECENT_SEC     600 /* an older drop explains nothing */

/* ---- link ---- */

/* Opens the wire if it passes. */
bool step_link(struct walk *w)
{
	const struct reach_nic *nic = w->nic;
	struct err e = {0};
	unsigned flags = 0;

	if (w->q->is_isolated)
		return walk_note(w, "link", REACH_FAILED, "the VM is isolated; kedge vm reconnect %s ends that",
				 w->q->vm);
	w->may_use_other_nic = true;
	if (nic->limits.options.is_unplugged)
		return walk_note(w, "link", REACH_FAILED, "NIC %s in %s is unplugged; remove its field unplugged",
				 nic->mac, nic->network);
	if (!links_flags(nic->device, &flags) || !(flags & IFF_UP))
		return walk_note(w, "link", REACH_FAILED, "NIC %s is not attached to %s; see kedge vm show %s",
				 nic->mac, nic->network, w->q->vm);
	if (wire_open(&w->wire, nic->device, nic->mac, &e) < 0) {
		(void)walk_note(w, "link", REACH_UNVERIFIED, "%s", e.text);
		return false;
	}
	return walk_note(w, "link", REACH_PASSED, "NIC %s is attached to %s on %s", nic->mac, nic->network, w->q->node);
}

/* ---- address and anti-spoofing ---- */

/* These senders change none of the guest's neighbour entries. */
static struct lan_frame probe_for(const struct lan_ip *ip)
{
	struct lan_frame f = {.kind = FRAME_SOLICIT, .to = *ip};

	CHECK(lan_ip_parse(ip->is_v6 ? "fe80::86b:72ff:fe65:6163" : "0.0.0.0", &f.from));
	return f;
}

/* The NIC's addresses that it could use for the host, with the assigned one first. */
static size_t find_candidates(const struct walk *w, bool is_v6, struct lan_frame ret[CANDIDATES_MAX])
{
	char list[LAN_ADDRESS_BYTES_MAX + 1 + sizeof w->nic->addresses], *rest = NULL;
	const bool is_link_local = lan_ip_within(&w->host, "fe80::/10");
	struct lan_ip ip;
	size_t n = 0;

	(void)snprintf(list, sizeof list, "%s,%s", w->nic->limits.address, w->nic->addresses);
	for (const char *at = strtok_r(list, ", ", &rest); at && n < CANDIDATES_MAX; at = strtok_r(NULL, ", ", &rest))
		if (lan_ip_parse(at, &ip) && ip.is_v6 == is_v6 && lan_ip_within(&ip, "fe80::/10") == is_link_local &&
		    !(n > 0 && lan_ip_equal(&ip, &ret[0].to)))
			ret[n++] = probe_for(&ip);
	return n;
}

static bool is_claim(const struct exchange *x, const struct lan_frame *frame, bool is_from_guest)
{
	for (size_t i = 0; i < x->n && is_from_guest && frame->kind == FRAME_ADVERTISE; i++)
		if (lan_ip_equal(&frame->from, &x->probes[i].to))
			return true;
	return false;
}

static bool is_spoofing(const struct drop *d, bool is_v6)
{
	if (d->reason == DROP_ADDRESS || d->reason == DROP_FOREIGN)
		return (strchr(d->from, ':') != NULL) == is_v6;
	return d->reason == DROP_MAC || d->reason == DROP_VLAN;
}

static bool find_spoofing(const struct walk *w, bool is_v6, struct drop *ret)
{
	struct buf drops = {0};

	*ret = (struct drop){.age_sec = RECENT_SEC};
	filter_read_drops(w->nic->device, &drops);
	for (size_t i = 0; i < drops.len / sizeof *ret; i++) {
		const struct drop *d = (const struct drop *)(const void *)drops.data + i;

		if (is_spoofing(d, is_v6) && d->age_sec < ret->age_sec)
			*ret = *d;
	}
	buf_free(&drops);
	return ret->reason != 0;
}

static bool note_spoofing(struct walk *w, enum drop_reason reason, const char *sender)
{
	static const char step[] = "anti-spoofing";

	if (reason == DROP_MAC)
		return walk_note(w, step, REACH_FAILED,
				 "the guest sends from %s, not from the NIC's %s; set the NIC's mac, or any-mac",
				 sender, w->nic->mac);
	if (reason == DROP_VLAN)
		return walk_note(
			w, step, REACH_FAILED,
			"the guest tags its frames with a VLAN; remove the tag, or add the VLAN to the NIC's trunk");
	if (reason == DROP_FOREIGN)
		return walk_note(w, step, REACH_FAILED,
				 "the guest uses %s, which is assigned to another VM; give it another", sender);
	return walk_note(w, step, REACH_FAILED,
			 "the guest uses %s, but the NIC has %s; change either, or add it to the NIC's extra-addresses",
			 sender, w->nic->limits.address);
}

static bool note_silence(struct walk *w, const struct lan_frame *candidates, size_t n, bool is_v6)
{
	char text[LAN_ADDRESS_BYTES_MAX];
	struct drop drop;

	if (find_spoofing(w, is_v6, &drop))
		return note_spoofing(w, drop.reason, drop.from);
	if (n == 0)
		return walk_note(
			w, "address", REACH_FAILED,
			"the guest has used no IPv%d address on this NIC; check its network settings, and DHCP",
			is_v6 ? 6 : 4);
	return walk_note(
		w, "address", REACH_FAILED,
		"the guest does not respond at %s; check in its console that it has booted and has that address",
		lan_ip_format(&candidates[0].to, text));
}

/* A name gets the family of the NIC, by preference IPv4. */
bool step_address(struct walk *w)
{
	struct lan_frame candidates[CANDIDATES_MAX], claim;
	struct exchange x = {.probes = candidates, .accepts = is_claim};
	char text[LAN_ADDRESS_BYTES_MAX];
	enum outcome outcome;

	if (!lan_ip_parse(w->q->host, &w->host))
		w->host.is_v6 = !find_candidates(w, false, candidates) && find_candidates(w, true, candidates);
	x.n = find_candidates(w, w->host.is_v6, candidates);
	outcome = x.n > 0 ? walk_exchange(w, &x, &claim) : SILENT;
	if (outcome != RESPONDED)
		return outcome == SILENT ? note_silence(w, candidates, x.n, w->host.is_v6) : walk_give_up(w, "address");
	w->own = claim.from;
	(void)walk_note(w, "address", REACH_PASSED, "the guest responds at %s", lan_ip_format(&w->own, text));
	/* A tap shows the guest's frames before they are filtered. */
	if (!w->nic->limits.options.allows_any_mac && memcmp(&claim.sender, &w->wire.mac, ETH_ALEN) != 0)
		return note_spoofing(w, DROP_MAC, "another MAC address");
	if (!lan_limits_grant(&w->nic->limits, &w->own))
		return note_spoofing(w, DROP_ADDRESS, text);
	if (filter_is_foreign(w->nic->device, &w->own))
		return note_spoofing(w, DROP_FOREIGN, text);
	return walk_note(w, "anti-spoofing", REACH_PASSED, "the NIC may use that address");
}

/* ---- rules ---- */

static struct lan_verdict judge(const struct lan_limits *limits, const struct lan_flow *flow)
{
	return lan_rules_judge(limits->rules, limits->n, limits->filters_ping, flow);
}

/* Append why the rules of the VM, or of the peer, have this @verdict. */
static void explain(const struct walk *w, bool of_peer, const struct lan_flow *flow, struct lan_verdict verdict,
		    struct buf *ret)
{
	const char *vm = of_peer ? w->q->peer.name : w->q->vm, *direction = filter_directions[flow->in];
	char peer[LAN_ADDRESS_BYTES_MAX];
	struct buf rule = {0};

	if (verdict.rule && w->q->describe_rule(w->q->ctx, of_peer, verdict.rule->index, &rule))
		buf_printf(ret, "rule %u of %s (%.*s) %s it", verdict.rule->index, vm, (int)rule.len, (char *)rule.data,
			   verdict.passes ? "allows" : "denies");
	else if (verdict.rule)
		buf_printf(ret, "%s is internal, and the host is in its managed network", vm);
	else if (verdict.passes)
		buf_printf(ret, "no %s rule of %s blocks it", direction, vm);
	else
		buf_printf(ret, "no %s rule of %s allows it; add one with kedge vm firewall add %s %s=%s", direction,
			   vm, vm, flow->in ? "from" : "to", lan_ip_format(&flow->peer, peer));
	if (!verdict.rule && !verdict.passes && flow->protocol == IPPROTO_ICMP)
		buf_printf(ret, " protocol=icmp");
	else if (!verdict.rule && !verdict.passes)
		buf_printf(ret, " ports=%u%s", flow->port, flow->protocol == IPPROTO_UDP ? "/udp" : "");
	buf_append(ret, "", 1);
	buf_free(&rule);
}

static bool note_rules(struct walk *w, const char *step, bool of_peer, const struct lan_flow *flow, const char *prefix)
{
	const struct lan_verdict verdict = judge(of_peer ? &w->q->peer.limits : &w->nic->limits, flow);
	struct buf text = {0};

	explain(w, of_peer, flow, verdict, &text);
	(void)walk_note(w, step, verdict.passes ? REACH_PASSED : REACH_FAILED, "%s%s", prefix, (char *)text.data);
	buf_free(&text);
	return verdict.passes;
}

bool walk_passes_rules(struct walk *w, const char *step, const struct lan_flow *flow, const char *prefix)
{
	return judge(&w->nic->limits, flow).passes || note_rules(w, step, false, flow, prefix);
}

/* Outside the guest's network, NAT may change the source address that the peer's inbound rules see. They are decisive
 * there only if they block every source. */
static bool peer_rules_apply(const struct walk *w, const struct lan_flow *flow)
{
	struct lan_limits *any = xcalloc(1, sizeof *any);
	bool applies;

	*any = w->q->peer.limits;
	for (size_t i = 0; i < any->n; i++)
		if (!any->rules[i].denies)
			any->rules[i].net[0] = '\0';
		else if (any->rules[i].net[0])
			any->rules[i].in = !flow->in;
	applies = w->nic->has_peer || !flow->in || !judge(any, flow).passes;
	free(any);
	return applies;
}

/* Note a failure if the node keeps the outbound @flow from a service that trusts its address. */
static bool passes_node(struct walk *w, const struct lan_flow *flow)
{
	const struct lan_limits *limits = &w->nic->limits;
	char host[LAN_ADDRESS_BYTES_MAX];
	enum trusted_type type;

	w->wire.pass = lan_limits_pass(limits, flow);
	if (flow->in || !w->nic->uses_nat || lan_ip_within(&flow->peer, w->nic->subnet) ||
	    !filter_trusted_blocks(flow, w->wire.pass, &type))
		return true;
	(void)lan_ip_format(&flow->peer, host);
	if (type == TRUSTED_HOST && flow->protocol != IPPROTO_TCP)
		return walk_note(w, "rule", REACH_FAILED,
				 "%s is %s, and no rule opens UDP to it from a managed network", host,
				 filter_trusted_name(type));
	if (type != TRUSTED_API && limits->options.rule_pass == PASS_API)
		return walk_note(w, "rule", REACH_FAILED,
				 "that is %s, and a rule opens it only in a project that may use the network lan",
				 filter_trusted_name(type));
	return walk_note(
		w, "rule", REACH_FAILED,
		"that is %s, where the guest would have its node's address; allow it with kedge vm firewall add "
		"%s to=%s ports=%u%s%s",
		filter_trusted_name(type), w->q->vm, host, flow->port, flow->protocol == IPPROTO_UDP ? "/udp" : "",
		lan_rules_restrict(limits->rules, limits->n, false) ? "" : ", and the rest with to=any");
}

bool step_rules(struct walk *w)
{
	const struct reach_question *q = w->q;
	const struct lan_flow own = {q->in, w->host, q->protocol, q->port},
			      other = {!q->in, w->own, q->protocol, q->port};

	w->may_use_other_nic = false;
	if ((judge(&w->nic->limits, &own).passes && !passes_node(w, &own)) || !note_rules(w, "rule", false, &own, ""))
		return false;
	if (q->peer.is_stopped || q->peer.is_isolated)
		return walk_note(w, "host", REACH_FAILED, "VM %s is %s", q->peer.name,
				 q->peer.is_stopped ? "not running" : "isolated");
	return !q->peer.name[0] || !peer_rules_apply(w, &other) || note_rules(w, "rule", true, &other, "");
}
