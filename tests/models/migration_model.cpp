// SPDX-License-Identifier: Apache-2.0
// Explores live migration (L24 to L30, V38) of one VM with one disk between two nodes. It extends the lease and volume
// models by taking their results as steps: a grant carries a log index, an expired lease freezes the guest before a
// failover, and an acknowledged write is on every in-sync replica.
//
// usage: migration_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

namespace {

constexpr int ENTRIES = 5, ATTEMPTS = 2, FAILOVERS = 1, RESTARTS = 1;

enum Qemu : uint8_t {
	ABSENT,
	INCOMING,  // waits for memory
	PAUSED,    // has all its memory, and runs after `cont`
	RUNNING,
	SENDING,   // runs, and sends its memory
	SWITCHING, // stopped for the last pages; runs again by itself if the stream fails
	SENT,
};

struct Row {
	uint8_t owner, gen;
	uint8_t id; // of the last migration: the generation that it reserved
	bool is_active;
};

struct Node {
	uint8_t applied, granted; // log indexes; `granted` is 0 until this kedged has accepted a grant
	bool has_lease, is_thawed;
	uint8_t started, gen;
	Qemu qemu;
	bool has_old_memory, has_old_disk, is_in_sync;
	uint8_t sends; // the attempt that this kedged has begun as the source
	bool is_connected;
};

struct State {
	Row log[ENTRIES + 1];
	uint8_t last, gen_max, attempts, failovers, restarts;
	uint8_t handed, ready; // reports, which stay deliverable
	Node nodes[2];
};

struct Visit {
	State state;
	uint32_t from;
	const char *what;
};

std::string option;
std::vector<Visit> visits;
uint32_t current;
size_t moves, reclaims;

std::string_view bytes_of(uint32_t i)
{
	return {reinterpret_cast<const char *>(&visits[i].state), sizeof(State)};
}

struct Hash {
	size_t operator()(uint32_t i) const { return std::hash<std::string_view>()(bytes_of(i)); }
};
struct Equal {
	bool operator()(uint32_t a, uint32_t b) const { return bytes_of(a) == bytes_of(b); }
};
std::unordered_set<uint32_t, Hash, Equal> seen;

template <typename Change> void step(const State &from, const char *what, Change change)
{
	visits.push_back({from, current, what});
	change(visits.back().state);
	for (Node &n : visits.back().state.nodes)
		if (n.granted && n.granted <= n.applied) // all such values act alike
			n.granted = 1;
	if (!seen.insert(visits.size() - 1).second)
		visits.pop_back();
}

bool executes(const Node &n)
{
	return n.is_thawed && (n.qemu == RUNNING || n.qemu == SENDING);
}

void log_steps(const State &s)
{
	const Row r = s.log[s.last];
	const uint8_t other = !r.owner, next = s.gen_max + 1;
	const bool is_handed = s.handed == r.id || option == "nohanded";

	if (s.last == ENTRIES)
		return;
	if (!r.is_active && s.attempts < ATTEMPTS)
		step(s, "BEGIN commits", [&](State &t) {
			t.log[++t.last] = {r.owner, r.gen, ++t.gen_max, true};
			t.attempts++;
		});
	if (r.is_active)
		step(s, "ABORT commits", [&](State &t) { t.log[++t.last] = {r.owner, r.gen, r.id, false}; });
	if ((r.is_active || (option == "nocas" && r.id > r.gen)) && is_handed && s.ready == r.id &&
	    (s.nodes[other].is_in_sync || option == "nosync"))
		step(s, "SWITCH commits", [&](State &t) { t.log[++t.last] = {other, r.id, r.id, false}; });
	if (!s.nodes[r.owner].has_lease && s.nodes[other].is_in_sync && s.failovers < FAILOVERS)
		step(s, "a failover commits", [&](State &t) {
			t.log[++t.last] = {other, option == "samegen" && r.is_active ? r.id : next, r.id, false};
			t.nodes[r.owner].is_in_sync = false;
			t.gen_max++;
			t.failovers++;
		});
}

void lease_steps(const State &s, int i)
{
	const Node &n = s.nodes[i];

	if (n.applied < s.last)
		step(s, "an entry is applied", [&](State &t) { t.nodes[i].applied++; });
	step(s, "a lease is granted", [&](State &t) {
		t.nodes[i].has_lease = true;
		t.nodes[i].granted = s.last;
	});
	step(s, "a lease expires", [&](State &t) { t.nodes[i].has_lease = t.nodes[i].is_thawed = false; });
	if (s.restarts < RESTARTS)
		step(s, "kedged restarts and rebuilds its state", [&](State &t) {
			t.nodes[i].applied = 1;
			t.nodes[i].granted = t.nodes[i].sends = 0;
			t.restarts++;
		});
}

void instance_steps(const State &s, int i)
{
	const Node &n = s.nodes[i];
	const Row r = s.log[n.applied];
	const bool may = n.has_lease && n.granted && n.applied >= n.granted;
	const bool is_mine = r.owner == i && r.gen == n.gen, is_target = r.is_active && r.owner != i;
	const auto create = [&](State &t, uint8_t gen, Qemu qemu) {
		t.nodes[i].started = t.nodes[i].gen = gen;
		t.nodes[i].qemu = qemu;
	};

	if (n.qemu == ABSENT) {
		if (may && r.owner == i && n.started < r.gen)
			step(s, "the guest boots", [&](State &t) { create(t, r.gen, PAUSED); });
		if (may && is_target && n.started < r.id)
			step(s, "the incoming QEMU is created", [&](State &t) { create(t, r.id, INCOMING); });
		return;
	}
	step(s, "QEMU dies or is killed", [&](State &t) {
		t.nodes[i].qemu = ABSENT;
		t.nodes[i].gen = 0;
		t.nodes[i].is_thawed = t.nodes[i].has_old_memory = t.nodes[i].is_connected = false;
	});
	if ((may && is_mine) || (is_target && r.id == n.gen && (may || (option == "noindex" && n.has_lease))))
		step(s, "the guard thaws", [&](State &t) { t.nodes[i].is_thawed = true; });
	if (n.is_thawed && (is_mine || option == "early") && (n.qemu == PAUSED || (n.qemu == SENT && option == "stray")))
		step(s, "kedged sends cont", [&](State &t) {
			t.nodes[i].qemu = RUNNING;
			moves += s.handed == n.gen;
		});
}

// A stream joins one outgoing and one incoming QEMU, once.
void source_steps(const State &s, int i)
{
	const Node &n = s.nodes[i], &target = s.nodes[!i];
	const Row r = s.log[n.applied];
	const bool knows = (n.granted && n.applied >= n.granted) || option == "oldstate";
	const bool is_mine = r.owner == i && r.gen == n.gen;
	const bool has_ended = !r.is_active || (n.sends && n.sends != r.id) || option == "timeout";

	if (is_mine && knows && r.is_active && n.sends != r.id && n.qemu == RUNNING)
		step(s, "the source begins to send", [&](State &t) {
			t.nodes[i].qemu = SENDING;
			t.nodes[i].sends = r.id;
			t.nodes[i].is_connected = target.qemu == INCOMING && target.gen == r.id && !target.is_connected;
			t.nodes[!i].is_connected |= t.nodes[i].is_connected;
		});
	if (n.qemu == SENDING && n.is_thawed)
		step(s, "the source stops for the last pages", [&](State &t) { t.nodes[i].qemu = SWITCHING; });
	if (n.qemu == SWITCHING && n.is_connected && target.is_connected && target.qemu == INCOMING && target.is_thawed)
		step(s, "the target has loaded everything", [&](State &t) {
			t.nodes[!i].qemu = PAUSED;
			t.nodes[!i].has_old_memory = false;
			t.ready = target.gen;
		});
	if (n.qemu == SWITCHING && n.is_connected && target.is_connected && target.qemu == PAUSED)
		step(s, "the source completes", [&](State &t) {
			t.nodes[i].qemu = SENT;
			t.nodes[i].is_connected = false;
		});
	if (n.qemu == SENDING || n.qemu == SWITCHING)
		step(s, "the stream fails", [&](State &t) {
			t.nodes[i].qemu = RUNNING;
			t.nodes[i].is_connected = false;
		});
	if (n.qemu == SENT && n.sends)
		step(s, "HANDED is sent", [&](State &t) { t.handed = n.sends; });
	if (n.qemu == SENT && n.is_thawed && is_mine && knows && has_ended)
		step(s, "the source takes the guest back", [&](State &t) {
			t.nodes[i].qemu = RUNNING;
			t.nodes[i].sends = 0;
			reclaims++;
		});
}

void disk_steps(const State &s, int i)
{
	const Node &other = s.nodes[!i];

	if (executes(s.nodes[i]))
		step(s, "the guest writes", [&](State &t) {
			t.nodes[!i].has_old_memory = other.qemu != ABSENT;
			t.nodes[!i].has_old_disk = !other.is_in_sync;
		});
	if (s.log[s.last].owner == i)
		step(s, other.is_in_sync ? "the other replica is removed" : "the other replica joins", [&](State &t) {
			t.nodes[!i].is_in_sync = !other.is_in_sync;
			t.nodes[!i].has_old_disk = false;
		});
}

const char *violation(const State &s)
{
	if (executes(s.nodes[0]) && executes(s.nodes[1]))
		return "the guest runs twice";
	for (int i = 0; i < 2; i++) {
		const Node &n = s.nodes[i];

		if (!executes(n))
			continue;
		if (n.has_old_memory)
			return "the guest continues with outdated memory";
		if (n.has_old_disk)
			return "the guest lacks an acknowledged write";
		if (s.log[s.last].owner != i)
			return "the guest runs on a node that does not own it";
	}
	return nullptr;
}

void print_story(uint32_t i)
{
	if (i > 0)
		print_story(visits[i].from);
	std::printf("  %s\n", visits[i].what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",      "nohanded", "nocas",   "nosync",   "samegen",
					     "early", "stray",    "noindex", "oldstate", "timeout"};
	State first;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	std::memset(&first, 0, sizeof first);
	first.log[1] = {0, 1, 0, false};
	first.last = first.gen_max = 1;
	first.nodes[0] = {1, 1, true, true, 1, 1, RUNNING, false, false, true, 0, false};
	first.nodes[1] = {1, 1, true, false, 0, 0, ABSENT, false, false, true, 0, false};
	step(first, "the guest runs on node 0", [](State &) {});
	for (; current < visits.size(); current++) {
		const State s = visits[current].state;

		if (const char *what = violation(s)) {
			std::printf("%s:\n", what);
			print_story(current);
			return 1;
		}
		log_steps(s);
		for (int i = 0; i < 2; i++) {
			lease_steps(s, i);
			instance_steps(s, i);
			source_steps(s, i);
			disk_steps(s, i);
		}
	}
	std::printf("%zu states; %zu continue on the target, %zu on the source\n", visits.size(), moves, reclaims);
	return moves && reclaims ? 0 : 1;
}
