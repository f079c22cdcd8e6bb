// SPDX-License-Identifier: Apache-2.0
// Explores the logs of two members while one of them gives up its vote and gets it back (M28). A leader stores its
// entries some time after it has appended them, and a power loss takes the others. As in libraft, the only voter elects
// itself without a new term, and entries with the same index and term are taken to be the same.
//
// usage: sole_voter_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

#include <algorithm>

namespace {

constexpr int BOTH = 3, ENTRIES = 4, TERMS = 4;
// An entry has the voters that hold from it on, a value, and its term.
constexpr int VALUE = 4, ONE_TERM = 8;

// By member. Index 0 of each log is the first configuration.
enum Field {
	TERM = 0,
	LEADS = 2,
	LAST = 4,
	STORED = 6,
	LOG = 8,
	COMMIT = LOG + 2 * (ENTRIES + 1),
	FIELDS
};
Explorer<FIELDS> x;
using State = Explorer<FIELDS>::State;

int bit(int m) { return 1 << m; }
int at(int m, int index) { return LOG + m * (ENTRIES + 1) + index; }
int term_at(const State &s, int m, int index) { return s[at(m, index)] / ONE_TERM; }
int voters_at(const State &s, int m, int index) { return s[at(m, index)] & BOTH; }
int voters(const State &s, int m) { return voters_at(s, m, s[LAST + m]); }
std::pair<int, int> rank(const State &s, int m) { return {term_at(s, m, s[LAST + m]), s[LAST + m]}; }

void cut(State &s, int m, int last)
{
	std::fill(s.begin() + at(m, last + 1), s.begin() + at(m, ENTRIES + 1), 0);
	s[LAST + m] = s[STORED + m] = last;
}

// The entries up to this index look the same in both logs.
int matched(const State &s)
{
	int index = std::min(s[LAST], s[LAST + 1]);

	while (term_at(s, 0, index) != term_at(s, 1, index))
		index--;
	return index;
}

// M28
bool may_send(const State &s, int m, int index)
{
	bool is_alone = voters(s, m) == bit(m) && !x.has("demotion");
	bool restarts_alone = voters_at(s, m, s[STORED + m]) == bit(m) && !(x.has("promotion") && voters(s, m) == BOTH);

	return index <= s[STORED + m] || x.has("unstored") || !(is_alone || restarts_alone);
}

void append(const State &s, int m, const char *what, int content)
{
	if (s[LAST + m] < ENTRIES)
		x.step(s, what, {{LAST + m, s[LAST + m] + 1}, {at(m, s[LAST + m] + 1), s[TERM + m] * ONE_TERM + content}});
}

const char *lead(const State &s, int m)
{
	int other = 1 - m, match = matched(s), last = s[LAST + m];
	int commit = voters(s, m) == bit(m) ? s[STORED + m] : std::min(s[STORED + m], match);
	State sent = s;

	if (s[STORED + m] < s[COMMIT] || (s[LEADS + other] && s[TERM + other] == s[TERM + m]))
		return "P4, P5: a leader lacks a committed entry, or shares its term";
	append(s, m, "the leader appends a command", voters(s, m));
	append(s, m, "the leader appends another command", voters(s, m) + VALUE);
	if (s[COMMIT] == last || voters_at(s, m, s[COMMIT]) == voters(s, m))
		append(s, m, voters(s, m) == BOTH ? "the leader demotes the other" : "the leader promotes the other",
		       voters(s, m) ^ bit(other));
	if (commit > s[COMMIT] && (voters(s, m) == bit(m) || term_at(s, m, commit) == s[TERM + m]))
		x.step(s, "the leader commits", {{COMMIT, commit}});
	if (match == last || s[TERM + other] > s[TERM + m] || !may_send(s, m, match + 1))
		return nullptr;
	sent[at(other, match + 1)] = s[at(m, match + 1)];
	cut(sent, other, match + 1);
	sent[TERM + other] = s[TERM + m];
	sent[LEADS + other] = 0;
	x.step(s, "the other stores an entry of the leader", sent);
	return nullptr;
}

bool can_win(const State &s, int m)
{
	return voters(s, m) == bit(m) || (voters(s, m) == BOTH && rank(s, m) >= rank(s, 1 - m));
}

void campaign(const State &s, int m)
{
	int term = std::max(s[TERM], s[TERM + 1]) + 1;

	if (voters(s, m) == bit(m))
		x.step(s, "the only voter elects itself", {{LEADS + m, 1}});
	if (voters(s, m) != BOTH || term > TERMS)
		return;
	x.step(s, "a campaign fails", {{TERM, term}, {TERM + 1, term}, {LEADS, 0}, {LEADS + 1, 0}});
	if (can_win(s, m))
		x.step(s, "a campaign succeeds", {{TERM, term}, {TERM + 1, term}, {LEADS + m, 1}, {LEADS + 1 - m, 0}});
}

const char *visit(const State &s)
{
	for (int index = 1; index <= matched(s); index++)
		if (s[at(0, index)] != s[at(1, index)])
			return "P4: two different entries have the same index and term";
	if (!can_win(s, 0) && !can_win(s, 1))
		return "neither member can ever be elected";
	for (int m = 0; m < 2; m++) {
		State restarted = s;

		cut(restarted, m, s[STORED + m]);
		restarted[LEADS + m] = 0;
		x.step(s, "a member loses power", restarted);
		if (s[STORED + m] < s[LAST + m])
			x.step(s, "a member stores its entry", {{STORED + m, s[STORED + m] + 1}});
		else if (!s[LEADS + m])
			campaign(s, m);
		if (const char *broken = s[LEADS + m] ? lead(s, m) : nullptr)
			return broken;
	}
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!x.configure(argc, argv, {"unstored", "demotion", "promotion"}))
		return 2;
	first[at(0, 0)] = first[at(1, 0)] = BOTH;
	x.step(first, "two voters have empty logs", first);
	return x.run(visit);
}
