/* SPDX-License-Identifier: Apache-2.0
 * Bounded-exhaustive model of how a member of a Kedge cluster proves that it has forgotten nothing (rules: docs/internals/members.md).
 *
 * Three nodes run Raft: real logs, votes, terms, one-at-a-time changes of members. Folders are stopped, saved, restored
 * from any earlier save, copied to a larger disk, or copied to a second machine that runs beside the first. Every order
 * of steps within the budgets is tried, breadth first. Checked in every state: no two leaders in a term; whoever wins an
 * election has every committed entry; what is committed stays. With LIVE=n, from every n-th state: once all nodes are
 * up, a change can be committed without anybody's help; and so it can with the dead node of any state left out, where
 * two whole ones with their own folders are left.
 *
 * Names in capitals are budgets, see main's table; the others plant a mistake. TRACE=1 prints the way to a violation.
 * GLIBC_TUNABLES=glibc.malloc.hugetlb=1 makes it twice as fast. GB is the size of the table of states.
 *
 * g++ -O2 -std=c++17 -pthread members_model.cpp -o members_model;  ./members_model [NAME=VALUE | mistake]...
 * All steps are atomic; messages are lost by not happening, late votes and acks by WIN and COMMIT happening late. */
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <string>
#include <thread>
#include <vector>
#include <malloc.h>
#include <sys/mman.h>
typedef uint8_t u8;
typedef uint16_t u16;
typedef uint64_t u64;

enum { M = 4, LMAX = 9, TMAX = 7, NAMES = 7, LIVES = 6, SAVES = 2 };
enum { FOLLOWER, CANDIDATE, LEADER };

/* ---- budgets and planted mistakes, by name on the command line ---- */
static int NODES = 3, EL = 2, DATA = 1, DOWN = 2, SAVE = 1, RESTORE = 1, MOVE = 0, CLONE = 0, HOT = 0, IMAGE = 0, RENEW = 1,
	   DAMAGE = 0, DEMOTE = 0, FOUND = 1, REMOVE = 0, EAGER = 0, APART = 0, LIVE = 0, GB = 1, THREADS = 2, LEN = 7, TRACE = 0;
static int today, memseen, onewitness, backword, sameid, counts, foundfew, foundany, trusthot, nomark, memback, norecord, early,
	nobarrier, holdback, imageblind, noconsent, nofound, votersonly, votersasked, anystart,
	novouch, vouchany, vouchearly, unchecked, noclaim, vouchsole, vouchstandby;
static const struct { const char *name; int *p; } flags[] = {
#define F(x) {#x, &x}
	F(NODES), F(EL), F(DATA), F(DOWN), F(SAVE), F(RESTORE), F(MOVE), F(CLONE), F(HOT), F(IMAGE), F(RENEW), F(FOUND), F(REMOVE), F(EAGER), F(APART), F(LIVE), F(GB),
	F(THREADS), F(LEN), F(TRACE), F(today), F(memseen), F(onewitness), F(backword), F(sameid), F(counts), F(foundfew), F(foundany), F(trusthot),
	F(nomark), F(memback), F(norecord), F(early), F(nobarrier), F(holdback), F(imageblind), F(noconsent), F(nofound), F(votersonly), F(votersasked), F(anystart),
	F(novouch), F(vouchany), F(vouchearly), F(DAMAGE), F(unchecked), F(noclaim), F(DEMOTE), F(vouchsole), F(vouchstandby)};

/* ---- state ---- */
struct Member { u8 life : 3, voter : 1; };  /* raft server id = (node, life); life 0: never there, or removed for good */
struct Entry { u8 term : 4, conf : 1, who : 3, node : 2; Member m[3]; }; /* who: the start that asked for the new life; it is for no other */
struct Seen { u8 life : 3, name : 3; };     /* the last start of a peer that this folder has heard of */
struct Folder {                             /* all that is on disk */
	u8 term, vote, len;                 /* vote: node * 8 + life, + 1 */
	Entry log[LMAX];
	u8 node, life, starts;              /* starts: the names of its own starts that it remembers, as bits */
	Seen seen[3];
	u8 copied, closed, back;            /* the mark does not fit; stopped in order; knows that it has gone back */
	u8 lost;                            /* M15: the log is damaged; `log` is only what its watermark claims */
	u8 mending;                         /* it has come back, and does not have everything yet */
};
struct Machine { Folder f; u8 there, up, name, role, votes, match[3], commit; };
struct State {
	Machine m[M];
	Folder save[SAVES];
	u8 saved;
	u8 names[3];                        /* given out so far */
	u8 gone[3];                         /* truth: the folder has forgotten something of raft's (1), or a start (2) */
	u8 said;                            /* it was said that changes may be lost */
	u8 leader[TMAX + 9];                /* by term: machine + 1 */
	u8 glen; Entry g[LMAX]; u8 gterm[LMAX]; /* what is committed, and by the leader of which term */
	u8 el, data, down, nsave, nrest, nmove, nclone, nrenew, nfound, nremove, ndamage, ndemote;
};
static const char *why(const char *text) { return text; }

static int last_term(const Folder &f) { return f.len ? f.log[f.len - 1].term : 0; }
static int length(const Folder &f) { return f.len || f.life == 1 ? f.len + 1 : 0; } /* a new server has not even the first entry */
static bool newer(const Folder &a, const Folder &b) { return last_term(a) != last_term(b) ? last_term(a) > last_term(b) : length(a) > length(b); }
static bool same(const Entry &a, const Entry &b) { return !memcmp(&a, &b, sizeof a); }
static int common(const Entry *a, int n, const Entry *b, int k) { int i = 0; while (i < n && i < k && same(a[i], b[i])) i++; return i; }

