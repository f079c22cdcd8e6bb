/* SPDX-License-Identifier: Apache-2.0
 * The node that decides to send a message also renders it. A relay gets the finished request, runs its own kedge-worker
 * with its own proxy settings, and returns the outcome. A lost outcome counts as a failure, so the message may arrive
 * twice, as after any timeout. */
#include "features/notification/api/relay.h"

#include "base/cluster_name.h"
#include "features/notification/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OUTCOME_WAIT (120 * USEC_PER_SEC) /* longer than a worker tries */
#define RELAYED_MAX  (4 * NOTIFICATIONS_MAX)
#define ERROR_BYTES  256

struct sending {
	struct sending *next;
	struct api *api;
	struct delivery *delivery; /* NULL: @peer has it */
	node_id_t peer;            /* the relay; or, without @done, the node that has asked */
	uint64_t id;
	usec_t deadline;
	void (*done)(void *ctx, const char *error);
	void *ctx;
};

struct peer_notice {
	uint64_t id;
	struct delivery_parcel parcel;
};

struct peer_notice_outcome {
	uint64_t id;
	bool has_failed;
	char error[ERROR_BYTES];
};

#define F(kind, field) MESSAGE_FIELD(struct peer_notice, kind, field)
static const struct message_field notice_fields[] = {F(U64, id), F(BOOL, parcel.is_mail), F(BIN, parcel.spec),
						     F(BIN, parcel.body)};
static const struct message_type notice_type = {PEER_NOTICE, "peer_notice", sizeof(struct peer_notice),
						ARRAY_LEN(notice_fields), notice_fields};
#undef F
#define F(kind, field) MESSAGE_FIELD(struct peer_notice_outcome, kind, field)
static const struct message_field outcome_fields[] = {F(U64, id), F(BOOL, has_failed), F(STR, error)};
static const struct message_type outcome_type = {PEER_NOTICE_OUTCOME, "peer_notice_outcome",
						 sizeof(struct peer_notice_outcome), ARRAY_LEN(outcome_fields),
						 outcome_fields};

static bool post(struct api *api, node_id_t to, const struct message_type *type, const void *message)
{
	struct buf frame = {0};
	int rc;

	message_encode(type, message, &frame);
	rc = net_peer_send(api->net, to, frame.data, frame.len);
	explicit_bzero(frame.data, frame.len);
	buf_free(&frame);
	return rc == 0;
}

static struct sending *add(struct api *api, struct sending initial)
{
	struct relays *all = &notification_state(api)->relays;
	struct sending *s = xcalloc(1, sizeof *s);

	*s = initial;
	s->api = api;
	s->next = all->sendings;
	all->sendings = s;
	return s;
}

static void tell_outcome(struct api *api, node_id_t to, uint64_t id, const char *error)
{
	struct peer_notice_outcome outcome = {.id = id, .has_failed = error != NULL};

	if (error)
		(void)snprintf(outcome.error, sizeof outcome.error, "through node %.64s: %.170s", api->name, error);
	(void)post(api, to, &outcome_type, &outcome);
}

static void finish(void *sending, const char *error)
{
	struct sending *s = sending, **at = &notification_state(s->api)->relays.sendings;

	while (*at != s)
		at = &(*at)->next;
	*at = s->next;
	if (s->done)
		s->done(s->ctx, error);
	else if (!notification_state(s->api)->relays.is_closed)
		tell_outcome(s->api, s->peer, s->id, error);
	free(s);
}

/* ---- the sender ---- */

static bool is_relay(struct api *api, node_id_t node)
{
	struct store_node row;

	return node != api->self && net_peer_is_up(api->net, node) && store_node(api->store, node, &row) &&
	       !store_node_is_witness(&row);
}

node_id_t relay_next(struct api *api, node_id_t via, unsigned *ret_ways)
{
	node_id_t next = 0;

	*ret_ways = 1;
	for (node_id_t node = NODES_MAX; node >= 1; node--) {
		if (!is_relay(api, node))
			continue;
		++*ret_ways;
		next = node > via ? node : next;
	}
	return next;
}

/* False: it must be sent from here, which also reports a mistake in the request. */
static bool hand_over(struct sending *s, const struct delivery_request *request)
{
	struct peer_notice notice = {.id = s->id};
	struct buf spec = {0}, body = {0};
	struct err e = {0};
	bool is_sent;

	notice.parcel = delivery_pack(request, &spec, &body, &e);
	is_sent = e.code == 0 && post(s->api, s->peer, &notice_type, &notice);
	explicit_bzero(spec.data, spec.len);
	buf_free(&spec);
	buf_free(&body);
	return is_sent;
}

