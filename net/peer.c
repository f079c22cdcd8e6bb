/* SPDX-License-Identifier: Apache-2.0
 * Links between nodes: of a pair the lower id dials, again and again; frames go FIFO; a silent link is closed.
 *
 * The first frame each way is a greeting: which process is there, or why it wants no link, and what it says of itself.
 * So a process that was started anew takes the place of the one before at once, and a copy of a node's folder on
 * another machine does not take the node's. Whoever dialled may refuse after the other one's welcome. */
#include "base/backoff.h"
#include "net/internal.h"
#include "proto/proto.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FRAME_HEAD     4
#define GREETING_BYTES 17 /* enum net_refusal, the number of the process, how long it has run; the agent's follow */
#define SPIKE_MIN      (100 * USEC_PER_MS) /* with a deviation as large, the mean is that of one packet in an outage */

struct net_peer *peer_find(const struct net *net, node_id_t node)
{
	for (struct net_peer *p = net->peers; p; p = p->next)
		if (p->node == node)
			return p;
	return NULL;
}

static struct net_peer *peer_new(struct net *net, node_id_t node)
{
	struct net_peer *p = xcalloc(1, sizeof *p);

	*p = (struct net_peer){
		.net = net, .next = net->peers, .node = node, .backoff = REDIAL_MIN, .alone_since = clock_boottime()};
	net->peers = p;
	return p;
}

static void detach(struct session *s, const char *why)
{
	s->peer = NULL;
	session_close(s, -ESHUTDOWN, "%s", why);
}

void peer_free(struct net_peer *peer)
{
	if (peer->active)
		detach(peer->active, "the connection is no longer needed");
	if (peer->dialling)
		detach(peer->dialling, "the connection is no longer needed");
	net_name_clear(&peer->names[0]);
	net_name_clear(&peer->names[1]);
	free(peer);
}

int net_peer_add(struct net *net, node_id_t node, const char *address, struct err *e)
{
	struct net_peer *p = peer_find(net, node);
	int rc = net_address_is_name(address) ? 0 : net_address_check(address, e);

	if (rc < 0)
		return rc;
	CHECK(node != net->config.self && strlen(address) < sizeof p->address);
	if (!p)
		p = peer_new(net, node);
	else if (strcmp(p->address, address) == 0)
		return 0;
	else if (p->dialling)
		session_close(p->dialling, -ESHUTDOWN, "the address changed");
	memcpy(p->address, address, strlen(address) + 1);
	p->backoff = REDIAL_MIN;
	p->next_dial = 0;
	return 0;
}

void net_peer_hint(struct net *net, node_id_t node, const char *address)
{
	struct net_peer *p = peer_find(net, node);

	if (p && p->active && strcmp(p->other, address) == 0)
		p->tries_other = true;
	if (!p || strcmp(p->other, address) == 0 ||
	    (!net_address_is_name(address) && net_address_check(address, NULL) < 0))
		return;
	(void)snprintf(p->other, sizeof p->other, "%s", address);
	p->tries_other = true;
	p->next_dial = 0;
}

void net_peer_remove(struct net *net, node_id_t node)
{
	struct net_peer **at = &net->peers;

	while (*at && (*at)->node != node)
		at = &(*at)->next;
	if (*at) {
		struct net_peer *p = *at;

		*at = p->next;
		peer_free(p);
	}
}

const struct net_identity *net_peer_identity(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	return p && p->active ? &p->active->identity : NULL;
}

bool net_peer_is_witness(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	return p && p->is_witness;
}

bool net_greeter_is_witness(const struct net *net)
{
	return net->greeter_is_witness;
}

static bool may_be_quiet(const struct session *s)
{
	return (s->net->is_witness || s->identity.role == NET_ROLE_WITNESS) && s->net->silent_max > KEEPALIVE_QUIET;
}

