/* SPDX-License-Identifier: Apache-2.0
 * Live updates: server-sent events and the WebSocket /v1/watch.
 *
 * One poll of the status and of the newest event ID serves all subscribers, so their number hardly loads kedged. Each
 * subscriber's own credential is checked every second, and fetches its events. A subscriber that sees only some
 * projects polls for itself, and neither uses the shared polls nor lends them its credential. */
#include "features/web/internal.h"
#include "proto/resource/variables.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#define EVENTS_EVERY   (200 * USEC_PER_MS)
#define LIMITED_EVERY  (700 * USEC_PER_MS) /* the events of one limited subscriber */
#define STATUS_EVERY   (900 * USEC_PER_MS)
#define REFRESH_EVERY  (30 * USEC_PER_SEC) /* of a status in which only noise has changed */
#define CHECK_EVERY    USEC_PER_SEC
#define CHECK_VALID    (3 * USEC_PER_SEC) /* then nothing is sent, not even pings: kedged may hang */
#define WATCH_SILENCE  (2 * USEC_PER_SEC)
#define EVENTS_SILENCE (5 * USEC_PER_SEC)
#define EVENTS_PAGE    100
#define FETCHES_MAX    32

struct poll_state {
	bool is_waiting;
	usec_t next;
};

struct status_poll {
	struct poll_state poll;
	struct buf frame, essence; /* empty: none yet */
	uint64_t version;          /* unique among all polls */
	usec_t refresh_at;
};

struct subscriber {
	LIST_ENTRY(subscriber) all;
	struct request *request;
	bool is_watch, is_checking, is_fetching;
	bool has_cursor;
	uint64_t cursor; /* the last event that the client has */
	uint64_t status_version;
	usec_t checked_at, sent_at, retry_at;
	bool is_limited; /* to some projects */
	struct status_poll own;
};

static struct {
	LIST_HEAD(, subscriber) subscribers;
	unsigned n_watchers, n_fetches;
	struct poll_state events;
	struct status_poll status;
	uint64_t newest, versions;
} feed;

static void send_text(struct subscriber *s, const void *p, size_t n)
{
	stream_write(s->request, p, n, false);
	s->sent_at = clock_boottime();
}

/* @given: the parameters of a subscriber's request, or NULL. */
static void pack_events_query(uint64_t after, uint64_t limit, const json_t *given, struct buf *ret)
{
	const json_t *uid = json_object_get(given, "uid");
	const char *project = member_text(given, "project");

	call_params(ARGS(ARG_U64("after", after), ARG_U64("limit", limit),
			 ARG_IF(project[0], ARG_STR("project", project)),
			 ARG_STR("kind", json_string_value(json_object_get(given, "kind"))),
			 ARG_STR("name", json_string_value(json_object_get(given, "name"))),
			 ARG_IF(uid, ARG_U64("uid", (uint64_t)json_integer_value(uid))),
			 ARG_STR("since", json_string_value(json_object_get(given, "since"))),
			 ARG_STR("until", json_string_value(json_object_get(given, "until"))), ARG_BOOL("stale", true)),
		    ret);
}

/* 0 for an empty list. */
static uint64_t last_id(const struct msgpack_object *result)
{
	const struct msgpack_object *events = unpack_key(result, "events");
	uint64_t id = 0;

	(void)unpack_u64(unpack_key(unpack_at(events, unpack_count(events) - 1), "id"), &id);
	return id;
}

/* ---- one subscriber ---- */

/* JSON has no raw line breaks, so no text can end an event early. */
static void send_events(struct subscriber *s, const struct msgpack_object *result)
{
	const struct msgpack_object *events = unpack_key(result, "events");
	struct buf text = {0};

	if (s->is_watch)
		unpack_json_base64(result, &text);
	for (size_t i = 0; !s->is_watch && i < unpack_count(events); i++) {
		uint64_t id = 0;

		(void)unpack_u64(unpack_key(unpack_at(events, i), "id"), &id);
		buf_printf(&text, "id: %llu\ndata: ", (unsigned long long)id);
		unpack_json_base64(unpack_at(events, i), &text);
		buf_printf(&text, "\n\n");
	}
	send_text(s, text.data, text.len);
	buf_free(&text);
}

static void advance(struct request *r);

static void fetched_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct subscriber *s = r->state;
	uint64_t last = last_id(reply->result);

	s->is_fetching = false;
	feed.n_fetches--;
	if (!reply_is_transient(reply) && request_failed(r, reply))
		return;
	if (last > 0 && (s->has_cursor || !s->is_watch))
		send_events(s, reply->result);
	s->has_cursor |= reply->code == 0;
	if (last > 0) {
		s->cursor = last;
		s->own.poll.next = 0;
	} else {
		s->retry_at = clock_boottime() + (s->is_limited ? LIMITED_EVERY : EVENTS_EVERY);
	}
	for (s = LIST_FIRST(&feed.subscribers); s && feed.n_fetches < FETCHES_MAX; s = LIST_NEXT(s, all))
		advance(s->request);
}

