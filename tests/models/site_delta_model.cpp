// SPDX-License-Identifier: Apache-2.0
// Explores the deltas between the points of one term (D1 to D4, H2); site_model.cpp has the roles and terms. The
// disks have two sectors, which the guest writes in turn. An instant is the number of writes before it. A further disk
// is left out of the deltas, and only the points of a handover have it.
//
// usage: site_delta_model [SWITCH]     exit: 0 holds, 1 broken, 2 usage error. README.md lists the switches.
#include "explorer.hpp"

namespace
{

constexpr int WRITES = 3, CHAINS = 2, NUMBERS = 2, ENDED = 9, NONE = -1;

// A handover takes a point while the guest runs, and may fail after it. Its final point follows the guest's shutdown.
enum Kind { ORDINARY, HANDOVER, FINAL };

enum Field {
	NOW,
	CHAIN, // the last one that was begun
	IS_SENDING,
	MARKED,
	LAST_MARK,
	HEAD_BASE,
	IS_UNDECIDED, // the last mark found no change, and its delta is neither sent nor skipped: 1 + the newest point
	// A heartbeat, which can be delayed for any time.
	BEAT_CHAIN,
	BEAT_NUMBER,
	BEAT_AT,
	NEWEST, // point 0 is at instant 0, and has no place
	// Point 1.
	POINT_AT,
	POINT_CHAIN,
	POINT_NUMBER,
	POINT_MARKS, // of its chain before its own, which the code tells by their times
	POINT_KIND,
	// The standby's row.
	HOLDS,
	INSTANT,
	AT_CHAIN,
	AT_NUMBER,
	AT_NEWEST,
	THROUGH,
	IS_AHEAD,
	IS_APPLYING,
	IS_RELEASED,
	// Its pass, and its disks.
	CURSOR_CHAIN,
	CURSOR_NUMBER,
	FETCHED,
	FETCHED_NUMBER,
	HAS_SKIPPED_DISK,
	SECTOR,
	DELTAS = SECTOR + 2, // encode()
	FIELDS = DELTAS + CHAINS * NUMBERS
};

Explorer<FIELDS> x;
using State = Explorer<FIELDS>::State;
bool has_changed_chains, has_passed_point, has_passed_handover, has_skipped;

int content(int instant, int sector)
{
	int last = instant % 2 == sector ? instant : instant - 1;

	return last > 0 ? last : 0;
}

// A delta has what was written between two instants, and names the newest point.
int encode(int from, int to, int newest)
{
	return 1 + from + 8 * to + 64 * newest;
}

int from_of(int delta)
{
	return (delta - 1) % 8;
}

int to_of(int delta)
{
	return (delta - 1) / 8 % 8;
}

int slot(int chain, int number)
{
	return DELTAS + (chain - 1) * NUMBERS + number - 1;
}

int instant_of(const State &s, int point)
{
	return point ? s[POINT_AT] : 0;
}

bool has_skipped_disk(const State &s, int point)
{
	return point && s[POINT_KIND] != ORDINARY;
}

int place_of(const State &s)
{
	if (s[IS_SENDING])
		return s[MARKED];
	return x.has("neverends") ? 0 : ENDED;
}

void mark_point(const State &s, const char *what, Kind kind)
{
	int number = kind == ORDINARY ? place_of(s) : ENDED;

	x.step(s, what,
	       {{POINT_AT, s[NOW]},
		{POINT_CHAIN, s[CHAIN]},
		{POINT_NUMBER, s[CHAIN] ? number : 0},
		{POINT_MARKS, s[MARKED]},
		{POINT_KIND, kind}});
}

void point_steps(const State &s)
{
	if (s[POINT_AT] == NONE) {
		mark_point(s, "a point is marked", ORDINARY);
		mark_point(s, "a handover marks a point, and fails", HANDOVER);
		mark_point(s, "a handover marks its final point", FINAL);
	} else if (x.has("lateplace") && !s[NEWEST] && s[POINT_KIND] == ORDINARY) {
		x.step(s, "the point is committed",
		       {{NEWEST, 1}, {POINT_CHAIN, s[CHAIN]}, {POINT_NUMBER, place_of(s)}});
	} else {
		x.step(s, "the point is committed", {{NEWEST, 1}});
	}
}

// A point can be marked between an empty mark and this decision.
void decide_empty(const State &s, int newest)
{
	bool is_needed = s[POINT_CHAIN] == s[CHAIN] && s[MARKED] <= s[POINT_MARKS] + 1;

	x.step(s, "the empty delta is sent",
	       {{IS_UNDECIDED, 0}, {slot(s[CHAIN], s[MARKED]), encode(s[LAST_MARK], s[LAST_MARK], newest)}});
	if (s[MARKED] > 1 && (!is_needed || x.has("skipplaced"))) {
		has_skipped = true;
		x.step(s, "a heartbeat replaces the empty delta",
		       {{IS_UNDECIDED, 0},
			{MARKED, s[MARKED] - 1},
			{BEAT_CHAIN, s[CHAIN]},
			{BEAT_NUMBER, s[MARKED] - 1},
			{BEAT_AT, s[LAST_MARK]}});
	}
}

// An object that is lost or damaged is one that the standby never fetches.
void sender_steps(const State &s)
{
	int newest = has_skipped_disk(s, s[NEWEST]) ? 0 : s[NEWEST]; // that has the disks of the chain

	if (s[NOW] < WRITES && s[POINT_KIND] != FINAL)
		x.step(s, "the guest writes", {{NOW, s[NOW] + 1}});
	if (!s[IS_SENDING] && s[CHAIN] < CHAINS && !s[BEAT_CHAIN] && newest == s[NEWEST] && s[POINT_KIND] != FINAL)
		x.step(s, "a chain begins",
		       {{CHAIN, s[CHAIN] + 1},
			{IS_SENDING, 1},
			{MARKED, 0},
			{LAST_MARK, instant_of(s, s[NEWEST])},
			{HEAD_BASE, s[NEWEST]}});
	if (!s[IS_SENDING])
		return;
	x.step(s, "the sender crashes", {{IS_SENDING, 0}, {IS_UNDECIDED, 0}});
	if (s[IS_UNDECIDED]) {
		decide_empty(s, s[IS_UNDECIDED] - 1);
		return;
	}
	if (s[CHAIN] == 1 && s[MARKED] == 1 && s[LAST_MARK] == 1 && s[NOW] == 1) // one instant keeps the search small
		x.step(s, "a mark finds no change", {{MARKED, 2}, {IS_UNDECIDED, 1 + newest}});
	if (s[MARKED] < NUMBERS)
		x.step(s, "a delta is sent",
		       {{MARKED, s[MARKED] + 1},
			{LAST_MARK, s[NOW]},
			{slot(s[CHAIN], s[MARKED] + 1), encode(s[LAST_MARK], s[NOW], newest)}});
	if (s[MARKED] > 0 && x.has("reuse"))
		x.step(s, "its upload has failed, and its number is used again",
		       {{MARKED, s[MARKED] - 1}, {LAST_MARK, from_of(s[slot(s[CHAIN], s[MARKED])])}});
}

// Any retained point: the newest, or an earlier one that an operator has chosen.
void restore(const State &s, int point)
{
	bool trusts = (!s[IS_AHEAD] || x.has("notahead")) && !s[IS_APPLYING];
	int chain = point ? s[POINT_CHAIN] : 0, number = point ? s[POINT_NUMBER] : 0;
	State next = s;

	for (int i = 0; i < 2; i++)
		if (!trusts || content(instant_of(s, s[HOLDS]), i) != content(instant_of(s, point), i))
			next[SECTOR + i] = content(instant_of(s, point), i);
	if (!trusts || has_skipped_disk(s, s[HOLDS]) != has_skipped_disk(s, point))
		next[HAS_SKIPPED_DISK] = has_skipped_disk(s, point);
	next[IS_RELEASED] = point && s[POINT_KIND] == FINAL;
	next[HOLDS] = point;
	next[INSTANT] = instant_of(s, point);
	next[AT_CHAIN] = next[CURSOR_CHAIN] = chain;
	next[AT_NUMBER] = next[CURSOR_NUMBER] = number;
	next[AT_NEWEST] = next[IS_AHEAD] = next[IS_APPLYING] = next[THROUGH] = 0;
	x.step(s, point ? "the standby restores point 1" : "the standby restores point 0", next);
}

void fetch(const State &s, int delta, int number)
{
	bool records = !x.has("lateposition");

	if (delta && (s[AT_CHAIN] != s[CURSOR_CHAIN] || number >= s[THROUGH] || x.has("shortredo")))
		x.step(s, "the standby fetches a delta, and locks its disks",
		       {{FETCHED, delta},
			{FETCHED_NUMBER, number},
			{THROUGH, number},
			{IS_APPLYING, !x.has("nolock")},
			{IS_AHEAD, s[IS_AHEAD] || from_of(delta) != to_of(delta)},
			{AT_CHAIN, records ? s[CURSOR_CHAIN] : s[AT_CHAIN]},
			{AT_NUMBER, records ? s[CURSOR_NUMBER] : s[AT_NUMBER]}});
}

// Whether the standby applies only the definition of point 1. Otherwise it restores that point.
bool is_beyond(const State &s)
{
	if (s[AT_CHAIN] != s[POINT_CHAIN])
		return s[AT_CHAIN] > s[POINT_CHAIN];
	if (s[POINT_NUMBER] != ENDED || x.has("setback"))
		return s[AT_NUMBER] > s[POINT_NUMBER];
	return s[AT_NUMBER] != ENDED && s[AT_NUMBER] > s[POINT_MARKS] && (s[POINT_KIND] != FINAL || x.has("passfinal"));
}

void idle_steps(const State &s)
{
	bool has_base = s[HEAD_BASE] == s[AT_NEWEST] || s[HEAD_BASE] == s[HOLDS] || x.has("anybase");

	for (int point = 0; point <= s[NEWEST]; point++)
		restore(s, point);
	if (s[NEWEST] && !s[IS_APPLYING] && (is_beyond(s) || x.has("anypoint"))) {
		bool is_in_chain =
			(s[POINT_CHAIN] || x.has("holdunplaced")) && (s[POINT_NUMBER] != ENDED || x.has("holdended"));

		has_passed_point = true;
		has_passed_handover |= s[POINT_KIND] == HANDOVER;
		x.step(s, "the standby has passed the newest point",
		       {{HOLDS, is_in_chain ? 1 : s[HOLDS]}, {IS_RELEASED, s[POINT_KIND] == FINAL}});
	}
	if (s[CHAIN] > s[CURSOR_CHAIN] && has_base) {
		has_changed_chains |= s[CURSOR_CHAIN] > 0;
		x.step(s, "the standby turns to the head's chain", {{CURSOR_CHAIN, s[CHAIN]}, {CURSOR_NUMBER, 0}});
	}
	for (int number = 1; s[CURSOR_CHAIN] && number <= NUMBERS; number++)
		if (number == s[CURSOR_NUMBER] + 1 || x.has("anyname"))
			fetch(s, s[slot(s[CURSOR_CHAIN], number)], s[CURSOR_NUMBER] + 1);
	if (s[CURSOR_CHAIN] && s[CURSOR_NUMBER] == 0 && s[slot(s[CURSOR_CHAIN], 2)]) { // both at once
		int first = s[slot(s[CURSOR_CHAIN], 1)], second = s[slot(s[CURSOR_CHAIN], 2)];

		fetch(s, second - from_of(second) + from_of(first), 2);
	}
}

void writing_steps(const State &s)
{
	int from = from_of(s[FETCHED]), to = to_of(s[FETCHED]);
	bool is_written = true;

	for (int i = 0; i < 2; i++)
		if (content(from, i) != content(to, i) && s[SECTOR + i] != content(to, i)) {
			is_written = false;
			x.step(s, "the standby writes a sector", {{SECTOR + i, content(to, i)}});
		}
	if (is_written)
		x.step(s, "the standby unlocks its disks",
		       {{FETCHED, 0},
			{IS_APPLYING, 0},
			{INSTANT, to},
			{AT_NEWEST, (s[FETCHED] - 1) / 64},
			{AT_CHAIN, s[CURSOR_CHAIN]},
			{AT_NUMBER, s[FETCHED_NUMBER]},
			{THROUGH, 0},
			{FETCHED_NUMBER, 0},
			{CURSOR_NUMBER, s[FETCHED_NUMBER]}});
}

void hear(const State &s)
{
	bool is_there = s[AT_CHAIN] == s[BEAT_CHAIN] && (s[AT_NUMBER] == s[BEAT_NUMBER] || x.has("anybeat"));

	if (s[BEAT_CHAIN] && is_there && !s[IS_APPLYING] && (s[BEAT_AT] >= s[INSTANT] || x.has("oldbeat")))
		x.step(s, "the standby takes the instant of the heartbeat", {{INSTANT, s[BEAT_AT]}});
}

const char *visit(const State &s)
{
	if (!s[IS_APPLYING] && (s[SECTOR] != content(s[INSTANT], 0) || s[SECTOR + 1] != content(s[INSTANT], 1)))
		return "a failover would start disks that are not at the instant that their row reports";
	if (!s[IS_APPLYING] && s[INSTANT] < instant_of(s, s[HOLDS]))
		return "the disks are older than their point";
	if (s[HAS_SKIPPED_DISK] != has_skipped_disk(s, s[HOLDS]) || (s[IS_RELEASED] && !s[HAS_SKIPPED_DISK]))
		return "the standby lacks a disk of the point that its row reports";
	if (s[NEWEST] && !s[IS_APPLYING] && !is_beyond(s) && s[INSTANT] > s[POINT_AT])
		return "the newest point would set the standby back";
	if (s[IS_SENDING] && s[POINT_CHAIN] == s[CHAIN] && s[POINT_NUMBER] != ENDED && s[POINT_NUMBER] > s[MARKED])
		return "the standby of a point would skip the next delta";
	hear(s);
	point_steps(s);
	sender_steps(s);
	if (s[FETCHED])
		writing_steps(s);
	else
		idle_steps(s);
	x.step(s, "the standby crashes",
	       {{FETCHED, 0}, {FETCHED_NUMBER, 0}, {CURSOR_CHAIN, s[AT_CHAIN]}, {CURSOR_NUMBER, s[AT_NUMBER]}});
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first = {};

	if (!x.configure(argc, argv,
			 {"nolock", "anyname", "reuse", "anybase", "anypoint", "lateplace", "neverends", "lateposition",
			  "notahead", "shortredo", "setback", "passfinal", "holdended", "holdunplaced", "skipplaced",
			  "anybeat", "oldbeat"}))
		return 2;
	first[POINT_AT] = NONE;
	x.step(first, "the standby has point 0", first);
	return x.run(visit) || !has_changed_chains || !has_passed_point || !has_passed_handover || !has_skipped;
}
