// SPDX-License-Identifier: Apache-2.0
// The lease protocol (docs/internals/leases.md), explored state by state: when one VM may run, freeze, thaw, start and move.
//
// Three voters: hosts 0 and 1 can run the VM, node 2 only votes. At first the VM runs on host 0 as generation 0.
// Breadth first, so the story that is printed is a shortest one that breaks a promise.
//
// - Raft has real logs, whose uncommitted entries outlive a change of leaders. An election is one step, and so is a
//   replication with its answer.
// - Time goes in ticks, and every timer is an age in ticks. A grant may be late by any time, or lost.
// - The leader may do more than L5 and L8 allow (it moves before its barrier), and the agent more than L11 (it raises a
//   deadline that is over at once). What holds here holds with these rules as well.
//
// tests/models/README.md says how to run it, what was explored, and what is not covered.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

typedef uint8_t u8;
typedef uint32_t u32;
typedef uint64_t u64;

enum { VOTERS = 3, HOSTS = 2 };
enum { LOG_EXPLORED = 5, LOG_MAX = 14 }; // healing may make a log longer
enum entry_type { BARRIER, MOVE, MOVABLE, UNMOVABLE };
enum vm_state { NONE, RUNS, HELD, STARTING };

// ---- the state --------------------------------------------------------------------------------

struct Entry {
	u8 term, type;
	u8 to;  // MOVE
	u8 cas; // the generation, or the version of `movable`, at which alone it applies
};

struct Voter {
	u8 up, term, leads, len, commit;
	Entry log[LOG_MAX];
	u8 confirmed;     // age of its last confirmation of a leader (L9)
	u8 match[VOTERS]; // as leader: how much of its log each has
	u8 wait[HOSTS];   // as leader: for how long it has granted nothing to the host (L7)
};

struct Host {
	u8 asks, ask_age, ask_acks, ask_leader, ask_term, ask_session; // a request on its way; ask_acks: who confirmed
	u8 granted, grant_age, grant_index, grant_session; // a grant on its way, its age that of the request
	u8 lease;                                          // age of the lease, counted from the request (L1)
	u8 knows, index;                                   // this session has accepted a grant, and its index (L6)
	u8 vm, gen;                                        // the instance and its generation
	u8 started;                                        // on the disk: the highest generation begun here, plus 1
	u8 session;                                        // changes with each start of kedged
	u8 stopped, stopped_gen;                           // STOPPED is on its way (L16)
};

struct State {
	Voter v[VOTERS];
	Host h[HOSTS];
	u8 elections, power_cuts, restarts, stops, withdrawals; // so far
	u8 guarded, gver;                                       // host 0's instance (L20, L22)
	u8 ask, ask_mver;                                       // its ASK is on its way
	u8 both;                                                // P2 was broken: not packed, such a state is the last
};

// ---- bounds and mistakes ----------------------------------------------------------------------

static int LEASE = 1, FREEZE = 1, DRIFT = 0;       // ticks; DRIFT: by how much a slow clock makes a lease longer
static int WAIT = -1;                              // of the leader before a takeover; -1: as long as need be
static int OVER;                                   // the age at which a lease has ended and the VM is surely frozen
static int EL = 1, MV = 1, CR = 0, KR = 0, ST = 0; // elections, commands, power cuts, restarts of kedged, stops
static int leader = 2;                             // at first
static int ages = 0;                               // 1: a new leader waits by the ages of confirmations (L9)
static int movable = 0;                            // 1: the VM is unguarded at first, and becomes movable by L20
static int doubled = 0;                            // 1: an ASK may be taken again and again
static int split = 0;                              // 1: request, confirmation and grant are steps of their own
static int noack = 0;                              // 1: an answer to a replication may be lost
static int lag = 0;                                // 1, with noack: a follower may apply before its leader (L59)
static int heal = 0;                               // N: each N-th state is healed, and the VM has to run exactly once
static int max = 40;                               // million states
static int verbose = 0;                            // 1: show each state of the story

// docs/internals/leases.md, section 4, tells the story of each.
#define MISTAKES(X)     \
	X(nlnowait)     \
	X(nomaj)        \
	X(staleack)     \
	X(fromreceipt)  \
	X(thawnogen)    \
	X(thawlocal)    \
	X(idxrestart)   \
	X(idxcommit)    \
	X(nobarrier)    \
	X(libraft)      \
	X(startrace)    \
	X(startnogen)   \
	X(startlocal)   \
	X(startnolease) \
	X(fwd)          \
	X(nocas)        \
	X(reusegen)     \
	X(volatile_)    \
	X(seqreuse)     \
	X(rebootfast)   \
	X(amnesia)      \
	X(guardoff)     \
	X(pongnoself)   \
	X(pongrestart)  \
	X(movleader)    \
	X(movnover)     \
	X(movunguard)   \
	X(movunstarted) \
	X(kill)