/* Without a cursor, an event stream begins with the newest `limit` events, and a watch after them. */
static void fetch(struct subscriber *s)
{
	const json_t *limit = json_object_get(s->request->params, "limit");
	uint64_t first = s->is_watch ? 1 : limit ? (uint64_t)json_integer_value(limit) : EVENTS_PAGE;
	struct buf params = {0};

	s->is_fetching = true;
	feed.n_fetches++;
	pack_events_query(s->cursor, s->has_cursor ? EVENTS_PAGE : first, s->request->params, &params);
	request_invoke(s->request, "events", &params, fetched_cb);
}

static bool is_served(const struct subscriber *s, usec_t now)
{
	return stream_is_open(s->request) && now < s->checked_at + CHECK_VALID;
}

static bool may_fetch(const struct subscriber *s, usec_t now)
{
	return !s->is_fetching && feed.n_fetches < FETCHES_MAX && now >= s->retry_at &&
	       (!s->has_cursor || s->is_limited || s->cursor < feed.newest);
}

static void advance(struct request *r)
{
	struct subscriber *s = r->state;
	const char *ping = s->is_watch ? "{\"ping\":true}" : ":\n\n";
	const struct status_poll *status = s->is_limited ? &s->own : &feed.status;
	usec_t now = clock_boottime();

	if (!is_served(s, now) || stream_is_congested(r))
		return;
	if (may_fetch(s, now))
		fetch(s);
	if (s->is_watch && s->has_cursor && status->frame.len > 0 && s->status_version != status->version) {
		s->status_version = status->version;
		send_text(s, status->frame.data, status->frame.len);
	} else if (now >= s->sent_at + (s->is_watch ? WATCH_SILENCE : EVENTS_SILENCE)) {
		send_text(s, ping, strlen(ping));
	}
}

static void advance_all(void)
{
	for (struct subscriber *s = LIST_FIRST(&feed.subscribers); s; s = LIST_NEXT(s, all))
		advance(s->request);
}

static void status_reset(struct status_poll *status)
{
	link_cancel(status);
	buf_free(&status->frame);
	buf_free(&status->essence);
	*status = (struct status_poll){0};
}

/* @caller is the result of WEB_AUTHORIZE. Roles can change while the stream is open. */
static void note_caller(struct subscriber *s, const struct msgpack_object *caller)
{
	char role[16] = "member";

	(void)unpack_str(unpack_key(caller, "role"), role, sizeof role);
	s->is_limited = strcmp(role, "member") == 0 || json_object_get(s->request->params, "project");
	s->checked_at = clock_boottime();
	if (!s->is_limited && s->own.version)
		status_reset(&s->own);
}

static void checked_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct subscriber *s = r->state;

	s->is_checking = false;
	if (!request_failed(r, reply))
		note_caller(s, reply->result);
}

static void tick(struct request *r, usec_t now)
{
	struct subscriber *s = r->state;

	if (!s->is_checking && now >= s->checked_at + CHECK_EVERY) {
		s->is_checking = true;
		request_authorize(r, checked_cb);
	}
	advance(r);
}

static void end(struct request *r)
{
	struct subscriber *s = r->state;

	LIST_REMOVE(s, all);
	feed.n_fetches -= s->is_fetching;
	feed.n_watchers -= s->is_watch;
	if (feed.n_watchers == 0)
		status_reset(&feed.status);
	status_reset(&s->own);
	free(s);
}

static void subscribe_cb(void *ctx, const struct link_reply *reply)
{
	static const struct request_ops ops = {.drained = advance, .tick = tick, .end = end};
	struct request *r = ctx;
	struct subscriber *s;

	if (request_failed(r, reply))
		return;
	s = xcalloc(1, sizeof *s);
	s->request = r;
	s->is_watch = r->route->type == ROUTE_WATCH;
	note_caller(s, reply->result);
	s->sent_at = s->checked_at;
	if (!input_number(r->headers.last_event_id, &s->cursor))
		s->cursor = (uint64_t)json_integer_value(json_object_get(r->params, "after"));
	s->has_cursor = s->cursor > 0;
	LIST_INSERT_HEAD(&feed.subscribers, s, all);
	feed.n_watchers += s->is_watch;
	r->state = s;
	r->ops = &ops;
	if (!s->is_watch)
		stream_begin_events(r);
	advance(r);
	feed_step(s->checked_at);
}

void feed_start(struct request *r)
{
	const json_t *limit = json_object_get(r->params, "limit");
	uint64_t id;

	if (r->headers.last_event_id[0] && !input_number(r->headers.last_event_id, &id))
		request_fail(r, 400, PROTO_E_INVALID, "Last-Event-ID must be the id of an event");
	else if (limit && json_integer_value(limit) == 0)
		request_fail(r, 400, PROTO_E_INVALID, "limit must be at least 1");
	else
		request_authorize(r, subscribe_cb);
}

