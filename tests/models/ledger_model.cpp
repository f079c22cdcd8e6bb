// SPDX-License-Identifier: Apache-2.0
// Explores the ledger of one repository (B27). The store has only a superset of the live points, their count, and the
// name of the ledger's head. Each run deposes the one before it, which may continue at any later time, or never. Run N
// names its point N, and its heads 2N - 1 and 2N, so a later head has a higher name. Sets are bit masks.
//
// usage: ledger_model RUNS [SWITCH]     exit: 0 holds, 1 broken, 2 usage error. README.md lists the switches.
#include <array>
#include <bit>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

namespace {

constexpr int NAMES = 4;
using Set = uint8_t;

enum Step : uint8_t { IDLE, LOAD, BEGIN, PUT_POINT, PUT_HEAD, COMMIT, DELETE };

// What the store has for the repository. It cannot read @live, only its span and its size.
struct Record {
	Set live, pending, head;
};

struct Run {
	Step step;
	bool collects, has_begun, is_open;
	Record record;
	Set points, heads, due; // the points that it has loaded, the heads that it has listed, the files to delete
	Set written;            // its last head
};

struct State {
	uint8_t generation;
	Record store;
	Set points, heads; // the files on the target
	Set expired;       // the points that any collection has chosen to forget
	bool has_lost;     // something else has deleted the ledger
	std::array<Set, 2 * NAMES> lists;
	std::array<Run, NAMES> runs;
};

struct Visit {
	State state;
	uint32_t from;
	int run;
	const char *what;
};

std::vector<Visit> visits;
std::string option;
uint32_t current;

std::string_view bytes(uint32_t i)
{
	return {reinterpret_cast<const char *>(&visits[i].state), sizeof(State)};
}

auto hash = [](uint32_t i) { return std::hash<std::string_view>()(bytes(i)); };
auto equal = [](uint32_t a, uint32_t b) { return bytes(a) == bytes(b); };
std::unordered_set<uint32_t, decltype(hash), decltype(equal)> known(1024, hash, equal);

void reach(const State &s, int run, const char *what)
{
	visits.push_back({s, current, run, what});
	if (!known.insert(visits.size() - 1).second)
		visits.pop_back();
}

Set lowest(Set set)
{
	return set & -set;
}

// The one range that the store keeps for @live.
Set span(Set live)
{
	return live ? (2 * std::bit_floor(live) - 1) & -lowest(live) : 0;
}

Set listed_by(const State &s, Set head)
{
	return s.lists[std::countr_zero(head)];
}

// The points that a process with @record finds among the snapshot files @files.
Set visible(const State &s, const Record &record, Set files)
{
	bool hides = s.heads & record.head && option != "nohide";

	return files & span(record.live) & (hides ? listed_by(s, record.head) | record.pending : 0xff);
}

void give_up(State s, int n, const char *why)
{
	s.runs[n] = {};
	reach(s, n, why);
}

// A faulty target may leave a snapshot file out of its listing.
void load(const State &from, int n)
{
	for (Set missed : {0, 1}) {
		State s = from;
		Run &r = s.runs[n];

		r.heads = s.heads;
		r.is_open = s.heads & r.record.head;
		r.points = visible(s, r.record, s.points & ~missed);
		r.due = r.collects ? s.points & ~missed & ~r.points & ~r.record.pending : 0;
		r.step = r.record.pending ? PUT_POINT : BEGIN;
		reach(s, n, missed ? "loads from an incomplete listing" : "loads");
	}
}

bool is_complete(const Run &r)
{
	return std::popcount(r.points) == std::popcount(r.record.live);
}

void begin(State s, int n)
{
	Run &r = s.runs[n];

	r.has_begun = true;
	if (!r.collects) {
		if (s.generation != n)
			return give_up(s, n, "is refused");
		r.record.live |= r.record.pending = 1 << n;
		s.store = r.record;
		r.step = PUT_POINT;
		return reach(s, n, "commits its snapshot file");
	}
	if (std::popcount(r.points) < std::popcount(r.record.live))
		return give_up(s, n, "misses a point");
	for (Set gone = 0; gone < std::bit_floor(r.points); gone++) {
		State next = s;
		Run &c = next.runs[n];

		if (gone & ~r.points)
			continue;
		next.expired |= gone;
		c.due |= gone;
		c.record.live = c.points &= ~gone;
		c.is_open = false;
		c.step = PUT_HEAD;
		reach(next, n, "chooses its points");
	}
}

void put_head(State s, int n)
{
	Run &r = s.runs[n];
	int name = 2 * n - 1 + r.has_begun;
	bool is_blank = !r.is_open && !is_complete(r) && option != "anylisting";

	s.lists[name] = is_blank ? 0 : r.is_open ? listed_by(s, r.record.head) | r.record.pending : r.points;
	r.record.head = is_blank ? 0 : 1 << name;
	r.heads |= r.written = is_blank && option == "noblank" ? 0 : 1 << name;
	s.heads |= option == "headlast" ? 0 : r.written;
	r.is_open = !is_blank;
	r.step = COMMIT;
	reach(s, n, is_blank ? "writes a blank head" : "writes a head");
}

void commit(State s, int n)
{
	Run &r = s.runs[n];

	if (s.generation != n)
		return give_up(s, n, "is refused");
	r.record.pending = 0;
	s.store = r.record;
	r.step = DELETE;
	reach(s, n, "commits");
}

void remove_files(State s, int n)
{
	Run &r = s.runs[n];

	s.heads |= option == "headlast" ? r.written : 0;
	s.heads &= ~((option == "listlate" ? s.heads : r.heads) & ~r.written);
	r.heads = r.written;
	r.step = BEGIN;
	if (r.has_begun) {
		s.points &= ~r.due;
		r = {};
	}
	reach(s, n, "deletes what it has replaced");
}

void run_steps(State s, int n)
{
	Run &r = s.runs[n];

	switch (r.step) {
	case IDLE:
		return;
	case LOAD:
		return load(s, n);
	case BEGIN:
		return begin(s, n);
	case PUT_POINT:
		s.points |= r.record.pending;
		r.points |= r.record.pending;
		r.step = PUT_HEAD;
		return reach(s, n, "writes the snapshot file");
	case PUT_HEAD:
		return put_head(s, n);
	case COMMIT:
		return commit(s, n);
	case DELETE:
		return remove_files(s, n);
	}
}

const char *violation(const State &s)
{
	Set counted = s.store.live & ~s.store.pending;
	Set best = option == "anyhead" ? lowest(s.heads) : std::bit_floor(s.heads);

	if (counted & ~s.expired & ~s.points)
		return "a point has no snapshot file";
	if (s.store.head && !(s.heads & s.store.head) && !s.has_lost)
		return "the committed head is missing";
	if (s.heads & s.store.head && listed_by(s, s.store.head) != counted)
		return "the committed head lists other points than those that count";
	if (!s.has_lost && visible(s, s.store, s.points) & ~s.store.live && s.store.head)
		return "a forgotten point is back";
	if (best && listed_by(s, best) && !s.has_lost && counted & ~s.expired & ~listed_by(s, best))
		return "a reader without the state misses a point";
	return nullptr;
}

void print_story(uint32_t i)
{
	if (i == 0)
		return;
	print_story(visits[i].from);
	std::printf("  run %d %s\n", visits[i].run, visits[i].what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> switches = {"", "headlast", "listlate", "anylisting", "anyhead", "nohide", "noblank"};
	int runs = argc > 1 ? (int)strtol(argv[1], nullptr, 10) : 0;
	size_t hidden = 0;
	State first;

	option = argc > 2 ? argv[2] : "";
	if (argc > 3 || runs < 1 || runs >= NAMES || !switches.count(option))
		return 2;
	static_assert(alignof(State) == 1, "states are compared as bytes");
	std::memset(&first, 0, sizeof first);
	first.store.live = first.points = first.heads = first.lists[0] = 1;
	reach(first, 0, ""); // the store has gone back to before the ledger
	first.store.head = 1;
	reach(first, 0, "has a ledger");
	for (current = 0; current < visits.size(); current++) {
		State s = visits[current].state;

		if (const char *what = violation(s)) {
			std::printf("%s:\n", what);
			print_story(current);
			return 1;
		}
		hidden += (s.points & span(s.store.live) & ~s.store.live) != 0;
		for (int n = 1; n <= s.generation; n++)
			run_steps(s, n);
		for (bool collects : {false, true}) {
			State next = s;

			if (++next.generation > runs)
				break;
			next.runs[next.generation] = {LOAD, collects, false, false, s.store, 0, 0, 0, 0};
			reach(next, next.generation, collects ? "begins a collection" : "begins a backup");
		}
		s.heads = 0;
		s.has_lost = true;
		reach(s, 0, "loses the ledger");
	}
	std::printf("%zu states, %zu with a forgotten snapshot file that only the ledger hides\n", visits.size(), hidden);
	return hidden ? 0 : 1;
}
