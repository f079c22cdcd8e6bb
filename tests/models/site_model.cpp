// SPDX-License-Identifier: Apache-2.0
// Explores one VM at two sites that communicate only through their points (S1 to S7). The content of a disk is the set
// of writes that it has received, as a bit mask.
//
// usage: site_model [SWITCH]     exit: 0 holds, 1 broken, 2 usage error. README.md lists the switches.
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

namespace {

constexpr int WRITES = 2, TERM_MAX = 6;
constexpr uint8_t GARBAGE = 0x80; // half of an update, or what a test wrote

enum Role : uint8_t { ACTIVE, LEAVING, STANDBY, TESTING };

struct Point {
	bool exists, is_released;
	uint8_t term, content;
};

struct Site {
	Role role;
	bool runs, is_ready, is_own, is_released, is_writing;
	uint8_t term, seen_term, disk;
	uint8_t kept; // the writes in its snapshots
	Point newest, fetched;
};

struct State {
	std::array<Site, 2> sites;
	uint8_t writes;
	bool was_forced;   // since both sites were last stopped
	bool may_lack;     // an administrator has accepted that writes are missing
};

struct Visit {
	State state;
	size_t from;
	int site;
	const char *what;
};

std::vector<Visit> visits;
std::unordered_set<std::string> known;
std::string option;
size_t current;

bool bug(const char *name)
{
	return option == name;
}

template <typename Change> void step(int i, const char *what, bool is_enabled, Change change)
{
	if (!is_enabled)
		return;
	State s = visits[current].state;

	change(s, s.sites[i]);
	s.was_forced &= s.sites[0].role != STANDBY || s.sites[1].role != STANDBY;
	if (s.sites[i].term <= TERM_MAX && known.emplace(reinterpret_cast<const char *>(&s), sizeof s).second)
		visits.push_back({s, current, i, what});
}

void activate(Site &a, int i)
{
	uint8_t highest = a.term > a.seen_term ? a.term : a.seen_term;

	a.term = bug("sameterm") ? highest + 2 : (highest / 2 + 1) * 2 + i;
	a.role = ACTIVE;
	a.runs = a.is_own = true;
	a.is_released &= bug("keeprelease");
	a.fetched = {};
}

void active_steps(const State &now, int i)
{
	const Site &site = now.sites[i];

	step(i, "writes", site.runs && site.role != TESTING && now.writes < WRITES,
	     [](State &s, Site &a) { a.disk |= 1 << s.writes++; });
	step(i, "takes a point", site.role == ACTIVE, [](State &, Site &a) { a.newest = {true, false, a.term, a.disk}; });
	step(i, "sees the other site", site.role == ACTIVE, [i](State &s, Site &a) { a.seen_term = s.sites[!i].newest.term; });
	step(i, "begins a handover", site.role == ACTIVE, [](State &, Site &a) {
		a.role = LEAVING;
		a.is_ready = false;
	});
	step(i, "has stopped", site.role == LEAVING && site.runs, [](State &, Site &a) { a.runs = false; });
	step(i, "takes the final point", site.role == LEAVING && (!site.runs || bug("nostop")), [](State &, Site &a) {
		a.newest = {true, true, a.term, a.disk};
		a.kept |= bug("nosnapshot") ? 0 : a.disk;
		a.is_ready = true;
	});
	step(i, "becomes the standby", site.role == LEAVING && site.is_ready && !site.runs,
	     [](State &, Site &a) { a.role = STANDBY; });
}

bool follows(const Site &a, const Point &p)
{
	return p.exists && (p.term > a.term || (p.term == a.term && (!a.is_own || bug("sameterm"))) || bug("anyterm"));
}

void standby_steps(const State &now, int i)
{
	const Site &site = now.sites[i];
	const Point &peer = now.sites[!i].newest;
	bool is_idle = site.role == STANDBY && !site.is_writing;

	step(i, "fetches a point", is_idle && follows(site, peer), [&peer](State &, Site &a) { a.fetched = peer; });
	step(i, "begins an update", is_idle && site.fetched.exists, [](State &, Site &a) {
		a.is_ready &= bug("nolock");
		a.is_writing = true;
		a.disk = GARBAGE;
	});
	step(i, "completes the update", site.is_writing, [](State &, Site &a) {
		a.disk = a.fetched.content;
		a.term = a.fetched.term;
		a.is_released = a.fetched.is_released;
		a.is_ready = true;
		a.is_own = a.is_writing = false;
		a.fetched = {};
	});
	step(i, "crashes", site.fetched.exists, [](State &, Site &a) {
		a.is_writing = false;
		a.fetched = {};
	});
	step(i, "begins a test", is_idle && site.is_ready, [](State &, Site &a) {
		a.role = TESTING;
		a.is_ready = bug("cleantest");
		a.disk = GARBAGE;
		a.fetched = {};
	});
	step(i, "ends the test", site.role == TESTING, [](State &, Site &a) { a.role = STANDBY; });
}

void failover_steps(const State &now, int i)
{
	const Site &site = now.sites[i];
	bool is_ready = site.role == STANDBY && site.is_ready && !site.is_writing;

	step(i, "fails over as planned", is_ready && (site.is_released || bug("norelease")),
	     [i](State &, Site &a) { activate(a, i); });
	step(i, "is forced to run the VM", is_ready || site.role == ACTIVE || site.role == LEAVING, [i](State &s, Site &a) {
		activate(a, i);
		s.was_forced = s.may_lack = true;
	});
}

const char *violation(const State &s)
{
	uint8_t all = (1 << s.writes) - 1, held = 0;

	for (const Site &a : s.sites) {
		if (a.role == ACTIVE && a.disk & GARBAGE)
			return "the VM runs on inconsistent disks";
		if (a.role == ACTIVE && !s.may_lack && a.disk != all)
			return "a planned failover has lost a write";
		held |= a.kept | (a.role <= LEAVING ? a.disk : 0);
	}
	if (s.sites[0].runs && s.sites[1].runs && !s.was_forced)
		return "both sites run the VM, although neither was forced to";
	return held == all ? nullptr : "a write is neither on an active site nor in a snapshot";
}

void print_story(size_t i)
{
	if (i == 0)
		return;
	print_story(visits[i].from);
	std::printf("  site %c %s\n", 'A' + visits[i].site, visits[i].what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> options = {"",       "anyterm",   "sameterm",  "nostop",     "nosnapshot",
					       "nolock", "cleantest", "norelease", "keeprelease"};
	size_t failbacks = 0;
	State first;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !options.count(option))
		return 2;
	static_assert(alignof(State) == 1, "states are compared as bytes");
	std::memset(&first, 0, sizeof first);
	first.sites[0].runs = first.sites[0].is_own = true;
	first.sites[1].role = STANDBY;
	visits.push_back({first, 0, 0, ""});
	for (current = 0; current < visits.size(); current++) {
		const State s = visits[current].state;

		if (const char *what = violation(s)) {
			std::printf("%s:\n", what);
			print_story(current);
			return 1;
		}
		failbacks += !s.may_lack && s.sites[0].role == ACTIVE && s.sites[0].term > 0;
		for (int i = 0; i < 2; i++) {
			active_steps(s, i);
			standby_steps(s, i);
			failover_steps(s, i);
		}
	}
	std::printf("%zu states, %zu after a planned failback\n", visits.size(), failbacks);
	return failbacks ? 0 : 1;
}
