/* SPDX-License-Identifier: Apache-2.0
 * The network of the service loop: clients' connections, and frames that pass through the core's links. */
#include "agent/service_loop.h"

#include <string.h>
#include <unistd.h>

#define FRAME_AGE_MAX (10 * USEC_PER_SEC) /* its sender has given up by then */
#define STALL_MIN     USEC_PER_SEC
#define SOCKETS_MAX   256 /* that the service has not adopted yet */

struct frame {
	node_id_t node;
	usec_t expires;     /* towards the service */
	uint64_t link_life; /* towards the core */
};

/* ---- frames ---- */

static void frame_cb(void *recipient, const void *head, struct message_bin body)
{
	const struct frame *frame = head;
	struct api *api = recipient;

	if (clock_boottime() >= frame->expires || ctl_frame(api->ctl, frame->node, body.p, body.n))
		return;
	FEATURES_WITH (on.frame)
		(*f)->on.frame(api, frame->node, body.p, body.n);
}

/* A response may come in parts, so none is dropped. The service's own requests bound them. */
void service_frame(struct agent *agent, node_id_t from, const uint8_t *p, size_t n)
{
	uint32_t id;
	bool is_answer = message_id(p, n, &id) == 0 && id == PEER_ANSWER;
	const struct frame frame = {from, .expires = is_answer ? USEC_INFINITY : clock_boottime() + FRAME_AGE_MAX};

	if (is_answer || !bridge_is_congested(agent->core.bridge))
		bridge_post(agent->core.bridge, BRIDGE_SERVICE, frame_cb, &frame, sizeof frame,
			    (struct message_bin){p, n});
}

/* After one lost frame, the others that are under way are dropped too: they may be the rest of a response. */
static void send_cb(void *core, const void *head, struct message_bin body)
{
	struct agent *agent = ((struct api *)core)->ctx;
	const struct frame *frame = head;

	if (frame->link_life == agent->link_lives[frame->node] &&
	    net_peer_send(agent->net, frame->node, body.p, body.n) < 0)
		agent->link_lives[frame->node]++;
}

static void relay_cb(void *api, node_id_t to, const void *p, size_t n)
{
	const struct service *s = ((struct api *)api)->ctx;
	const struct frame frame = {to, .link_life = s->status.link_lives[to]};

	bridge_post(s->api.core->bridge, BRIDGE_CORE, send_cb, &frame, sizeof frame, (struct message_bin){p, n});
}

static void link_down_cb(void *api, const void *head, struct message_bin)
{
	node_id_t node = *(const node_id_t *)head;

	ctl_link_down(((struct api *)api)->ctl, node);
	FEATURES_WITH (on.link_down)
		(*f)->on.link_down(api, node);
}

void service_link_down(struct agent *agent, node_id_t node)
{
	agent->link_lives[node]++;
	bridge_post(agent->core.bridge, BRIDGE_SERVICE, link_down_cb, &node, sizeof node, (struct message_bin){0});
}

/* ---- refusals ---- */

void service_refused_cb(void *service, const char *from, const char *what)
{
	char line[REFUSAL_LINE_MAX];

	if (refusals_add(&((struct service *)service)->refusals, from, what, clock_boottime(), line))
		log_warning("%s", line);
}

static void record_refusal(struct api *api, const char *host, const char *why)
{
	FEATURES_WITH (on.refusal)
		(*f)->on.refusal(api, host, why);
}

static void refused_cb(void *api, const char *host, const char *why)
{
	service_refused_cb(((struct api *)api)->ctx, host, why);
	record_refusal(api, host, why);
}

static void core_refused_cb(void *api, const void *host, struct message_bin why)
{
	record_refusal(api, host, (const char *)why.p);
}

void service_refusal(struct agent *agent, const char *host, const char *why)
{
	if (agent->service && !bridge_is_congested(agent->core.bridge))
		bridge_post(agent->core.bridge, BRIDGE_SERVICE, core_refused_cb, host, strlen(host) + 1,
			    (struct message_bin){(const uint8_t *)why, strlen(why) + 1});
}

/* ---- clients ---- */

