// SPDX-License-Identifier: Apache-2.0
// Explores shadows (V50 to V53) with a primary, one other replica and two extents: a point that counts has the content
// of its mark on both, and a rollback returns both to it.
//
// usage: shadow_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>

namespace {

constexpr int P = 0, X = 1, EXTENTS = 2, ALL = (1 << EXTENTS) - 1, WRITES = 3;

enum Phase { NONE, CLONING, NAMED, FAILED };
enum Frame { ABSENT, IN_STREAM, IN_OLD_SESSION };
enum Field {
	WRITTEN, // the number of writes, and the content of the last one
	EXTENT,  // of that write
	LACKING, // the replicas that have yet to execute it
	IS_OUT,  // X is not in sync
	IS_MARKED,
	FRAME,   // SHADOW, on its way to X
	CHANGED, // the extents whose stamps are at least `since`
	IS_FORKED,
	COUNTS,
	MARK,
	PHASE = MARK + EXTENTS, // this and the following exist for each replica
	PENDING = PHASE + 2,
	DATA = PENDING + 2,
	SHADOW = DATA + 2 * EXTENTS,
	FIELDS = SHADOW + 2 * EXTENTS
};
using State = std::array<int, FIELDS>;

std::string option;
std::map<State, std::pair<State, const char *>> came_from;
std::deque<State> queue;

void step(const State &from, const char *what, std::initializer_list<std::pair<int, int>> changes)
{
	State to = from;

	for (auto [field, value] : changes)
		to[field] = value;
	if (came_from.emplace(to, std::make_pair(from, what)).second)
		queue.push_back(to);
}

void primary(const State &s)
{
	for (int e = 0; e < EXTENTS && !s[LACKING] && s[WRITTEN] < WRITES; e++)
		step(s, "the guest writes",
		     {{WRITTEN, s[WRITTEN] + 1}, {EXTENT, e}, {LACKING, s[IS_OUT] ? 1 : 3},
		      {CHANGED, s[CHANGED] | s[IS_MARKED] << e}});
	step(s, "X leaves the in-sync set", {{IS_OUT, 1}, {LACKING, s[LACKING] & 1}});
	if (!s[IS_MARKED] && (!s[LACKING] || option == "inflight") && (!s[IS_OUT] || option == "anyreplica"))
		step(s, "P marks",
		     {{IS_MARKED, 1}, {MARK, s[DATA]}, {MARK + 1, s[DATA + 1]}, {FRAME, IN_STREAM}, {PHASE, CLONING},
		      {PENDING, ALL}});
	if (s[PHASE + P] == NAMED && (s[PHASE + X] == NAMED || option == "oneanswer"))
		step(s, "the point is committed", {{COUNTS, 1}});
	if (s[COUNTS] && !s[LACKING])
		step(s, "FORCE or COLD brings back older data with its stamps",
		     {{IS_FORKED, 1}, {DATA, 0}, {DATA + EXTENTS, 0}, {CHANGED, s[CHANGED] & ~1}});
}

void stream(const State &s)
{
	if (s[FRAME] == IN_STREAM)
		step(s, "a new session begins on another link", {{FRAME, IN_OLD_SESSION}});
	if (s[FRAME] == IN_STREAM || (s[FRAME] == IN_OLD_SESSION && option == "anysession"))
		step(s, "X receives SHADOW", {{FRAME, ABSENT}, {PHASE + X, CLONING}, {PENDING + X, ALL}});
}

void replica(const State &s, int r)
{
	int data = DATA + r * EXTENTS, shadow = SHADOW + r * EXTENTS, pending = s[PENDING + r];
	bool has_write = s[LACKING] >> r & 1 && (r == P || s[FRAME] != IN_STREAM);

	if (has_write && (!(pending >> s[EXTENT] & 1) || option == "nowait"))
		step(s, "a replica executes the write", {{data + s[EXTENT], s[WRITTEN]}, {LACKING, s[LACKING] ^ 1 << r}});
	if (s[PHASE + r] != CLONING)
		return;
	for (int e = 0; e < EXTENTS; e++)
		if (pending >> e & 1)
			step(s, "an extent is cloned", {{shadow + e, s[data + e]}, {PENDING + r, pending ^ 1 << e}});
	if (!pending)
		step(s, "a shadow is synced and named", {{PHASE + r, NAMED}});
	step(s, "a replica crashes, or a write has waited too long",
	     {{PENDING + r, 0}, {PHASE + r, option == "keepbroken" ? CLONING : FAILED}});
}

const char *violation(const State &s)
{
	int cloned = s[IS_FORKED] && option != "anybase" ? ALL : s[CHANGED];

	for (int r : {P, X})
		for (int e = 0; e < EXTENTS; e++) {
			if (s[COUNTS] && s[PHASE + r] != NAMED)
				return "a holder lacks the shadow";
			if (s[PHASE + r] == NAMED && s[SHADOW + r * EXTENTS + e] != s[MARK + e])
				return "a shadow differs from the mark";
			if (s[COUNTS] && !(cloned >> e & 1) && s[DATA + r * EXTENTS + e] != s[MARK + e])
				return "a rollback would skip a changed extent";
		}
	return nullptr;
}

void print_scenario(const State &s)
{
	auto [from, what] = came_from.at(s);

	if (from != s)
		print_scenario(from);
	std::printf("  %s\n", what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",       "inflight",   "anyreplica", "anysession",
					     "nowait", "keepbroken", "oneanswer",  "anybase"};
	size_t diverged = 0;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	step(State{}, "both replicas are in sync", {});
	for (; !queue.empty(); queue.pop_front()) {
		const State s = queue.front();

		if (const char *what = violation(s)) {
			std::printf("%s:\n", what);
			print_scenario(s);
			return 1;
		}
		diverged += s[COUNTS] && s[CHANGED];
		primary(s);
		stream(s);
		replica(s, P);
		replica(s, X);
	}
	std::printf("%zu states, %zu with a point and later writes\n", came_from.size(), diverged);
	return diverged ? 0 : 1;
}
