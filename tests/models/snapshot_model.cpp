// SPDX-License-Identifier: Apache-2.0
// Explores the copies of a built-in repository (B14): every copy that the store lists has every file that counts.
// Such copies behave like one target, and collector_model.cpp covers what follows. A copy that was left out because its
// node was absent stays until the listed ones are verified, and can be adopted meanwhile.
//
// usage: snapshot_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>

namespace
{

// Copies 0 and 1 exist at first. Run r has the generation r + 1, and may create the copy FIRST + r.
constexpr int RUNS = 3, FIRST = 2, COPIES = FIRST + RUNS;

enum Phase { UNBORN, FENCE, LIST, FILL, CHOOSE, PUT, REMOVE, DONE };
enum Field {
	GEN,     // in the store
	HOLDERS, // in the store; like the next two, a set of copies
	HAS,     // these have the file
	ERASED,  // their nodes may erase these at any time from now on
	COUNTS,  // in the store: a point needs the file
	FORMER,  // in the store: copies that were left out, and are kept
	COUNTED, // those of them for which COUNTS was saved as set
	PROVEN,  // no rule reads this: copies whose replacements were found complete while they were reachable
	FENCES,
	PHASES = FENCES + COPIES,
	USES = PHASES + RUNS, // the copies of each run
	TODO = USES + RUNS,   // those that its phase has yet to visit
	FIELDS = TODO + RUNS
};
using State = std::array<signed char, FIELDS>;

std::string option;
bool erases_early;
std::map<State, std::pair<State, const char *>> came_from;
std::deque<State> queue;

void step(const State &from, const char *what, std::initializer_list<std::pair<int, int>> changes)
{
	State to = from;

	for (auto [field, value] : changes)
		to[field] = static_cast<signed char>(value);
	for (int copy = 0; copy < COPIES; copy++) {
		int creator = copy < FIRST ? 0 : copy - FIRST + 1;

		if (!((to[HOLDERS] | to[FORMER]) & 1 << copy) && to[GEN] > creator - erases_early)
			to[ERASED] = static_cast<signed char>(to[ERASED] | 1 << copy);
	}
	if (came_from.emplace(to, std::make_pair(from, what)).second)
		queue.push_back(to);
}

// A run keeps any of the holders, because the others may be unreachable.
void claim(const State &s, int r)
{
	for (int kept = s[HOLDERS]; kept && s[GEN] == r; kept = (kept - 1) & s[HOLDERS])
		for (int uses : {kept, kept | 1 << (FIRST + r)})
			step(s, "a run claims the repository",
			     {{GEN, r + 1}, {PHASES + r, FENCE}, {USES + r, uses}, {TODO + r, uses}});
}

void visit(const State &s, int r)
{
	int copy = __builtin_ctz(s[TODO + r]), bit = 1 << copy, rest = s[TODO + r] & ~bit;

	if (s[FENCES + copy] > r + 1 && option != "nofence")
		return;
	if (s[PHASES + r] == FENCE)
		step(s, "a copy is fenced", {{FENCES + copy, r + 1}, {TODO + r, rest}});
	else if (s[PHASES + r] == REMOVE)
		step(s, "the file is removed from a copy", {{HAS, s[HAS] & ~bit}, {TODO + r, rest}});
	else
		step(s, "the file is written to a copy",
		     {{HAS, s[HAS] | bit}, {TODO + r, option == "oneput" && s[PHASES + r] == PUT ? 0 : rest}});
}

// The run does not know whether the holders that it leaves out have failed, or it has.
void commit(const State &s, int r)
{
	int left = s[HOLDERS] & ~s[USES + r], kept = option == "nokeep" ? 0 : left;

	step(s, "the holders are committed",
	     {{PHASES + r, CHOOSE},
	      {HOLDERS, s[USES + r]},
	      {FORMER, s[FORMER] | kept},
	      {COUNTED, s[COUNTED] | (s[COUNTS] ? kept : 0)}});
}

// Verifying needs every holder, so they are reachable.
void discard(const State &s, int r)
{
	if (s[FORMER] && s[GEN] == r + 1)
		step(s, "the holders are verified, and the former copies discarded",
		     {{FORMER, 0}, {COUNTED, 0}, {PROVEN, s[PROVEN] | s[FORMER]}});
}

// It takes a generation, whose run is never born. The holders become former copies in turn.
void adopt(const State &s)
{
	for (int bit = 1; bit < 1 << COPIES && s[GEN] < RUNS; bit <<= 1)
		if (s[FORMER] & bit)
			step(s, "a former copy is adopted",
			     {{GEN, s[GEN] + (option != "adoptowned")},
			      {HOLDERS, bit},
			      {COUNTS, option == "adoptpoints" ? s[COUNTS] : (s[COUNTED] & bit) != 0},
			      {FORMER, (s[FORMER] & ~bit) | s[HOLDERS]},
			      {COUNTED, (s[COUNTED] & ~bit) | (s[COUNTS] ? s[HOLDERS] : 0)}});
}

void advance(const State &s, int r)
{
	int phase = PHASES + r, uses = s[USES + r];
	bool is_listed = s[HAS] & uses, is_owner = s[GEN] == r + 1;
	int lacking = is_listed ? uses & ~s[HAS] : 0;

	switch (s[phase]) {
	case FENCE:
		step(s, "all copies are fenced",
		     {{phase, LIST}, {HOLDERS, option == "listfirst" && is_owner ? uses : s[HOLDERS]}});
		break;
	case LIST:
		step(s, "the copies are compared",
		     {{phase, FILL}, {TODO + r, option == "onlynew" ? lacking & 1 << (FIRST + r) : lacking}});
		break;
	case FILL:
		if (is_owner || option == "nocas")
			commit(s, r);
		break;
	case CHOOSE:
		discard(s, r);
		step(s, "a backup begins", {{phase, PUT}, {TODO + r, is_listed ? 0 : uses}});
		if (is_owner)
			step(s, "the point is forgotten", {{COUNTS, 0}, {phase, REMOVE}, {TODO + r, uses}});
		break;
	case PUT:
		if (is_owner)
			step(s, "the point is committed", {{COUNTS, 1}, {phase, DONE}});
		break;
	default:
		break;
	}
}

void print_story(const State &s)
{
	auto [from, what] = came_from.at(s);

	if (from != s)
		print_story(from);
	std::printf("  %s\n", what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",      "nofence",    "oneput", "listfirst",  "onlynew",
					     "nocas", "eraseearly", "nokeep", "adoptowned", "adoptpoints"};
	State first{};
	size_t moved = 0;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	erases_early = option == "eraseearly";
	first[HOLDERS] = (1 << FIRST) - 1;
	step(first, "the repository has two copies", {});
	for (; !queue.empty(); queue.pop_front()) {
		const State s = queue.front();

		if (((s[HOLDERS] | s[FORMER]) & s[ERASED]) || (s[COUNTS] && (s[HOLDERS] & ~s[HAS])) ||
		    (s[COUNTED] & ~s[HAS])) {
			std::puts("a listed or former copy is incomplete:");
			print_story(s);
			return 1;
		}
		if (s[ERASED] & first[HOLDERS] & ~s[PROVEN]) {
			std::puts("a copy may be erased although its replacements were never verified:");
			print_story(s);
			return 1;
		}
		adopt(s);
		moved += s[COUNTS] && !(s[HOLDERS] & first[HOLDERS]);
		for (int r = 0; r < RUNS; r++)
			(s[PHASES + r] == UNBORN ? claim : s[TODO + r] ? visit : advance)(s, r);
	}
	std::printf("%zu states, %zu with a point on new copies only\n", came_from.size(), moved);
	return moved ? 0 : 1;
}
