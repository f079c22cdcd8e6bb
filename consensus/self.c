/* SPDX-License-Identifier: Apache-2.0
 * Who a node is, and whether it has forgotten something. */
#include "consensus/self.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

void self_init(struct self *s, uint32_t number)
{
	*s = (struct self){.node = number_node(number), .server = number};
}

static uint64_t start_of(const struct self *s)
{
	return le64toh(s->starts[s->n_starts - 1]);
}

static void move_to(struct self *s, enum self_state state)
{
	s->changes += s->state != state;
	s->state = state;
	s->damaged &= state == SELF_BACK;
}

/* What else is in the folder may be old, too. */
static void go_back(struct self *s)
{
	move_to(s, SELF_BACK);
	s->history = start_of(s);
	s->changes += s->damaged;
	s->damaged = false;
}

/* M7: the log has grown since this process read its end. Greetings go on until the restart, and must not understate it.
 */
static void forget_log_end(struct self *s)
{
	s->log_term = s->log_index = SELF_LOG_END_UNKNOWN;
}

void self_begin(struct self *s, bool fits, uint64_t start)
{
	if (s->n_starts == SELF_STARTS_MAX)
		memmove(s->starts, s->starts + 1, --s->n_starts * sizeof *s->starts);
	s->starts[s->n_starts++] = htole64(start);
	fits |= PLANTED(unmarked);
	if (!fits && (s->closed || PLANTED(hot_copy)) && s->state != SELF_BACK)
		s->state = SELF_COPIED;
	else if (!fits)
		go_back(s);
	s->closed = s->is_new = false;
	s->changes++;
}

void self_damaged(struct self *s)
{
	if (s->state == SELF_COPIED) /* it can no longer be confirmed as the newest copy */
		go_back(s);
	s->damaged |= s->state != SELF_BACK;
	s->founds = false;
	move_to(s, SELF_BACK);
}

void self_accept_loss(struct self *s, uint64_t applied)
{
	s->log_index = applied;
	s->accepts_loss = true;
	if (applied > 0)
		s->log = SELF_LOG_IN_STATE;
	else
		s->log_term = 0;
	if (!s->founds)
		go_back(s);
}

bool self_is_held(const struct self *s)
{
	return s->state >= SELF_COPIED;
}

void self_hello(const struct self *s, struct peer_hello *ret)
{
	*ret = (struct peer_hello){.server = s->server,
				   .state = s->state,
				   .start = start_of(s),
				   .log_term = s->log_term,
				   .log_index = s->log_index,
				   .damaged = s->damaged,
				   .log_lost = s->log == SELF_LOG_LOST,
				   .blocks = self_blocks_founding(s),
				   .survivors = s->recovery.survivors,
				   .invites = s->now < s->invites_until,
				   .starts = {(const uint8_t *)s->starts, s->n_starts * sizeof *s->starts}};
	memcpy(ret->requester, s->recovery.requester, sizeof ret->requester);
}

/* ---- judging others ---- */

static bool has_start(const struct peer_hello *h, uint64_t start)
{
	uint64_t one;

	for (size_t at = 0; at + sizeof one <= h->starts.n; at += sizeof one) {
		memcpy(&one, h->starts.p + at, sizeof one);
		if (le64toh(one) == start)
			return true;
	}
	return false;
}

/* M3: whoever counted a vote of a start can tell that it was forgotten. A new server has nothing to remember. */
static bool remembers(const struct self_peer *p, const struct peer_hello *h, uint64_t server)
{
	uint64_t life = server_life(h->server);

	if (PLANTED(unasked))
		return true;
	if (life < server_life(p->server) || life < server_life(server) ||
	    (life == server_life(server) && h->server != server))
		return false;
	return life > server_life(p->server) || (h->server == p->server && has_start(h, p->start));
}

