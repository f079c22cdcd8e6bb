// SPDX-License-Identifier: Apache-2.0
// Explores recovery from a lost majority (M18 to M22) with three voters and a standby. The nodes that are declared
// lost may in fact be running, commit as their old majority, and admit a new node.
//
// usage: recover_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdio>
#include <cstring>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace {

constexpr int NODES = 4, ALL = 15, VOTERS = 7, ENTRIES = 2, ORDERS = 2;

enum Mode : char {
	OLD,     // a server of the old cluster
	RETIRED, // quarantined for a recovery
	FOUNDED, // the only voter; the removal is not logged yet
	MEMBER,  // of a recovered cluster
	REMOVED,
};

struct Node {
	Mode mode;
	char log;       // entries of the old cluster
	char survivors; // in `self`; 0: no recovery is in progress
	char roster;    // in `self`; 0: the old cluster's
	char cluster;   // the members of its recovered cluster, by the log
	char founder;   // of that cluster
	bool applied;   // state.db has the removal
	bool invites;
};

struct State {
	std::array<Node, NODES> node;
	char committed, orders;
	char declared; // the survivors that the administrator confirmed last
	bool running;  // that command has not ended
	bool joined;   // the old cluster has admitted a node that no survivor knows

	bool operator<(const State &other) const { return std::memcmp(this, &other, sizeof other) < 0; }
};

struct Visit {
	const State *parent;
	std::string step;
	std::vector<const State *> sources;
};

std::string option;
std::map<State, Visit> seen;
std::deque<const State *> queue;
const State *current;
const char *violation;

bool has(int set, int i) { return i >= 0 && set >> i & 1; }

void step(const State &to, int i, const char *what, const char *violates = nullptr)
{
	if (violation)
		return;
	auto [at, is_new] = seen.emplace(to, Visit{current, "n" + std::to_string(i + 1) + " " + what, {}});

	at->second.sources.push_back(current);
	if (is_new)
		queue.push_back(&at->first);
	if (violates) {
		violation = violates;
		std::printf("%s; the last step: n%d %s\n", violates, i + 1, what);
	}
}

int in_mode(const State &s, Mode mode)
{
	int set = 0;

	for (int i = 0; i < NODES; i++)
		set |= (s.node[i].mode == mode) << i;
	return set;
}

bool is_majority(int set) { return __builtin_popcount(set & VOTERS) >= 2; }

void retire(Node &n, int survivors)
{
	n.mode = RETIRED;
	n.survivors = survivors;
}

void old_cluster_steps(const State &s)
{
	int voting = in_mode(s, OLD) | (option == "keepvote" ? in_mode(s, RETIRED) : 0);

	for (int set = 1; set <= ALL; set++) {
		State t = s;

		if ((set & ~voting) || !is_majority(set) || s.committed == ENTRIES)
			continue;
		t.committed++;
		for (int i = 0; i < NODES; i++)
			if (has(set, i))
				t.node[i].log = t.committed;
		step(t, __builtin_ctz(set), "commits an entry", set & in_mode(s, RETIRED) ? "a retired server votes" : nullptr);
		t.joined = true;
		step(t, __builtin_ctz(set), "admits a new node");
	}
}

// The administrator may be wrong about the lost nodes, but never counts one as a survivor again.
void administrator_steps(const State &s, int i)
{
	const Node &n = s.node[i];

	for (int set = 1; set < ALL; set++) {
		bool repeats = set == n.survivors && set == s.declared;
		State t = s;

		if (!has(set, i) || (set & ~s.declared) || is_majority(set & in_mode(s, OLD)))
			continue;
		if (!repeats && (s.orders == ORDERS || n.mode >= FOUNDED))
			continue;
		if (!repeats) {
			retire(t.node[i], set);
			t.orders++;
		}
		for (Node &other : t.node)
			other.invites &= option == "standing";
		t.declared = set;
		t.running = t.node[i].invites = true;
		step(t, i, "runs kedge recover");
	}
	if (n.invites && s.running) {
		State t = s;

		t.running = false;
		t.node[i].invites = option == "standing";
		step(t, i, "ends the command");
	}
}

void follow_steps(const State &s, int i, int from)
{
	const Node &n = s.node[i], &inviter = s.node[from];
	State t = s;

	if (!inviter.invites || !has(inviter.survivors, i) || n.mode >= FOUNDED || n.survivors == inviter.survivors)
		return;
	if (n.survivors && (inviter.survivors & ~n.survivors))
		return;
	retire(t.node[i], inviter.survivors);
	step(t, i, "follows the invitation", s.running ? nullptr : "a recovery spreads without an administrator");
}

void found_steps(const State &s, int i)
{
	const Node &n = s.node[i];
	const char *violates = nullptr;
	State t = s;

	for (int k = 0; k < NODES; k++) {
		const Node &other = s.node[k];
		bool agrees = other.mode == RETIRED && other.survivors == n.survivors;
		bool is_better = other.log > n.log || (other.log == n.log && k < i);

		if (k == i || !has(n.survivors, k))
			continue;
		if ((!agrees && option != "hasty") || (agrees && is_better && option != "anylog"))
			return;
		if (other.log > n.log)
			violates = "an entry that a survivor has is lost";
		if (other.mode >= FOUNDED && has(other.cluster, i))
			violates = "the survivors form two clusters";
	}
	t.node[i].mode = FOUNDED;
	t.node[i].cluster = n.survivors;
	t.node[i].founder = i;
	step(t, i, "restarts as the only voter", violates);
}

