/* SPDX-License-Identifier: Apache-2.0
 * Carries the nodes' observations to the leader. */
#include "agent/api/objects/controller.h"
#include "agent/api/feature.h"
#include "base/derive.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_EVERY (500 * USEC_PER_MS)

struct peer_readiness {
	struct message_bin report; /* a packed map: docs/internals/wire.md */
};

static const struct message_field readiness_fields[] = {MESSAGE_FIELD(struct peer_readiness, BIN, report)};
static const struct message_type readiness_type = {PEER_READINESS, "peer_readiness", sizeof(struct peer_readiness),
						   ARRAY_LEN(readiness_fields), readiness_fields};

/* ---- reports ---- */

void node_report_forget(struct node_report *r)
{
	unpack_free(&r->parsed);
	buf_free(&r->packed);
	*r = (struct node_report){0};
}

void node_report_keep(struct node_report *r, struct message_bin packed, usec_t received)
{
	node_report_forget(r);
	buf_append(&r->packed, packed.p, packed.n);
	if (unpack_open(&r->parsed, r->packed.data, r->packed.len) == 0)
		r->received = received;
}

void node_report_broadcast(struct api *api, const struct buf *frame)
{
	struct store_node hosts[NODES_MAX];

	for (size_t i = 0, n = store_hosts(api->store, hosts, NODES_MAX); i < n; i++) {
		node_id_t to = hosts[i].node;

		if (to != api->self && net_peer_is_up(api->net, to) &&
		    net_peer_send(api->net, to, frame->data, frame->len) < 0)
			log_debug("dropped a report for node %u", to);
	}
}

struct arrival {
	node_id_t from;
	usec_t at;
};

static void keep_report(void *recipient, const void *head, struct message_bin packed)
{
	const struct arrival *arrival = head;
	struct api *api = recipient;

	if (api->controllers)
		node_report_keep(&api->controllers->reports[arrival->from], packed, arrival->at);
}

bool controllers_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	const struct arrival arrival = {from, clock_boottime()};
	struct peer_readiness frame;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || id != PEER_READINESS)
		return false;
	if (from > NODES_MAX || message_decode(&readiness_type, p, n, &frame, NULL) < 0)
		return true;
	keep_report(api, &arrival, frame.report);
	if (!bridge_is_congested(api->core->bridge))
		bridge_post(api->core->bridge, BRIDGE_SERVICE, keep_report, &arrival, sizeof arrival, frame.report);
	return true;
}

const struct msgpack_object *controller_report(struct api *api, node_id_t node, const char *section, const char *name)
{
	const struct node_report *r = api->controllers ? &api->controllers->reports[node] : NULL;

	if (!r || !r->received || clock_boottime() - r->received > node_timing(api->node)->takeover)
		return NULL;
	return unpack_key(unpack_key(r->parsed.root, section), name);
}

bool controller_is_informed(struct api *api)
{
	const struct controllers *all = api->controllers;

	return all && all->term && clock_boottime() - all->term_since > node_timing(api->node)->takeover;
}

static void send_report(struct api *api, node_id_t leader)
{
	struct buf report = {0}, frame = {0};
	struct pack p = {.out = &report};
	bool is_needed = false;

	pack_map(&p);
	FEATURES_WITH (core.report)
		is_needed |= (*f)->core.report(api, &p);
	pack_end(&p);
	message_encode(&readiness_type, &(struct peer_readiness){{report.data, report.len}}, &frame);
	if (is_needed && leader == api->self)
		(void)controllers_frame(api, leader, frame.data, frame.len);
	else if (is_needed && net_peer_send(api->net, leader, frame.data, frame.len) < 0)
		log_debug("node %u: readiness report dropped", leader);
	buf_free(&report);
	buf_free(&frame);
}

/* ---- entries ---- */

void controller_add_event(struct change *c, const struct resource_key *key, const char *fmt, ...)
{
	struct command_resource_event event = {.key = *key};
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(event.text, sizeof event.text, fmt, ap);
	va_end(ap);
	change_add(c, &command_resource_event_type, &event);
}

void controller_add_status(struct api *api, struct change *c, const struct resource_key *key,
			   const struct message_type *type, const void *status)
{
	struct buf stored = {0}, packed = {0};
	struct store_resource row;

	CHECK(store_resource(api->store, key->kind, key->name, &row));
	(void)store_resource_part(api->store, key->kind, key->name, RESOURCE_STATUS, &stored);
	store_status_pack(type, status, &packed);
	if (stored.len != packed.len || memcmp(stored.data, packed.data, packed.len) != 0)
		change_add(c, &command_resource_status_type,
			   &(struct command_resource_status){*key, row.uid, {packed.data, packed.len}});
	buf_free(&stored);
	buf_free(&packed);
}

bool controller_propose(struct api *api, const struct resource_key *key, struct change *c,
			void (*done)(void *ctx, int status, const struct store_result *result), void *ctx)
{
	struct command_head head = {.wall = clock_cluster(), .bodies = c->n_bodies};
	struct buf entry = {0};
	bool is_proposed = false;

	if (c->n_bodies > 0) {
		head.level = c->level;
		(void)name_derive(head.actor, sizeof head.actor, "%s:%s", key->kind, key->name);
		command_begin(&head, &entry);
		buf_append(&entry, c->bodies.data, c->bodies.len);
		is_proposed = consensus_propose_derived(api->consensus, entry.data, entry.len, done, ctx) == 0;
	}
	buf_free(&entry);
	change_free(c);
	return is_proposed;
}

/* ---- the step ---- */

void controllers_step(struct api *api)
{
	struct controllers *all = api->controllers ? api->controllers : xcalloc(1, sizeof *all);
	usec_t now = clock_boottime();
	struct consensus_view raft;

	api->controllers = all;
	if (store_awaits_level(api->store))
		return;
	consensus_view(api->consensus, &raft);
	if (all->term != (node_leads(api->node) ? raft.term : 0)) {
		all->term = node_leads(api->node) ? raft.term : 0;
		all->term_since = now;
	}
	if (api->side == BRIDGE_CORE && raft.leader && now >= all->next_report) {
		all->next_report = now + REPORT_EVERY;
		send_report(api, raft.leader);
	}
}

void controllers_free(struct api *api)
{
	struct controllers *all = api->controllers;

	if (!all)
		return;
	for (size_t i = 0; i < ARRAY_LEN(all->reports); i++)
		node_report_forget(&all->reports[i]);
	free(all);
	api->controllers = NULL;
}