bool self_trusts_replicas(const struct self *s, node_id_t node, const struct peer_hello *h)
{
	return h->damaged && has_start(h, s->peers[node].start);
}

void self_hint(struct self *s, node_id_t node, const char *address)
{
	struct self_peer *p = &s->peers[node];

	if (address[0] == '\0' || strcmp(p->said, address) == 0)
		return;
	(void)snprintf(p->said, sizeof p->said, "%s", address);
	s->changes++;
}

/* Not of a copy that is refused: the node itself may be elsewhere. */
static void note(struct self *s, struct self_peer *p, const struct peer_hello *h)
{
	self_hint(s, (node_id_t)(p - s->peers), h->address);
	s->changes += p->server != h->server || p->start != h->start;
	p->server = h->server;
	p->start = h->start;
	p->machine = h->machine;
}

static void hear(struct self *s, struct self_peer *p, const struct peer_hello *h)
{
	p->is_over = h->state == SELF_BACK;
	p->runs = h->runs;
	p->log_lost = h->log_lost;
	p->damaged = h->damaged;
	p->blocks = h->blocks;
	p->heard_at = s->now;
	p->log_term = h->log_term;
	p->log_index = h->log_index;
	p->survivors = h->survivors;
	self_follow_invitation(s, h);
	/* M16: the term of entries that were given up must not outrank a node that still has more. */
	if (s->accepts_loss && s->state == SELF_BACK && !h->log_lost && h->log_index > s->log_index &&
	    h->log_index != SELF_LOG_END_UNKNOWN)
		s->log_term = s->log_index = 0;
}

static bool can_vouch(const struct self *s, const struct peer_hello *h, const struct self_facts *facts)
{
	return h->state == SELF_BACK && facts->only_two && s->state == SELF_OWN && h->server == facts->server;
}

enum net_refusal self_judge(struct self *s, node_id_t node, const struct peer_hello *h, const struct self_facts *facts)
{
	struct self_peer *p = &s->peers[node];

	hear(s, p, h);
	if (self_is_held(s) && !s->restarts && p->address[0] == '\0') /* it joined after this folder was copied */
		self_member(s, node, h->address);
	if (s->state == SELF_BACK || (s->state == SELF_COPIED && h->state != SELF_COPIED))
		return NET_REFUSED_HELD;
	/* M8: two voters commit nothing without each other, so the one that forgot nothing has it all. */
	if (can_vouch(s, h, facts)) {
		if (h->damaged && !self_trusts_replicas(s, node, h)) /* it must learn that first */
			return NET_REFUSED_BACK;
		note(s, p, h);
		return NET_REFUSED_VOUCHED;
	}
	if (h->state == SELF_BACK || !remembers(p, h, facts->server))
		return NET_REFUSED_BACK;
	note(s, p, h);
	return h->state == SELF_COPIED ? NET_REFUSED_AGREED : NET_WELCOME;
}

/* ---- what others say ---- */

/* M5: every other member, since the one that knows better may be the one that is off. */
static bool have_all_agreed(const struct self *s)
{
	for (size_t i = 1; i <= NODES_MAX; i++)
		if (s->peers[i].address[0] && !s->peers[i].agreed)
			return false;
	return true;
}

static void renew(struct self *s, uint64_t server)
{
	s->server = server;
	s->starts[0] = s->starts[s->n_starts - 1];
	s->n_starts = 1;
	s->is_new = true;
	s->recovery.is_founder = false;
	move_to(s, SELF_MENDING);
}

/* M15: a damaged log must not hide that the whole directory was rolled back. */
static void check_rollback(struct self *s, const struct peer_hello *h)
{
	struct peer_hello own;

	self_hello(s, &own);
	if (s->damaged && h->your_start && !has_start(&own, h->your_start))
		go_back(s);
}

