// SPDX-License-Identifier: Apache-2.0
// Explores marks and views (B1 to B8) of a VM with two disks on two replicas. Every committed point must equal the
// disks at its mark, and a guest's write must be able to proceed without the reader.
//
// Disk 0 is one chunk of two blocks, disk 1 is one block. Each disk is one extent.
//
// usage: view_model SCENARIO [SWITCH]     exit: 0 holds, 1 violated, 2 usage error. README.md lists both.
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>

namespace
{

constexpr int BLOCKS = 3, DISKS = 2, WRITES = 2, MARKS = 2, TAKEOVERS = 2;
constexpr int8_t ABSENT = -1, CORRUPT = 9;
constexpr int ROTTING = 2; // the block that can be corrupted

using Blocks = std::array<int8_t, BLOCKS>;
using Disks = std::array<int8_t, DISKS>;

enum : int8_t { NO_WRITE, HELD, BEGUN };
enum : int8_t { NO_VIEW, HALF_MARKED, OPEN, BROKEN };
enum : int8_t { SKIPPED, LIVE, STORED, RELEASED };
enum : int8_t { INTACT, ROTTEN, RESTAMPED, REPAIRED };

struct Replica {
	Blocks data, stamp;
	Disks intent;
};

struct Base {
	Blocks point;
	Disks since;
	int8_t fork, has_grown;
};

struct State {
	std::array<Replica, 2> replica; // the primary is first
	Disks ballot;
	int8_t is_settled, has_grown, fork, takeovers, writes, marks;
	int8_t rot, rot_at;
	struct {
		int8_t phase, block, value, landed;
	} write;
	struct {
		int8_t phase, is_scratch_full, tolerates_rot;
		Disks from;
		Blocks block, scratch, expected;
		int8_t cursor, is_reading_live;
		Base next;
	} view;
	Base base; // since 0: there is none
};

struct Node {
	State state;
	const Node *parent;
	const char *step;
};

std::string scenario, option;
std::deque<Node> nodes;
std::unordered_set<std::string_view> seen;
const Node *current;
const char *violation;
size_t incrementals;

bool in(const char *name)
{
	return scenario == name;
}

int disk_of(int block)
{
	return block / 2;
}

bool exists(int block, bool has_grown)
{
	return block != 1 || has_grown;
}

void step(const char *what, const State &to)
{
	nodes.push_back({to, current, what});
	if (!seen.emplace(reinterpret_cast<const char *>(&nodes.back().state), sizeof to).second)
		nodes.pop_back();
}

int8_t read_primary(const State &s, int block)
{
	bool is_rotten = (s.rot == ROTTEN || s.rot == RESTAMPED) && s.rot_at == 0 && block == ROTTING;

	return is_rotten ? CORRUPT : s.replica[0].data[block];
}

// ---- the guest

void submit_steps(const State &s)
{
	for (int block = in("scrub") ? ROTTING : 0; block < BLOCKS && s.writes < WRITES; block++)
		for (bool is_trim : {false, true}) {
			State t = s;

			t.writes++;
			t.write = {HELD, int8_t(block), int8_t(is_trim ? 0 : t.writes), 0};
			if (exists(block, s.has_grown))
				step(is_trim ? "the guest submits a TRIM" : "the guest submits a write", t);
		}
}

bool needs_copy(const State &s)
{
	int8_t state = s.view.block[s.write.block];

	if (s.view.phase != OPEN && s.view.phase != HALF_MARKED)
		return false;
	return state == LIVE && !(s.write.value == 0 && option == "trimnocopy");
}

// B4, B5
void held_steps(const State &s)
{
	int block = s.write.block;
	State t = s;

	if (needs_copy(s) && s.view.is_scratch_full) {
		if (option == "waitreader")
			violation = "a write waits for the reader";
		t.view.phase = BROKEN;
		step("the view breaks", t);
		return;
	}
	if (needs_copy(s) || (option == "recopy" && s.view.block[block] == STORED)) {
		t.view.scratch[block] = read_primary(s, block);
		t.view.block[block] = STORED;
		step("the old block is copied", t);
	}
	if (s.is_settled && (!needs_copy(s) || option == "overtake")) {
		t = s;
		t.write.phase = BEGUN;
		step("the write begins", t);
	}
}

void begun_steps(const State &s)
{
	int block = s.write.block;

	for (int i = 0; i < 2; i++) {
		State t = s;

		if (s.write.landed >> i & 1)
			continue;
		t.replica[i].intent[disk_of(block)] = 1;
		t.replica[i].data[block] = s.write.value;
		t.replica[i].stamp[block] = s.ballot[disk_of(block)];
		t.write.landed |= 1 << i;
		if (t.write.landed == 3)
			t.write = {};
		step(i ? "the write lands on the other replica" : "the write lands on the primary", t);
	}
}

// ---- replication

void take_over(const State &s)
{
	State t = s;

	std::swap(t.replica[0], t.replica[1]);
	t.rot_at = s.rot ? !s.rot_at : 0;
	t.takeovers++;
	t.is_settled = 0;
	t.write = {};
	for (auto &ballot : t.ballot)
		ballot++;
	for (int block = 0; block < BLOCKS; block++) // V17
		if (t.replica[0].intent[disk_of(block)] && exists(block, s.has_grown))
			t.replica[0].stamp[block] = t.ballot[disk_of(block)];
	if (s.view.phase != NO_VIEW) // B6
		t.view.phase = BROKEN;
	step("the other replica takes over", t);
}

void settle(const State &s)
{
	State t = s;

	for (int block = 0; block < BLOCKS; block++) { // V18, V20
		if (!s.replica[0].intent[disk_of(block)] && !s.replica[1].intent[disk_of(block)])
			continue;
		t.replica[1].data[block] = s.replica[0].data[block];
		t.replica[1].stamp[block] = s.replica[0].stamp[block];
		t.replica[1].intent[disk_of(block)] = 1;
	}
	t.is_settled = 1;
	step("the replicas settle", t);
}

void force(const State &s)
{
	State t = s;

	t.replica = {};
	t.write = {};
	t.fork = 1;
	for (auto &ballot : t.ballot)
		ballot++;
	if (s.view.phase != NO_VIEW)
		t.view.phase = BROKEN;
	step("FORCE selects an old replica", t);
}

// B7: both replicas have the current ballot as the block's stamp before it is repaired.
void scrub_steps(const State &s)
{
	int8_t ballot = s.ballot[disk_of(ROTTING)];
	bool is_stamped = s.replica[0].stamp[ROTTING] == ballot && s.replica[1].stamp[ROTTING] == ballot;
	State t = s;

	if (s.rot == INTACT && s.view.phase == NO_VIEW) {
		t.rot = ROTTEN;
		step("a block of the primary is corrupted", t);
	} else if (s.rot == INTACT || s.rot == REPAIRED) {
		return;
	} else if (is_stamped || option == "nostamp" || (s.rot == RESTAMPED && option == "stampsonce")) {
		t.rot = REPAIRED;
		step("the scrub repairs the block", t);
	} else {
		t.rot = RESTAMPED;
		for (auto &replica : t.replica) {
			replica.stamp[ROTTING] = ballot;
			replica.intent[disk_of(ROTTING)] = 1;
		}
		step("the scrub stamps the block", t);
	}
}

void volume_steps(const State &s)
{
	State t = s;

	if (!s.is_settled)
		settle(s);
	if (in("failover") && s.takeovers < TAKEOVERS)
		take_over(s);
	if (in("scrub") && s.takeovers == 0)
		take_over(s);
	if (in("force") && !s.fork)
		force(s);
	if (s.is_settled && s.write.phase != BEGUN) {
		t.replica[0].intent = t.replica[1].intent = {};
		step("the intents are cleared", t);
		if (in("scrub"))
			scrub_steps(s);
	}
	if (!s.has_grown) {
		t = s;
		t.has_grown = 1;
		step("disk 0 grows", t);
	}
}

// ---- the mark

bool is_changed(const State &s, int block)
{
	int8_t stamp = s.replica[0].stamp[block], from = s.view.from[disk_of(block)];

	if (from == 0)
		return stamp > 0;
	if (disk_of(block) == 0 && s.view.next.has_grown != s.base.has_grown && option != "shortchunk") // B8
		return true;
	return option == "greater" ? stamp > from : stamp >= from;
}

bool is_chunk_changed(const State &s, int block)
{
	return is_changed(s, block) || (disk_of(block) == 0 && is_changed(s, 1 - block));
}

// B2, B4, B7
void mark_disk(State &t, int disk, bool is_joining)
{
	bool has_base = t.base.since[disk] && (t.base.fork == t.fork || option == "keepfork");

	t.view.from[disk] = has_base ? t.base.since[disk] : 0;
	for (int block = 0; block < BLOCKS; block++) {
		bool is_wanted = option == "unrounded" ? is_changed(t, block) : is_chunk_changed(t, block);

		if (disk_of(block) == disk && exists(block, t.view.next.has_grown))
			t.view.block[block] = is_wanted ? LIVE : SKIPPED;
	}
	t.ballot[disk] += !is_joining;
	t.view.next.since[disk] = t.ballot[disk];
	if (option == "earlybase" && has_base)
		t.base.since[disk] = t.ballot[disk];
}

// B1
void mark(const State &s, bool is_joining)
{
	State t = s;

	if ((!s.is_settled && option != "unsettled") || (s.write.phase == BEGUN && option != "inflight"))
		return;
	t.marks++;
	t.view.phase = option == "onebyone" ? HALF_MARKED : OPEN;
	t.view.tolerates_rot = s.rot != REPAIRED;
	t.view.next.fork = s.fork;
	t.view.next.has_grown = s.has_grown;
	for (int block = 0; block < BLOCKS; block++)
		t.view.expected[block] = exists(block, s.has_grown) ? s.replica[0].data[block] : ABSENT;
	mark_disk(t, 0, is_joining);
	if (t.view.phase == OPEN)
		mark_disk(t, 1, false);
	step(is_joining ? "the disks are marked during a join" : "the disks are marked", t);
}

// ---- the reader

void take_block(State t, int8_t value, const char *what)
{
	t.view.next.point[t.view.cursor] = value;
	t.view.scratch[t.view.cursor] = 0;
	t.view.block[t.view.cursor++] = RELEASED;
	t.view.is_reading_live = 0;
	step(what, t);
}

// A read of the volume is valid only if the block has not been copied meanwhile.
void finish_read(const State &s)
{
	int block = s.view.cursor;
	State t = s;

	t.view.is_reading_live = 0;
	if (s.view.block[block] == STORED && option != "readrace")
		step("the read is repeated", t);
	else
		take_block(s, read_primary(s, block), "the read completes");
}

bool reader_wants(const State &s, int block)
{
	if (option == "skiphole" && s.view.block[block] == LIVE && s.replica[0].data[block] == 0)
		return false;
	if (option == "livestamps" && is_chunk_changed(s, block))
		return true;
	if (option == "unrounded" && disk_of(block) == 0 && s.view.block[1 - block] == LIVE)
		return true;
	return s.view.block[block] != SKIPPED;
}

void read_step(const State &s)
{
	int block = s.view.cursor;
	State t = s;

	t.view.is_reading_live = 1;
	if (!exists(block, s.view.next.has_grown))
		take_block(s, ABSENT, "the reader passes the end of disk 0");
	else if (s.view.is_reading_live)
		finish_read(s);
	else if (!reader_wants(s, block))
		take_block(s, s.view.from[disk_of(block)] ? s.base.point[block] : 0, "the reader skips a block");
	else if (s.view.block[block] == STORED)
		take_block(s, s.view.scratch[block], "the reader reads the scratch file");
	else
		step("the reader begins to read the volume", t);
}

void commit(const State &s)
{
	State t = s;

	for (int block = 0; block < BLOCKS; block++) {
		int8_t value = s.view.next.point[block];

		if (value != s.view.expected[block] && !(value == CORRUPT && s.view.tolerates_rot))
			violation = "a point differs from the disks at its mark";
	}
	incrementals += s.view.from[0] != 0;
	t.base = s.view.next;
	t.view = {};
	step("the point is committed", t);
}

void view_steps(const State &s)
{
	State t = s;

	if (s.view.phase == NO_VIEW) {
		for (int is_joining = 0; is_joining < 2 && s.marks < MARKS + in("scratch"); is_joining++)
			mark(s, is_joining);
	} else if (s.view.phase == HALF_MARKED) {
		t.view.phase = OPEN;
		mark_disk(t, 1, false);
		if (s.write.phase != BEGUN)
			step("the second disk is marked", t);
	} else if (s.view.cursor == BLOCKS) {
		commit(s);
	} else if (s.view.phase == OPEN || option == "brokenlive") {
		read_step(s);
		t.view.is_scratch_full = 1;
		if (in("scratch"))
			step("the scratch file is full", t);
	} else {
		t.view = {};
		step("the reader gives up", t);
	}
}

void print_steps(const Node *node)
{
	if (node->parent)
		print_steps(node->parent);
	std::printf("  %s\n", node->step);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> scenarios = {"failover", "scratch", "scrub", "force", "grow"};
	const std::set<std::string> switches = {"",          "onebyone",   "inflight",   "unsettled", "greater",
						"overtake",  "trimnocopy", "recopy",     "readrace",  "livestamps",
						"unrounded", "brokenlive", "waitreader", "earlybase", "keepfork",
						"nostamp",   "stampsonce", "skiphole",   "shortchunk"};
	State first{};

	scenario = argc > 1 ? argv[1] : "";
	option = argc > 2 ? argv[2] : "";
	if (argc > 3 || !scenarios.count(scenario) || !switches.count(option))
		return 2;
	first.ballot = {1, 1};
	first.is_settled = 1;
	first.has_grown = !in("grow");
	step("the disks are blank", first);
	for (size_t i = 0; i < nodes.size(); i++) {
		current = &nodes[i];
		const State &s = current->state;

		if (s.write.phase == NO_WRITE)
			submit_steps(s);
		else if (s.write.phase == HELD)
			held_steps(s);
		else
			begun_steps(s);
		volume_steps(s);
		view_steps(s);
		if (violation) {
			std::printf("%s:\n", violation);
			print_steps(current);
			return 1;
		}
	}
	std::printf("%zu states, %zu with an incremental point\n", nodes.size(), incrementals);
	return incrementals ? 0 : 1;
}