/* The latest configuration in the first n entries. A new server knows none before it has the log. */
static void config(const Folder &f, int n, Member ret[3])
{
	memset(ret, 0, 3 * sizeof *ret);
	for (int i = n; i-- > 0;)
		if (f.log[i].conf) { memcpy(ret, f.log[i].m, sizeof f.log[i].m); return; }
	for (int i = 0; i < 3; i++) { ret[i].life = i < NODES && (f.life == 1 || n) ? 1 : 0; ret[i].voter = ret[i].life; }
}
static int conf_at(const Folder &f) { for (int i = f.len; i-- > 0;) if (f.log[i].conf) return i + 1; return 0; }
static bool votes_in(const Member c[3], int node, int life) { return c[node].voter && c[node].life == life; }
static bool is_voter(const Folder &f) { Member c[3]; config(f, f.len, c); return votes_in(c, f.node, f.life); }
static bool majority(const Member c[3], int mask) { int n = 0, has = 0; for (int i = 0; i < 3; i++) if (c[i].voter) { n++; has += mask >> i & 1; } return has > n / 2; }
static bool is_free(const Machine &m) { return m.there && m.up && !m.f.back && !m.f.copied && m.f.life; }
static bool remembers(const Folder &f, Seen s) { return !s.name || s.life < f.life || (s.life == f.life && (f.starts >> s.name & 1)); }
static void stand_back(Machine &m) { m.f.back = 1; m.role = FOLLOWER; m.votes = m.commit = 0; memset(m.match, 0, 3); }
static bool knows_better(const Folder &p, const Folder &f)
{
	Member c[3];
	if (counts) { int n = 0, k = 0; for (int i = 1; i <= NAMES; i++) { n += f.starts >> i & 1; k += i <= p.seen[f.node].name; } return p.seen[f.node].name && k > n; }
	config(p, p.len, c);
	return !remembers(f, p.seen[f.node]) || (c[f.node].life > f.life);
}

/* Two nodes link: each asks the other whether it remembers the last start that was heard of. false: one has gone back. */
static bool hello(State &s, int a, int b)
{
	Machine &x = s.m[a], &y = s.m[b];
	bool xb = !remembers(x.f, y.f.seen[x.f.node]), yb = !remembers(y.f, x.f.seen[y.f.node]);
	if (counts) { xb = knows_better(y.f, x.f); yb = knows_better(x.f, y.f); }
	if (today) xb = yb = false;
	if (xb) stand_back(x);
	if (yb) stand_back(y);
	if (xb || yb) return false;
	y.f.seen[x.f.node] = {x.f.life, x.name};
	x.f.seen[y.f.node] = {y.f.life, y.name};
	return true;
}

/* ---- checks ---- */
/* Truth: has a majority of the voters, by what is committed, forgotten something? Then a change may be lost. */
static bool gone_majority(const State &s)
{
	Folder g{};
	Member c[3];
	int mask = 0;
	memcpy(g.log, s.g, sizeof s.g); g.life = 1;
	config(g, s.glen, c);
	for (int i = 0; i < 3; i++) mask |= (s.gone[i] & 1) << i;
	return majority(c, mask);
}
/* Whoever restores the only voter gives up the entries and terms that it alone has: give_up(). */
static bool is_only_voter(const State &s, int node)
{
	State alone = s;
	Member own[3];
	config(s.m[node].f, s.m[node].f.len, own);
	for (int i = 0; i < 3; i++) alone.gone[i] = i == node;
	return DEMOTE && (gone_majority(alone) || majority(own, 1 << node));
}
static void lose(State &s, int from) { s.glen = from; memset(&s.g[from], 0, sizeof s.g[0] * (LMAX - from)); memset(&s.gterm[from], 0, LMAX - from); }
/* It was said that changes may be lost, and that was so: gone is what none of the members has any more, and nothing else. */
static void say(State &s)
{
	int has = 0;
	s.said = 1;
	for (int i = 0; i < 3; i++) { int k = common(s.m[i].f.log, s.m[i].f.len, s.g, s.glen); if (k > has) has = k; }
	if (gone_majority(s) && has < s.glen) lose(s, has);
}

static void give_up(State &s, int node)
{
	int known = 0;
	say(s);
	for (int i = 0; i < 3; i++) if (last_term(s.m[i].f) > known) known = last_term(s.m[i].f);
	for (int t = known + 1; t < TMAX + 9; t++) if (s.leader[t] == node + 1) s.leader[t] = 0;
}

static const char *committed(State &s, const Folder &f, int n)
{
	int k = common(f.log, n, s.g, s.glen);
	if (k < n && k < s.glen) { return why("a committed entry was replaced"); }
	for (; s.glen < n; s.glen++) { s.g[s.glen] = f.log[s.glen]; s.gterm[s.glen] = f.log[n - 1].term; }
	return nullptr;
}
static const char *win(State &s, int i)
{
	Machine &m = s.m[i];
	const char *bad = nullptr;
	Member c[3];
	config(m.f, m.f.len, c);
	if (s.leader[m.f.term] && s.leader[m.f.term] != i + 1) return why("two leaders in one term");
	s.leader[m.f.term] = i + 1;
	int must = 0, has = common(m.f.log, m.f.len, s.g, s.glen);
	while (must < s.glen && s.gterm[must] < m.f.term) must++; /* leader completeness */
	if (has < must) {
		bad = why("a leader lacks a committed entry");
	}
	m.role = LEADER; m.votes = 0; m.commit = 0; memset(m.match, 0, 3);
	if (m.f.len < LMAX) { m.f.log[m.f.len] = Entry{}; m.f.log[m.f.len++].term = m.f.term; } /* the barrier of the lease protocol (L5) */
	return bad;
}