/* M8. A node without a log cannot vote, so it withdraws its claim and the other one restarts the cluster (M16). */
static bool vouched(struct self *s)
{
	if (s->recovery.survivors)
		return false;
	if (s->log != SELF_LOG_USABLE) {
		s->log_term = s->log_index = 0;
		return false;
	}
	if (s->is_only_voter) /* it would lead without the other, so M7 applies */
		return false;
	move_to(s, SELF_MENDING);
	return true;
}

static bool agreed(struct self *s, node_id_t node)
{
	s->peers[node].agreed = true;
	if (s->state != SELF_COPIED || !have_all_agreed(s))
		return false;
	move_to(s, SELF_OWN);
	return true;
}

bool self_told(struct self *s, node_id_t node, enum net_refusal why, const struct peer_hello *h)
{
	hear(s, &s->peers[node], h);
	if (s->restarts || s->removed)
		return s->restarts;
	check_rollback(s, h);
	s->has_leader |= h->renews;
	if (h->renews)
		s->led_at = s->now;
	if (s->state == SELF_BACK && server_is_for(h->yours, start_of(s))) { /* M6: only the start that asked */
		renew(s, h->yours);
		return true;
	}
	if (why == NET_REFUSED_BACK && s->state != SELF_BACK) {
		bool took_part = !self_is_held(s);

		go_back(s);
		if (took_part)
			forget_log_end(s);
		return took_part;
	}
	if (why == NET_REFUSED_VOUCHED && s->state == SELF_BACK)
		return vouched(s);
	return why == NET_REFUSED_AGREED && agreed(s, node);
}

static size_t members(const struct self *s)
{
	size_t n = 0;

	for (size_t i = 1; i <= NODES_MAX; i++)
		n += s->peers[i].address[0] != '\0';
	return n;
}

/* The other members whose servers are over, as they said just now. */
static size_t members_over(const struct self *s)
{
	size_t n = 0;

	for (size_t i = 1; i <= NODES_MAX; i++) {
		const struct self_peer *p = &s->peers[i];

		n += p->address[0] && p->is_over && s->now < p->heard_at + SELF_HEARD;
	}
	return n;
}

/* Another node may have taken its guests over, and written to their disks. */
static bool may_be_outdated(const struct self *s)
{
	return members(s) > 0 || s->recovery.survivors;
}

bool self_must_end(const struct self *s)
{
	return s->runs &&
	       (s->removed || (s->state == SELF_BACK && may_be_outdated(s) && members_over(s) == members(s)));
}

static bool guests_run(const struct self *s)
{
	bool run = s->runs;

	for (size_t i = 1; i <= NODES_MAX; i++)
		run |= s->peers[i].address[0] && s->peers[i].runs;
	return run;
}

/* Whichever committed entry any of them has is in the best log (Raft dissertation, 3.6.1). */
static bool has_best_log(const struct self *s)
{
	for (node_id_t i = 1; i <= NODES_MAX; i++) {
		const struct self_peer *p = &s->peers[i];

		if (p->address[0] == '\0')
			continue;
		if (p->log_term != s->log_term                 ? p->log_term > s->log_term
		    : p->log_index != s->log_index             ? p->log_index > s->log_index
		    : p->log_lost != (s->log == SELF_LOG_LOST) ? !p->log_lost
							       : i < s->node)
			return false;
	}
	return s->log_index > 0;
}

bool self_blocks_founding(const struct self *s)
{
	return s->log == SELF_LOG_LOST && members_over(s) == members(s) && has_best_log(s);
}

/* M7: no server is left that could lead. Each gives up its own first, on its disk; then the best log begins anew. */
static bool begin_anew(struct self *s)
{
	if (s->state != SELF_BACK) {
		move_to(s, SELF_BACK);
		forget_log_end(s);
		return true;
	}
	if ((may_be_outdated(s) && guests_run(s)) || s->log == SELF_LOG_LOST || !has_best_log(s))
		return false;
	s->recovery.rolled_back = self_rolled_back_survivors(s);
	renew(s, server_next(s->server, start_of(s)));
	s->is_new = false;
	s->founds = true;
	s->recovery.is_founder = s->recovery.survivors != 0;
	return true;
}