#define DEFINE(name) static int bug_##name = 0;
MISTAKES(DEFINE)

struct Option {
	const char *name;
	int *value;
};
#define OPTIONS(X) \
	X(LEASE)   \
	X(FREEZE)  \
	X(DRIFT)   \
	X(WAIT)    \
	X(EL)      \
	X(MV)      \
	X(CR)      \
	X(KR)      \
	X(ST)      \
	X(leader)  \
	X(ages)    \
	X(movable) \
	X(doubled) \
	X(split)   \
	X(noack)   \
	X(lag)     \
	X(heal)    \
	X(max)     \
	X(verbose)
#define OPTION(name)  {#name, &name},
#define MISTAKE(name) {#name, &bug_##name},
static const Option options[] = {OPTIONS(OPTION) MISTAKES(MISTAKE)};

// ---- what a log says --------------------------------------------------------------------------

struct Row { // of the VM in the store
	u8 owner, gen, movable, mver;
};

static Row row_after(const Voter &v, int entries)
{
	Row r = {0, 0, (u8)!movable, 0};

	for (int i = 0; i < entries; i++) {
		const Entry &e = v.log[i];

		if (e.type == MOVE && (e.cas == r.gen || bug_nocas)) {
			r.owner = e.to;
			r.gen++;
			r.movable = 1;
			r.mver += movable;
		} else if (e.type == MOVABLE && !r.movable && (e.cas == r.mver || bug_movnover)) {
			r.movable = 1;
			r.mver++;
		} else if (e.type == UNMOVABLE && r.movable && e.cas == r.mver) {
			r.movable = 0;
			r.mver++;
		}
	}
	return r;
}

static Row applied(const Voter &v)
{
	return row_after(v, v.commit);
}

static int count_commands(const Voter &v, int from)
{
	int n = 0;

	for (int i = from; i < v.len; i++)
		n += v.log[i].type != BARRIER;
	return n;
}

static bool in_flight(const Voter &v)
{
	return count_commands(v, v.commit) > 0;
}

static int last_term(const Voter &v)
{
	return v.len ? v.log[v.len - 1].term : 0;
}

static bool as_new_as(const Voter &a, const Voter &b)
{
	return last_term(a) > last_term(b) || (last_term(a) == last_term(b) && a.len >= b.len);
}

static void append(Voter &v, int type, int to, int cas)
{
	if (v.len < LOG_MAX)
		v.log[v.len++] = {v.term, (u8)type, (u8)to, (u8)cas};
}

static bool may_log(const Voter &v)
{
	return v.len < LOG_EXPLORED && count_commands(v, 0) < MV;
}

// ---- raft -------------------------------------------------------------------------------------

static void elect(State &s, int l, int by)
{
	Voter &a = s.v[l], &b = s.v[by];
	int wait = bug_nlnowait ? WAIT : 0;

	a.term = b.term = (a.term > b.term ? a.term : b.term) + 1;
	a.leads = 1;
	b.leads = 0;
	memset(a.match, 0, sizeof a.match);
	if (ages) // L9: the two are a majority
		wait = a.confirmed < b.confirmed ? a.confirmed : b.confirmed;
	for (int n = 0; n < HOSTS; n++)
		a.wait[n] = wait;
	if (!bug_libraft || a.len > a.commit)
		append(a, BARRIER, 0, 0);
}

static void commit(State &s, int l)
{
	Voter &v = s.v[l];

	for (int i = v.len; i > v.commit && v.log[i - 1].term == v.term; i--)
		for (int j = 0; j < VOTERS; j++)
			if (j != l && v.match[j] >= i) {
				v.commit = i;
				return;
			}
}

static void replicate(State &s, int l, int to, bool answered)
{
	Voter &a = s.v[l], &b = s.v[to];

	// Both have stored the entry, so it is committed. `commit` stands for what a voter has applied.
	for (int i = b.commit; lag && !answered && i < b.len && i < a.len; i++)
		if (b.log[i].term == a.term)
			b.commit = i + 1;
	b.term = a.term;
	b.leads = 0;
	b.len = a.len;
	memcpy(b.log, a.log, sizeof a.log);
	if (a.commit > b.commit)
		b.commit = a.commit;
	if (answered) {
		a.match[to] = a.len;
		commit(s, l);
	}
}

// ---- leases -----------------------------------------------------------------------------------

// L5
static bool barrier_is_done(const Voter &v)
{
	if (bug_nobarrier)
		return true;
	if (!bug_libraft)
		return v.commit > 0 && v.log[v.commit - 1].term == v.term;
	for (int i = v.commit; i < v.len; i++)
		if (v.log[i].term < v.term)
			return false;
	return true;
}

