/* SPDX-License-Identifier: Apache-2.0
 * The status and the alerts of load balancers and VPNs, and their unique fields. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/readiness.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"
#include "agent/api/alerts/troubles.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "features/load_balancers/kinds/vpn.h"
#include "store/backups/site_notes.h"

#include <stdio.h>
#include <string.h>

#define REPORT_LAG (2 * USEC_PER_SEC)  /* until the status reflects a new definition */
#define ERROR_LAG  (10 * USEC_PER_SEC) /* an error may predate the change, or its network may be starting */

static const char *state_of(const struct service_status *s)
{
	if (s->error[0] || s->down > 0)
		return s->up > 0 ? "degraded" : "down";
	return !s->holder ? "pending" : s->up > 0 ? "ready" : "empty";
}

#define S struct holder_row
static const struct result_key service_holder_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "pending|ready|empty|degraded|down|standby|unknown"},
	{"node", RESULT_STRING | OR_NULL, FROM(node.name), .help = "that holds it"},
	{"error", RESULT_STRING | OR_NULL, VIA(status, error)},
	{"detail", RESULT_STRING | OR_ABSENT, FROM(detail), .values = DETAIL_ADDRESS_TAKEN,
	 .help = "the cause of `error`: another host has the address, or it is reserved"},
	{0},
};
#undef S
const struct result service_holder_result = {"ServiceHolder", service_holder_keys};

struct holder_row service_describe_holder(struct api *api, const struct service_status *s)
{
	struct holder_row row = {state_of(s), .status = s, .detail = s->is_address_taken ? DETAIL_ADDRESS_TAKEN : ""};

	if (!store_node(api->store, (uint32_t)s->holder, &row.node))
		row.node.name[0] = '\0';
	if (!node_leads(api->node)) /* only the leader notices that the holder has failed */
		row.state = "unknown";
	return row;
}

struct target_row {
	char name[REASON_BYTES_MAX], state[REASON_BYTES_MAX], reason[REASON_BYTES_MAX];
};

#define S struct target_row
static const struct result_key target_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"state", RESULT_STRING, FROM(state), .values = "up|down|checking|withheld"},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason)},
	{0},
};
#undef S
static const struct result target_result = {"ServiceTarget", target_keys};

struct status_row {
	struct holder_row holder;
	const struct service_status *status;
	const struct msgpack_object *targets;
	char public_key[REASON_BYTES_MAX];
};

static void put_targets(const void *status, struct result_out *out)
{
	const struct msgpack_object *name, *value;

	for (size_t i = 0; unpack_pair(((const struct status_row *)status)->targets, i, &name, &value); i++) {
		struct target_row row = {0};

		(void)unpack_str(name, row.name, sizeof row.name);
		(void)unpack_str(unpack_key(value, "state"), row.state, sizeof row.state);
		(void)unpack_str(unpack_key(value, "reason"), row.reason, sizeof row.reason);
		result_put_row(out, &row);
	}
}

#define S struct status_row
static const struct result_key counts_keys[] = {
	{"", RESULT_KEYS, FROM(holder), .of = &service_holder_result},
	{"up", RESULT_INTEGER, VIA(status, up)},
	{"down", RESULT_INTEGER, VIA(status, down)},
	{0},
};
static const struct result counts_result = {"ServiceCounts", counts_keys};

static const struct result_key balancer_status_keys[] = {
	{"", RESULT_KEYS, .of = &counts_result},
	{"backends", RESULT_OBJECT | AS_LIST, .put = put_targets, .of = &target_result},
	{0},
};
const struct result balancer_status_result = {"LoadBalancerStatus", balancer_status_keys};

static const struct result_key vpn_status_keys[] = {
	{"", RESULT_KEYS, .of = &counts_result},
	{"public_key", RESULT_STRING | OR_NULL, FROM(public_key)},
	{"tunnels", RESULT_OBJECT | AS_LIST, .put = put_targets, .of = &target_result},
	{0},
};
const struct result vpn_status_result = {"VpnStatus", vpn_status_keys};
#undef S

void service_pack_status(struct api *api, const char *kind, const char *name, struct pack *p)
{
	const struct resource_key key = resource_key(kind, name);
	const struct msgpack_object *report;
	struct service_status s;
	struct status_row row;

	store_status_load(api->store, kind, name, &service_status_type, &s);
	report = service_report(api, &key, &s);
	if (!node_leads(api->node))
		s.up = s.down = 0;
	row = (struct status_row){service_describe_holder(api, &s), &s, .targets = unpack_key(report, "targets")};
	if (store_site_is_dormant(api->store, kind, name))
		row.holder.state = "standby";
	(void)unpack_str(unpack_key(report, "public_key"), row.public_key, sizeof row.public_key);
	result_pack(p, strcmp(kind, VPN_KIND) == 0 ? &vpn_status_result : &balancer_status_result, &row);
}

