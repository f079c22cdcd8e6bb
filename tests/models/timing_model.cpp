// SPDX-License-Identifier: Apache-2.0
// Explores changes of the timing profile (L40-L43): no leader takes a VM over while its owner's lease lasts.
// lease_model.cpp covers the lease protocol itself; this model assumes L1, L4 and L5. A duration includes the freeze.
//
// usage: timing_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>

namespace {

constexpr int SHORT = 1, LONG = 3, CHANGES = 4, ELECTIONS = 2, ENTRIES = 7, IN_FLIGHT = 3;

enum Profile { LAN, WAN, LEAVING };                // LEAVING: short leases, long wait
enum Entry { NONE, SET_LAN, SET_WAN, SETTLE };     // SETTLE + the version that it expects
enum Request { NO_REQUEST, SENT, OF_NEW, OF_OLD }; // confirmed by a majority for the current or a deposed leader

enum Field {
	COMMIT,      // the number of committed entries that changed the profile, which is also its version
	APPLIED,     // by the leader
	OLD_APPLIED, // by the deposed leader that still holds a confirmed request
	OWN_APPLIED, // by the owner; only tracked with the switch that uses it
	BARRIER,     // the leader has applied an entry of its own term
	WAITED,      // since the leader's last grant or its election
	SEEN,        // since the leader applied LEAVING
	REQUEST,
	AGE,  // of the request
	LEFT, // of the owner's lease
	CHANGED,
	ELECTED,
	TAIL,                   // the uncommitted entries
	LOG = TAIL + IN_FLIGHT, // the profile at each version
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
	if (to[REQUEST] != OF_OLD)
		to[OLD_APPLIED] = 0;
	if (to[REQUEST] == NO_REQUEST)
		to[AGE] = 0;
	auto [at, is_new] = came_from.emplace(to, std::make_pair(current, what));
	if (is_new)
		queue.push_back(&at->first);
}

int lease_at(const State &s, int version)
{
	return s[LOG + version] == WAN ? LONG : SHORT;
}

int wait_at(const State &s, int version)
{
	return s[LOG + version] == LAN ? SHORT : LONG;
}

int tail_length(const State &s)
{
	return static_cast<int>(std::count_if(&s[TAIL], &s[TAIL] + IN_FLIGHT, [](int e) { return e != NONE; }));
}

// The profile after @entry, or -1 if the entry changes nothing.
int effect(const State &s, int entry)
{
	int now = s[LOG + s[COMMIT]];

	if (entry == SET_WAN)
		return now == WAN ? -1 : WAN;
	if (entry == SET_LAN)
		return now != WAN ? -1 : option == "onestep" ? LAN : LEAVING;
	return now == LEAVING && (entry - SETTLE == s[COMMIT] || option == "noversion") ? LAN : -1;
}

void log_steps(const State &s)
{
	int n = tail_length(s);

	if (n < IN_FLIGHT && s[BARRIER] && s[CHANGED] < CHANGES) {
		step(s, "wan is proposed", {{TAIL + n, SET_WAN}, {CHANGED, s[CHANGED] + 1}});
		step(s, "lan is proposed", {{TAIL + n, SET_LAN}, {CHANGED, s[CHANGED] + 1}});
	}
	if (n < IN_FLIGHT && s[BARRIER] && s[LOG + s[APPLIED]] == LEAVING && (s[SEEN] >= LONG || option == "nosettle") &&
	    (n == 0 || s[TAIL + n - 1] < SETTLE))
		step(s, "SETTLE is proposed", {{TAIL + n, SETTLE + s[APPLIED]}});
	if (n > 0 && !s[BARRIER])
		step(s, "an entry of an earlier leader is lost", {{TAIL + n - 1, NONE}});
	if (n == 0)
		return;
	State next = s;
	int profile = effect(s, s[TAIL]);

	std::copy(&s[TAIL + 1], &s[TAIL] + IN_FLIGHT, &next[TAIL]);
	next[TAIL + IN_FLIGHT - 1] = NONE;
	if (profile < 0)
		step(next, "an entry commits without effect", {});
	else
		step(next, "an entry commits", {{COMMIT, s[COMMIT] + 1}, {LOG + s[COMMIT] + 1, profile}});
}

void leader_steps(const State &s)
{
	if (s[APPLIED] < s[COMMIT])
		step(s, "the leader applies an entry",
		     {{APPLIED, s[APPLIED] + 1}, {SEEN, option == "keeptimer" ? s[SEEN] : 0}});
	if (!s[BARRIER] && ((tail_length(s) == 0 && s[APPLIED] == s[COMMIT]) || option == "nobarrier"))
		step(s, "the leader's barrier is applied", {{BARRIER, 1}, {SEEN, 0}});
	// It cannot apply an entry of a later term without learning that it was deposed.
	if (s[REQUEST] == OF_OLD && s[OLD_APPLIED] < s[COMMIT] && (!s[BARRIER] || option == "deposed"))
		step(s, "the deposed leader applies an entry", {{OLD_APPLIED, s[OLD_APPLIED] + 1}});
	for (int applied = 0; applied <= s[COMMIT] && s[ELECTED] < ELECTIONS; applied++)
		step(s, "a new leader is elected",
		     {{ELECTED, s[ELECTED] + 1},
		      {OLD_APPLIED, s[REQUEST] == OF_OLD ? s[OLD_APPLIED] : s[APPLIED]},
		      {REQUEST, s[REQUEST] != OF_NEW ? s[REQUEST] : s[BARRIER] ? +OF_OLD : +NO_REQUEST},
		      {APPLIED, applied},
		      {BARRIER, 0},
		      {WAITED, 0},
		      {SEEN, 0}});
}

// L40: the grant states its duration, from the applied state of the leader that makes it.
int lease_left(const State &s, int version)
{
	int lease = lease_at(s, option == "ownprofile" ? s[OWN_APPLIED] : version);

	if (option == "uncommitted" && s[TAIL] == SET_WAN)
		lease = LONG;
	return std::max<int>(s[LEFT], lease - s[AGE]);
}

void lease_steps(const State &s)
{
	step(s, "the owner sends a request", {{REQUEST, SENT}, {AGE, 0}});
	if (s[REQUEST] == SENT)
		step(s, "a majority confirms the leader", {{REQUEST, OF_NEW}});
	if (s[REQUEST] == OF_NEW && s[BARRIER])
		step(s, "the leader grants", {{LEFT, lease_left(s, s[APPLIED])}, {WAITED, 0}, {REQUEST, NO_REQUEST}});
	if (s[REQUEST] == OF_OLD)
		step(s, "the deposed leader grants", {{LEFT, lease_left(s, s[OLD_APPLIED])}, {REQUEST, NO_REQUEST}});
	if (option == "ownprofile" && s[OWN_APPLIED] < s[COMMIT])
		step(s, "the owner applies an entry", {{OWN_APPLIED, s[OWN_APPLIED] + 1}});
	step(s, "time passes",
	     {{LEFT, std::max(s[LEFT] - 1, 0)},
	      {AGE, std::min(s[AGE] + 1, LONG)},
	      {WAITED, std::min(s[WAITED] + 1, LONG)},
	      {SEEN, s[LOG + s[APPLIED]] == LEAVING ? std::min(s[SEEN] + 1, LONG) : s[SEEN]}});
}

// A deposed leader's grant may still be on its way.
bool may_execute(const State &s)
{
	return s[LEFT] > 0 || (s[REQUEST] == OF_OLD && lease_left(s, s[OLD_APPLIED]) > 0);
}

void print_story(const State *s)
{
	auto [from, what] = came_from.at(*s);

	if (from)
		print_story(from);
	std::printf("  %s\n", what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",          "onestep",    "nosettle",    "noversion", "keeptimer",
					     "nobarrier", "ownprofile", "uncommitted", "deposed"};
	size_t returned = 0;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	step(State{}, "the cluster has the profile lan", {{BARRIER, 1}});
	for (; !queue.empty(); queue.pop_front()) {
		const State &s = *(current = queue.front());
		bool takes_over = s[BARRIER] && s[WAITED] >= wait_at(s, s[APPLIED]);

		if (takes_over && may_execute(s)) {
			std::puts("the leader takes over during a lease:");
			print_story(&s);
			return 1;
		}
		returned += takes_over && s[APPLIED] > 0 && s[WAITED] == SHORT;
		log_steps(s);
		leader_steps(s);
		lease_steps(s);
	}
	std::printf("%zu states, %zu with a short takeover after a return to lan\n", came_from.size(), returned);
	return returned ? 0 : 1;
}