/* Silence that was allowed does not count against a shorter limit. */
void net_set_silent_max(struct net *net, usec_t silent_max)
{
	for (struct net_peer *p = net->peers; p && silent_max < net->silent_max; p = p->next)
		if (p->active && may_be_quiet(p->active))
			p->active->received_at = clock_boottime();
	net->silent_max = silent_max;
}

void net_set_quiet(struct net *net, bool is_quiet)
{
	net->is_quiet = is_quiet;
}

usec_t net_peer_round_trip(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);
	struct tcp_info info = {0};
	socklen_t n = sizeof info;
	int fd;

	if (net->cb.relay)
		return net->links[node].round_trip;
	if (!p || !p->active || p->active->state != SESSION_OPEN || uv_fileno(&p->active->handle, &fd) < 0 ||
	    getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) < 0)
		return 0;
	return info.tcpi_rtt >= SPIKE_MIN && info.tcpi_rttvar >= info.tcpi_rtt / 4 * 3 ? 0 : info.tcpi_rtt;
}

static void put_head(uint8_t head[FRAME_HEAD], size_t n)
{
	for (int i = 0; i < FRAME_HEAD; i++)
		head[i] = (uint8_t)(n >> 8 * (FRAME_HEAD - 1 - i));
}

int net_peer_send(struct net *net, node_id_t node, const void *p, size_t n)
{
	struct net_peer *peer = peer_find(net, node);
	struct buf frame = {0};
	uint8_t *at;
	int rc;

	if (n > FRAME_BYTES_MAX)
		return -EMSGSIZE;
	if (net->cb.relay)
		return front_send(net, node, p, n);
	if (!peer || !peer->active || (peer->is_witness && !peer_frame_suits_witness(p, n, false)))
		return -ENOTCONN;
	at = buf_reserve(&frame, FRAME_HEAD + n); /* one record for head and body */
	put_head(at, n);
	if (n > 0)
		memcpy(at + FRAME_HEAD, p, n);
	rc = session_send(peer->active, at, FRAME_HEAD + n, PEER_QUEUE_BYTES_MAX);
	buf_free(&frame);
	net->counters.frames_out += rc == 0;
	net->counters.dropped_full += rc == -EAGAIN;
	return rc;
}

void net_peer_drop(struct net *net, node_id_t node, const char *reason)
{
	struct net_peer *peer = peer_find(net, node);

	if (peer && peer->active) {
		net->counters.closed_malformed++;
		session_close(peer->active, -EBADMSG, "%s", reason);
	}
}

static void put_u64(uint8_t *p, uint64_t v)
{
	for (int i = 0; i < 8; i++)
		p[i] = (uint8_t)(v >> 8 * i);
}

static uint64_t get_u64(const uint8_t *p)
{
	uint64_t v = 0;

	for (int i = 0; i < 8; i++)
		v |= (uint64_t)p[i] << 8 * i;
	return v;
}

static void greet(struct session *s, enum net_refusal refusal)
{
	uint8_t head[FRAME_HEAD + GREETING_BYTES] = {0};
	struct buf frame = {0};

	head[FRAME_HEAD] = (uint8_t)refusal;
	put_u64(head + FRAME_HEAD + 1, s->net->instance);
	put_u64(head + FRAME_HEAD + 9, clock_boottime() - s->net->since);
	buf_append(&frame, head, sizeof head);
	if (s->net->cb.peer_hello)
		s->net->cb.peer_hello(s->net->cb.ctx, s->identity.node, &frame);
	put_head(frame.data, frame.len - FRAME_HEAD);
	(void)session_send(s, frame.data, frame.len, PEER_QUEUE_BYTES_MAX);
	buf_free(&frame);
}

/* Who has run for longer stays, as long as it lives: a second process with its certificate is a copy of its folder. */
static bool has_twin(const struct session *s, const struct session *there)
{
	return s->identity.number == there->identity.number && s->instance != there->instance &&
	       s->runs_since > there->runs_since &&
	       clock_boottime() < there->received_at + (may_be_quiet(there) ? KEEPALIVE_QUIET + KEEPALIVE : ALIVE_MAX);
}

