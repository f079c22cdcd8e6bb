/* SPDX-License-Identifier: Apache-2.0
 * The hub's end of the connections. A site can request only pieces of the offered update, and what it sends is
 * attributed to the key of its connection. */
#include "features/fleet/hub.h"

#include "base/mask.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#define SILENT_MAX        (3 * CHANNEL_PING_EVERY)
#define UNASKED_BYTES_MAX 4096
#define UNASKED_PER_TICK  256
#define READS_MAX         8

static void deliver(struct hub *h, const struct fleet_reply *reply)
{
	if (reply->id & HUB_OWN_CALL)
		hub_take_own_reply(h, reply);
	else
		web_pipe_put(&h->kedged, &fleet_reply_type, reply);
}

void hub_close(struct connection *c)
{
	if (!c)
		return;
	for (size_t i = 0; i < FLEET_SITE_CALLS_MAX; i++) {
		struct fleet_reply lost = fleet_failure(c->calls[i].id, PROTO_E_UNREACHABLE,
							"the site disconnected; a change may have been applied");

		if (lost.id)
			deliver(c->hub, &lost);
	}
	*c->owner = NULL;
	(void)epoll_ctl(c->hub->epoll, EPOLL_CTL_DEL, c->channel.pipe.fd, NULL); /* kedged may still have the socket */
	channel_close(&c->channel);
	free(c);
}

static bool watch(struct connection *c, int operation)
{
	struct epoll_event event = {c->channel.wants_write ? EPOLLIN | EPOLLOUT : EPOLLIN, {.ptr = c}};

	c->polls_write = c->channel.wants_write;
	return epoll_ctl(c->hub->epoll, operation, c->channel.pipe.fd, &event) == 0;
}

static void flush(struct connection *c)
{
	if (!channel_flush(&c->channel) || (c->polls_write != c->channel.wants_write && !watch(c, EPOLL_CTL_MOD)))
		hub_close(c);
}

void hub_send(struct connection *c, const struct message_type *type, const void *message)
{
	web_pipe_put(&c->channel.pipe, type, message);
	flush(c);
}

static const char *find_key(const struct channel *channel)
{
	const struct site *s = hub_find(CONTAINER_OF(channel, struct connection, channel)->hub, channel->site);

	if (!s || (channel->is_token && clock_wall() >= s->credential.expires))
		return "";
	return channel->is_token ? s->credential.token : s->credential.key;
}

static void move_to(struct connection *c, struct connection **owner)
{
	hub_close(*owner);
	if (c->owner)
		*c->owner = NULL;
	c->owner = owner;
	*owner = c;
}

/* The oldest handshake gives way, so strangers never displace a connected site. */
void hub_accept(struct hub *h)
{
	uint8_t hello[FLEET_HELLO_BYTES_MAX];
	struct connection *c;
	size_t n;
	int fd;

	if (fdpass_recv_any(FLEET_SOCKETS_FD, hello, sizeof hello, &n, &fd) < 0 || fd < 0)
		return;
	c = xcalloc(1, sizeof *c);
	*c = (struct connection){
		.channel = {.find_key = find_key}, .hub = h, .deadline = clock_boottime() + CHANNEL_HANDSHAKE_TIME};
	move_to(c, &h->handshakes[h->accepted++ % HUB_HANDSHAKES_MAX]);
	channel_accept(&c->channel, fd, (struct message_bin){hello, n});
	if (watch(c, EPOLL_CTL_ADD))
		hub_serve(c);
	else
		hub_close(c);
}

/* The key may have been revoked during the handshake. */
static bool admit(struct connection *c)
{
	if (c->site || !c->channel.is_open)
		return true;
	if (strcmp(find_key(&c->channel), c->channel.key) != 0)
		return false;
	if (c->channel.is_token)
		return true;
	c->site = hub_find(c->hub, c->channel.site);
	move_to(c, &c->site->connection);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (c->site->progress[i]) {
			c->site->progress[i]->is_sent = false;
			c->site->progress[i]->allowed = 0;
			c->site->progress[i]->result = (struct fleet_result){0};
		}
	return true;
}

/* Could a cluster that enrols as @s lack the data of an earlier one? After a rebuild, the hub has no report. */
static bool may_lack_data(const struct site *s)
{
	return s->credential.is_replaced ||
	       (s->credential.key[0] && !s->spec.witness_address[0] && (s->report.has_backups || !s->seen_wall));
}

/* The revision makes the token single-use. The connection closes when the new key has been committed. */
static bool enrol(struct connection *c, struct message_bin frame)
{
	const struct site *s = hub_find(c->hub, c->channel.site);
	struct fleet_save save = {.revision = s->revision, .is_enrolment = true};
	struct fleet_credential credential = {.is_replaced = may_lack_data(s)};
	struct fleet_enrol request;
	struct buf state = {0};

	if (c->has_enrolled || !fleet_decode(&fleet_enrol_type, frame, &request) || !fleet_is_key(request.key))
		return false;
	c->has_enrolled = true;
	memcpy(credential.key, request.key, sizeof credential.key);
	memcpy(save.name, c->channel.site, sizeof save.name);
	message_encode(&fleet_credential_type, &credential, &state);
	save.value = fleet_view(&state);
	web_pipe_put(&c->hub->kedged, &fleet_save_type, &save);
	buf_free(&state);
	return true;
}

