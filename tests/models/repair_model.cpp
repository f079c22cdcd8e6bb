// SPDX-License-Identifier: Apache-2.0
// Explores the repair of one block that the primary cannot read (V39, V40), within one ballot.
//
// usage: repair_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

// Values of the block: one that is outdated, the last acknowledged one, an unacknowledged one, and new writes.
constexpr int NONE = -1, STALE = 0, ACKED = 1, UNACKED = 2, LAST = 4;
constexpr int P = 0, REPLICAS = 3;

enum Field {
	DATA = 0, // this and the next three: one per replica
	BAD = DATA + REPLICAS,
	IN_SYNC = BAD + REPLICAS,
	NEEDS = IN_SYNC + REPLICAS,
	FETCHED = NEEDS + REPLICAS, // the value that P is about to write
	SEEN,                       // what the guest has last read or written
	FIELDS,
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

bool any_in_sync(const State &s, int needs)
{
	return (s[IN_SYNC + 1] && s[NEEDS + 1] == needs) || (s[IN_SYNC + 2] && s[NEEDS + 2] == needs);
}

void peer_steps(const State &s, int x)
{
	const int other = REPLICAS - x;

	model.step(s, "a peer is removed", {{IN_SYNC + x, 0}, {NEEDS + x, 1}});
	if (!s[NEEDS + x])
		model.step(s, "a peer is added", {{IN_SYNC + x, 1}});
	if (s[FETCHED] != NONE)
		return;
	if (s[NEEDS + x] && !s[BAD + P])
		model.step(s, "P copies the block", {{DATA + x, s[DATA + P]}, {BAD + x, 0}, {NEEDS + x, 0}});
	if (!s[BAD + P] || s[BAD + x])
		return;
	if (!s[NEEDS + x] || model.has("anypeer"))
		model.step(s, "P fetches the block", {{FETCHED, s[DATA + x]}});
	else if (s[IN_SYNC + x] && (!any_in_sync(s, 0) || model.has("halfsettled")))
		model.step(s, "P adopts an unsettled copy",
			   {{FETCHED, s[DATA + x]},
			    {NEEDS + other, s[NEEDS + other] || (!s[IN_SYNC + other] && !model.has("nojoiner"))}});
}

void guest_steps(const State &s)
{
	const int v = (s[SEEN] < UNACKED ? UNACKED : s[SEEN]) + 1;

	if (any_in_sync(s, 1))
		return;
	if (!s[BAD + P] || s[FETCHED] != NONE)
		model.step(s, "the guest reads", {{SEEN, s[BAD + P] ? s[FETCHED] : s[DATA + P]}});
	if (v <= LAST && (s[FETCHED] == NONE || model.has("nolock")))
		model.step(s, "the guest writes a part of the block",
			   {{SEEN, v},
			    {DATA + P, v},
			    {DATA + 1, s[NEEDS + 1] ? s[DATA + 1] : v},
			    {DATA + 2, s[NEEDS + 2] ? s[DATA + 2] : v}});
}

bool holds(const State &s)
{
	const int v = s[FETCHED] == NONE ? s[DATA + P] : s[FETCHED];

	return v != STALE && (s[SEEN] == NONE || s[SEEN] == v) && (s[NEEDS + 1] || s[DATA + 1] == v) &&
	       (s[NEEDS + 2] || s[DATA + 2] == v);
}

const char *visit(const State &s)
{
	if (!holds(s))
		return "a write is lost, or settled replicas differ";
	for (int x = 0; x < REPLICAS; x++)
		model.step(s, "a sector becomes unreadable", {{BAD + x, 1}});
	if (s[FETCHED] != NONE)
		model.step(s, "P rewrites the block", {{DATA + P, s[FETCHED]}, {BAD + P, 0}, {FETCHED, NONE}});
	peer_steps(s, 1);
	peer_steps(s, 2);
	guest_steps(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	if (!model.configure(argc, argv, {"nolock", "anypeer", "halfsettled", "nojoiner"}))
		return 2;
	for (int p : {ACKED, UNACKED})
		for (int x : {ACKED, UNACKED})
			for (int y : {STALE, ACKED, UNACKED})
				model.step({p, x, y, 0, 0, 0, 1, 1, y != STALE, 0, 1, 1, NONE, NONE}, "P starts", {});
	return model.run(visit);
}
