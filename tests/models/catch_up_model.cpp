// SPDX-License-Identifier: Apache-2.0
// Explores B25: a returning node builds its new copy from its former one, and from what interrupted transfers left.
// The data of a point is in one of two files: OLD, or NEW once the holder has repacked it. Each stored version of a
// file is an inode, which may decay, and which several copies may share.
//
// usage: catch_up_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

enum Inode { ABSENT, AT_HOLDER, IN_FORMER, SENT };
enum Phase { AWAY, LINK, SEND, LISTED, DISCARDED };
enum Field {
	PHASE,
	REPACKED,  // the holder has NEW instead of OLD
	DECAYED,   // a set of inodes
	LEFTOVER,  // the inode of the current file in an unfinished copy
	COPY,      // the inode of the current file in the new copy
	STALE,     // the new copy has OLD although the holder has deleted it
	WRITABLE,  // a deposed owner can still truncate the inode SENT
	TRUNCATED, // it has done so
	LOST,      // the discard has given up the last intact version
	FIELDS
};
using Model = Explorer<FIELDS>;
using State = Model::State;

Model model;

bool is_intact(const State &s, int inode)
{
	return inode != ABSENT && !(s[DECAYED] & 1 << inode);
}

// The link of a partial file leaves it in the older directory, to which the deposed owner keeps writing.
void link(const State &s)
{
	bool from_former = !s[REPACKED];

	model.step(s, "the node links the files that the holder has",
		   {{PHASE, SEND},
		    {COPY, from_former ? IN_FORMER : s[LEFTOVER]},
		    {STALE, s[REPACKED] && model.has("linkall")},
		    {WRITABLE, s[LEFTOVER] && model.has("linkpartial")}});
}

// A file is read unless erasing the former copy leaves its inode in place. Reading repairs it from either copy.
void discard(const State &s)
{
	bool is_linked = s[COPY] == IN_FORMER || (model.has("anylink") && s[COPY] == s[LEFTOVER]);
	bool has_intact = is_intact(s, AT_HOLDER) || is_intact(s, s[COPY]);

	if (has_intact || is_linked || model.has("noread"))
		model.step(s, "the former copy is discarded",
			   {{PHASE, DISCARDED}, {LOST, !has_intact && is_intact(s, IN_FORMER)}});
}

const char *visit(const State &s)
{
	if (s[LOST])
		return "the last intact version was given up";
	if (s[PHASE] >= LISTED && (s[STALE] || s[TRUNCATED] || s[COPY] == ABSENT))
		return "a listed copy has a deleted file, or lacks a needed one";
	for (int inode : {AT_HOLDER, IN_FORMER, SENT})
		model.step(s, "a file decays", {{DECAYED, s[DECAYED] | 1 << inode}});
	if (s[WRITABLE])
		model.step(s, "a deposed owner restarts its transfer", {{TRUNCATED, 1}});
	if (s[PHASE] == AWAY && !s[REPACKED] && is_intact(s, AT_HOLDER))
		model.step(s, "the holder repacks the data", {{REPACKED, 1}});
	if (s[PHASE] == AWAY)
		model.step(s, "an owner begins a new copy on the node", {{PHASE, LINK}});
	if (s[PHASE] == LINK)
		link(s);
	if (s[PHASE] == SEND && s[COPY] == ABSENT)
		model.step(s, "the file is sent",
			   {{COPY, SENT}, {DECAYED, (s[DECAYED] & ~(1 << SENT)) | !is_intact(s, AT_HOLDER) << SENT}});
	if (s[PHASE] == SEND)
		model.step(s, "the transfer is interrupted",
			   {{PHASE, AWAY}, {LEFTOVER, s[COPY] == SENT ? SENT : ABSENT}, {COPY, ABSENT}, {STALE, 0}});
	if (s[PHASE] == SEND && s[COPY] != ABSENT)
		model.step(s, "the new copy is listed", {{PHASE, LISTED}});
	if (s[PHASE] == LISTED)
		discard(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	if (!model.configure(argc, argv, {"noread", "anylink", "linkall", "linkpartial"}))
		return 2;
	model.step({}, "the node was left out, and keeps a former copy", {});
	return model.run(visit);
}
