// SPDX-License-Identifier: Apache-2.0
// Explores orderly departures of node B (M26, M27) and the handover of votes (M29 to M32), with node A and a witness W.
// The log consists of sets of voters, and each member has a prefix of it. Any member may become unreachable and return,
// and any majority may elect a leader at any time, also beside a leader that still runs. A lease includes the freeze.
// What a leader knows of times, replicas and VMs is no state: it may see any circumstances at each step.
//
// usage: departure_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

#include <algorithm>

namespace {

constexpr int A = 0, B = 1, W = 2, MEMBERS = 3, ALL = 7, LEASE = 2, CHANGES = 5, FAULTS = 3, ELECTIONS = 2;

enum Field {
	LEADER,
	COMMIT,
	CALM, // since the last change or election
	LEFT, // of the latest lease
	UP,
	DRAINED,
	RELEASED, // the drain has reported that B may be powered off, and no member has failed since
	FAILED,
	ELECTED,
	HAS,                 // the last entry of each member
	AGE = HAS + MEMBERS, // since each confirmed a lease
	LOG = AGE + MEMBERS,
	FIELDS = LOG + CHANGES + 1
};
Explorer<FIELDS> x;
using State = Explorer<FIELDS>::State;

int bit(int member) { return 1 << member; }
int count(int set) { return __builtin_popcount(set); }
bool is_majority(int set, int voters) { return 2 * count(set & voters) > count(voters); }
int last(const State &s) { return s[HAS + s[LEADER]]; }
int voters(const State &s) { return s[LOG + last(s)]; }
bool is_changing(const State &s) { return last(s) > s[COMMIT]; }

// L4
bool confirms(const State &s, int set)
{
	return is_majority(set, voters(s)) && is_majority(set, s[LOG + s[COMMIT]]);
}

bool needs_b(const State &s, int set)
{
	return s[DRAINED] && (set & bit(B)) && !is_majority(s[UP] & ~bit(B), set);
}

enum Circumstance {
	ENABLED = 1,      // by the policy
	LONG = 2,         // whoever is absent has been so for long
	HAS_REPLICAS = 4, // the leader
	PREFERS_B = 8,    // otherwise A
	CIRCUMSTANCES = 16
};
constexpr int NOBODY = -1;

// M29 to M31: the node that shall be the only voter.
int keeper(const State &s, int leader, int now, int c)
{
	int other = A + B - leader, preferred = c & PREFERS_B && !s[DRAINED] ? B : A;
	bool is_sole = now == bit(leader), is_due = (is_sole && !x.has("forgetful")) || c & LONG;

	if (!(c & ENABLED) || (s[UP] == ALL && !(is_sole && x.has("selfish"))))
		return NOBODY;
	if (s[UP] == bit(leader))
		return is_sole ? leader : NOBODY;
	if (!(s[UP] & bit(other)))
		return is_due && (c & HAS_REPLICAS || x.has("outdated")) ? leader : NOBODY;
	if (s[DRAINED] && leader == B)
		return is_sole && x.has("drained") ? leader : NOBODY;
	return !is_due ? NOBODY : s[UP] == ALL || x.has("anynode") ? leader : preferred;
}

// The next set of voters, or the same.
int wanted(const State &s, int leader, int now, int c)
{
	int to = keeper(s, leader, now, c), absent = now & ~s[UP];

	if (to == leader && now != bit(to) && is_majority(s[UP], now))
		return now & ~(absent && !x.has("livingfirst") ? absent : now & s[UP] & ~bit(to));
	if (to != NOBODY)
		return now | bit(to);
	if (needs_b(s, now) && leader != B && (s[UP] & bit(B)))
		return now & ~s[UP] && !x.has("selfonly") ? now & s[UP] : now & ~bit(B);
	for (int m = 0; m < MEMBERS; m++)
		if (!(now & bit(m)) && (s[UP] & bit(m)) && (m != B || !needs_b(s, now | bit(m)) || x.has("regain")))
			return now | bit(m);
	return count(now) == 2 && is_majority(s[UP], now) && !needs_b(s, ALL) && !x.has("keepout") ? ALL : now;
}

int wanted(const State &s, int c) { return wanted(s, s[LEADER], voters(s), c); }

// Follows the leader's steps while nothing else happens, and judges where they end.
const char *check_plan(const State &s, int c)
{
	int leader = s[LEADER], now = voters(s), steps = 0;
	bool was_sole = now == bit(leader);

	for (;; steps++) {
		int next = wanted(s, leader, now, c), to = keeper(s, leader, now, c);

		if (!is_majority(s[UP], next))
			return "a change of the voters loses the quorum";
		if (steps > 2 * CHANGES)
			return "the votes never come to rest";
		if (next != now)
			now = next;
		else if (to != NOBODY && to != leader)
			leader = to;
		else if (s[DRAINED] && leader == B && (now & s[UP] & bit(A)))
			leader = A;
		else
			break;
	}
	if ((s[UP] | bit(W)) == ALL && needs_b(s, now))
		return "the drain never completes";
	if (s[DRAINED])
		return nullptr;
	if (s[UP] == ALL || (!(c & ENABLED) && count(s[UP]) == 2))
		return now == ALL ? nullptr : "a member does not get its vote back";
	if (!(c & ENABLED) || count(s[UP]) == 1)
		return nullptr;
	if (s[UP] & bit(W) && !(c & HAS_REPLICAS))
		return now == ALL ? nullptr : "a node without the current replicas holds the only vote";
	if (!(c & LONG))
		return was_sole && steps > 0 && (s[UP] & bit(W)) ? "a reboot ends the handover" : nullptr;
	return now == bit(s[UP] & bit(W) ? s[LEADER] : c & PREFERS_B ? B : A) ? nullptr : "the wrong members vote";
}

void log_steps(const State &s)
{
	int holders = 0;

	for (int m = 0; m < MEMBERS; m++) {
		holders |= s[HAS + m] == last(s) ? bit(m) : 0;
		if (s[HAS + m] < last(s) && (s[UP] & bit(m)))
			x.step(s, "a member receives an entry", {{HAS + m, s[HAS + m] + 1}});
	}
	if (is_changing(s) && is_majority(holders, voters(s)))
		x.step(s, "the change commits", {{COMMIT, last(s)}, {CALM, 0}});
	for (int c = 0; c < CIRCUMSTANCES && !is_changing(s) && last(s) < CHANGES; c++) {
		int next = wanted(s, c);
		bool demotes = count(next) < count(voters(s));

		if (next != voters(s) && (s[CALM] == LEASE || (x.has("hasty") && !demotes)))
			x.step(s, demotes ? "a voter is demoted" : "a standby is promoted",
			       {{HAS + s[LEADER], last(s) + 1},
				{LOG + last(s) + 1, x.has("leap") && demotes ? bit(s[LEADER]) : next}});
	}
}

void lease_steps(const State &s)
{
	State later = s;

	for (int set = 1; set <= ALL; set++) {
		State granted = s;

		if ((set & ~s[UP]) || !(set & bit(s[LEADER])) || !confirms(s, set))
			continue;
		for (int m = 0; m < MEMBERS; m++)
			granted[AGE + m] = set & bit(m) ? 0 : s[AGE + m];
		granted[LEFT] = LEASE;
		x.step(s, "the leader grants a lease", granted);
	}
	for (int m = 0; m < MEMBERS; m++)
		later[AGE + m] = std::min(s[AGE + m] + 1, LEASE);
	later[LEFT] = std::max(s[LEFT] - 1, 0);
	later[CALM] = std::min(s[CALM] + 1, LEASE);
	x.step(s, "time passes", later);
}

// The members in @set elect @candidate, by the voters in its own log.
const char *elect(const State &s, int candidate, int set)
{
	int end = s[HAS + candidate], youngest = LEASE;
	State next = s;

	if (!(set & s[LOG + end] & bit(candidate)) || (set & ~s[LOG + end]) || !is_majority(set, s[LOG + end]))
		return nullptr;
	for (int m = 0; m < MEMBERS; m++) {
		if ((set & bit(m)) && s[HAS + m] > end)
			return nullptr;
		youngest = set & bit(m) ? std::min(youngest, s[AGE + m]) : youngest;
		next[HAS + m] = std::min(s[HAS + m], end);
	}
	if (end < s[COMMIT])
		return "P4: a leader can be elected without a committed entry";
	if (!(set & bit(s[LEADER])) && confirms(s, ALL & ~set))
		return "P5: a leader can be elected beside one that still has a quorum";
	if (s[LEFT] + youngest > LEASE)
		return "P1, P2: a new leader can take over during a lease (L9)";
	if (candidate == W || (set & ~s[UP]) || s[ELECTED] == ELECTIONS)
		return nullptr;
	std::fill(next.begin() + LOG + end + 1, next.end(), 0);
	next[LEADER] = candidate;
	next[CALM] = 0;
	next[ELECTED]++;
	next[RELEASED] &= candidate != B;
	x.step(s, "a leader is elected", next);
	return nullptr;
}

void site_steps(const State &s)
{
	if (!s[DRAINED] && (s[UP] & bit(B)))
		x.step(s, "B is drained", {{DRAINED, 1}});
	if (s[DRAINED])
		x.step(s, "B is undrained or has rebooted", {{DRAINED, 0}, {RELEASED, 0}});
	if (s[DRAINED] && s[LEADER] == A && (s[UP] & bit(A)) && (confirms(s, s[UP] & ~bit(B)) || x.has("nowait")))
		x.step(s, "the drain completes", {{RELEASED, 1}});
	for (int m = 0; m < MEMBERS; m++)
		if (!(s[UP] & bit(m)))
			x.step(s, "a member returns", {{UP, s[UP] | bit(m)}});
		else if (s[FAILED] < FAULTS)
			x.step(s, m == W ? "W is unreachable" : "a node is unreachable",
			       {{UP, s[UP] & ~bit(m)}, {FAILED, s[FAILED] + 1}, {RELEASED, 0}});
}

bool is_electable(const State &s, int candidate)
{
	int own = s[LOG + s[HAS + candidate]], granted = 0;

	for (int m = 0; m < MEMBERS; m++)
		granted |= s[HAS + m] <= s[HAS + candidate] ? bit(m) : 0;
	return (own & bit(candidate)) && is_majority(granted & s[UP], own);
}

// M19 and M32: beside a lost leader, the other node and the witness either elect one, or may recover.
bool is_dead_end(const State &s)
{
	int node = A + B - s[LEADER], known = s[LOG + s[HAS + node]], told = s[LOG + s[HAS + W]];

	if (s[UP] != (bit(node) | bit(W)) || is_electable(s, node) || is_electable(s, W))
		return false;
	if (count(told) < MEMBERS && s[HAS + W] >= s[HAS + node] && !x.has("nonotice"))
		known = told;
	return is_majority(s[UP], known);
}

const char *visit(const State &s)
{
	bool is_led = s[UP] & bit(s[LEADER]);

	if (s[RELEASED] && !confirms(s, s[UP] & ~bit(B)))
		return "A loses its quorum if B is powered off after its drain";
	if (is_dead_end(s))
		return "no leader can be elected, and a recovery is refused";
	for (int c = 0; c < CIRCUMSTANCES && is_led && is_majority(s[UP], voters(s)); c++)
		if (const char *broken = check_plan(s, c))
			return broken;
	for (int candidate = 0; candidate < MEMBERS; candidate++)
		for (int set = 1; set <= ALL && candidate != s[LEADER]; set++)
			if (const char *broken = elect(s, candidate, set))
				return broken;
	if (is_led)
		log_steps(s);
	lease_steps(s);
	site_steps(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!x.configure(argc, argv,
			 {"selfonly", "regain", "keepout", "leap", "hasty", "nowait", "livingfirst", "outdated",
			  "anynode", "forgetful", "selfish", "drained", "nonotice"}))
		return 2;
	first[UP] = first[LOG] = ALL;
	x.step(first, "A leads three voters", first);
	return x.run(visit);
}