/* ---- steps that are also used for healing ---- */
static void start(State &s, int i)
{
	Machine &m = s.m[i];
	int n = m.f.node;
	m.up = 1; m.name = ++s.names[n]; m.f.starts |= 1 << m.name;
	if (m.f.copied && !m.f.closed && !trusthot) m.f.back = 1;
	m.f.closed = 0;
	if (nomark || today) m.f.copied = 0;
	if (memseen) memset(m.f.seen, 0, sizeof m.f.seen);
	if (memback) m.f.back = 0;
}
/* Every other member of its configuration, voter or not, is up, has not gone back itself, and has heard of no later start. */
static bool can_release(const State &s, int i, int *ret_copied)
{
	const Machine &m = s.m[i];
	Member c[3];
	int asked = 0;
	config(m.f, m.f.len, c);
	*ret_copied = 1;
	for (int k = 0; k < 3; k++) {
		if (k == m.f.node || !c[k].life) continue;
		const Machine &p = s.m[k];
		if (!p.up || (p.f.back && !backword)) { if (onewitness) continue; return false; }
		if (knows_better(p.f, m.f)) return false;
		*ret_copied += p.f.copied; asked++;
	}
	return asked || !onewitness;
}
static void release(State &s, int i, int copied)
{
	Machine &m = s.m[i];
	Member c[3];
	int v = 0;
	config(m.f, m.f.len, c);
	for (int k = 0; k < 3; k++) {
		v += c[k].voter;
		if (k != m.f.node && c[k].life && s.m[k].up && !norecord) s.m[k].f.seen[m.f.node] = {m.f.life, m.name};
	}
	m.f.copied = 0;
	if (copied > v / 2) say(s);
}
/* Two voters commit nothing without each other: the one that has forgotten nothing has it all, and lets the other one in. */
static bool only_two(const Folder &f, int n, int a, int b)
{
	Member c[3];
	config(f, n, c);
	for (int k = 0; k < 3; k++) if (c[k].voter && k != a && k != b) return vouchany;
	return c[a].voter && c[b].voter;
}
static bool can_vouch(const State &s, int p, int i)
{
	const Machine &x = s.m[p], &m = s.m[i];
	int at = conf_at(x.f);
	Member c[3];
	if (novouch || i > 2 || p > 2 || i == p || !m.up || !m.f.back || !is_free(x) || (x.f.mending && !vouchearly)) return false;
	config(x.f, x.f.len, c);
	if (c[i].life != m.f.life || !only_two(x.f, x.f.len, p, i)) return false;
	if (c[3 - p - i].life && !c[3 - p - i].voter && !vouchstandby) return false; /* it may be a voter in the restored log */
	Member own[3];
	config(m.f, m.f.len, own);
	if (majority(own, 1 << i) && !m.f.lost && !vouchsole) return false; /* it would lead without the other */
	bool done = at <= s.glen && common(x.f.log, at, s.g, s.glen) == at; /* it may know that the change of members is committed */
	return done || only_two(x.f, at - 1, p, i);
}
static void cut(Folder &f, int len) { while (f.len > len) f.log[--f.len] = Entry{}; }
/* M15. `gone` stays as it is: damage never excuses the loss of a committed entry, however many nodes it hits. */
static void damage(Folder &f)
{
	if (unchecked) { cut(f, f.len - 1); return; }
	f.back = f.lost = 1;
	if (noclaim) cut(f, 0);
}
static void vouch(State &s, int p, int i)
{
	if (s.m[i].f.lost) { cut(s.m[i].f, 0); return; } /* M16: it only withdraws its claim */
	s.m[i].f.back = s.m[i].f.copied = 0; s.m[i].f.mending = 1;
	s.m[p].f.seen[i] = {s.m[i].f.life, s.m[i].name};
}
/* The log makes up for all but a forgotten start. The peer that heard of it will refuse the link, so the node is not whole. */
static void mended(State &s, Machine &m)
{
	if (!m.f.mending) return;
	m.f.mending = 0; s.gone[m.f.node] = 0;
	for (int p = 0; p < 3; p++) if (p != m.f.node && !remembers(m.f, s.m[p].f.seen[m.f.node])) s.gone[m.f.node] = 2;
}
static bool better(const Folder &a, const Folder &b) { return newer(a, b) || (!newer(b, a) && a.lost < b.lost); }
static int best(const State &s) { int b = -1; for (int i = 0; i < 3; i++) if (s.m[i].up && (b < 0 || better(s.m[i].f, s.m[b].f))) b = i; return b; }
/* All members answer, and nobody leads, for a minute in truth: nobody else can know more. The best log is continued. */
static bool can_found(const State &s, int i)
{
	Member c[3];
	int b = best(s);
	if (b < 0 || i > 2 || nofound || s.m[i].f.lost) return false;
	config(s.m[b].f, s.m[b].f.len, c);
	for (int k = 0; k < 3; k++) {
		if (is_free(s.m[k]) && s.m[k].role == LEADER) return false;
		if (!c[k].life || (votersasked && !c[k].voter)) continue; /* who had no vote then may have been given one since */
		if (!s.m[k].up && foundfew) continue;
		if (!s.m[k].up || (s.m[k].f.copied && !s.m[k].f.back)) return false;
	}
	if (!c[i].life || (votersonly && !c[i].voter) || !s.m[i].up) return false;
	return foundany || i == b || (!newer(s.m[b].f, s.m[i].f) && i < b);
}
/* EAGER=1 tries it from every such state; else only where those that can vote are no majority, which is mostly why nobody leads. */
static bool is_stuck(const State &s)
{
	Member c[3];
	int mask = 0;
	config(s.m[best(s)].f, s.m[best(s)].f.len, c);
	for (int k = 0; k < 3; k++) if (is_free(s.m[k]) && s.m[k].f.life == c[k].life && is_voter(s.m[k].f)) mask |= 1 << k;
	return !majority(c, mask);
}
static const char *found(State &s, int i)
{
	Machine &m = s.m[i];
	Member c[3];
	Entry e{};
	config(s.m[best(s)].f, s.m[best(s)].f.len, c);
	int whole = 0, v = 0;
	for (int k = 0; k < 3; k++) { v += c[k].voter; whole += c[k].voter && is_free(s.m[k]) && !s.m[k].f.mending && s.m[k].f.life == c[k].life; }
	if (whole <= v - (v / 2 + 1)) say(s); /* else each majority has a whole one among these */
	if (common(m.f.log, m.f.len, s.g, s.glen) < s.glen) return why("founded anew without a committed entry, though a majority was whole or nothing was said");
	int t = 0;
	for (int k = 0; k < 3; k++) if (s.m[k].f.term > t) t = s.m[k].f.term;
	e.term = t + 1; e.conf = 1;
	for (int k = 0; k < 3; k++) if (c[k].life) { e.m[k].life = (c[k].life > s.m[k].f.life ? c[k].life : s.m[k].f.life) + 1; e.m[k].voter = k == i; }
	m.f.term = t + 1; m.f.vote = 0; m.f.life = e.m[i].life; m.f.log[m.f.len++] = e;
	m.f.back = m.f.copied = 0; m.f.starts = 1 << m.name; s.gone[m.f.node] = 0;
	m.role = LEADER; m.votes = 0; memset(m.match, 0, 3); m.commit = m.f.len;
	s.leader[m.f.term] = i + 1;
	for (int k = 0; k < 3 && !noconsent; k++) if (k != i && s.m[k].up) { /* they have given up their servers, on disk, before it begins */
		stand_back(s.m[k]);
		s.m[k].f.seen[m.f.node] = {m.f.life, m.name};
	}
	memset(s.g, 0, sizeof s.g); memset(s.gterm, 0, LMAX); s.glen = 0; (void)committed(s, m.f, m.f.len);
	return nullptr;
}
static void vote(State &s, int v, int c) /* after hello() */
{
	Machine &x = s.m[v], &y = s.m[c];
	Member cf[3];
	int id = y.f.node * 8 + y.f.life + 1;
	if (x.f.term > y.f.term || !is_voter(x.f) || newer(x.f, y.f)) return;
	if (x.f.term < y.f.term) { x.f.term = y.f.term; x.f.vote = 0; x.role = FOLLOWER; x.votes = x.commit = 0; memset(x.match, 0, 3); }
	if (x.f.vote && x.f.vote != id) return;
	x.f.vote = id;
	config(y.f, y.f.len, cf);
	if (votes_in(cf, x.f.node, x.f.life)) y.votes |= 1 << x.f.node;
}
static bool replicate(State &s, int l, int f) /* after hello(); libraft never sends below what was confirmed in its term */
{
	Machine &x = s.m[l], &y = s.m[f];
	Member c[3], done[3];
	int n = y.f.node, k;
	if (y.f.term > x.f.term || (y.role == LEADER && y.f.term == x.f.term)) return false;
	config(x.f, x.f.len, c); config(x.f, x.commit, done);
	if (x.commit && conf_at(x.f) <= x.commit && done[n].life > y.f.life) { stand_back(y); return true; } /* it was replaced */
	if (c[n].life != y.f.life) return false;
	if (x.match[n] > y.f.len && !holdback) return false;
	if (y.f.term < x.f.term) { y.f.term = x.f.term; y.f.vote = 0; }
	y.role = FOLLOWER; y.votes = y.commit = 0; memset(y.match, 0, 3);
	k = common(x.f.log, x.f.len, y.f.log, y.f.len);
	if (k < x.f.len) { memcpy(y.f.log, x.f.log, sizeof x.f.log); y.f.len = x.f.len; }
	x.match[n] = x.f.len;
	if (x.commit && x.f.log[x.commit - 1].term == x.f.term) mended(s, y);
	return true;
}
static const char *commit(State &s, int l)
{
	Machine &x = s.m[l];
	Member c[3];
	config(x.f, x.f.len, c);
	for (int i = x.f.len; i > x.commit && x.f.log[i - 1].term == x.f.term; i--) {
		int mask = 1 << x.f.node;
		for (int k = 0; k < 3; k++) if (x.match[k] >= i) mask |= 1 << k;
		if (majority(c, mask)) { x.commit = i; mended(s, x); return committed(s, x.f, i); }
	}
	return nullptr;
}
static bool settled(const Machine &x) { return nobarrier ? conf_at(x.f) <= x.commit || !x.commit : x.commit && x.f.log[x.commit - 1].term == x.f.term && conf_at(x.f) <= x.commit; }

