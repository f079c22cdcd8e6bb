/* SPDX-License-Identifier: Apache-2.0
 * Samples this node's ports, and resets them when it has been alone for long. This needs neither a quorum nor the
 * service loop. A thread of its own asks the kernel, which blocks while a driver hangs. */
#include "features/outages/api/outages.h"

#include "agent/node/unreliable.h"
#include "base/date.h"

#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#define CALM_EVERY   (10 * USEC_PER_SEC) /* or once in a lease, if that is longer */
#define OUTAGE_EVERY (500 * USEC_PER_MS)

struct sampling {
	uv_work_t work;
	struct api *api;
	char listen[ADDRESS_BYTES_MAX];
	bool has_lease;
	usec_t alone_for; /* not 0: reset the ports */
	bool has_reset;
	struct lan_ports ports;
};

static bool reset_port(const struct ethernet_port *port, usec_t alone_for)
{
	char span[SPAN_TEXT_BYTES];
	struct err e = {0};
	int rc;

	log_warning("no other node has been reachable for %s, and no guest runs; resetting the port %s once",
		    span_text(alone_for, span), port->name);
	rc = lan_port_reset(port, &e);
	if (rc < 0)
		log_warning("cannot reset the port %s: %s", port->name, e.text);
	return rc == 0;
}

static void sample_cb(uv_work_t *work)
{
	struct sampling *s = work->data;

	lan_ports_find(s->listen, &s->ports);
	for (size_t i = 0; i < s->ports.n && s->alone_for; i++)
		s->has_reset |= s->ports.v[i].is_up && reset_port(&s->ports.v[i], s->alone_for);
}

static void describe(struct api *api, const struct outages *o)
{
	char losses[REASON_BYTES_MAX], text[2 * REASON_BYTES_MAX];

	port_history_describe(&o->history, losses);
	(void)snprintf(text, sizeof text, "%s%s%s", o->has_reset ? "kedged reset its ports" : "",
		       o->has_reset && losses[0] ? "; " : "", losses);
	node_set_port_losses(api->node, text);
}

static void publish(struct api *api, const struct lan_ports *ports)
{
	struct buf names = {0};
	uint32_t lowest = 0;

	for (const struct ethernet_port *port = ports->v; port < ports->v + ports->n; port++) {
		buf_printf(&names, "%s%s", names.len ? ", " : "", port->name);
		if (port->mbit && (lowest == 0 || port->mbit < lowest))
			lowest = port->mbit;
	}
	buf_append(&names, "", 1);
	node_set_ports(api->node, (const char *)names.data, lowest);
	buf_free(&names);
}

static void sampled_cb(uv_work_t *work, int)
{
	struct sampling *s = work->data;
	struct outages *o = feature_state(s->api, outages_feature);

	o->is_busy = false;
	o->has_reset = !s->has_lease && (o->has_reset || s->has_reset);
	if (s->ports.n > 0)
		port_history_add(&o->history, &s->ports, s->has_lease);
	if (!o->is_closed)
		publish(s->api, &s->ports);
	if (!o->is_closed && !s->has_lease)
		describe(s->api, o);
	free(s);
}

static struct solitude_facts find_facts(struct api *api, bool has_lease)
{
	struct solitude_facts facts = {.has_lease = has_lease, .has_running_guest = node_runs_guest(api->node)};
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		facts.has_members |= raft.members[i].node != api->self;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		facts.has_peer |= node != api->self && net_peer_is_up(api->net, node);
	return facts;
}

void own_ports_step(struct api *api)
{
	struct outages *o = feature_state(api, outages_feature);
	usec_t now = clock_boottime(), lease = node_lease_length(api->node);
	bool has_lease = node_lease_valid(api->node);
	struct solitude_facts facts;
	struct sampling *s;

	if (o->is_busy || o->is_closed || (now < o->next_sample && has_lease == o->had_lease))
		return;
	o->had_lease = has_lease;
	o->next_sample = now + (!has_lease ? OUTAGE_EVERY : lease > CALM_EVERY ? lease : CALM_EVERY);
	o->is_busy = true;
	facts = find_facts(api, has_lease);
	s = xcalloc(1, sizeof *s);
	*s = (struct sampling){.work.data = s, .api = api, .has_lease = has_lease};
	text_fit(s->listen, sizeof s->listen, api->listen);
	if (solitude_calls_for_reset(&o->solitude, &facts, api->config->reset_port_after, now))
		s->alone_for = now - o->solitude.since;
	CHECK(service_queue_work(api->loop, &s->work, sample_cb, sampled_cb) == 0);
}

/* A node without losses sends nothing. */
bool own_ports_report(struct api *api, struct pack *p)
{
	const struct port_history *h = &((struct outages *)feature_state(api, outages_feature))->history;
	uint32_t losses = 0;

	for (size_t i = 0; i < h->last.n; i++)
		losses |= port_losses_since(&h->first, &h->last.v[i]);
	if (losses == 0)
		return false;
	pack_key(p, "outages");
	pack_map(p);
	pack_key(p, "ports");
	pack_array(p);
	for (size_t i = 0; i < h->last.n; i++) {
		pack_map(p);
		pack_kv_str(p, "name", h->last.v[i].name);
		pack_kv_u64(p, "carrier_losses", port_losses_since(&h->first, &h->last.v[i]));
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
	return true;
}

void own_ports_close(struct api *api)
{
	((struct outages *)feature_state(api, outages_feature))->is_closed = true;
}
