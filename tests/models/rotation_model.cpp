// SPDX-License-Identifier: Apache-2.0
// Explores a rotation of the CA (docs/internals/certificates.md) with two nodes, a witness, and a thief who has the
// first CA's key and the key of a removed node. Raft is one committed sequence of records, which members adopt late.
//
// usage: rotation_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace {

constexpr int NODES = 2, WITNESS = 2, MEMBERS = 3, RECORDS = 8, CRASHES = 1, OLD = 1, LAST_CA = 3, NONE = 0;
constexpr int FOREIGN = LAST_CA + 1; // a CA that the cluster never had
enum Phase { STABLE, REPLACING, WAITING };

enum Field {
	LAST,                     // the index of the last record; 0 is before the rotation
	PHASE,                    // of that record
	SECRET,                   // the CA whose key encrypts the witness's log
	NEXT_CA,                  // the last one that was generated
	CRASHED,                  // how often
	QUEUED,                   // the node that accepted the thief's request and has not forwarded it, plus 1
	CROSSED,                  // the CAs that the first one has cross-signed, a bit each
	CA,                       // of each record
	VIEW = CA + RECORDS,      // the record that each member trusts
	KEYS = VIEW + MEMBERS,    // the CA keys in its memory, a bit each
	STORED = KEYS + MEMBERS,  // and on its disk
	ISSUER = STORED + MEMBERS, // of its certificate
	FIELDS = ISSUER + MEMBERS
};
using State = std::array<signed char, FIELDS>;

std::string option;
std::map<State, std::pair<State, const char *>> came_from;
std::map<State, std::vector<const State *>> sources;
std::deque<State> queue;
const char *violation;

void step(const State &from, const char *what, std::initializer_list<std::pair<int, int>> changes)
{
	State to = from;

	for (auto [field, value] : changes)
		to[field] = static_cast<signed char>(value);
	if (came_from.emplace(to, std::make_pair(from, what)).second)
		queue.push_back(to);
	if (to != from && to[CRASHED] == from[CRASHED])
		sources[to].push_back(&came_from.find(from)->first);
}

int trusted(const State &s, int m)
{
	return s[CA + s[VIEW + m]];
}

bool has(const State &s, int field, int ca)
{
	return s[field] >> ca & 1;
}

// C1, C7: a pinned key needs a certificate from the trusted CA, the first CA, or one that the first has cross-signed.
bool accepts_pinned(const State &s, int m, int issuer)
{
	if (issuer == trusted(s, m) || option == "anyissuer")
		return true;
	return option != "nopins" && (issuer == OLD || has(s, CROSSED, issuer));
}

bool accepts_member(const State &s, int m, int other)
{
	return accepts_pinned(s, m, s[ISSUER + other]);
}

// C2: the record that starts a rotation withdraws the old CA.
bool accepts_thief(const State &s, int m)
{
	return trusted(s, m) == OLD || (option == "overlap" && s[PHASE] != STABLE);
}

void append(const State &s, const char *what, int leader, int phase, int ca, int secret, int keys)
{
	int signer = option == "predecessor" ? s[NEXT_CA] : OLD;
	bool crosses = ca > s[NEXT_CA] && has(s, KEYS + leader, signer) && option != "nocross";

	if (s[LAST] + 1 < RECORDS)
		step(s, what,
		     {{LAST, s[LAST] + 1}, {PHASE, phase}, {CA + s[LAST] + 1, ca}, {SECRET, secret}, {KEYS + leader, keys},
		      {NEXT_CA, ca > s[NEXT_CA] ? ca : s[NEXT_CA]}, {CROSSED, s[CROSSED] | crosses << ca}});
}

void leader_steps(const State &s, int m)
{
	int ca = trusted(s, m), keys = s[KEYS + m];
	bool nodes_done = s[ISSUER] == ca && s[ISSUER + 1] == ca;

	if (s[LAST] == 0)
		append(s, "the rotation starts", m, REPLACING, NONE, OLD, keys);
	// C3: a leader without the key replaces a CA that is not in service yet.
	if (s[PHASE] == REPLACING && !has(s, KEYS + m, ca) && s[NEXT_CA] < LAST_CA && (ca == NONE || option != "noretry"))
		append(s, "the leader generates a CA", m, REPLACING, s[NEXT_CA] + 1, s[SECRET], keys | 2 << s[NEXT_CA]);
	if (s[PHASE] == REPLACING && s[ISSUER + m] == ca)
		append(s, "the CA is in service; the others may be off", m, WAITING, ca,
		       option == "earlysecret" ? ca : s[SECRET], keys);
	// C5: the secret changes when every node has stored the key.
	if (s[PHASE] == WAITING && nodes_done && s[ISSUER + WITNESS] == ca)
		append(s, "the rotation is complete", m, STABLE, ca, ca, keys);
	step(s, "the witness adopts the leader's record", {{VIEW + WITNESS, s[LAST]}});
	if (has(s, STORED + m, ca) && trusted(s, WITNESS) == ca)
		step(s, "the leader renews the witness's certificate", {{ISSUER + WITNESS, ca}});
	// C6: a user's request is forwarded only by a node that trusts the same CA.
	if (s[QUEUED] && s[LAST] > 0 && (trusted(s, s[QUEUED] - 1) == ca || option == "anyforward"))
		violation = "the thief's request is executed";
}

