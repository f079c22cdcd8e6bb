// SPDX-License-Identifier: Apache-2.0
// Explores a resync that passes over a block without locking it, because an earlier HASH has found a hole there on both
// replicas (V64).
//
// usage: hole_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

constexpr int NONE = -1, HOLE = 0, OLD = 1, NEW = 2;

enum Field {
	AT_P,
	AT_J,
	SUM,     // what P's checksum describes
	WRITING, // the guest's write at P; J needs the block, so it does not get it
	PENDING, // an earlier write that J has received, and that P no longer waits for
	HASHING, // the comparison of the preceding block has begun
	ASKED,   // J has begun its part of that
	LOOKED_P,
	LOOKED_J,
	IS_BLANK, // as far as P knows
	SKIPPED,
	FIELDS,
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

void comparison_steps(const State &s)
{
	const bool p_is_blank = s[AT_P] == HOLE && (s[SUM] == HOLE || model.has("nosums"));

	if (!s[HASHING])
		model.step(s, "P sends HASH", {{HASHING, 1}, {IS_BLANK, s[WRITING] == NONE || model.has("inflight")}});
	if (s[HASHING] && !s[LOOKED_P])
		model.step(s, "P looks", {{LOOKED_P, 1}, {IS_BLANK, s[IS_BLANK] && p_is_blank}});
	if (s[HASHING] && !s[ASKED])
		model.step(s, "J begins",
			   {{ASKED, 1}, {IS_BLANK, s[IS_BLANK] && (s[PENDING] == NONE || model.has("pending"))}});
	if (s[ASKED] && !s[LOOKED_J])
		model.step(s, "J looks",
			   {{LOOKED_J, 1}, {IS_BLANK, s[IS_BLANK] && (s[AT_J] == HOLE || model.has("oneside"))}});
	if (s[LOOKED_P] && s[LOOKED_J] && s[IS_BLANK] && s[WRITING] == NONE)
		model.step(s, "P passes over the block", {{SKIPPED, 1}});
}

const char *visit(const State &s)
{
	if (s[PENDING] != NONE)
		model.step(s, "J executes the earlier write", {{AT_J, s[PENDING]}, {PENDING, NONE}});
	if (s[SKIPPED])
		return s[AT_J] == s[AT_P] && s[AT_P] == s[SUM] ? nullptr : "a skipped block differs, or has lost data";
	if (s[WRITING] != NONE)
		model.step(s, "the write ends", {{AT_P, s[WRITING]}, {SUM, s[WRITING]}, {WRITING, NONE}});
	for (int value : {HOLE, NEW})
		if (s[WRITING] == NONE)
			model.step(s, "the guest writes or trims",
				   {{WRITING, value}, {IS_BLANK, s[IS_BLANK] && model.has("nocut")}});
	model.step(s, "P's file system loses the block", {{AT_P, HOLE}});
	comparison_steps(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	if (!model.configure(argc, argv, {"nosums", "inflight", "pending", "oneside", "nocut"}))
		return 2;
	for (int at_j : {HOLE, OLD})
		for (int pending : {NONE, OLD})
			model.step({HOLE, at_j, HOLE, NONE, pending}, "J needs the block", {});
	return model.run(visit);
}