static void grant(State &s, int l, int to)
{
	Host &h = s.h[to];

	h.granted = 1;
	h.grant_age = h.ask_age;
	h.grant_index = bug_idxcommit ? s.v[l].commit : s.v[l].len; // L6
	h.grant_session = h.ask_session;
	h.asks = 0;
	s.v[l].wait[to] = 0; // L7
	if (!bug_pongnoself)
		s.v[l].confirmed = 0;
}

// As the host believes, whose clock may be slow.
static bool lease_is_valid(const Host &h)
{
	return h.lease < LEASE + DRIFT;
}

// L6
static bool knows(const State &s, int n)
{
	return (s.h[n].knows || bug_idxrestart) && s.v[n].commit >= s.h[n].index;
}

static bool is_guarded(const State &s, int n)
{
	return !bug_guardoff && (!movable || n != 0 || s.guarded);
}

// L13, but for the lease and L6
static bool may_start(const State &s, int n, const Row &r)
{
	return r.owner == n && s.h[n].vm == NONE && (r.gen >= s.h[n].started || bug_reusegen);
}

static void start(State &s, int n, int gen)
{
	if (n == 0 && movable)
		s.guarded = 1;
	s.h[n].vm = STARTING;
	s.h[n].gen = gen;
	s.h[n].started = gen + 1;
	if (s.h[!n].vm == RUNS)
		s.both = 1;
}

static void tick(State &s)
{
	for (int n = 0; n < HOSTS; n++) {
		Host &h = s.h[n];

		h.lease += h.lease < OVER;
		if (h.vm == RUNS && h.lease >= OVER && is_guarded(s, n)) // L11: the guard's bound
			h.vm = bug_kill ? NONE : HELD;
		h.ask_age += h.asks && h.ask_age < OVER;
		h.grant_age += h.granted && h.grant_age < OVER;
	}
	for (Voter &v : s.v) {
		for (u8 &wait : v.wait)
			wait += v.leads && wait < WAIT;
		v.confirmed += v.confirmed < WAIT;
	}
}

// ---- packing: equal states have equal words ----------------------------------------------------

enum { WORDS = 5 };
struct Packed {
	u64 w[WORDS];
};

struct Bits {
	u64 *w;
	int at;
	bool reads;

	void operator()(u8 &field, int bits)
	{
		int i = at >> 6, o = at & 63;

		at += bits;
		if (at > 64 * WORDS)
			abort();
		if (reads) {
			u64 x = w[i] >> o;

			if (o + bits > 64)
				x |= w[i + 1] << (64 - o);
			field = x & ((1u << bits) - 1);
			return;
		}
		if (field >> bits)
			abort(); // a bound is too large
		w[i] |= (u64)field << o;
		if (o + bits > 64)
			w[i + 1] |= (u64)field >> (64 - o);
	}
};

static void each_field_of_voter(Voter &v, int self, Bits &b)
{
	b(v.up, 1);
	b(v.term, 3);
	b(v.leads, 1);
	b(v.len, 3);
	b(v.commit, 3);
	b(v.confirmed, 3);
	for (int i = 0; i < LOG_EXPLORED; i++) {
		b(v.log[i].term, 3);
		b(v.log[i].type, 2);
		b(v.log[i].to, 1);
		b(v.log[i].cas, 2);
	}
	for (int i = 0; i < VOTERS; i++)
		if (i != self)
			b(v.match[i], 3);
	for (u8 &wait : v.wait)
		b(wait, 3);
}

static void each_field_of_host(Host &h, Bits &b)
{
	b(h.asks, 1);
	b(h.ask_age, 3);
	b(h.ask_acks, 3);
	b(h.ask_leader, 2);
	b(h.ask_term, 3);
	b(h.ask_session, 1);
	b(h.granted, 1);
	b(h.grant_age, 3);
	b(h.grant_index, 3);
	b(h.grant_session, 1);
	b(h.lease, 3);
	b(h.knows, 1);
	b(h.index, 3);
	b(h.vm, 2);
	b(h.gen, 3);
	b(h.started, 3);
	b(h.session, 1);
	b(h.stopped, 1);
	b(h.stopped_gen, 3);
}

static void each_field(State &s, Bits &b)
{
	for (int i = 0; i < VOTERS; i++)
		each_field_of_voter(s.v[i], i, b);
	for (Host &h : s.h)
		each_field_of_host(h, b);
	for (u8 *count : {&s.elections, &s.power_cuts, &s.restarts, &s.stops, &s.withdrawals})
		b(*count, 2);
	b(s.guarded, 1);
	b(s.gver, 3);
	b(s.ask, 1);
	b(s.ask_mver, 3);
}

static Packed pack(State s)
{
	Packed p = {};
	Bits b = {p.w, 0, false};

	each_field(s, b);
	return p;
}