void node_steps(const State &s, int m)
{
	int ca = trusted(s, m);

	if (s[VIEW + m] < s[LAST])
		step(s, "a node adopts the next record",
		     {{VIEW + m, s[VIEW + m] + 1}, {QUEUED, s[QUEUED] == m + 1 && option != "keepqueue" ? 0 : s[QUEUED]}});
	else
		leader_steps(s, m);
	if (ca == OLD)
		step(s, "a node accepts the thief's request", {{QUEUED, m + 1}});
	step(s, "a node stores its keys", {{STORED + m, s[KEYS + m]}});
	if (ca != NONE && has(s, STORED + m, ca))
		step(s, "a node renews its certificate", {{ISSUER + m, ca}});
	// C4: a key goes to pinned nodes that trust the same CA.
	for (int to = 0; to < (option == "towitness" ? MEMBERS : NODES); to++)
		if (has(s, KEYS + m, ca) && trusted(s, to) == ca && accepts_member(s, m, to))
			step(s, "a node sends the key", {{KEYS + to, s[KEYS + to] | 1 << ca}});
}

void member_steps(const State &s, int m)
{
	for (int saved = 0; s[CRASHED] < CRASHES && saved <= s[VIEW + m]; saved++)
		step(s, "a member crashes, and its file may have an earlier record",
		     {{CRASHED, s[CRASHED] + 1}, {VIEW + m, saved}, {KEYS + m, s[STORED + m]},
		      {QUEUED, s[QUEUED] == m + 1 ? 0 : s[QUEUED]}});
	if (s[VIEW + m] > 0 && accepts_thief(s, m))
		violation = "a member that knows of the rotation accepts the old CA";
	if (accepts_pinned(s, m, FOREIGN))
		violation = "a member accepts a certificate from a foreign CA";
	for (int other = 0; other < MEMBERS; other++)
		if (other != m && !accepts_member(s, m, other))
			violation = "two members cannot connect";
	if (m == WITNESS ? s[KEYS + m] != 0 : !has(s, STORED + m, s[SECRET]))
		violation = m == WITNESS ? "the witness has a CA key" : "a node cannot read the witness's log";
}

int report(const char *what, const State &s)
{
	auto [from, last] = came_from.at(s);

	if (from != s)
		report(what, from);
	else
		std::printf("%s:\n", what);
	std::printf("  %s\n", last);
	return 1;
}

// Without further crashes, the rotation can complete from every state that has not exhausted the bounds.
int check_progress()
{
	std::set<State> completes;

	for (const auto &[s, ignored] : came_from)
		if ((s[LAST] > 0 && s[PHASE] == STABLE) || s[NEXT_CA] == LAST_CA) {
			completes.insert(s);
			queue.push_back(s);
		}
	for (; !queue.empty(); queue.pop_front())
		for (const State *from : sources[queue.front()])
			if (completes.insert(*from).second)
				queue.push_back(*from);
	for (const auto &[s, ignored] : came_from)
		if (!completes.count(s))
			return report("the rotation cannot complete", s);
	std::printf("%zu states\n", came_from.size());
	return 0;
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",           "nopins",    "overlap",   "noretry", "towitness",  "earlysecret",
					     "anyforward", "keepqueue", "anyissuer", "nocross", "predecessor"};
	State first{};

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	first[CA] = first[SECRET] = first[NEXT_CA] = OLD;
	for (int m = 0; m < MEMBERS; m++) {
		first[ISSUER + m] = OLD;
		first[KEYS + m] = first[STORED + m] = m == WITNESS ? 0 : 1 << OLD;
	}
	step(first, "all members are pinned, and the stolen node is removed", {});
	for (; !queue.empty(); queue.pop_front()) {
		const State s = queue.front();

		for (int m = 0; m < MEMBERS; m++) {
			if (m < NODES)
				node_steps(s, m);
			member_steps(s, m);
		}
		if (violation)
			return report(violation, s);
	}
	return check_progress();
}