/* Both ends may dial at the same moment. Then both keep the link of the lower id. */
static bool is_of_lower(const struct session *s)
{
	return s->is_client == (s->net->config.self < s->identity.node);
}

static bool is_needless(const struct session *s, const struct session *there)
{
	return s->instance == there->instance && !is_of_lower(s) && is_of_lower(there) &&
	       clock_boottime() < there->received_at + ALIVE_MAX;
}

/* Frames are few and small, so a lost one is often repeated only by the timer. Doubling that timer would turn the loss
 * of a few packets into the loss of a lease. */
static void retransmit_linearly(const struct session *s)
{
	const int on = 1;
	int fd;

	if (uv_fileno(&s->handle, &fd) == 0)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &on, sizeof on);
}

/* The older link is closed before a byte of the newer is read: FIFO per peer. */
static void adopt(struct session *s, struct net_peer *p)
{
	struct net *net = s->net;

	if (p->dialling == s)
		p->dialling = NULL;
	if (p->active) {
		struct session *old = p->active;

		p->active = NULL;
		detach(old, "replaced by a newer link");
		net->cb.peer_down(net->cb.ctx, p->node, "replaced by a newer link");
	}
	s->greeted = true;
	s->peer = p;
	p->problem[0] = '\0';
	p->active = s;
	p->level = s->tls.level;
	p->is_witness = s->identity.role == NET_ROLE_WITNESS;
	retransmit_linearly(s);
	net->cb.peer_up(net->cb.ctx, p->node);
}

static void refuse(struct session *s, enum net_refusal why)
{
	static const char *const words[NET_REFUSALS] = {
		[NET_REFUSED_REMOVED] = "the peer was removed from the cluster",
		[NET_REFUSED_OUTDATED] = "the peer's release does not support the cluster feature level",
		[NET_REFUSED_TWIN] = "another process is connected with the same certificate",
		[NET_REFUSED_BACK] = "the peer was restored to an earlier state"};

	if (s->is_outdated && s->tls.level < CLUSTER_LEVEL_LOWEST)
		session_refused(s, "the peer's release is too old; install " RELEASE_LOWEST " or newer there");
	else if (why != NET_OUTDATED_UNTOLD && words[why])
		session_refused(s, words[why]);
	if (why != NET_OUTDATED_UNTOLD)
		greet(s, why);
	session_drain(s);
}

/* Whoever dialled greets first, so that the other one has decided when it answers. */
void peer_session_open(struct session *s)
{
	struct net *net = s->net;
	struct net_peer *p = s->peer ? s->peer : peer_find(net, s->identity.node);
	enum net_refusal why = net->cb.peer_refusal(net->cb.ctx, s->identity.number, s->tls.level);

	s->is_outdated = why == NET_REFUSED_OUTDATED || why == NET_OUTDATED_UNTOLD;
	if (!p && s->is_outdated) /* a node that has just joined knows no member yet */
		p = peer_new(net, s->identity.node);
	if (p)
		p->level = s->tls.level;
	if (p && s->is_outdated)
		p->problem[0] = '\0'; /* it is reachable */
	if (why)
		refuse(s, why);
	else if (s->is_client)
		greet(s, NET_WELCOME);
}

static void judged(struct session *s, enum net_refusal why)
{
	struct net *net = s->net;
	struct net_peer *peer = s->peer ? s->peer : peer_find(net, s->identity.node);

	if (why == NET_WELCOME && peer && peer->active && has_twin(s, peer->active))
		why = NET_REFUSED_TWIN;
	if (why != NET_WELCOME) {
		refuse(s, why);
		return;
	}
	if (peer && peer->active && is_needless(s, peer->active)) {
		session_close(s, -EALREADY, "already connected");
		return;
	}
	if (!s->is_client)
		greet(s, NET_WELCOME);
	adopt(s, peer ? peer : peer_new(net, s->identity.node));
}