/* ---- the shared polls ---- */

/* The number of low bits to ignore in values that change all the time; -1 for other values. */
static int noise_bits(const struct msgpack_object *key)
{
	static const struct {
		const char *key;
		int bits;
	} noisy[] = {
		{"silent_us", 64}, {"applied", 64}, {"hash", 64}, {"disk_free_bytes", 30}, {"disk_room_bytes", 30}};
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(key, name, sizeof name);
	for (size_t i = 0; i < ARRAY_LEN(noisy); i++)
		if (strcmp(noisy[i].key, name) == 0)
			return noisy[i].bits;
	return -1;
}

static void append_essence(const struct msgpack_object *map, struct buf *ret)
{
	const struct msgpack_object *nodes = unpack_key(map, "nodes"), *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		int bits = noise_bits(key);
		uint64_t number;

		if (bits < 0 && value != nodes)
			unpack_copy(value, ret);
		else if (bits >= 0 && bits < 64 && unpack_u64(value, &number))
			buf_printf(ret, "%llu,", (unsigned long long)(number >> bits));
	}
	for (size_t i = 0; i < unpack_count(nodes); i++)
		append_essence(unpack_at(nodes, i), ret);
}

/* Viewers share the poll, whose credential may be an operator's. */
static void add_status_json(const struct msgpack_object *status, struct buf *ret)
{
	struct buf hidden = {0};
	struct unpack u;

	variables_pack_hidden(status, &(struct pack){.out = &hidden});
	CHECK(unpack_open(&u, hidden.data, hidden.len) == 0);
	unpack_json_base64(u.root, ret);
	unpack_free(&u);
	buf_free(&hidden);
}

static void status_cb(void *ctx, const struct link_reply *reply)
{
	struct status_poll *status = ctx;
	usec_t now = clock_boottime();
	struct buf essence = {0};

	status->poll.is_waiting = false;
	if (reply->code)
		return;
	append_essence(reply->result, &essence);
	if (now >= status->refresh_at || essence.len != status->essence.len ||
	    (essence.len > 0 && memcmp(essence.data, status->essence.data, essence.len) != 0)) {
		status->version = ++feed.versions;
		status->refresh_at = now + REFRESH_EVERY;
	}
	buf_free(&status->essence);
	status->essence = essence;
	status->frame.len = 0;
	buf_printf(&status->frame, "{\"status\":");
	add_status_json(reply->result, &status->frame);
	buf_printf(&status->frame, "}");
	advance_all();
}

static void newest_cb(void *ctx, const struct link_reply *reply)
{
	uint64_t newest = last_id(reply->result);

	(void)ctx;
	feed.events.is_waiting = false;
	if (newest <= feed.newest)
		return;
	feed.newest = newest;
	feed.status.poll.next = 0;
	advance_all();
}

/* The credential that was accepted last. */
static const struct credential *borrow_credential(usec_t now)
{
	const struct subscriber *best = NULL;

	for (const struct subscriber *s = LIST_FIRST(&feed.subscribers); s; s = LIST_NEXT(s, all))
		if (is_served(s, now) && !s->is_limited && (!best || s->checked_at > best->checked_at))
			best = s;
	return best ? &best->request->credential : NULL;
}

static bool is_due(struct poll_state *poll, usec_t now, usec_t every)
{
	if (poll->is_waiting || now < poll->next)
		return false;
	*poll = (struct poll_state){true, now + every};
	return true;
}

static void poll_status(struct status_poll *status, const struct credential *who, usec_t now)
{
	static uint8_t empty_map[] = {0x80};
	const struct buf params = {.data = empty_map, .len = sizeof empty_map};

	if (is_due(&status->poll, now, STATUS_EVERY))
		link_call(who, &(struct call){WEB_INVOKE, "status", .params = &params}, status_cb, status);
}

void feed_step(usec_t now)
{
	const struct credential *who = borrow_credential(now);
	struct buf params = {0};

	if (who && is_due(&feed.events, now, EVENTS_EVERY)) {
		pack_events_query(0, 1, NULL, &params);
		link_call(who, &(struct call){WEB_INVOKE, "events", .params = &params}, newest_cb, &feed.events);
		buf_free(&params);
	}
	if (who && feed.n_watchers > 0)
		poll_status(&feed.status, who, now);
	else if (feed.status.version) /* it would be outdated when it is next needed */
		status_reset(&feed.status);
	for (struct subscriber *s = LIST_FIRST(&feed.subscribers); s; s = LIST_NEXT(s, all))
		if (s->is_watch && s->is_limited && is_served(s, now))
			poll_status(&s->own, &s->request->credential, now);
}