static void adopt_cb(void *api, const void *fd, struct message_bin first)
{
	struct service *s = ((struct api *)api)->ctx;

	s->n_sockets--;
	net_adopt(s->api.net, *(const int *)fd, first.p, first.n);
}

void service_client(void *agent, int fd, const uint8_t *first, size_t n)
{
	struct service *s = ((struct agent *)agent)->service;

	if (s->n_sockets >= SOCKETS_MAX || s->must_stop) {
		(void)close(fd);
		return;
	}
	s->n_sockets++;
	bridge_post(s->agent->core.bridge, BRIDGE_SERVICE, adopt_cb, &fd, sizeof fd, (struct message_bin){first, n});
}

static void conn_open_cb(void *ctx, struct net_conn *conn, enum net_protocol protocol)
{
	struct api *api = ctx;

	if (protocol == NET_JOIN)
		join_open(api->ctl, conn);
	else
		ctl_open(api->ctl, conn);
}

static bool is_join(const struct net_conn *conn)
{
	return net_conn_protocol(conn) == NET_JOIN;
}

void service_note_time(struct service *s)
{
	usec_t now = clock_boottime();

	if (now - s->active_at >= STALL_MIN)
		s->resumed_at = now;
	s->active_at = now;
}

/* What a client sent during a stall, and then gave up on, could overwrite a later change. */
static bool is_abandoned(struct service *s, const struct net_conn *conn)
{
	service_note_time(s);
	return s->active_at - s->resumed_at < STALL_MIN && net_conn_has_hung_up(conn);
}

static void conn_data_cb(void *ctx, struct net_conn *conn, const uint8_t *p, size_t n)
{
	struct api *api = ctx;

	bridge_catch_up(api->core->bridge);
	if (is_abandoned(api->ctx, conn))
		net_conn_close(conn);
	else if (is_join(conn))
		join_data(conn, p, n);
	else if (certs_admit(api, conn))
		ctl_data(api->ctl, conn, p, n);
	else
		record_refusal(api, net_conn_host(conn), "the certificate is revoked");
}

static void conn_closed_cb(void *ctx, struct net_conn *conn)
{
	struct api *api = ctx;

	if (is_join(conn))
		join_closed(conn);
	else
		ctl_closed(api->ctl, conn);
}

static bool offer(struct api *api, const struct feature_client *client)
{
	bool is_taken = false;

	FEATURES_WITH (on.client)
		is_taken = is_taken || (*f)->on.client(api, client);
	return is_taken;
}

static void snapshot_cb(void *ctx, int fd, const uint8_t *first, size_t n)
{
	(void)offer(ctx, &(struct feature_client){CLIENT_SNAPSHOT, fd, "", {first, n}});
	(void)close(fd);
}

static void fleet_cb(void *ctx, int fd, const uint8_t *first, size_t n)
{
	(void)offer(ctx, &(struct feature_client){CLIENT_FLEET, fd, "", {first, n}});
}

static bool http_cb(void *ctx, int fd, const char *host, const uint8_t *first, size_t n)
{
	return offer(ctx, &(struct feature_client){CLIENT_HTTP, fd, host, {first, n}});
}

static bool join_secret_cb(void *api, const char *id, uint8_t ret[32])
{
	return join_secret(((struct api *)api)->store, id, ret);
}

int service_open_port(struct service *s, struct err *e)
{
	const struct net_callbacks cb = {.ctx = &s->api,
					 .refused = refused_cb,
					 .conn_open = conn_open_cb,
					 .conn_data = conn_data_cb,
					 .conn_closed = conn_closed_cb,
					 .join_secret = join_secret_cb,
					 .snapshot = snapshot_cb,
					 .http = http_cb,
					 .fleet = fleet_cb,
					 .relay = relay_cb,
					 .queue_work = service_queue_work};
	int rc = port_new_net(s->agent, &s->loop, &cb, true, &s->api.net, e);

	return rc < 0 ? rc : net_listen(s->api.net, e);
}

void service_port_step(struct service *s)
{
	usec_t now = clock_boottime();
	char line[REFUSAL_LINE_MAX];

	if (now < s->api.next_recheck)
		return;
	certs_close_revoked(&s->api, now);
	while (refusals_due(&s->refusals, now, line))
		log_warning("%s", line);
}