/* ---- healing: may a change be committed by itself, once the nodes in `mask` are up? ---- */
static bool heal(State s, int mask)
{
	s.m[3].there = s.m[3].up = 0;
	for (int i = 0; i < 3; i++) {
		s.m[i].role = FOLLOWER; /* who cannot reach a majority steps down */
		if (!(mask >> i & 1)) s.m[i].up = 0;
		else if (!s.m[i].up && s.m[i].there) { if (s.names[i] >= NAMES) return true; start(s, i); }
	}
	for (int round = 0; round < 6; round++) {
		for (int i = 0; i < 3; i++) for (int k = 0; k < 3; k++) if (can_vouch(s, i, k)) vouch(s, i, k);
		for (int i = 0; i < 3; i++) for (int k = 0; k < 3; k++) if (i != k && is_free(s.m[i]) && is_free(s.m[k])) hello(s, i, k);
		for (int i = 0; i < 3; i++) if (s.m[i].up && s.m[i].f.copied && !s.m[i].f.back) {
			int copied;
			if (can_release(s, i, &copied)) release(s, i, copied);
			else if (mask == 7 || (NODES == 2 && mask == 3)) s.m[i].f.back = 1;
		}
		for (int c = 0; c < 3; c++) { /* somebody stands with the highest term */
			Machine &m = s.m[c];
			Member cf[3];
			int t = 0;
			if (!is_free(m) || !is_voter(m.f)) continue;
			for (int k = 0; k < 3; k++) if (s.m[k].f.term > t) t = s.m[k].f.term;
			if (t + 1 >= TMAX + 9 || m.f.len + 2 > LMAX) return true;
			m.f.term = t + 1; m.f.vote = m.f.node * 8 + m.f.life + 1; m.role = CANDIDATE; m.votes = 1 << m.f.node;
			for (int k = 0; k < 3; k++) if (k != c && is_free(s.m[k]) && hello(s, k, c)) vote(s, k, c);
			config(m.f, m.f.len, cf);
			if (m.role != CANDIDATE || !majority(cf, m.votes)) { m.role = FOLLOWER; m.votes = 0; continue; }
			if (win(s, c)) return true; /* reported elsewhere */
			for (int k = 0; k < 3; k++) if (k != c && is_free(s.m[k]) && hello(s, k, c)) replicate(s, c, k);
			commit(s, c);
			if (m.commit == m.f.len) return true;
		}
		for (int i = 0; i < 3; i++) if (s.m[i].f.len < LMAX && can_found(s, i)) return true;
	}
	return false;
}
static const char *live(const State &s)
{
	int all = NODES == 2 ? 3 : 7;
	Member c[3];
	Folder g{};
	memcpy(g.log, s.g, sizeof s.g); g.len = s.glen; g.life = 1;
	config(g, g.len, c);
	for (int i = 0; i < 3; i++) if (c[i].life > LIVES - 1 || s.m[i].f.life > LIVES - 1) return nullptr; /* out of lives: a bound of the model */
	bool waits = false; /* M16: several logs are affected and a damaged one was the best, so an administrator decides */
	for (int i = 0; i < NODES; i++) {
		bool covered = !s.m[i].f.lost;
		for (int k = 0; k < NODES; k++) covered |= !s.m[k].f.lost && !newer(s.m[i].f, s.m[k].f);
		waits |= !covered && s.ndamage + s.nrest > 1;
	}
	if (!waits && !heal(s, all)) return why("all are up, and no change is ever taken");
	for (int dead = 0; dead < 3; dead++) { /* the others are whole, run from their own folders, and are a majority */
		int mask = 0;
		for (int i = 0; i < 3; i++) if (i != dead && c[i].voter && !s.gone[i] && !(s.m[3].there && s.m[3].f.node == i) && !s.m[i].f.copied && !s.m[i].f.back && s.m[i].f.life == c[i].life && is_voter(s.m[i].f)) mask |= 1 << i;
		bool clear = majority(c, mask); /* also by changes of members that are under way */
		for (int i = 0; i < 3; i++) if (mask >> i & 1) { Member o[3]; config(s.m[i].f, s.m[i].f.len, o); clear &= majority(o, mask); }
		if (clear && !heal(s, mask)) return why("a majority is whole and up, and no change is ever taken");
	}
	return nullptr;
}

