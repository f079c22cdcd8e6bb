// SPDX-License-Identifier: Apache-2.0
// Explores L50-L55: the gate of one node is closed whenever a service is assigned to any other node.
// lease_model.cpp covers the lease protocol itself; this model assumes L1, L4, L5 and L9. Its thread may stall
// anywhere.
//
// usage: holder_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>

namespace
{

constexpr int LEASE = 2, ENTRIES = 4;

enum Holder { THIS, NONE, OTHER };
enum Phase { IDLE, TAKEN, INSTALLED, COMPUTED, FILLED, CHECKED };

enum Field {
	// The time left of:
	GRANTED,  // the lease, which the leader waits for
	VACANCY,  // L53
	DEADLINE, // the thread's copy
	SPARE,    // the set element that is not in use
	GATE,     // the one that is
	TIMERS,
	LAST = TIMERS, // log indexes
	GRANT_INDEX,
	APPLIED,
	PLAN,     // in the thread
	RULES,    // in the kernel
	REPORTED, // to the leader
	TRACKED,  // a connection, which needs no rule
	GATELESS, // the tables ended with their processes
	PHASE,
	TIMEOUT,
	LOG,
	FIELDS = LOG + ENTRIES + 1
};
using State = std::array<int8_t, FIELDS>;

std::string option;
std::map<State, std::pair<const State *, const char *>> came_from;
std::deque<const State *> queue;
const State *current;

void step(State to, const char *what, std::initializer_list<std::pair<int, int>> changes)
{
	for (auto [field, value] : changes)
		to[field] = static_cast<int8_t>(value);
	auto [at, is_new] = came_from.emplace(to, std::make_pair(current, what));
	if (is_new)
		queue.push_back(&at->first);
}

void lead(const State &s)
{
	int holder = s[LOG + s[LAST]], next = s[LAST] + 1;
	bool is_released = option == "noepoch" ? s[LOG + s[REPORTED]] == NONE : s[REPORTED] == s[LAST];

	step(s, "grant", {{GRANTED, LEASE}, {GRANT_INDEX, s[LAST]}});
	if (next > ENTRIES)
		return;
	if (holder != NONE)
		step(s, "withdraw, or delete and recreate", {{LAST, next}, {LOG + next, NONE}, {VACANCY, LEASE}});
	if (holder != THIS)
		step(s, "assign to this node", {{LAST, next}, {LOG + next, THIS}, {VACANCY, 0}});
	if (holder == THIS && (s[GRANTED] == 0 || option == "nowait"))
		step(s, "take over", {{LAST, next}, {LOG + next, OTHER}});
	if (holder == NONE &&
	    (s[VACANCY] == 0 || is_released || s[LOG + s[LAST] - 1] == OTHER || option == "novacancy"))
		step(s, "assign to another node", {{LAST, next}, {LOG + next, OTHER}, {VACANCY, 0}});
}

bool answers(const State &s)
{
	if (s[LOG + s[RULES]] == THIS && !s[GATELESS])
		return s[GATE] > 0;
	return s[TRACKED] && option == "nomark";
}

void serve(const State &s)
{
	step(s, "a client connects", {{TRACKED, s[TRACKED] || answers(s)}});
	if (s[PHASE] == IDLE)
		step(s, "all processes end", {{GATELESS, 1}, {GATE, 0}});
	if (s[APPLIED] < s[LAST])
		step(s, "apply", {{APPLIED, s[APPLIED] + 1}});
	step(s, "report", {{REPORTED, s[option == "earlyreport" ? APPLIED : RULES]}});
	step(s, "fail or restart", {{PHASE, IDLE}, {TIMEOUT, 0}, {DEADLINE, 0}, {SPARE, 0}, {PLAN, 0}});
	if (s[PHASE] == IDLE && (s[APPLIED] >= s[GRANT_INDEX] || option == "noindex"))
		step(s, "take plan and deadline", {{PHASE, TAKEN}, {PLAN, s[APPLIED]}, {DEADLINE, s[GRANTED]}});
	if (s[PHASE] == TAKEN)
		step(s, "install", {{PHASE, INSTALLED}, {RULES, s[PLAN]}, {GATELESS, 0}});
	if (s[PHASE] == INSTALLED || (s[PHASE] == TAKEN && option == "renewfirst"))
		step(s, "read the clock", {{PHASE, COMPUTED}, {TIMEOUT, s[DEADLINE]}});
	if (s[PHASE] == COMPUTED)
		step(s, "fill", {{PHASE, FILLED}, {option == "oneset" ? GATE : SPARE, s[TIMEOUT]}});
	if (s[PHASE] == FILLED && (s[TIMEOUT] == s[DEADLINE] || option == "nocheck"))
		step(s, "check the clock", {{PHASE, CHECKED}, {TIMEOUT, 0}});
	if (s[PHASE] == CHECKED)
		step(s, "switch", {{PHASE, IDLE}, {GATE, s[SPARE]}, {SPARE, 0}, {DEADLINE, 0}, {PLAN, 0}});
}

void print_trace(const State *s)
{
	auto [before, what] = came_from[*s];

	if (before)
		print_trace(before);
	std::puts(what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> options = {"",       "noindex",   "renewfirst", "oneset",      "nocheck",
					       "nowait", "novacancy", "noepoch",    "earlyreport", "nomark"};

	option = argc > 1 ? argv[1] : "";
	if (!options.count(option))
		return 2;
	for (step({}, "start", {}); !queue.empty(); queue.pop_front()) {
		State s = *(current = queue.front());

		if (answers(s) && s[LOG + s[LAST]] == OTHER) {
			print_trace(current);
			std::puts("broken: two nodes may answer");
			return 1;
		}
		lead(s);
		serve(s);
		for (int timer = 0; timer < TIMERS; timer++)
			s[timer] = static_cast<int8_t>(s[timer] - (s[timer] > 0));
		step(s, "tick", {});
	}
	std::printf("holds in %zu states\n", came_from.size());
}
