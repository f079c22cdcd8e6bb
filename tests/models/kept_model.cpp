// SPDX-License-Identifier: Apache-2.0
// Explores kept replicas (V36): after a node is rolled back to a snapshot, no resync overwrites a flushed write that
// the primary lacks. Each COLD may follow either setting of `late-replicas`. Writes and resyncs are atomic here;
// volume_model.cpp covers their steps.
//
// usage: kept_model REPLICAS EPOCHS STOPS [SWITCH]    exit: 0 holds, 1 violated, 2 usage. README.md lists the switches.
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>

namespace
{

struct Files {
	uint8_t written; // has the one flushed write that the model follows
	uint8_t active, promised, incarnation, seal, closed;
};

struct Replica {
	Files files;
	Files found; // as the engine found them when it opened them
	uint8_t up, openings;
	// the store's row
	uint8_t in_sync, kept, late, lost, incarnation, reported, seal, synced, active, promised, complete;
};

struct State {
	Replica r[3];
	Files snapshot; // of replica 0
	uint8_t epoch, primary, written, stops, rolled_back;
};

struct Visit {
	State state;
	size_t parent;
	const char *what;
	int replica;
};

int replicas, epochs, stops;
std::string option;
std::deque<Visit> visits;
std::unordered_set<std::string_view> seen;
size_t current, rejoins, rescues;

void step(State s, const char *what, int replica)
{
	if (s.epoch > epochs)
		return;
	for (Replica &r : s.r)
		if (r.in_sync)
			r.synced = s.epoch;
	visits.push_back({s, current, what, replica});
	if (!seen.emplace(reinterpret_cast<const char *>(&visits.back().state), sizeof s).second)
		visits.pop_back();
}

[[noreturn]] void fail(const char *why, int replica)
{
	std::deque<size_t> path;

	for (size_t i = current; path.empty() || path.front() != i; i = visits[i].parent)
		path.push_front(i);
	for (size_t i : path)
		std::printf("  %s %d\n", visits[i].what, visits[i].replica);
	std::printf("replica %d %s\n", replica, why);
	std::exit(1);
}

bool is_good(const Replica &r)
{
	return r.in_sync && !r.lost && r.reported == r.incarnation;
}

bool is_serving(const Replica &r)
{
	return r.up && r.in_sync && !r.lost && r.files.incarnation == r.incarnation;
}

// ---- nodes ----

void start(State s, int i, bool reboot)
{
	Replica &r = s.r[i];

	r.found = r.files;
	r.up = 1;
	r.files.closed = 0;
	r.files.seal = ++r.openings;
	if (reboot)
		r.files.incarnation = r.openings;
	step(s, reboot ? "boot" : "restart the engine of", i);
}

void stop(State s, int i, bool orderly)
{
	s.stops++;
	s.r[i].up = 0;
	s.r[i].found = {};
	s.r[i].files.closed = orderly;
	step(s, orderly ? "shut down" : "crash", i);
}

void report(State s, int i)
{
	Replica &r = s.r[i];

	if (r.late) {
		r.kept = (r.files.incarnation == r.incarnation && option != "keptpower") ||
			 (r.found.active > r.synced && option != "noevidence");
		r.late = 0;
	}
	if (r.reported != r.files.incarnation) {
		r.reported = r.files.incarnation;
		r.active = r.found.active;
		r.promised = r.found.promised;
		r.complete = r.found.closed && (r.found.seal == r.seal || option == "anyseal") &&
			     (r.found.incarnation == r.incarnation || option == "anyincarnation");
		r.kept = r.kept && option != "latereport";
	}
	r.seal = r.files.seal;
	r.found = {};
	step(s, "REPORT and SEAL", i);
}

// Its node returns with a copied data directory, so its replica is written off, although the files may be the newest.
void write_off(State s, int i)
{
	if (i == s.primary) {
		s.r[i].lost = 1;
	} else {
		s.r[i].in_sync = 0;
		s.epoch++;
	}
	step(s, "write off", i);
}

void node_steps(const State &s, int i)
{
	for (bool flag : {false, true}) {
		if (!s.r[i].up)
			start(s, i, flag);
		else if (s.stops < stops)
			stop(s, i, flag);
	}
	if (s.r[i].up)
		report(s, i);
	else if (s.rolled_back && s.r[i].in_sync && !s.r[i].lost)
		write_off(s, i);
}

void snapshot_steps(State s)
{
	if (!s.written && !s.snapshot.incarnation) {
		s.snapshot = s.r[0].files;
		step(s, "snapshot", 0);
	} else if (s.written && s.snapshot.incarnation && !s.r[0].up) {
		s.r[0].files = s.snapshot;
		s.snapshot = {};
		s.rolled_back = 1;
		start(s, 0, true);
	}
}

// ---- the primary ----

void write(State s)
{
	for (Replica &r : s.r) {
		if (!r.in_sync)
			continue;
		if (!is_serving(r) || r.files.promised != s.epoch || (r.seal != r.files.seal && option != "through"))
			return;
		r.files.written = 1;
	}
	s.written = 1;
	step(s, "flushed write at", s.primary);
}

void resync(State s, int i)
{
	Replica &r = s.r[i];

	if (r.files.promised != s.epoch) {
		r.files.promised = s.epoch;
		return step(s, "HELLO to", i);
	}
	if (r.files.incarnation != (r.in_sync ? r.incarnation : r.reported))
		return;
	if (r.files.written > s.r[s.primary].files.written)
		fail("is overwritten, and the primary lacks its write", i);
	r.files.written = s.r[s.primary].files.written;
	if (r.in_sync) {
		r.files.active = s.epoch;
		return step(s, "ACTIVE to", i);
	}
	r.in_sync = 1;
	r.incarnation = r.reported;
	s.epoch++;
	rejoins++;
	step(s, "ADD", i);
}

void primary_steps(State s)
{
	Files &own = s.r[s.primary].files;

	if (own.active != s.epoch) {
		own.active = own.promised = s.epoch;
		return step(s, "new ballot at", s.primary);
	}
	if (!s.written)
		write(s);
	for (int i = 0; i < replicas; i++) {
		State without = s;

		if (i == s.primary)
			continue;
		if (s.r[i].up && !s.r[i].kept && (!s.r[i].late || option == "unjudged"))
			resync(s, i);
		without.r[i].in_sync = 0;
		without.epoch++;
		if (s.r[i].in_sync)
			step(without, "REMOVE", i);
	}
}

// ---- takeovers ----

void appoint(State s, int i, const char *what)
{
	s.primary = static_cast<uint8_t>(i);
	s.r[i].in_sync = 1;
	s.r[i].kept = s.r[i].late = 0;
	for (Replica &r : s.r)
		r.lost = 0;
	s.r[i].incarnation = s.r[i].reported;
	s.epoch++;
	step(s, what, i);
}

bool cold_keeps(const Replica &b, const Replica &x)
{
	int first_missing = b.active + b.complete;

	if (x.lost && option == "nolost")
		return false;
	if (x.in_sync && !x.lost && !is_good(x))
		return x.active > b.promised && option != "nonewer";
	if (option == (x.in_sync ? "nosilent" : "noremoved") || (b.complete && option == "anyepoch"))
		return false;
	return x.synced >= first_missing;
}

void cold(State s, int i, bool resyncs_late)
{
	const Replica &b = s.r[i];

	for (int k = 0; k < replicas; k++) {
		Replica &x = s.r[k];

		if (k == i)
			continue;
		bool keeps = cold_keeps(b, x), has_more = x.files.written > b.files.written;
		bool is_only_late = resyncs_late && keeps && !x.kept && !x.lost && x.reported == x.incarnation;

		if (is_only_late && option != "needless") {
			// The limit of that setting: the snapshot is of the epoch in which the late replica wrote last.
			if (has_more && x.files.active <= b.promised && option != "sameepoch")
				return;
			x.late |= x.synced > b.promised;
			x.synced = std::min(x.synced, b.promised);
		} else {
			x.kept |= keeps;
			x.late &= !x.kept;
		}
		if (is_only_late && x.kept)
			fail("is kept only because it is late", k);
		x.in_sync = x.in_sync && !x.kept && !x.lost && !is_good(x);
		rescues += x.kept && has_more;
		if (!x.in_sync)
			continue;
		// The limit of the rule: both reported, and their epochs do not show the rollback.
		if (x.files.written != b.files.written && x.active <= b.promised && option != "together")
			return;
		x.incarnation = x.reported;
	}
	appoint(s, i, "COLD");
}

void force(State s, int i)
{
	for (Replica &x : s.r) {
		x.kept |= x.in_sync || (x.synced > s.r[i].synced && option != "noforce");
		x.in_sync = 0;
	}
	appoint(s, i, "FORCE");
}

void takeover_steps(State s, int i)
{
	if (is_good(s.r[i])) {
		s.r[s.primary].in_sync = 0;
		appoint(s, i, "TAKEOVER"); // keeps nothing
	} else if (s.r[i].in_sync && !s.r[i].lost) {
		cold(s, i, false);
		cold(s, i, true);
	} else if (s.written && !s.rolled_back && !s.snapshot.incarnation) {
		force(s, i);
	}
}

void explore()
{
	State first{};

	first.epoch = 1;
	for (int i = 0; i < replicas; i++) {
		Replica &r = first.r[i];

		r.files = {0, 1, 1, 1, 1, 0};
		r.up = r.openings = r.in_sync = r.incarnation = r.reported = r.seal = 1;
	}
	for (; first.primary < 2; first.primary++, current++)
		step(first, "all are in sync, the primary is", first.primary);
	for (current = 0; current < visits.size(); current++) {
		const State &s = visits[current].state;

		snapshot_steps(s);
		if (is_serving(s.r[s.primary]))
			primary_steps(s);
		for (int i = 0; i < replicas; i++) {
			node_steps(s, i);
			takeover_steps(s, i);
		}
	}
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",         "nosilent",   "noremoved", "nonewer",
					     "noforce",  "latereport", "anyseal",   "anyincarnation",
					     "anyepoch", "through",    "together",  "nolost",
					     "needless", "noevidence", "sameepoch", "keptpower", "unjudged"};

	option = argc == 5 ? argv[4] : "";
	if (argc < 4 || argc > 5 || !known.count(option))
		return 2;
	replicas = std::clamp(std::stoi(argv[1]), 2, 3);
	epochs = std::stoi(argv[2]);
	stops = std::stoi(argv[3]);
	explore();
	std::printf("%zu states, %zu automatic rejoins, %zu writes kept\n", visits.size(), rejoins, rescues);
	return rejoins && rescues ? 0 : 2;
}