static State unpack(Packed p)
{
	State s = {};
	Bits b = {p.w, 0, true};

	each_field(s, b);
	return s;
}

// What no step looks at any more is zero.
static void forget_messages(Host &h)
{
	if (h.asks && h.ask_age >= OVER && !bug_fromreceipt)
		h.asks = 0;
	if (h.granted && h.grant_age >= OVER && !bug_fromreceipt && !bug_seqreuse)
		h.granted = 0;
	if (!h.asks) {
		h.ask_age = h.ask_session = 0;
		if (!bug_staleack)
			h.ask_acks = h.ask_leader = h.ask_term = 0;
	}
	if (!h.granted)
		h.grant_age = h.grant_index = h.grant_session = 0;
}

static void normalize(State &s)
{
	for (Voter &v : s.v) {
		if (!v.leads) {
			memset(v.match, 0, sizeof v.match);
			memset(v.wait, 0, sizeof v.wait);
		}
		memset(v.log + v.len, 0, (LOG_MAX - v.len) * sizeof v.log[0]);
		if (!ages)
			v.confirmed = 0;
	}
	for (Host &h : s.h) {
		forget_messages(h);
		if (!h.knows)
			h.index = 0;
		if (h.vm == NONE)
			h.gen = 0;
		if (!h.stopped)
			h.stopped_gen = 0;
	}
	if (!s.ask)
		s.ask_mver = 0;
	if (movable && s.h[0].vm == NONE) {
		s.guarded = 1;
		s.gver = 0;
	}
}

// ---- the states seen so far --------------------------------------------------------------------

static std::vector<Packed> states;
static std::vector<u32> parents, table; // table: 0, or the number of a state plus 1
static std::vector<u8> steps;           // by which the state was reached first
static u32 current;
static const char *broken; // the promise, by the last state of `states`
static bool full;

static u64 hash(const Packed &p)
{
	u64 h = 0x9E3779B97F4A7C15ull;

	for (u64 w : p.w) {
		h = (h ^ w) * 0xff51afd7ed558ccdull;
		h ^= h >> 32;
	}
	return h;
}

static void make_table(size_t size)
{
	table.assign(size, 0);
	for (u32 i = 0; i < states.size(); i++) {
		u64 at = hash(states[i]) & (size - 1);

		while (table[at])
			at = (at + 1) & (size - 1);
		table[at] = i + 1;
	}
}

static bool is_new(const Packed &p, u8 step)
{
	u64 at;

	if (states.size() * 2 >= table.size())
		make_table(table.size() * 2);
	at = hash(p) & (table.size() - 1);
	while (table[at]) {
		if (memcmp(&states[table[at] - 1], &p, sizeof p) == 0)
			return false;
		at = (at + 1) & (table.size() - 1);
	}
	states.push_back(p);
	parents.push_back(current);
	steps.push_back(step);
	table[at] = states.size();
	return true;
}

static const char *what_is_broken(const State &s)
{
	bool moved = ST || CR || KR;

	for (const Voter &v : s.v)
		for (int i = 0; i < v.len; i++)
			moved |= v.log[i].type == MOVE;
	if (!moved && s.h[0].vm == NONE)
		return "P5: the VM is gone, though nobody took it over";
	for (const Voter &v : s.v)
		if (movable && !applied(v).movable && s.h[0].started <= applied(v).gen)
			return "P6: no other node may take the VM over, though its owner has never started it";
	if (s.h[0].vm == RUNS && s.h[1].vm == RUNS)
		return "P1: the VM executes on two nodes";
	return s.both ? "P2: it is started while its former owner still executes" : NULL;
}

// ---- steps -------------------------------------------------------------------------------------

static const char *const step_names[] = {
	"the VM runs on host 0",
	"time passes",
	"an election",
	"the leader replicates its log",
	"the leader replicates its log, the answer is lost",
	"the leader logs MOVE, since the wait is over",
	"a deposed leader's MOVE is logged by the next one",
	"the leader takes STOPPED, and logs MOVE",
	"the leader takes the ASK, and logs MOVABLE",
	"the leader logs MOVABLE by itself",
	"the leader logs UNMOVABLE",
	"the leader takes a new session for a reboot, and logs MOVE",
	"a host asks, a voter confirms, the leader grants",
	"a host asks for its lease",
	"a voter confirms the leader",
	"the leader grants",
	"a host accepts its grant",
	"the guard freezes the VM",
	"the VM is thawed",
	"an instance is ended: its generation is over",
	"a host begins to start the VM",
	"the start completes",
	"the VM stops, STOPPED is sent",
	"a host gives back a generation that it may not start",
	"the owner guards the VM, and sends ASK",
	"the owner reads UNMOVABLE, and unguards the VM",
	"a node loses power",
	"a node is up again",
	"kedged restarts, its VM lives on",
};
enum step {
	FIRST,
	TICK,
	ELECT,
	REPLICATE,
	REPLICATE_LOST,
	TAKEOVER,
	FORWARD,
	TAKE_STOPPED,
	TAKE_ASK,
	MOVABLE_ALONE,
	WITHDRAW,
	REBOOT_SEEN,
	RENEW,
	REQUEST,
	CONFIRM,
	GRANT,
	ACCEPT,
	FREEZE_NOW,
	THAW,
	DESTROY,
	START,
	STARTED,
	STOP,
	GIVE_BACK,
	ASK,
	UNGUARD,
	POWER_CUT,
	POWER_ON,
	RESTART,
	STEPS
};
static_assert(sizeof step_names / sizeof *step_names == STEPS, "a name for each");