/* Nobody can lead any more: all others have gone back; or one has, or lost its vote, and too few are left that may vote
 * for each other. */
static bool is_leaderless(const struct self *s, bool are_all_over)
{
	if (are_all_over)
		return s->now >= s->led_at + SELF_ALONE;
	for (size_t i = 1; i <= NODES_MAX; i++) {
		const struct self_peer *p = &s->peers[i];

		if (p->address[0] && !p->is_linked && !(p->is_over && s->now < p->heard_at + SELF_HEARD))
			return false;
	}
	return !self_is_held(s) && s->now >= s->led_at + SELF_LEADERLESS;
}

static void mend(struct self *s, bool knows)
{
	if (!knows)
		return;
	if (s->state == SELF_MENDING)
		move_to(s, SELF_OWN);
	s->changes += s->founds;
	s->founds = false;
}

bool self_follows(const struct self *s, node_id_t leader)
{
	return leader && (leader == s->node || s->peers[leader].is_linked);
}

/* M10 */
static bool continue_alone(struct self *s)
{
	if (s->log != SELF_LOG_USABLE)
		return s->level >= 2 && begin_anew(s);
	move_to(s, SELF_OWN);
	return true;
}

static bool leave_quarantine(struct self *s, size_t n, size_t over)
{
	if (n == 0 && self_is_held(s) && s->now >= SELF_ALONE)
		return continue_alone(s);
	if (s->state == SELF_COPIED && s->now >= SELF_UNANSWERED && (s->has_leader || over > 0))
		go_back(s);
	return n > 0 && s->level >= 2 && is_leaderless(s, over == n) && begin_anew(s);
}

bool self_step(struct self *s, usec_t since, bool led, bool knows)
{
	size_t n = members(s), over = members_over(s);

	if (s->restarts || s->removed)
		return s->restarts;
	led |= since > s->now + SELF_HEARD; /* it stood still itself: somebody may have led */
	s->now = since;
	if (led)
		s->led_at = since;
	mend(s, knows);
	if (s->recovery.survivors && s->state == SELF_BACK) /* M21 */
		return self_survivors_agree(s) && begin_anew(s);
	return leave_quarantine(s, n, over);
}

void self_member(struct self *s, node_id_t node, const char *address)
{
	struct self_peer *p = &s->peers[node];

	if (strcmp(p->address, address ? address : "") == 0)
		return;
	(void)snprintf(p->address, sizeof p->address, "%s", address ? address : "");
	s->changes++;
}

/* ---- the file ---- */

struct self_file {
	uint64_t server;
	uint32_t state;
	bool closed, is_new;
	struct message_bin starts;
	bool founds;
	uint32_t level;
	uint64_t history;
	bool damaged;
	uint32_t number_max;
	bool removed;
	struct self_recovery recovery;
	struct message_bin crc; /* empty in the files of earlier releases */
};

struct self_heard {
	uint32_t node;
	char address[ADDRESS_BYTES_MAX];
	uint64_t server, start, machine;
	char said[ADDRESS_BYTES_MAX];
	uint32_t number;
};

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define T              struct self_file
static const struct message_field file_fields[] = {F(U64, server),
						   F(U32, state),
						   F(BOOL, closed),
						   F(BOOL, is_new),
						   F(BIN, starts),
						   F(BOOL, founds),
						   F(U32, level),
						   F(U64, history),
						   F(BOOL, damaged),
						   F(U32, number_max),
						   F(BOOL, removed),
						   F(U64, recovery.survivors),
						   F(BOOL, recovery.is_founder),
						   F(STR, recovery.requester),
						   F(U64, recovery.rolled_back),
						   F(BIN, crc)};
