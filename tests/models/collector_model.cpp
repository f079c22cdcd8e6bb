// SPDX-License-Identifier: Apache-2.0
// Explores backups, collections and repairs of one repository (B9 to B13): every point that counts can be restored.
// Each run deposes the one before it, which may continue at any later time, or never. Run N names its pack, its index
// file and its point N, and sets are bit masks.
//
// usage: collector_model RUNS [SWITCH]     exit: 0 holds, 1 broken, 2 usage error. README.md lists the switches.
#include <array>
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

constexpr int NAMES = 5;
constexpr uint8_t RECOVERS = 8; // in place of a backup's blobs
using Set = uint8_t;

enum Step : uint8_t { IDLE, FINISH, LIST_POINTS, LIST_INDEXES, LIST_PACKS, PUT_PACK, PUT_INDEX, COMMIT };

struct Files {
	Set points, indexes, packs;
};

// What the store has for the repository.
struct Record {
	Set live, pending;
	Files due;
};

struct Run {
	Step step;
	Set wanted; // the blobs of a backup; 0: it collects
	bool has_committed;
	Record record;
	Files seen;
};

struct State {
	uint8_t generation;
	Record store;
	Files target;
	Set late;   // index files that a deposed owner wrote
	Set resent; // packs whose first upload is still on its way
	std::array<Set, NAMES> needs, names, holds; // the content of each point, index file and pack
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
int runs;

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

Set join(const std::array<Set, NAMES> &contents, Set which)
{
	Set all = 0;

	for (int i = 0; i < NAMES; i++)
		if (which >> i & 1)
			all |= contents[i];
	return all;
}

Set lowest(Set set)
{
	return set & -set;
}

void give_up(State s, int n, const char *why)
{
	s.runs[n] = {};
	reach(s, n, why);
}

// B11: an entry counts only if its pack exists.
Set usable_packs(const State &s, const Run &r)
{
	if (option == "stalecache")
		return join(s.names, r.seen.indexes | 1) & (r.seen.packs | 1);
	return join(s.names, r.seen.indexes) & (option == "nopackcheck" ? 0xff : r.seen.packs);
}

void begin(const State &from)
{
	for (Set wanted : {0, 1, 2, 4, int(RECOVERS)}) {
		State s = from;
		int n = ++s.generation;

		s.runs[n] = {option == "nofinish" ? LIST_POINTS : FINISH, wanted, false, s.store, {}};
		if (wanted == RECOVERS && option == "recoverearly")
			s.runs[n].seen.packs = s.target.packs;
		reach(s, n, wanted == RECOVERS ? "begins a repair" : wanted ? "begins a backup" : "begins a collection");
	}
}

// B10, B12: the last steps of a run, which its successor repeats first.
void finish(State s, int n)
{
	Run &r = s.runs[n];
	auto remove = [&](Set Files::*kind, const char *what) {
		Set one = lowest(r.record.due.*kind);

		r.record.due.*kind &= ~one;
		s.target.*kind &= ~one;
		reach(s, n, what);
	};

	if (r.record.due.points)
		return remove(&Files::points, "deletes a snapshot file");
	if (r.record.due.indexes && !(option == "packfirst" && r.record.due.packs))
		return remove(&Files::indexes, "deletes an index file");
	if (r.record.due.packs)
		return remove(&Files::packs, "deletes a pack");
	if (r.record.pending) {
		s.target.points |= r.record.pending;
		r.record.pending = 0;
		return reach(s, n, "writes the snapshot file");
	}
	if (s.generation != n)
		return give_up(s, n, "is refused");
	s.store = r.record;
	if (r.has_committed)
		return give_up(s, n, "is done");
	r.step = LIST_POINTS;
	reach(s, n, "has finished its predecessor's work");
}

// A faulty target may answer with an empty listing.
void list(const State &from, int n, Set Files::*kind, Step next, const char *what)
{
	State s = from;

	s.runs[n].step = next;
	if (!s.runs[n].wanted)
		reach(s, n, "gets an empty listing");
	s.runs[n].seen.*kind |= s.target.*kind;
	reach(s, n, what);
}

void upload(State s, int n, Set blobs, Set other_packs)
{
	Set own = blobs ? 1 << n : 0;

	s.holds[n] = blobs;
	s.names[n] = own | other_packs;
	s.target.packs |= own;
	s.resent |= option == "samename" ? own : 0;
	s.runs[n].seen = {};
	s.runs[n].step = option == "indexlast" ? COMMIT : PUT_INDEX;
	reach(s, n, "writes its pack, if it needs one");
}

void back_up(State s, int n)
{
	Run &r = s.runs[n];

	s.needs[n] = r.wanted;
	r.record.live |= 1 << n;
	r.record.pending = 1 << n;
	upload(s, n, r.wanted & ~join(s.holds, usable_packs(s, r)), 0);
}

// Indexes the packs that no index file names, from their headers. Some may be a deposed owner's.
void recover(const State &s, int n)
{
	const Run &r = s.runs[n];

	upload(s, n, 0, r.seen.packs & ~join(s.names, r.seen.indexes));
}

// Keeps the newest point and @also, and merges all index files. Without @repacks, only unused packs and duplicates go,
// as in the first commit of a collection; with it, packs with unused blobs are rewritten too.
void collect(State s, int n, Set also, bool repacks)
{
	Run &r = s.runs[n];
	Set points = r.seen.points & r.record.live, usable = usable_packs(s, r), kept = points & also, whole = 0;

	if (points != r.record.live && option != "nocount")
		return give_up(s, n, "misses a point");
	if (points)
		kept |= 1 << (31 - __builtin_clz(points));
	Set needed = join(s.needs, kept);
	if (needed & ~join(s.holds, usable) && option != "nomissing")
		return give_up(s, n, "misses a blob");
	for (int i = NAMES - 1; i >= 0; i--)
		if (usable >> i & 1 && s.holds[i] & needed & ~join(s.holds, whole) && !(repacks && s.holds[i] & ~needed))
			whole |= 1 << i;
	r.record.live &= ~(points & ~kept);
	r.record.due = {Set(r.seen.points & ~kept), r.seen.indexes, Set(r.seen.packs & ~whole)};
	upload(s, n, needed & join(s.holds, usable) & ~join(s.holds, whole), whole);
}

void put_index(State s, int n)
{
	s.target.indexes |= 1 << n;
	s.late |= s.generation != n ? 1 << n : 0;
	s.runs[n].step = option == "indexlast" ? FINISH : COMMIT;
	reach(s, n, "writes its index file");
}

void commit(State s, int n)
{
	Run &r = s.runs[n];

	if (s.generation != n && option != (r.wanted ? "deposedcommits" : "deposeddeletes"))
		return give_up(s, n, "is refused");
	if (s.generation == n || r.wanted)
		s.store = r.record;
	r.has_committed = true;
	r.step = option == "indexlast" ? PUT_INDEX : FINISH;
	reach(s, n, "commits");
}

void run_steps(const State &s, int n)
{
	switch (s.runs[n].step) {
	case IDLE:
		return;
	case FINISH:
		return finish(s, n);
	case LIST_POINTS:
		return list(s, n, &Files::points, LIST_INDEXES, "lists the snapshot files");
	case LIST_INDEXES:
		return list(s, n, &Files::indexes, LIST_PACKS, "lists the index files");
	case LIST_PACKS:
		return list(s, n, &Files::packs, PUT_PACK, "lists the packs");
	case PUT_PACK:
		if (s.runs[n].wanted)
			return s.runs[n].wanted == RECOVERS ? recover(s, n) : back_up(s, n);
		for (Set also : {0, 1, 0xff})
			for (bool repacks : {false, true})
				collect(s, n, also, repacks);
		return;
	case PUT_INDEX:
		return put_index(s, n);
	case COMMIT:
		return commit(s, n);
	}
}

void deliver_late(State s)
{
	Set one = lowest(s.resent);

	s.resent &= ~one;
	s.target.packs |= one;
	reach(s, __builtin_ctz(one), "has an upload arrive that had timed out");
}

const char *violation(const State &s)
{
	Set points = s.store.live | (option == "anysnapshot" ? s.target.points & ~s.store.due.points : 0);

	if (join(s.needs, points) & ~join(s.holds, join(s.names, s.target.indexes) & s.target.packs))
		return "a point cannot be restored";
	if (s.store.live & ~s.store.pending & ~s.target.points)
		return "a point has no snapshot file";
	// Stock restic trusts the index. Only a deposed owner's file may mislead it, until the next collection.
	if (join(s.names, s.target.indexes & ~s.late) & ~s.target.packs)
		return "an index file names a deleted pack";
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
	const std::set<std::string> switches = {"",          "indexlast",   "deposedcommits", "deposeddeletes",
						"packfirst", "nopackcheck", "nofinish",       "stalecache",
						"nocount",   "nomissing",   "anysnapshot",    "samename", "recoverearly"};
	State first;
	size_t repacked = 0;

	runs = argc > 1 ? (int)strtol(argv[1], nullptr, 10) : 0;
	option = argc > 2 ? argv[2] : "";
	if (argc > 3 || runs < 1 || runs >= NAMES || !switches.count(option))
		return 2;
	static_assert(alignof(State) == 1, "states are compared as bytes");
	std::memset(&first, 0, sizeof first);
	first.store.live = 1;
	first.target = {1, 1, 1};
	first.names[0] = 1;
	first.needs[0] = first.holds[0] = 3;
	reach(first, 0, "");
	for (current = 0; current < visits.size(); current++) {
		const State s = visits[current].state;

		if (const char *what = violation(s)) {
			std::printf("%s:\n", what);
			print_story(current);
			return 1;
		}
		repacked += !(s.target.packs & 1) && join(s.needs, s.store.live) & 3;
		if (s.generation < runs)
			begin(s);
		for (int n = 1; n <= s.generation; n++)
			run_steps(s, n);
		if (s.resent)
			deliver_late(s);
	}
	std::printf("%zu states, %zu with a point whose first pack was deleted\n", visits.size(), repacked);
	return repacked ? 0 : 1;
}
