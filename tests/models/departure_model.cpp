// SPDX-License-Identifier: Apache-2.0
// Explores orderly departures (M26, M27) of node B, beside node A and a third member W. The log consists of sets of
// voters, and each member has a prefix of it. Any member may become unreachable and return, and any majority may elect a
// leader at any time, also beside a leader that still runs. A lease includes the freeze.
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

// M26 and M27: the next set of voters, or the same.
int wanted(const State &s)
{
	int now = voters(s);

	if (needs_b(s, now) && s[LEADER] != B && (s[UP] & bit(B)))
		return now & ~s[UP] && !x.has("selfonly") ? now & s[UP] : now & ~bit(B);
	for (int m = 0; m < MEMBERS; m++)
		if (!(now & bit(m)) && (s[UP] & bit(m)) && (m != B || !needs_b(s, now | bit(m)) || x.has("regain")))
			return now | bit(m);
	return count(now) == 2 && is_majority(s[UP], now) && !needs_b(s, ALL) && !x.has("keepout") ? ALL : now;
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
	if (is_changing(s) || last(s) == CHANGES || wanted(s) == voters(s))
		return;
	int next = x.has("leap") && needs_b(s, voters(s)) ? bit(s[LEADER]) : wanted(s);

	if (s[CALM] == LEASE || (x.has("hasty") && count(next) > count(voters(s))))
		x.step(s, count(next) < count(voters(s)) ? "a voter is demoted" : "a standby is promoted",
		       {{HAS + s[LEADER], last(s) + 1}, {LOG + last(s) + 1, next}});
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

const char *visit(const State &s)
{
	bool is_led = s[UP] & bit(s[LEADER]), are_nodes_up = (s[UP] | bit(W)) == ALL;
	bool is_at_rest = are_nodes_up && !is_changing(s) && wanted(s) == voters(s);

	if (s[RELEASED] && !confirms(s, s[UP] & ~bit(B)))
		return "A loses its quorum if B is powered off after its drain";
	if (is_led && is_majority(s[UP], voters(s)) && !is_majority(s[UP], wanted(s)))
		return "a change of the voters loses the quorum";
	if (is_at_rest && s[LEADER] == A && needs_b(s, voters(s)))
		return "the drain never completes";
	if (is_at_rest && !s[DRAINED] && voters(s) != ALL)
		return "a member does not get its vote back";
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

	if (!x.configure(argc, argv, {"selfonly", "regain", "keepout", "leap", "hasty", "nowait"}))
		return 2;
	first[UP] = first[LOG] = ALL;
	x.step(first, "A leads three voters", first);
	return x.run(visit);
}