static void take_reply(struct connection *c, struct fleet_reply reply)
{
	struct buf result = {0};
	size_t i = 0;

	while (i < FLEET_SITE_CALLS_MAX && c->calls[i].id != reply.id)
		i++;
	if (i == FLEET_SITE_CALLS_MAX || reply.id == 0)
		return;
	c->calls[i].id = c->calls[i].deadline = 0;
	c->frames--;
	if (reply.error || fleet_sanitize(reply.result, &result))
		reply.result = fleet_view(&result);
	else
		reply = fleet_failure(reply.id, PROTO_E_INTERNAL, "invalid response from the site");
	deliver(c->hub, &reply);
	buf_free(&result);
}

static void take_read(struct connection *c, struct fleet_read *read)
{
	if (c->reads == READS_MAX) {
		web_pipe_put(&c->channel.pipe, &fleet_piece_type,
			     &(struct fleet_piece){.id = read->id, .problem = FLEET_BUSY_TEXT});
		return;
	}
	c->reads++;
	memcpy(read->site, c->channel.site, sizeof read->site);
	web_pipe_put(&c->hub->kedged, &fleet_read_type, read);
}

/* It may answer an earlier connection; the site then ignores it. */
void hub_pass_piece(struct hub *h, const struct fleet_piece *piece)
{
	const struct site *s = hub_find(h, piece->site);
	struct connection *c = s ? s->connection : NULL;

	if (!c)
		return;
	c->reads -= c->reads > 0;
	c->frames -= c->frames > 0 && piece->data.n > 0;
	hub_send(c, &fleet_piece_type, piece);
}

/* Unknown messages are ignored, because sites and hubs are upgraded independently. */
static bool take_frame(struct connection *c, struct message_bin frame)
{
	struct fleet_report report;
	struct fleet_result result;
	struct fleet_reply reply;
	struct fleet_witness witness;
	struct fleet_ping ping;
	struct fleet_read read;

	c->frames++;
	if (fleet_decode(&fleet_ping_type, frame, &ping)) {
		web_pipe_put(&c->channel.pipe, &fleet_ping_type, &ping);
	} else if (fleet_decode(&fleet_report_type, frame, &report)) {
		mask_text(report.versions, "");
		mask_text(report.role, "");
		mask_text(report.alert, "");
		mask_text(report.risk, "");
		for (size_t i = 0; i < FLEET_MONTHS; i++) {
			mask_text(report.months[i].month, "");
			mask_text(report.months[i].vm, "");
		}
		c->site->report = report;
		c->has_reported = true;
	} else if (fleet_decode(&fleet_result_type, frame, &result) && result.outcome < FLEET_OUTCOMES) {
		mask_text(result.text, "");
		mask_text(result.drift, "");
		mask_text(result.version, "");
		for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
			if (result.uid && c->hub->rollouts[i].uid == result.uid)
				hub_progress(c->site, i)->result = result;
	} else if (fleet_decode(&fleet_reply_type, frame, &reply)) {
		take_reply(c, reply);
	} else if (fleet_decode(&fleet_witness_type, frame, &witness)) {
		hub_pass_witness(c->hub, c->site, &witness);
	} else if (fleet_decode(&fleet_read_type, frame, &read)) {
		take_read(c, &read);
	}
	c->deadline = clock_boottime() + SILENT_MAX;
	if (c->has_reported) {
		c->site->seen = clock_boottime();
		c->site->seen_wall = clock_wall();
	}
	return c->frames <= UNASKED_PER_TICK;
}

static size_t frame_limit(const struct connection *c)
{
	for (size_t i = 0; i < FLEET_SITE_CALLS_MAX; i++)
		if (c->calls[i].id)
			return FLEET_FRAME_BYTES_MAX;
	return UNASKED_BYTES_MAX;
}

void hub_serve(struct connection *c)
{
	bool is_alive = channel_step(&c->channel) && admit(c);
	struct message_bin frame;
	int rc = 0;

	while (is_alive && (rc = web_pipe_next(&c->channel.pipe, frame_limit(c), &frame)) == 0)
		is_alive = c->site ? take_frame(c, frame) : enrol(c, frame);
	if (rc == -EAGAIN)
		flush(c);
	else
		hub_close(c);
}

bool hub_call(struct connection *c, const struct fleet_call *call, size_t slots)
{
	usec_t now = clock_boottime();

	for (size_t i = 0; i < slots; i++)
		if (c->calls[i].deadline < now) {
			c->calls[i].id = call->id;
			c->calls[i].deadline = now + FLEET_CALL_TIME;
			hub_send(c, &fleet_call_type, call);
			return true;
		}
	return false;
}

/* A site that is too old could ignore a parameter, such as that of a dry run. So no call precedes its report. */
void hub_relay(struct hub *h, const struct fleet_call *call)
{
	struct site *s = hub_find(h, call->site);
	struct connection *c = s && site_is_online(s) ? s->connection : NULL;
	struct fleet_reply refusal = fleet_failure(call->id, c ? PROTO_E_TOO_MANY : PROTO_E_UNREACHABLE, "");
	const char *outdated = c ? site_outdated(s) : nullptr;

	if (c && !outdated && hub_call(c, call, FLEET_SITE_CALLS_MAX))
		return;
	(void)snprintf(refusal.text, sizeof refusal.text, "site '%s' %s", call->site,
		       c ? "has too many requests in progress: retry later" : "is offline (kedge fleet status)");
	if (outdated) {
		refusal = fleet_failure(call->id, PROTO_E_CONFLICT, "");
		(void)snprintf(refusal.text, sizeof refusal.text, "site '%s': %s", call->site, outdated);
	}
	if (s && !s->credential.key[0])
		refusal = fleet_failure(call->id, PROTO_E_CONFLICT,
					"the site is not enrolled: run kedge fleet enrol there");
	web_pipe_put(&h->kedged, &fleet_reply_type, &refusal);
}
