/* SPDX-License-Identifier: Apache-2.0
 * Records a NIC's drops in the kernel, and reads them.
 *
 * A rule that drops puts its reason into the packet's mark and goes to the chain `dropped`, which adds the addresses,
 * the port and the mark to a dynamic set. An element expires an hour after its last packet, so its remaining time
 * gives its age. Known elements are always refreshed. New ones are limited to a rate at which the set cannot fill up,
 * so that a port scan does not hide the drops that follow it. No packet that passes does any of this work. */
#include "net/lan/drops.h"

#include "net/lan/tables.h"

#include <jansson.h>
#include <netinet/in.h>
#include <string.h>

#define NEW_PER_MINUTE 15
#define NEW_BURST      100
#define ELEMENTS_MAX   2048
#define RULE_BITS      8
#define COLLECT_SEC    30

static_assert(2 * (NEW_PER_MINUTE * (DROPS_KEPT_SEC + COLLECT_SEC) / 60 + NEW_BURST) <= ELEMENTS_MAX,
	      "a set has two writers");

static const struct set {
	const char *name, *type, *key;
	enum drop_detail detail;
} sets[] = {
	{"drops4", "ipv4_addr . ipv4_addr . inet_proto . inet_service", "ip saddr . ip daddr", DROPS_PACKETS},
	{"drops6", "ipv6_addr . ipv6_addr . inet_proto . inet_service", "ip6 saddr . ip6 daddr", DROPS_PACKETS},
	{"drops_arp", "ipv4_addr . ipv4_addr", "arp saddr ip . arp daddr ip", DROPS_ARP},
	{"drops_frames", "ether_addr", "ether saddr", DROPS_FRAMES},
};

/* ---- recording ---- */

static void add_writer(struct buf *text, const struct set *set, const char *condition, const char *more)
{
	buf_printf(text, "%s %s%s . meta mark @%s update @%s { %s%s . meta mark } drop\n", condition, set->key, more,
		   set->name, set->name, set->key, more);
	buf_printf(text, "%s limit rate %d/minute burst %d packets update @%s { %s%s . meta mark } drop\n", condition,
		   NEW_PER_MINUTE, NEW_BURST, set->name, set->key, more);
}

/* Other protocols have no port. Their first two bytes take its place, because they rarely vary, and are not shown. */
static void add_writers(struct buf *text, const struct set *set)
{
	const bool is_v6 = set == &sets[1];

	if (set->detail != DROPS_PACKETS) {
		add_writer(text, set, set->detail == DROPS_ARP ? "meta protocol arp" : "", "");
		return;
	}
	add_writer(text, set,
		   is_v6 ? "meta protocol ip6 meta l4proto { 6, 17 }" : "meta protocol ip meta l4proto { 6, 17 }",
		   " . meta l4proto . th dport");
	add_writer(text, set,
		   is_v6 ? "meta protocol ip6 meta l4proto != { 6, 17 }" : "meta protocol ip meta l4proto != { 6, 17 }",
		   " . meta l4proto . th sport");
}

static void add_chain(struct buf *text, const char *name, unsigned details)
{
	buf_printf(text, "chain %s {\n", name);
	for (const struct set *set = sets; set < sets + ARRAY_LEN(sets); set++)
		if (details & set->detail)
			add_writers(text, set);
	buf_printf(text, "drop\n}\n");
}

void drops_add_recorder(struct buf *text, unsigned details)
{
	for (const struct set *set = sets; set < sets + ARRAY_LEN(sets); set++)
		if (details & set->detail)
			buf_printf(text,
				   "set %s {\ntype %s . mark\nflags dynamic,timeout\ntimeout %ds\ngc-interval "
				   "%ds\nsize %d\n}\n",
				   set->name, set->type, DROPS_KEPT_SEC, COLLECT_SEC, ELEMENTS_MAX);
	if (details & DROPS_FRAMES)
		add_chain(text, "dropped_frame", DROPS_FRAMES);
	if (details != DROPS_FRAMES)
		add_chain(text, "dropped", details & ~(unsigned)DROPS_FRAMES);
}

void drops_add_verdict(struct buf *text, enum drop_reason reason, unsigned rule)
{
	const bool is_frame = reason == DROP_TAGGED_OUT || reason == DROP_TAGGED_IN || reason == DROP_MAC ||
			      reason == DROP_VLAN || reason == DROP_BANDWIDTH;

	CHECK(reason < DROP_REASONS && rule >> RULE_BITS == 0);
	buf_printf(text, " meta mark set %u goto dropped%s\n", (unsigned)reason << RULE_BITS | rule,
		   is_frame ? "_frame" : "");
}

/* ---- reading ---- */

struct reading {
	const struct set *set;
	struct buf *drops;
};

static const char *text_at(const json_t *values, size_t i)
{
	const char *text = json_string_value(json_array_get(values, i));

	return text ? text : "";
}

static void read_element(const struct reading *r, const json_t *element)
{
	const json_t *values = json_object_get(json_object_get(element, "val"), "concat");
	const json_int_t mark = json_integer_value(json_array_get(values, json_array_size(values) - 1));
	const json_int_t left = json_integer_value(json_object_get(element, "expires"));
	struct drop d = {.detail = r->set->detail, .rule = (unsigned)mark & ((1u << RULE_BITS) - 1)};

	if (mark >> RULE_BITS < 1 || mark >> RULE_BITS >= DROP_REASONS)
		return;
	d.reason = (enum drop_reason)(mark >> RULE_BITS);
	d.age_sec = left < DROPS_KEPT_SEC ? (uint32_t)(DROPS_KEPT_SEC - 1 - left) : 0;
	text_fit(d.from, sizeof d.from, text_at(values, 0));
	text_fit(d.to, sizeof d.to, text_at(values, 1));
	if (d.detail == DROPS_PACKETS)
		d.protocol = (uint8_t)json_integer_value(json_array_get(values, 2));
	if (d.protocol == IPPROTO_TCP || d.protocol == IPPROTO_UDP)
		d.port = (uint16_t)json_integer_value(json_array_get(values, 3));
	buf_append(r->drops, &d, sizeof d);
}

static void read_set(void *reading, const char *output)
{
	json_t *root = json_loads(output, 0, NULL);
	const json_t *objects = json_object_get(root, "nftables");

	for (size_t i = 0; i < json_array_size(objects); i++) {
		const json_t *elements = json_object_get(json_object_get(json_array_get(objects, i), "set"), "elem");

		for (size_t k = 0; k < json_array_size(elements); k++)
			read_element(reading, json_object_get(json_array_get(elements, k), "elem"));
	}
	json_decref(root);
}

void drops_read(const char *family, const char *table, struct buf *ret)
{
	for (const struct set *set = sets; set < sets + ARRAY_LEN(sets); set++)
		(void)tables_run_on_set(family, table, "list set", set->name, "", read_set,
					&(struct reading){set, ret});
}
