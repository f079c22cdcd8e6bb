/* SPDX-License-Identifier: Apache-2.0
 * What the service loop learns of the core besides the store and the node. */
#include "agent/service_loop.h"
#include "agent/storage.h"

#include <string.h>

void service_describe_cb(void *service, struct buf *status)
{
	const struct agent *agent = ((struct service *)service)->agent;
	struct core_status core = {.vitals = agent->api.vitals,
				   .is_founding = agent->founding != FOUNDING_OVER,
				   .out_problem = out_problem(agent),
				   .level_rises_at = level_rises_at(agent)};

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		core.slow[node] = slow_link(agent, node);
	memcpy(core.link_lives, agent->link_lives, sizeof core.link_lives);
	buf_append(status, &core, sizeof core);
	net_get_links(agent->net, status);
}

void service_adopt_cb(void *service, const struct buf *status)
{
	struct service *s = service;

	memcpy(&s->status, status->data, sizeof s->status);
	s->api.vitals = s->status.vitals;
	net_set_links(s->api.net, status->data + sizeof s->status, status->len - sizeof s->status);
}

/* ---- events ---- */

static void event_cb(void *api, const void *event, struct message_bin)
{
	FEATURES_WITH (on.event)
		(*f)->on.event(api, event);
}

void service_event(struct agent *agent, const struct feature_event *event)
{
	if (agent->service && !bridge_is_congested(agent->core.bridge))
		bridge_post(agent->core.bridge, BRIDGE_SERVICE, event_cb, event, sizeof *event,
			    (struct message_bin){0});
}

/* ---- the CA ---- */

static void copy_buf(struct buf *to, const struct buf *from)
{
	if (to->len > 0)
		explicit_bzero(to->data, to->len);
	to->len = 0;
	buf_append(to, from->data, from->len);
}

static void copy_ca_cb(void *core, void *copy)
{
	const struct pki_ca *from = ((struct api *)core)->ca;
	struct pki_ca *to = copy;

	copy_buf(&to->cert, &from->cert);
	copy_buf(&to->cross, &from->cross);
	copy_buf(&to->key, &from->key);
	memcpy(to->fingerprint, from->fingerprint, sizeof to->fingerprint);
	memcpy(to->id, from->id, sizeof to->id);
}

static void ca_changed_cb(void *api, const void *, struct message_bin)
{
	struct service *s = ((struct api *)api)->ctx;
	char old[sizeof s->ca.id];

	memcpy(old, s->ca.id, sizeof old);
	core_call(s->api.core, copy_ca_cb, &s->ca);
	if (strcmp(old, s->ca.id) != 0)
		certs_abort_requests(s->api.ctl);
	s->api.next_recheck = 0;
}

void service_ca_changed(struct agent *agent)
{
	if (agent->service)
		bridge_post(agent->core.bridge, BRIDGE_SERVICE, ca_changed_cb, NULL, 0, (struct message_bin){0});
}

/* ---- the callbacks of struct api ---- */

struct peer_query {
	struct service *service;
	node_id_t node;
	bool was_heard;
};

static void query_peer_cb(void *, void *arg)
{
	struct peer_query *q = arg;
	const char *problem = self_peer_problem(q->service->agent, q->node);

	text_fit(q->service->peer_problem, sizeof q->service->peer_problem, problem ? problem : "");
	q->was_heard = self_has_heard(q->service->agent, q->node);
}

static const char *peer_problem_cb(void *ctx, node_id_t node)
{
	struct service *s = ctx;

	core_call(s->api.core, query_peer_cb, &(struct peer_query){s, node, false});
	return s->peer_problem[0] ? s->peer_problem : NULL;
}

static bool was_heard_cb(void *ctx, node_id_t node)
{
	struct peer_query q = {ctx, node, false};

	core_call(q.service->api.core, query_peer_cb, &q);
	return q.was_heard;
}

static const char *out_problem_cb(void *ctx)
{
	return ((struct service *)ctx)->status.out_problem;
}

static usec_t slow_link_cb(void *ctx, node_id_t node)
{
	return ((struct service *)ctx)->status.slow[node];
}

static usec_t level_rises_at_cb(void *ctx)
{
	return ((struct service *)ctx)->status.level_rises_at;
}

static bool is_founding_cb(void *ctx)
{
	return ((struct service *)ctx)->status.is_founding;
}

static int can_convert_cb(void *ctx, struct err *e)
{
	return agent_storage_can_convert(((struct service *)ctx)->agent, e);
}

static void again_cb(void *, void *agent)
{
	agent_again(agent);
}

static void restart_cb(void *ctx)
{
	struct service *s = ctx;

	core_call(s->api.core, again_cb, s->agent);
}

void service_open_api(struct service *s)
{
	struct api *core = &s->agent->api;
	const struct bridge_state *copy = bridge_copy(core->core->bridge);

	copy_ca_cb(core, &s->ca);
	s->api = (struct api){.side = BRIDGE_SERVICE,
			      .core = core->core,
			      .loop = &s->loop,
			      .self = core->self,
			      .name = core->name,
			      .listen = core->listen,
			      .cluster = core->cluster,
			      .timing = node_timing(copy->node),
			      .way_back = core->way_back,
			      .ca_fingerprint = s->ca.fingerprint,
			      .ca_cert = &s->ca.cert,
			      .ca_key = &s->ca.key,
			      .ca = &s->ca,
			      .config = core->config,
			      .dir = core->dir,
			      .number = core->number,
			      .store = copy->store,
			      .consensus = copy->consensus,
			      .node = copy->node,
			      .ctx = s,
			      .refused = service_refused_cb,
			      .out_problem = out_problem_cb,
			      .peer_problem = peer_problem_cb,
			      .was_heard = was_heard_cb,
			      .slow_link = slow_link_cb,
			      .level_rises_at = level_rises_at_cb,
			      .is_founding = is_founding_cb,
			      .can_convert = can_convert_cb,
			      .restart = restart_cb};
	s->api.ctl = ctl_new(&s->api);
}