/* ---- search: fingerprints in one table, the frontier in memory ---- */
struct Node { State s; uint32_t parent; };
static std::atomic<u64> *table; static u64 *parents, table_mask; static std::atomic<u64> states, steps, heals;
static std::atomic<bool> full, stop; static std::mutex lock; static std::string verdict; static State bad_state, bad_from;
static u64 hash(const State &s)
{
	const u8 *p = (const u8 *)&s; u64 h = 0x9E3779B97F4A7C15ull, w;
	for (size_t i = 0; i < sizeof s; i += 8) { w = 0; memcpy(&w, p + i, sizeof s - i < 8 ? sizeof s - i : 8); h = (h ^ w) * 0xff51afd7ed558ccdull; h ^= h >> 32; }
	return h ? h : 1;
}
static bool add(u64 h, u64 from)
{
	for (u64 i = h & table_mask;; i = (i + 1) & table_mask) {
		u64 o = table[i].load(std::memory_order_relaxed);
		if (o == h) return false;
		if (!o) { if (table[i].compare_exchange_strong(o, h)) { if (TRACE) parents[i] = from; if (++states > table_mask / 10 * 9) full = true; return true; } if (o == h) return false; }
	}
}
static void show(const State &s, FILE *o)
{
	for (int i = 0; i < M; i++) {
		const Machine &m = s.m[i];
		if (!m.there) continue;
		fprintf(o, "    machine %d: n%d life %d%s%s%s%s term %d vote %d starts %02x heard %d.%d %d.%d %d.%d log", i, m.f.node, m.f.life, m.up ? m.role == LEADER ? " LEADS" : m.role == CANDIDATE ? " stands" : " up" : " down",
			m.f.copied ? " copied" : "", m.f.back ? " BACK" : "", s.gone[m.f.node] ? " (forgot)" : "", m.f.term, m.f.vote, m.f.starts, m.f.seen[0].life, m.f.seen[0].name, m.f.seen[1].life, m.f.seen[1].name, m.f.seen[2].life, m.f.seen[2].name);
		for (int k = 0; k < m.f.len; k++) { const Entry &e = m.f.log[k]; fprintf(o, " %d", e.term); if (e.conf) for (int n = 0; n < 3; n++) fprintf(o, "%c%d%s", n ? ',' : ':', e.m[n].life, e.m[n].voter ? "v" : ""); }
		fprintf(o, "\n");
	}
	fprintf(o, "    committed %d entries\n", s.glen);
}
/* States that differ in nothing that can still matter are one: saves that nobody will use, names of starts that nobody has heard of. */
static void tidy(State &s)
{
	for (int i = 0; i < M; i++) if (!s.m[i].up) s.m[i].name = 0;
	if (s.nrest >= RESTORE && s.nclone >= CLONE) { memset(s.save, 0, sizeof s.save); s.saved = 0; }
	for (int n = 0; n < 3 && !counts; n++) {
		int used = 0, top = 0;
		u8 to[NAMES + 1] = {};
		auto folders = [&](auto f) { for (int i = 0; i < M; i++) f(s.m[i].f); for (int i = 0; i < SAVES; i++) if (s.saved >> i & 1) f(s.save[i]); };
		auto entries = [&](auto f) { folders([&](Folder &x) { for (int k = 0; k < x.len; k++) if (x.log[k].conf && x.log[k].who && x.log[k].node == n) f(x.log[k]); }); for (int k = 0; k < s.glen; k++) if (s.g[k].conf && s.g[k].who && s.g[k].node == n) f(s.g[k]); };
		folders([&](Folder &x) { used |= 1 << x.seen[n].name; });
		entries([&](Entry &e) { used |= 1 << e.who; });
		for (int i = 0; i < M; i++) if (s.m[i].f.node == n) used |= 1 << s.m[i].name;
		for (int k = 1; k <= NAMES; k++) if (used >> k & 1) to[k] = ++top;
		folders([&](Folder &x) {
			x.seen[n].name = to[x.seen[n].name];
			if (x.node != n) return;
			int starts = 0;
			for (int k = 1; k <= NAMES; k++) if (to[k] && (x.starts >> k & 1)) starts |= 1 << to[k];
			x.starts = starts;
		});
		entries([&](Entry &e) { e.who = to[e.who]; });
		for (int i = 0; i < M; i++) if (s.m[i].f.node == n) s.m[i].name = to[s.m[i].name];
		s.names[n] = top;
	}
}
struct Out { std::vector<State> next; const State *from; u64 h, look; const char *step; }; /* look: a step to this state is searched, for the trace */
static void emit(Out &o, State &t, const char *bad, const char *step)
{
	if (o.look) {
		if (!bad) tidy(t);
		if (!bad && !o.step && hash(t) == o.look) { o.step = step; o.next.push_back(t); }
		return;
	}
	steps++;
	if (bad) {
		std::lock_guard<std::mutex> g(lock);
		if (!stop) { stop = true; verdict = std::string(bad) + " (after: " + step + ")"; bad_state = t; bad_from = *o.from; }
		return;
	}
	tidy(t);
	if (add(hash(t), o.h)) o.next.push_back(t);
}