void recovery_steps(const State &s, int i)
{
	const Node &n = s.node[i];
	State t = s;
	Node &next = t.node[i];

	if (n.mode == RETIRED && n.survivors)
		found_steps(s, i);
	if (n.mode == FOUNDED || (n.mode == MEMBER && !n.applied)) {
		next.mode = MEMBER;
		next.applied = true;
		step(t, i, "applies the removal");
	} else if (n.mode == MEMBER && n.survivors) {
		next.roster = option == "noroster" ? 0 : n.cluster;
		next.survivors = 0;
		next.invites = false;
		step(t, i, "records the roster");
	}
}

void readmit_steps(const State &s, int i, int leader)
{
	const Node &n = s.node[i], &l = s.node[leader];
	State t = s;

	if (n.mode != RETIRED || !has(n.survivors, leader) || l.mode != MEMBER || l.survivors || !has(l.cluster, i))
		return;
	t.node[i] = {MEMBER, l.log, n.survivors, 0, l.cluster, l.founder, false, n.invites};
	step(t, i, "is readmitted with an empty state");
}

void crash_steps(const State &s, int i)
{
	State t = s;

	t.node[i].applied = false;
	t.node[i].invites &= option == "standing";
	if (option == "forget")
		t.node[i].survivors = 0;
	step(t, i, "loses power");
}

enum Answer { WELCOME, HELD, TOLD_REMOVED };

// NODES stands for the node that joined the old cluster.
Answer answer(const Node &n, int caller)
{
	bool is_above_numbers = caller == NODES && option == "noleap";

	if (n.roster && !has(n.roster, caller) && !is_above_numbers)
		return TOLD_REMOVED;
	if (n.survivors && !has(n.survivors, caller) && option != "nofilter")
		return option == "early" ? TOLD_REMOVED : HELD;
	if (n.applied && !has(n.cluster, caller) && !is_above_numbers)
		return TOLD_REMOVED;
	return n.mode == RETIRED || n.mode == REMOVED ? HELD : WELCOME;
}

// A link carries votes, leases and replica writes.
void link_steps(const State &s, int i, int caller)
{
	const Node &n = s.node[i];
	State t = s;

	if (n.mode == OLD || (caller == NODES ? !s.joined : s.node[caller].mode != OLD))
		return;
	if (answer(n, caller) == WELCOME && !has(n.cluster, caller))
		step(t, i, "accepts a link", "a former member reaches the recovered cluster");
	if (answer(n, caller) != TOLD_REMOVED || caller == NODES)
		return;
	t.node[caller].mode = REMOVED;
	step(t, caller, "is told that it was removed", n.mode < MEMBER && !n.cluster ? "a member is wrongly retired" : nullptr);
}

void explore(const State &s)
{
	old_cluster_steps(s);
	for (int i = 0; i < NODES; i++) {
		administrator_steps(s, i);
		recovery_steps(s, i);
		crash_steps(s, i);
		link_steps(s, i, NODES);
		for (int k = 0; k < NODES; k++) {
			if (k == i)
				continue;
			follow_steps(s, i, k);
			readmit_steps(s, i, k);
			link_steps(s, i, k);
		}
	}
}

bool is_recovered(const State &s)
{
	for (int i = 0; i < NODES; i++)
		if (has(s.declared, i) && (s.node[i].mode != MEMBER || s.node[i].survivors))
			return false;
	return true;
}

void print_story(const State *s)
{
	if (!seen.at(*s).parent)
		return;
	print_story(seen.at(*s).parent);
	std::printf("  %s\n", seen.at(*s).step.c_str());
}

// After one order, whatever crashed, the recovery can still complete.
const State *find_dead_end()
{
	std::set<const State *> alive;

	for (auto &[s, visit] : seen)
		if (is_recovered(s) && alive.insert(&s).second)
			queue.push_back(&s);
	for (; !queue.empty(); queue.pop_front())
		for (const State *source : seen.at(*queue.front()).sources)
			if (source && source->orders == queue.front()->orders && alive.insert(source).second)
				queue.push_back(source);
	for (auto &[s, visit] : seen)
		if (s.orders == 1 && !alive.count(&s))
			return &s;
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",         "keepvote", "standing", "hasty",    "anylog",
					     "nofilter", "early",    "forget",   "noroster", "noleap"};
	State first{};

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	first.declared = ALL;
	step(first, 0, "starts");
	for (; !queue.empty() && !violation; queue.pop_front())
		explore(*(current = queue.front()));
	if (!violation && (current = find_dead_end()))
		std::puts(violation = "the recovery cannot complete");
	if (violation) {
		print_story(current);
		return 1;
	}
	std::printf("%zu states\n", seen.size());
	return 0;
}