static void emit(State &s, enum step step)
{
	if (broken || full)
		return;
	normalize(s);
	if (!is_new(pack(s), step))
		return;
	broken = what_is_broken(s);
	full = states.size() >= (size_t)max * 1000000;
}

static void log_move(const State &s, int l, int to, int gen, enum step step)
{
	State t = s;

	append(t.v[l], MOVE, to, gen);
	emit(t, step);
}

static void raft_steps(const State &s)
{
	for (int l = 0; l < VOTERS; l++)
		for (int v = 0; v < VOTERS; v++) {
			const Voter &a = s.v[l], &b = s.v[v];
			State t = s;

			if (l == v || !a.up || !b.up)
				continue;
			if (s.elections < EL && as_new_as(a, b) && a.len < LOG_EXPLORED && a.term < 7 && b.term < 7) {
				t.elections++;
				elect(t, l, v);
				emit(t, ELECT);
			}
			if (!a.leads || b.term > a.term)
				continue;
			t = s;
			replicate(t, l, v, true);
			emit(t, REPLICATE);
			if (noack) {
				t = s;
				replicate(t, l, v, false);
				emit(t, REPLICATE_LOST);
			}
		}
}

// L8, L10
static void move_steps(const State &s, int l)
{
	const Voter &v = s.v[l];
	Row r = applied(v);
	bool lapsed = r.movable && v.wait[r.owner] >= WAIT;

	for (int to = 0; to < HOSTS; to++) {
		if (lapsed && !in_flight(v) && may_log(v))
			log_move(s, l, to, r.gen, TAKEOVER);
		for (int k = 0; k < VOTERS && bug_fwd && lapsed; k++)
			if (s.v[k].leads && s.v[k].term > v.term && may_log(s.v[k]))
				log_move(s, k, to, r.gen, FORWARD);
		for (int n = 0; n < HOSTS; n++) {
			const Host &h = s.h[n];
			State t = s;

			if (in_flight(v) || !may_log(v))
				continue;
			t.h[n].stopped = 0;
			if (h.stopped && ((r.owner == n && r.gen == h.stopped_gen) || bug_nocas))
				log_move(t, l, to, r.gen, TAKE_STOPPED);
			if (bug_rebootfast && r.owner == n && h.asks && h.ask_leader == l && h.ask_session)
				log_move(s, l, to, r.gen, REBOOT_SEEN);
		}
	}
}

// L20, L21
static void movable_steps(const State &s, int l)
{
	const Voter &v = s.v[l];
	Row r = applied(v);
	State t = s;

	if (!movable || !may_log(v))
		return;
	if (s.ask && !r.movable && r.owner == 0 && (s.ask_mver == r.mver || bug_movnover)) {
		t.ask = doubled;
		append(t.v[l], MOVABLE, 0, r.mver);
		emit(t, TAKE_ASK);
	}
	t = s;
	if (bug_movleader && !r.movable) {
		append(t.v[l], MOVABLE, 0, r.mver);
		emit(t, MOVABLE_ALONE);
	}
	t = s;
	bool has_started = s.h[0].started > r.gen; // what the owner's report shows, however late it arrives
	if (s.withdrawals < 2 && r.movable && r.owner == 0 && !in_flight(v) && (has_started || bug_movunstarted)) {
		t.withdrawals++;
		append(t.v[l], UNMOVABLE, 0, r.mver);
		emit(t, WITHDRAW);
	}
}

// L1, L2, L4, in one step: only the grant is late
static void renew_steps(const State &s, int n, int l)
{
	for (int v = 0; v < VOTERS; v++) {
		State t = s;

		if (v == l || !s.v[v].up || (s.v[v].term != s.v[l].term && !bug_nomaj))
			continue;
		t.h[n].ask_age = 0;
		t.h[n].ask_session = s.h[n].session;
		t.v[v].confirmed = 0;
		grant(t, l, n);
		emit(t, RENEW);
	}
}