static bool lives_left(const State &s) { Member c[3]; int b = best(s); if (b < 0) return false; config(s.m[b].f, s.m[b].f.len, c); for (int k = 0; k < 3; k++) if (c[k].life >= LIVES || s.m[k].f.life >= LIVES) return false; return true; }

static void expand(const State &s, Out &o)
{
	State t;
	const char *bad;
#define STEP(name, ...) do { t = s; bad = nullptr; __VA_ARGS__; emit(o, t, bad, name); } while (0)
	for (int i = 0; i < M; i++) {
		const Machine &m = s.m[i];
		int n = m.f.node, copied;
		if (!m.there) continue;
		if (!m.up) {
			if (s.names[n] < NAMES) STEP("start", start(t, i));
			if (i < 3 && s.nrest < RESTORE) for (int k = 0; k < SAVES; k++) if ((s.saved >> k & 1) && s.save[k].node == n) {
				Folder f = s.save[k];
				bool heard = true; /* IMAGE: the mark comes back with the disk; assumed is that both others have heard of a later start */
				f.copied = !IMAGE;
				bool forgot = f.term != m.f.term || f.vote != m.f.vote || f.len != m.f.len || memcmp(f.log, m.f.log, sizeof f.log) || f.life != m.f.life;
				for (int p = 0; p < NODES; p++) heard &= p == n || !remembers(f, s.m[p].f.seen[n]);
				if (IMAGE && forgot && !heard && !imageblind) continue;
				STEP("restore", t.m[i].f = f; t.gone[n] |= forgot | (f.starts != m.f.starts) << 1; t.nrest++; if (is_only_voter(s, n)) give_up(t, n));
			}
			if (i < 3 && s.ndamage < DAMAGE && m.f.len) STEP("damage", damage(t.m[i].f); t.ndamage++);
			if (i < 3 && s.nmove < MOVE && !m.f.copied) STEP("move", t.m[i].f.copied = 1; t.nmove++);
		} else if (s.down < DOWN) {
			STEP("orderly stop", Machine &x = t.m[i]; x.up = x.role = x.votes = x.commit = 0; memset(x.match, 0, 3); x.f.closed = 1; t.down++);
		}
		if (i < 3 && s.nsave < SAVE && (HOT || !m.up)) STEP("save", t.save[s.nsave] = m.f; t.saved |= 1 << s.nsave; t.nsave++);
		if (!s.m[3].there && s.nclone < CLONE && i < 3) for (int k = 0; k < SAVES; k++) if ((s.saved >> k & 1) && s.save[k].node == n)
			STEP("copy to a second machine", t.m[3] = Machine{}; t.m[3].f = s.save[k]; t.m[3].f.copied = 1; t.m[3].there = 1; t.nclone++);
		if (!m.up) continue;
		if (m.f.copied && !m.f.back) {
			if (can_release(s, i, &copied)) STEP("release", release(t, i, copied));
			bool all = true, leader = false;
			for (int k = 0; k < 3; k++) if (k != n && k < NODES) { all &= s.m[k].up; leader |= s.m[k].role == LEADER && is_free(s.m[k]) && settled(s.m[k]); }
			if ((all && !can_release(s, i, &copied)) || leader) STEP("takes itself for gone back", stand_back(t.m[i]));
		}
		if (s.nfound < FOUND && lives_left(s) && m.f.len < LEN && can_found(s, i) && (EAGER || is_stuck(s))) {
			bool ready = true; /* APART=1: each gives up its server in a step of its own, and anything may happen in between */
			for (int k = 0; k < 3 && APART; k++) if (k != i && s.m[k].up && !s.m[k].f.back) { ready = false; STEP("gives up its server", stand_back(t.m[k])); }
			if (ready) STEP("found anew", t.nfound++; bad = found(t, i));
		}
		for (int p = 0; p < 3; p++) if (can_vouch(s, p, i)) STEP("the other voter vouches for it", vouch(t, p, i));
		if (!is_free(m)) {
			/* Its server is void. The leader logs a new life for it, and when that is committed, it begins with nothing. */
			for (int l = 0; l < 3 && m.f.back; l++) {
				const Machine &x = s.m[l];
				Member c[3], all[3];
				if (!is_free(x) || x.role != LEADER || x.f.node == n) continue;
				config(x.f, x.commit, c); config(x.f, x.f.len, all);
				if (holdback || sameid) { if (settled(x)) STEP("begins anew under its old id", Machine &y = t.m[i]; y.f.back = y.f.copied = 0; y.f.starts |= 0xfe; if (sameid) { y.f.len = y.f.term = y.f.vote = 0; memset(y.f.log, 0, sizeof y.f.log); t.m[l].match[n] = 0; }); continue; }
				if (settled(x) && s.nrenew < RENEW && c[n].life >= m.f.life && c[n].life && c[n].life < LIVES && x.f.len < LEN)
					STEP("renew", Entry e{}; e.term = x.f.term; e.conf = 1; e.who = m.name; e.node = n; memcpy(e.m, c, sizeof e.m); e.m[n].life++; e.m[n].voter = 0; t.m[l].f.log[t.m[l].f.len++] = e; t.m[l].match[n] = 0; t.nrenew++);
				int upto = early ? x.f.len : x.commit;
				for (int k = upto; k-- > 0;) if (x.f.log[k].conf && x.f.log[k].m[n].life > m.f.life && !x.f.log[k].m[n].voter) {
					const Entry &e = x.f.log[k];
					if (e.m[n].life != (early ? all : c)[n].life || !(anystart ? m.f.starts >> e.who & 1 : e.who == m.name)) break;
					STEP("take the new life", Folder &f = t.m[i].f; f.life = e.m[n].life; f.term = f.vote = f.len = 0; memset(f.log, 0, sizeof f.log); f.back = f.copied = f.lost = 0; f.mending = 1; f.starts = 1 << m.name; if (i < 3) t.gone[n] = 0);
					break;
				}
			}
			continue;
		}
		if (m.role != LEADER && s.el < EL && m.f.term < TMAX && is_voter(m.f))
			STEP("stand", Machine &x = t.m[i]; x.f.term++; x.f.vote = n * 8 + x.f.life + 1; x.role = CANDIDATE; x.votes = 1 << n; t.el++);
		if (m.role == CANDIDATE) {
			Member c[3];
			config(m.f, m.f.len, c);
			if (majority(c, m.votes) && m.f.len < LEN) STEP("win", bad = win(t, i));
		}
		if (m.role == LEADER) {
			if (s.data < DATA && m.f.len < LEN) STEP("append", t.m[i].f.log[m.f.len] = Entry{}; t.m[i].f.log[m.f.len].term = m.f.term; t.m[i].f.len++; t.data++);
			if (s.nremove < REMOVE && settled(m) && m.f.len < LEN) for (int k = 0; k < 3; k++) {
				Member c[3];
				config(m.f, m.f.len, c);
				if (k != n && c[k].life) STEP("an administrator removes a node", Entry e{}; e.term = m.f.term; e.conf = 1; memcpy(e.m, c, sizeof e.m); e.m[k] = Member{}; t.m[i].f.log[t.m[i].f.len++] = e; t.m[i].match[k] = 0; t.nremove++);
			}
			if (s.ndemote < DEMOTE && settled(m) && m.f.len < LEN) for (int k = 0; k < 3; k++) {
				Member c[3];
				config(m.f, m.f.len, c);
				if (k != n && c[k].voter) STEP("a voter is demoted", Entry e{}; e.term = m.f.term; e.conf = 1; memcpy(e.m, c, sizeof e.m); e.m[k].voter = 0; t.m[i].f.log[t.m[i].f.len++] = e; t.ndemote++);
			}
			State u = s; bad = commit(u, i);
			if (bad || u.m[i].commit != m.commit) { t = u; emit(o, t, bad, "commit"); }
		}
		for (int k = 0; k < M; k++) if (is_free(s.m[k]) && s.m[k].f.node != n) {
			if (s.m[k].role == CANDIDATE && s.m[k].f.term >= m.f.term) STEP("vote", if (hello(t, i, k)) vote(t, i, k));
			if (m.role == LEADER) {
				STEP("replicate", if (hello(t, i, k)) replicate(t, i, k));
				Member c[3]; /* a new server that has the whole log gets its vote */
				config(m.f, m.f.len, c);
				int v = s.m[k].f.node;
				if (settled(m) && !c[v].voter && c[v].life && c[v].life == s.m[k].f.life && s.m[k].f.len == m.f.len && m.f.len < LEN && common(m.f.log, m.f.len, s.m[k].f.log, m.f.len) == m.f.len)
					STEP("give it its vote", Entry e{}; e.term = m.f.term; e.conf = 1; memcpy(e.m, c, sizeof e.m); e.m[v].voter = 1; t.m[i].f.log[t.m[i].f.len++] = e);
			}
		}
	}
}