static void refused(struct session *s, const uint8_t *p, size_t n)
{
	struct net *net = s->net;

	net->greeter_is_witness = s->identity.role == NET_ROLE_WITNESS;
	/* A witness has no state by which it could tell that this node was removed or is outdated. */
	if (p[0] < NET_REFUSALS && (!net->greeter_is_witness || p[0] >= NET_REFUSED_TWIN))
		net->cb.peer_refused(net->cb.ctx, s->identity.node, (enum net_refusal)p[0], p + GREETING_BYTES,
				     n - GREETING_BYTES);
	s->refused = true;
	session_close(s, -EACCES, "the peer rejected this node");
}

/* A quarantined member is readmitted through the verdicts on its own greetings, and the others need its verdict on
 * theirs. A witness cannot dial, so it uses half of the connections that it accepts for each (L47). */
static bool ask_instead(struct session *s)
{
	if (!s->net->is_witness || !s->net->config.eager || s->asks || (random_u64() & 1))
		return false;
	s->asks = true;
	greet(s, NET_WELCOME);
	return true;
}

static void greeted(struct session *s, const uint8_t *p, size_t n)
{
	struct net *net = s->net;
	const struct net_peer *peer = s->peer ? s->peer : peer_find(net, s->identity.node);
	enum net_refusal why = NET_WELCOME;

	if (n < GREETING_BYTES) {
		session_close(s, -EBADMSG, "the greeting is too short");
		return;
	}
	if (p[0] != NET_WELCOME) {
		refused(s, p, n);
		return;
	}
	if (ask_instead(s))
		return;
	net->greeter_is_witness = s->identity.role == NET_ROLE_WITNESS;
	s->instance = get_u64(p + 1);
	s->runs_since = (int64_t)(clock_boottime() - get_u64(p + 9));
	if (peer && peer->active && has_twin(s, peer->active))
		why = NET_REFUSED_TWIN;
	else if (net->cb.peer_judge)
		why = net->cb.peer_judge(net->cb.ctx, s->identity.node, s->instance, p + GREETING_BYTES,
					 n - GREETING_BYTES);
	s->waits = why == NET_LATER;
	if (!s->waits)
		judged(s, why);
}

/* No message of the agent begins with such a byte. */
static bool is_refusal(const uint8_t *p, size_t n)
{
	return n >= GREETING_BYTES && p[0] > NET_WELCOME && p[0] < NET_REFUSALS;
}

/* A peer that knows this node no more opens the link and closes it at once: it is not to be asked ten times a second.
 */
static void wait_to_dial(struct net_peer *p)
{
	p->next_dial = clock_boottime() + p->backoff;
	p->backoff = backoff_delay(p->backoff, REDIAL_MAX, 1);
}

static const char *dialled(const struct net_peer *p)
{
	return p->tries_other && p->other[0] ? p->other : p->address;
}

/* @why: NULL keeps the previous problem. */
static void note_failed_dial(struct net_peer *p, const char *why, bool refuses)
{
	if (why)
		(void)snprintf(p->problem, sizeof p->problem, "%s: %.60s", dialled(p), why);
	p->refuses = refuses;
	p->tries_other = !p->tries_other;
	wait_to_dial(p);
}

void peer_session_closed(struct session *s)
{
	struct net_peer *p = s->peer;
	struct net *net = s->net;

	s->peer = NULL;
	if (p->dialling == s) {
		p->dialling = NULL;
		note_failed_dial(p, s->is_outdated ? NULL : s->error.text, s->refused);
	} else if (p->active == s) {
		p->active = NULL;
		p->alone_since = clock_boottime();
		wait_to_dial(p);
		net->cb.peer_down(net->cb.ctx, p->node, s->error.text);
	}
}