static void request_step(const State &s, int n, int l)
{
	State t = s;
	Host &h = t.h[n];

	if (!bug_staleack || h.ask_leader != l || h.ask_term != s.v[l].term)
		h.ask_acks = 0;
	h.asks = 1;
	h.ask_age = 0;
	h.ask_leader = l;
	h.ask_term = s.v[l].term;
	h.ask_session = h.session;
	emit(t, REQUEST);
}

static void answer_steps(const State &s, int n)
{
	const Host &h = s.h[n];
	const Voter &l = s.v[h.ask_leader];
	State t = s;

	if (!h.asks)
		return;
	for (int v = 0; v < VOTERS && !h.ask_acks; v++) {
		if (v == h.ask_leader || !s.v[v].up || s.v[v].term != h.ask_term)
			continue;
		t = s;
		t.h[n].ask_acks = 1 << v;
		t.v[v].confirmed = 0;
		emit(t, CONFIRM);
	}
	t = s;
	if (l.up && l.leads && l.term == h.ask_term && (h.ask_acks || bug_nomaj) && barrier_is_done(l)) {
		grant(t, h.ask_leader, n);
		emit(t, GRANT);
	}
}

// L1 to L3
static void accept_step(const State &s, int n)
{
	State t = s;
	Host &h = t.h[n];
	bool mine = h.grant_session == h.session;
	int age = bug_fromreceipt ? 0 : h.grant_age;

	if (bug_seqreuse && !mine && h.asks) {
		age = h.ask_age;
		mine = true;
	}
	if (!h.granted || !mine || age >= LEASE + DRIFT)
		return;
	h.granted = 0;
	if (age < h.lease)
		h.lease = age;
	h.knows = 1;
	h.index = h.grant_index;
	emit(t, ACCEPT);
}

static void set_vm(const State &s, int n, int vm, enum step step)
{
	State t = s;

	t.h[n].vm = vm;
	emit(t, step);
}

// L11, L12, L14, L15
static void instance_steps(const State &s, int n)
{
	const Host &h = s.h[n];
	Row r = applied(s.v[n]);
	bool mine = r.owner == n && r.gen == h.gen, valid = lease_is_valid(h);

	if (h.vm == RUNS && h.lease >= LEASE && is_guarded(s, n))
		set_vm(s, n, HELD, FREEZE_NOW);
	if (h.vm == HELD && valid && ((mine && (knows(s, n) || bug_thawlocal)) || bug_thawnogen))
		set_vm(s, n, RUNS, THAW);
	if (h.vm != NONE && r.gen > h.gen)
		set_vm(s, n, NONE, DESTROY);
	if (h.vm == STARTING)
		set_vm(s, n, bug_startrace || (bug_startnogen && valid) ? RUNS : HELD, STARTED);
}

// L13, L16
static void placement_steps(const State &s, int n)
{
	const Host &h = s.h[n];
	Row r = applied(s.v[n]);
	bool valid = lease_is_valid(h);
	State t = s;

	if (may_start(s, n, r) && ((knows(s, n) && (valid || bug_startnolease)) || (bug_startlocal && valid))) {
		start(t, n, r.gen);
		emit(t, START);
	}
	t = s;
	t.h[n].stopped = 1;
	if (s.stops < ST && (h.vm == RUNS || h.vm == HELD)) {
		t.stops++;
		t.h[n].stopped_gen = h.gen;
		t.h[n].vm = NONE;
		emit(t, STOP);
	}
	t = s;
	t.h[n].stopped = 1;
	t.h[n].stopped_gen = r.gen;
	if (!h.stopped && h.vm == NONE && r.owner == n && knows(s, n) && !may_start(s, n, r) &&
	    (s.stops < ST || s.power_cuts || s.restarts))
		emit(t, GIVE_BACK);
}

// L20, L22: by the owner's own applied state, for the generation that runs
static void guard_steps(const State &s)
{
	const Host &h = s.h[0];
	Row r = applied(s.v[0]);
	State t = s;

	if (!movable || !s.v[0].up || h.vm == NONE || r.owner != 0 || r.movable || r.gen != h.gen)
		return;
	if (!s.ask || (doubled && s.ask_mver != r.mver)) {
		t.guarded = t.ask = 1;
		t.ask_mver = r.mver;
		t.gver = r.mver + 1;
		if (h.vm == RUNS && h.lease >= OVER)
			t.h[0].vm = HELD;
		emit(t, ASK);
	}
	t = s;
	if (s.guarded && (r.mver >= s.gver || bug_movunguard)) {
		t.guarded = 0;
		if (h.vm == HELD)
			t.h[0].vm = RUNS;
		emit(t, UNGUARD);
	}
}

static void new_process(State &s, int n)
{
	s.v[n].leads = 0;
	s.v[n].confirmed = bug_pongrestart ? WAIT : 0;
	if (n >= HOSTS)
		return;
	s.h[n].session ^= 1;
	if (bug_volatile_)
		s.h[n].started = 0;
}