static usec_t age_of(struct api *api, const struct resource_key *key, uint64_t revision)
{
	const struct services *all = balancer_state(api)->services;

	for (size_t i = 0; all && i < all->n; i++)
		if (memcmp(&all->entries[i].key, key, sizeof *key) == 0 && all->entries[i].revision == revision)
			return clock_boottime() - all->entries[i].revised_at;
	return 0;
}

/* The peers of a VPN may be away. */
void service_judge(struct api *api, const char *kind, const char *name, struct readiness *r)
{
	const struct resource_key key = resource_key(kind, name);
	struct service_status s;

	store_status_load(api->store, kind, name, &service_status_type, &s);
	if (store_site_is_dormant(api->store, kind, name))
		return;
	if (s.error[0]) {
		readiness_fail(r, age_of(api, &key, r->revision) < ERROR_LAG ? NEEDS_NOTHING : NEEDS_REPAIR, "%s",
			       s.error);
	} else if (!service_report(api, &key, &s) || age_of(api, &key, r->revision) < REPORT_LAG) {
		readiness_wait(r, NEEDS_NOTHING, "waiting for a node to hold it");
	} else if (strcmp(kind, BALANCER_KIND) == 0 && (s.up == 0 || s.down > 0)) {
		readiness_wait(r, NEEDS_OTHERS, "waiting for backends: %u up, %u down", (unsigned)s.up,
			       (unsigned)s.down);
		r->in_effect = r->revision;
	}
}

static const struct alert_type *alert_of(const struct service_entry *entry, bool is_vpn)
{
	if (entry->is_management || is_vpn)
		return &balancer_alerts[is_vpn ? ALERT_VPN_DOWN : ALERT_MANAGEMENT_DOWN];
	return &balancer_alerts[entry->status.up > 0 ? ALERT_BALANCER_DEGRADED : ALERT_BALANCER_DOWN];
}

void services_find_alerts(struct trouble_list *l)
{
	const struct services *all = balancer_state(l->api)->services;

	for (size_t i = 0; all && i < all->n; i++) {
		const struct resource_key *key = &all->entries[i].key;
		const struct service_status *s = &all->entries[i].status;
		bool is_vpn = all->plans[i].is_vpn, is_management = all->entries[i].is_management;
		const struct alert_type *code = alert_of(&all->entries[i], is_vpn);

		if (all->entries[i].is_dormant) /* its recovery plan has the alert */
			continue;
		if (s->error[0])
			(void)trouble_add(l, code, key->name, "%s %s: %s", key->kind, key->name, s->error);
		else if (s->down > 0)
			(void)trouble_add(l, code, key->name, "%s %s: %u of %u %s are down", key->kind, key->name,
					  (unsigned)s->down, (unsigned)(s->up + s->down),
					  is_vpn ? "peers" : "backends");
		else if (s->holder <= NODES_MAX && all->entries[i].is_avoided[s->holder])
			(void)trouble_add(
				l, code, key->name,
				"%s %s: HTTP is off on its node, so it serves only the CLI (kedge web-server ls)",
				key->kind, key->name);
		else if (!is_vpn && !is_management && s->holder && s->up == 0)
			(void)trouble_add(l, &balancer_alerts[ALERT_BALANCER_DEGRADED], key->name,
					  "%s %s: no ready VM has its match-labels", key->kind, key->name);
	}
}

static bool has_value(const struct msgpack_object *map, const struct field *f, const char *value)
{
	char text[NAME_BYTES_MAX];
	uint64_t number;

	if (unpack_u64(unpack_key(map, f->name), &number))
		(void)snprintf(text, sizeof text, "%llu", (unsigned long long)number);
	else if (!unpack_str(unpack_key(map, f->name), text, sizeof text))
		text_fit(text, sizeof text, f->preset ? f->preset : "");
	return strcmp(text, value) == 0;
}

bool service_value_is_taken(struct api *api, const struct msgpack_object *documents, const struct resource_key *own,
			    const char *field, const char *value)
{
	const struct kind *k = kind_named(own->kind);
	char names[HELD_MAX][NAME_BYTES_MAX];
	bool is_taken = false;

	for (size_t i = 0; i < unpack_count(documents); i++) {
		const struct msgpack_object *doc = unpack_at(documents, i);

		is_taken |= has_value(doc, kind_field(k, "kind"), own->kind) &&
			    !has_value(doc, kind_field(k, "name"), own->name) &&
			    has_value(doc, kind_field(k, field), value);
	}
	for (size_t i = 0, n = store_resource_names(api->store, own->kind, "", names, HELD_MAX); i < n; i++) {
		struct buf stored = {0};
		struct unpack u;

		(void)store_spec(api->store, own->kind, names[i], &stored);
		is_taken |= has_value(kind_open(&u, &stored), kind_field(k, field), value) &&
			    strcmp(names[i], own->name) != 0;
		unpack_free(&u);
		buf_free(&stored);
	}
	return is_taken;
}