/* Deliver the whole frames at the start of @p; returns how many bytes they had. */
static size_t deliver_frames(struct session *s, const uint8_t *p, size_t n)
{
	struct net *net = s->net;
	size_t used = 0;

	while (n - used >= FRAME_HEAD && s->state == SESSION_OPEN && !s->waits) {
		const uint8_t *at = p + used;
		size_t length = (size_t)at[0] << 24 | (size_t)at[1] << 16 | (size_t)at[2] << 8 | at[3];

		if (length > FRAME_BYTES_MAX) {
			net->counters.closed_oversize++;
			session_close(s, -EMSGSIZE, "a frame of %zu bytes exceeds the limit", length);
			return n;
		}
		if (n - used - FRAME_HEAD < length)
			break;
		used += FRAME_HEAD + length;
		if (!s->greeted) {
			greeted(s, at + FRAME_HEAD, length);
			continue;
		}
		s->peer->backoff = REDIAL_MIN; /* it takes us for a peer */
		if (length == 0)
			continue; /* keep-alive */
		if (is_refusal(at + FRAME_HEAD, length)) {
			refused(s, at + FRAME_HEAD, length);
			return n;
		}
		net->counters.frames_in++;
		if (!s->peer->is_witness || peer_frame_suits_witness(at + FRAME_HEAD, length, true))
			net->cb.peer_frame(net->cb.ctx, s->identity.node, at + FRAME_HEAD, length);
	}
	return used;
}

void peer_session_data(struct session *s, const uint8_t *p, size_t n)
{
	size_t used;

	if (s->frame.len == 0) {
		used = deliver_frames(s, p, n);
		if (s->state == SESSION_OPEN)
			buf_append(&s->frame, p + used, n - used);
		return;
	}
	buf_append(&s->frame, p, n);
	used = deliver_frames(s, s->frame.data, s->frame.len);
	buf_consume(&s->frame, used);
}

void net_peer_answer(struct net *net, node_id_t node, uint64_t process, enum net_refusal why)
{
	for (struct session *s = net->sessions, *next; s; s = next) {
		next = s->next;
		if (!s->waits || s->state != SESSION_OPEN || s->identity.node != node || s->instance != process)
			continue;
		s->waits = false;
		judged(s, why);
		buf_consume(&s->frame, deliver_frames(s, s->frame.data, s->frame.len));
	}
}

static bool is_to_dial(const struct net_peer *p, usec_t now)
{
	const struct net_config *config = &p->net->config;
	bool is_ours = config->self < p->node || config->eager || p->is_witness || now >= p->alone_since + DIAL_BACK;

	return !p->net->is_witness && !p->active && !p->dialling && p->address[0] && is_ours && now >= p->next_dial;
}

static void dial(struct net_peer *p)
{
	const char *address = dialled(p), *ip = address;
	struct net_name *name = &p->names[address == p->other];
	int rc = net_address_is_name(address) ? net_name_next(name, address, p->net->config.listen, &ip) : 0;
	struct sockaddr_storage to;

	if (rc == -EHOSTUNREACH)
		note_failed_dial(p, name->problem, false);
	if (rc < 0 || net_parse_address(ip, &to, NULL) < 0)
		return;
	text_fit(p->route.address, sizeof p->route.address, address);
	text_fit(p->route.ip, sizeof p->route.ip, ip);
	(void)session_dial(p, (struct sockaddr *)&to);
}

void peer_tick(struct net_peer *p, usec_t now, bool was_late)
{
	struct session *s = p->active;

	if (is_to_dial(p, now))
		dial(p);
	if (!s || s->state != SESSION_OPEN)
		return;
	if (was_late)
		s->received_at = now;
	if (now >= s->received_at + p->net->silent_max) {
		p->net->counters.closed_silent++;
		session_close(s, -ETIMEDOUT, "timed out: nothing received for %llu s",
			      (unsigned long long)(p->net->silent_max / USEC_PER_SEC));
	} else if (now >= s->sent_at + (p->net->is_quiet && may_be_quiet(s) ? KEEPALIVE_QUIET : KEEPALIVE)) {
		static const uint8_t empty[FRAME_HEAD];

		(void)session_send(s, empty, sizeof empty, PEER_QUEUE_BYTES_MAX);
	}
}