static void forget_lease(Host &h)
{
	h.asks = h.knows = 0;
	if (!bug_seqreuse)
		h.granted = 0; // it would be refused
}

static void power_cut(const State &s, int n)
{
	State t = s;
	Voter &v = t.v[n];

	t.power_cuts++;
	v.up = v.leads = 0;
	if (bug_amnesia)
		v.term = v.len = v.commit = 1;
	if (n < HOSTS) {
		t.h[n].vm = NONE;
		t.h[n].lease = OVER;
		forget_lease(t.h[n]);
	}
	emit(t, POWER_CUT);
}

// L17, L19
static void fault_steps(const State &s, int n)
{
	State t = s;

	if (s.v[n].up && s.power_cuts < CR)
		power_cut(s, n);
	if (!s.v[n].up) {
		t.v[n].up = 1;
		new_process(t, n);
		emit(t, POWER_ON);
	} else if (s.restarts < KR && (n >= HOSTS || !s.h[n].session)) {
		t.restarts++;
		new_process(t, n);
		if (n < HOSTS) {
			forget_lease(t.h[n]);
			if (t.h[n].vm == STARTING)
				t.h[n].vm = HELD;
		}
		emit(t, RESTART);
	}
}

static void expand(const State &s)
{
	State t = s;

	tick(t);
	emit(t, TICK);
	raft_steps(s);
	for (int l = 0; l < VOTERS; l++) {
		if (!s.v[l].leads)
			continue;
		move_steps(s, l);
		movable_steps(s, l);
		for (int n = 0; n < HOSTS; n++)
			if (s.v[n].up && split)
				request_step(s, n, l);
			else if (s.v[n].up && barrier_is_done(s.v[l]))
				renew_steps(s, n, l);
	}
	for (int n = 0; n < HOSTS; n++) {
		if (!s.v[n].up)
			continue;
		answer_steps(s, n);
		accept_step(s, n);
		instance_steps(s, n);
		placement_steps(s, n);
	}
	guard_steps(s);
	for (int n = 0; n < VOTERS; n++)
		fault_steps(s, n);
}

// ---- healing: no more faults, and the VM has to run exactly once (P6), in place if nobody took it over (P5)
// ------------

// The host on which it must go on; -1: it may be taken over already.
static int must_stay(const State &s)
{
	Row newest = row_after(s.v[0], s.v[0].len);

	for (const Voter &v : s.v) {
		Row r = row_after(v, v.len);

		if (r.gen > newest.gen)
			newest = r;
		for (int i = v.commit; i < v.len; i++)
			if (v.log[i].type == MOVE)
				return -1;
	}
	for (const Voter &v : s.v)
		if (v.leads && v.wait[newest.owner] >= WAIT)
			return -1;
	for (const Host &h : s.h)
		if (h.stopped)
			return -1;
	const Host &h = s.h[newest.owner];
	return s.v[newest.owner].up && (h.vm == HELD || h.vm == RUNS) && h.gen == newest.gen ? newest.owner : -1;
}

static int have_a_leader(State &s)
{
	int term = 0, best = 0;

	for (Voter &v : s.v) {
		v.up = 1;
		term = v.term > term ? v.term : term;
	}
	for (int i = 0; i < VOTERS; i++)
		if (s.v[i].leads && s.v[i].term == term)
			return i;
	for (int i = 1; i < VOTERS; i++)
		if (as_new_as(s.v[i], s.v[best]))
			best = i;
	for (Voter &v : s.v)
		v.term = term;
	elect(s, best, (best + 1) % VOTERS);
	return best;
}

static void care_for_instance(State &s, int n)
{
	Host &h = s.h[n];
	Row r = applied(s.v[n]);

	if (!knows(s, n))
		return;
	if (h.vm != NONE && (r.owner != n || r.gen != h.gen))
		h.vm = NONE;
	if (h.vm != NONE) {
		h.vm = RUNS;
	} else if (may_start(s, n, r)) {
		start(s, n, r.gen);
		h.vm = RUNS;
	} else if (r.owner == n && !h.stopped) {
		h.stopped = 1;
		h.stopped_gen = r.gen;
	}
}

static void healthy_round(State &s)
{
	int l = have_a_leader(s);

	for (int i = 0; i < VOTERS; i++)
		for (int v = 0; v < VOTERS; v++)
			if (v != l)
				replicate(s, l, v, true);
	for (int n = 0; n < HOSTS; n++) {
		Host &h = s.h[n];

		if (barrier_is_done(s.v[l])) {
			h.ask_session = h.session;
			grant(s, l, n);
			h.granted = h.lease = 0;
			h.knows = 1;
			h.index = h.grant_index;
		}
		h.asks = 0;
	}
	for (int n = 0; n < HOSTS; n++)
		care_for_instance(s, n);
	for (int n = 0; n < HOSTS; n++) {
		Row r = applied(s.v[l]);

		if (s.h[n].stopped && r.owner == n && r.gen == s.h[n].stopped_gen && !in_flight(s.v[l]))
			append(s.v[l], MOVE, n, r.gen);
		s.h[n].stopped = 0;
	}
}