static u64 parent_of(u64 h) { for (u64 i = h & table_mask; table[i]; i = (i + 1) & table_mask) if (table[i] == h) return parents[i]; return 0; }
static void trace(State s, u64 last)
{
	std::vector<u64> way;
	for (u64 h = last; h; h = parent_of(h)) way.push_back(h);
	for (size_t i = way.size() - 1; i-- > 0;) {
		Out o{}; o.look = way[i];
		expand(s, o);
		if (!o.step) return;
		printf("  %s\n", o.step); s = o.next[0]; show(s, stdout);
	}
}

int main(int argc, char **argv)
{
	for (int i = 1; i < argc; i++) {
		bool ok = false; const char *e = strchr(argv[i], '=');
		size_t n = e ? e - argv[i] : strlen(argv[i]);
		for (auto &f : flags) if (strlen(f.name) == n && !strncmp(f.name, argv[i], n)) { *f.p = e ? atoi(e + 1) : 1; ok = true; }
		if (!ok) { fprintf(stderr, "unknown: %s\n", argv[i]); return 2; }
	}
	u64 size = 1; while (size * 16 <= (u64)GB << 30) size *= 2;
	table = (std::atomic<u64> *)aligned_alloc(2 << 20, size * 8); madvise(table, size * 8, MADV_HUGEPAGE); memset((void *)table, 0, size * 8); table_mask = size - 1;
	mallopt(M_MMAP_THRESHOLD, 1 << 30); mallopt(M_TRIM_THRESHOLD, 2000000000); /* keep memory that was touched */
	if (TRACE) parents = (u64 *)calloc(size, 8);
	State s; memset(&s, 0, sizeof s);
	for (int i = 0; i < NODES; i++) { Machine &m = s.m[i]; m.there = m.up = 1; m.f.node = i; m.f.life = 1; m.f.term = 1; m.f.vote = 2; m.name = s.names[i] = 1; m.f.starts = 2; for (int k = 0; k < NODES; k++) if (k != i) m.f.seen[k] = {1, 1}; }
	s.m[0].role = LEADER; s.leader[1] = 1;
	for (int i = NODES; i < M; i++) s.m[i].f.node = i < 3 ? i : 0;
	std::vector<State> now{s}; add(hash(s), 0);
	int depth = 0;
	for (; !now.empty() && !stop && !full; depth++) {
		std::vector<Out> out(THREADS); std::vector<std::thread> threads; std::atomic<size_t> at{0};
		for (int w = 0; w < THREADS; w++) threads.emplace_back([&, w] {
			for (size_t from; (from = at.fetch_add(256)) < now.size() && !stop && !full;)
				for (size_t k = from; k < now.size() && k < from + 256 && !stop; k++) {
					out[w].from = &now[k]; out[w].h = hash(now[k]);
					expand(now[k], out[w]);
					if (LIVE && hash(now[k]) % LIVE == 0) { heals++; const char *bad = live(now[k]); if (bad) { State t = now[k]; emit(out[w], t, bad, "healing"); } }
				}
		});
		for (auto &t : threads) t.join();
		now.clear();
		for (auto &x : out) { now.insert(now.end(), x.next.begin(), x.next.end()); std::vector<State>().swap(x.next); }
	}
	printf("%s: %llu states, %llu steps, depth %d", stop ? "VIOLATED" : full ? "no violation, but the table is full" : "HOLDS, exhausted", (unsigned long long)states, (unsigned long long)steps, depth);
	if (LIVE) printf(", %llu healed", (unsigned long long)heals);
	printf("\n");
	if (stop && TRACE) trace(s, hash(bad_from));
	if (stop) { printf("  %s\n  before:\n", verdict.c_str()); show(bad_from, stdout); printf("  after:\n"); show(bad_state, stdout); }
	return stop ? 1 : full ? 4 : 0;
}