static const struct message_type file_type = {1, "self", sizeof(T), ARRAY_LEN(file_fields), file_fields};
#undef T
#define T struct self_heard
static const struct message_field heard_fields[] = {F(U32, node),    F(STR, address), F(U64, server), F(U64, start),
						    F(U64, machine), F(STR, said),    F(U32, number)};
static const struct message_type heard_type = {2, "heard", sizeof(T), ARRAY_LEN(heard_fields), heard_fields};
#undef T

/* Little-endian, of all @n bytes except its own at @crc. */
static uint32_t checksum(const uint8_t *p, size_t n, const uint8_t *crc)
{
	size_t before = (size_t)(crc - p), after = before + sizeof(uint32_t);

	return htole32(crc32c(crc32c(0, p, before), p + after, n - after));
}

static bool is_intact(const uint8_t *p, size_t n, struct message_bin crc)
{
	if (crc.n != sizeof(uint32_t))
		return crc.n == 0;
	return memcmp(crc.p, &(uint32_t){checksum(p, n, crc.p)}, crc.n) == 0;
}

void self_encode(const struct self *s, struct buf *ret)
{
	size_t start = ret->len, crc_at;
	uint32_t crc = 0;
	const struct self_file file = {s->server,
				       s->state,
				       s->closed,
				       s->is_new,
				       {(const uint8_t *)s->starts, s->n_starts * sizeof *s->starts},
				       s->founds,
				       s->level,
				       s->history,
				       s->damaged,
				       s->number_max,
				       s->removed,
				       s->recovery,
				       {(const uint8_t *)&crc, sizeof crc}};

	message_encode(&file_type, &file, ret);
	crc_at = ret->len - sizeof crc; /* the last field */
	for (uint32_t i = 1; i <= NODES_MAX; i++) {
		struct self_heard heard = {.node = i,
					   .server = s->peers[i].server,
					   .start = s->peers[i].start,
					   .machine = s->peers[i].machine,
					   .number = s->peers[i].number};

		memcpy(heard.address, s->peers[i].address, sizeof heard.address);
		memcpy(heard.said, s->peers[i].said, sizeof heard.said);
		if (heard.server || heard.address[0] || heard.number)
			message_encode(&heard_type, &heard, ret);
	}
	crc = checksum(ret->data + start, ret->len - start, ret->data + crc_at);
	memcpy(ret->data + crc_at, &crc, sizeof crc);
}

int self_decode(struct self *s, const uint8_t *p, size_t n)
{
	struct self_heard heard;
	struct self_file file;
	size_t at, used;

	if (message_decode(&file_type, p, n, &file, &at) < 0 || file.starts.n > sizeof s->starts ||
	    file.state > SELF_BACK || server_node(file.server) != s->node || !is_intact(p, n, file.crc))
		return -EBADMSG;
	s->server = file.server;
	s->state = (enum self_state)file.state;
	s->closed = file.closed;
	s->is_new = file.is_new;
	s->founds = file.founds;
	s->level = file.level;
	s->history = file.history;
	s->damaged = file.damaged;
	s->number_max = file.number_max;
	s->removed = file.removed;
	s->recovery = file.recovery;
	s->n_starts = file.starts.n / sizeof *s->starts;
	memcpy(s->starts, file.starts.p, s->n_starts * sizeof *s->starts);
	for (; at < n; at += used) {
		if (message_decode(&heard_type, p + at, n - at, &heard, &used) < 0 || heard.node < 1 ||
		    heard.node > NODES_MAX)
			return -EBADMSG;
		s->peers[heard.node].server = heard.server;
		s->peers[heard.node].start = heard.start;
		s->peers[heard.node].machine = heard.machine;
		s->peers[heard.node].number = heard.number;
		memcpy(s->peers[heard.node].address, heard.address, sizeof heard.address);
		memcpy(s->peers[heard.node].said, heard.said, sizeof heard.said);
	}
	return 0;
}