static const char *heal_from(State s)
{
	int stays = must_stay(s), gen = stays < 0 ? 0 : s.h[stays].gen, calm = 0;

	for (int round = 0; round < 30; round++) {
		healthy_round(s);
		if (s.h[0].vm == RUNS && s.h[1].vm == RUNS)
			return "P1 while healing";
		calm = s.h[applied(s.v[have_a_leader(s)]).owner].vm == RUNS ? calm + 1 : 0;
		if (calm > 4)
			return stays < 0 || (s.h[stays].vm == RUNS && s.h[stays].gen == gen)
				       ? NULL
				       : "P5: nobody took it over, yet it did not go on in place";
		tick(s);
	}
	return "P6: it does not run exactly once after healing";
}

// ---- telling -----------------------------------------------------------------------------------

static std::string describe(const State &s)
{
	static const char *const vm[] = {"no VM", "VM runs", "VM held", "VM starting"};
	static const char *const entry[] = {"barrier", "MOVE", "MOVABLE", "UNMOVABLE"};
	std::string text;
	char part[128];

	for (int i = 0; i < VOTERS; i++) {
		const Voter &v = s.v[i];

		(void)snprintf(part, sizeof part, "\n        %d: term %d%s%s, log", i, v.term, v.leads ? ", leads" : "",
			       v.up ? "" : ", DOWN");
		text += part;
		for (int k = 0; k < v.len; k++) {
			(void)snprintf(part, sizeof part, "%s %s", k == v.commit ? " |" : "", entry[v.log[k].type]);
			text += part;
			if (v.log[k].type == MOVE)
				text += " to " + std::to_string(v.log[k].to);
		}
		if (i >= HOSTS)
			continue;
		(void)snprintf(part, sizeof part, "; lease %s, %s, generation %d",
			       lease_is_valid(s.h[i]) ? "valid" : "over", vm[s.h[i].vm], s.h[i].gen);
		text += part;
	}
	return text;
}

static void tell(u32 last)
{
	std::vector<u32> path;
	int n = 0;

	for (u32 i = last; i != 0; i = parents[i])
		path.push_back(i);
	for (size_t k = path.size(); k-- > 0;)
		printf("  %2d. %s%s\n", ++n, step_names[steps[path[k]]],
		       verbose || k == 0 ? describe(unpack(states[path[k]])).c_str() : "");
}

// ---- main --------------------------------------------------------------------------------------

static State first_state()
{
	State s = {};

	for (Voter &v : s.v) {
		v.up = v.term = v.len = v.commit = 1;
		v.log[0].term = 1;
	}
	s.v[leader].leads = 1;
	for (u8 &match : s.v[leader].match)
		match = 1;
	s.v[leader].match[leader] = 0;
	s.h[0].vm = RUNS;
	s.h[0].started = 1;
	s.h[0].knows = 1;
	s.h[1].lease = OVER;
	s.guarded = !movable;
	return s;
}

static bool set_option(const std::string &word)
{
	size_t eq = word.find('=');
	std::string name = word.substr(0, eq);

	for (const Option &o : options)
		if (name == o.name || name + "_" == o.name) {
			*o.value = eq == std::string::npos ? 1 : atoi(word.c_str() + eq + 1);
			return true;
		}
	return false;
}

// Exit: 0 it holds, 1 a promise is broken, 2 wrong options or more states than `max`.
int main(int argc, char **argv)
{
	const char *unhealed = NULL;
	State s;

	for (int i = 1; i < argc; i++)
		if (!set_option(argv[i])) {
			fprintf(stderr, "lease_model: there is no '%s' (tests/models/README.md)\n", argv[i]);
			return 2;
		}
	OVER = LEASE + FREEZE + DRIFT;
	WAIT = WAIT < 0 ? OVER : WAIT;
	make_table(1 << 16);
	s = first_state();
	emit(s, FIRST);
	for (; current < states.size() && !broken && !unhealed && !full; current++) {
		s = unpack(states[current]);
		if (heal && current % heal == 0)
			unhealed = heal_from(s);
		if (unhealed)
			break;
		expand(s);
	}
	printf("%s, %zu states\n",
	       broken     ? broken
	       : unhealed ? unhealed
	       : full     ? "not ended, nothing found"
			  : "holds",
	       states.size());
	if (broken || unhealed)
		tell(broken ? states.size() - 1 : current);
	return broken || unhealed ? 1 : full ? 2 : 0;
}