/* The management address fails over, but not without a quorum. Its kind belongs to a later feature. */
static void find_web(struct api *api, bool has_quorum, char *ret, size_t size)
{
	char host[NAME_BYTES_MAX] = "";
	struct store_node self = {0};
	struct buf spec = {0};
	uint64_t port = 7443;
	struct unpack u;

	if (has_quorum)
		(void)store_resource_part(api->store, "management-address", "default", RESOURCE_SPEC, &spec);
	if (!unpack_str(unpack_key(kind_open(&u, &spec), "dns-name"), host, sizeof host) || !host[0])
		(void)unpack_str(unpack_key(u.root, "address"), host, sizeof host);
	(void)unpack_u64(unpack_key(u.root, "port"), &port);
	(void)store_node(api->store, api->self, &self);
	if (host[0])
		(void)snprintf(ret, size, "https://%s:%u/", host, (unsigned)port);
	else
		(void)snprintf(ret, size, "https://%s/", self.address);
	unpack_free(&u);
	buf_free(&spec);
}

struct sending *relay_send(struct api *api, node_id_t via, const struct notification_spec *to, struct notice notice,
			   void (*done)(void *ctx, const char *error), void *ctx)
{
	char *secret = xcalloc(2, FIELD_LINES_BYTES_MAX + 1), *token = secret + FIELD_LINES_BYTES_MAX + 1;
	struct sending *s = add(api, (struct sending){.peer = via,
						      .id = random_u64(),
						      .deadline = clock_boottime() + OUTCOME_WAIT,
						      .done = done,
						      .ctx = ctx});
	const struct delivery_request request = {
		api->loop, jobs_settings(api->jobs), to, secret, token, &notice, finish, s};
	struct store_cluster cluster;
	char web[ADDRESS_BYTES_MAX + NAME_BYTES_MAX], name[NAME_BYTES_MAX];

	find_web(api, !notice.is_of_quorum, web, sizeof web);
	notice.web = to->link[0] ? to->link : web;
	store_cluster(api->store, &cluster);
	cluster_name_outside(cluster.name, cluster.cluster, name);
	notice.cluster = name;
	notice.cluster_id = cluster.cluster;
	notice.node = api->name;
	notice.time = clock_cluster();
	kind_load_secret(api, secret_kind.name, to->secret, "value", secret, FIELD_LINES_BYTES_MAX + 1);
	kind_load_secret(api, secret_kind.name, to->oauth2.refresh_token, "value", token, FIELD_LINES_BYTES_MAX + 1);
	if (!via || !is_relay(api, via) || !hand_over(s, &request))
		s->delivery = delivery_start(&request);
	free(secret);
	return s;
}

void relay_cancel(struct sending *s)
{
	if (!s)
		return;
	delivery_cancel(s->delivery);
	s->deadline = 0;
}

static void take_outcome(struct api *api, node_id_t from, const struct peer_notice_outcome *outcome)
{
	struct sending *s = notification_state(api)->relays.sendings;

	while (s && (s->delivery || s->peer != from || s->id != outcome->id))
		s = s->next;
	if (s)
		finish(s, outcome->has_failed ? outcome->error : NULL);
}

void relay_step(struct api *api)
{
	for (struct sending *s = notification_state(api)->relays.sendings, *next; s; s = next) {
		next = s->next;
		if (!s->delivery && (clock_boottime() >= s->deadline || !net_peer_is_up(api->net, s->peer)))
			finish(s, "the node that was to deliver it has not responded");
	}
}

void relay_close(struct api *api)
{
	notification_state(api)->relays.is_closed = true;
	for (struct sending *s = notification_state(api)->relays.sendings; s; s = s->next)
		relay_cancel(s);
	relay_step(api);
}

/* ---- the relay ---- */

static void take_notice(struct api *api, node_id_t from, const struct peer_notice *notice)
{
	const struct relays *all = &notification_state(api)->relays;
	size_t count = 0;
	struct sending *s;

	for (s = all->sendings; s; s = s->next)
		count += !s->done;
	if (all->is_closed || count >= RELAYED_MAX) {
		tell_outcome(api, from, notice->id, "it takes no further messages");
		return;
	}
	s = add(api, (struct sending){.peer = from, .id = notice->id});
	s->delivery = delivery_start_parcel(
		&(struct delivery_request){api->loop, jobs_settings(api->jobs), .done = finish, .ctx = s},
		notice->parcel);
}

void relay_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_notice_outcome outcome;
	struct peer_notice notice;
	uint32_t id;

	if (message_id(p, n, &id) < 0)
		return;
	if (id == PEER_NOTICE && message_decode(&notice_type, p, n, &notice, NULL) == 0)
		take_notice(api, from, &notice);
	else if (id == PEER_NOTICE_OUTCOME && message_decode(&outcome_type, p, n, &outcome, NULL) == 0)
		take_outcome(api, from, &outcome);
}
