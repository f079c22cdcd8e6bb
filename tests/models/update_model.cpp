// SPDX-License-Identifier: Apache-2.0
// Explores O1, O3 and O5: repeated updates of two nodes, of which any may lose power or turn out broken.
//
// usage: update_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

enum Step { IDLE, CHECKING, DRAINING, INSTALLING, REBOOTING, CONFIRMING, FAILED };
enum Software { OLD, PARTIAL, GOOD, BAD };
// SAME_BOOT: the record names the node's current boot. The fields from DOWN on exist for each node.
enum Field {
	STEP,
	NODE,
	SAME_BOOT,
	DOWN,
	EMPTY = DOWN + 2,
	SOFTWARE = EMPTY + 2,
	CONFIRMED = SOFTWARE + 2,
	FIELDS = CONFIRMED + 2
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

void host_steps(const State &s, int x)
{
	const bool is_named = s[NODE] == x && s[SAME_BOOT];

	model.step(s, "a node goes down", {{DOWN + x, 1}, {SAME_BOOT, s[SAME_BOOT] && s[NODE] != x}});
	model.step(s, "a node boots", {{DOWN + x, 0}});
	if (s[DOWN + x])
		return;
	if (is_named && s[STEP] >= DRAINING && s[STEP] <= REBOOTING)
		model.step(s, "the guests leave", {{EMPTY + x, 1}});
	else
		model.step(s, "a guest arrives", {{EMPTY + x, 0}});
	if (s[DOWN + 1 - x] && !(is_named && s[STEP] == REBOOTING))
		model.step(s, "a guest has no other node", {{EMPTY + x, 0}});
	if (s[SOFTWARE + x] == PARTIAL)
		for (int result : {GOOD, BAD})
			model.step(s, "the installation or its recovery ends", {{SOFTWARE + x, result}});
}

void begin_node(const State &s, int x)
{
	const bool is_current = s[SOFTWARE + x] >= GOOD,
		   other_is_due = s[SOFTWARE + 1 - x] != OLD && !s[CONFIRMED + 1 - x];

	if (s[CONFIRMED + x] || (s[SOFTWARE + x] == OLD && other_is_due && !model.has("anyorder")))
		return;
	if (is_current && model.has("skipcurrent"))
		model.step(s, "a node has nothing to install", {{CONFIRMED + x, 1}});
	else
		model.step(s, "the leader takes a node",
			   {{NODE, x}, {SAME_BOOT, 0}, {STEP, is_current ? CONFIRMING : CHECKING}});
}

const char *installation_steps(const State &s, int x, bool all_up)
{
	const bool is_due = s[SAME_BOOT] ? s[EMPTY + x] || model.has("occupied") : model.has("anyboot");

	if (s[SOFTWARE + x] == OLD && is_due) {
		if (!s[EMPTY + x])
			return "an installation begins under a guest";
		model.step(s, "install", {{SOFTWARE + x, PARTIAL}});
	}
	if ((all_up ? !s[EMPTY + x] : s[SOFTWARE + x] >= GOOD) && !model.has("norestart")) {
		model.step(s, "the update begins again", {{STEP, CHECKING}});
	} else if (s[SOFTWARE + x] >= GOOD && all_up) {
		if (!s[EMPTY + x])
			return "a reboot begins under a guest";
		model.step(s, "reboot", {{STEP, REBOOTING}});
	}
	return nullptr;
}

const char *turn_steps(const State &s)
{
	const int x = s[NODE];
	const bool all_up = !s[DOWN] && !s[DOWN + 1];

	if (s[STEP] == CHECKING)
		model.step(s, "the window closes", {{STEP, IDLE}});
	if (s[STEP] == CHECKING && all_up)
		model.step(s, "drain", {{STEP, DRAINING}, {SAME_BOOT, 1}});
	if (s[STEP] == DRAINING && all_up && s[EMPTY + x])
		model.step(s, "drained", {{STEP, INSTALLING}});
	if ((s[STEP] == DRAINING || s[STEP] == INSTALLING) && !s[SAME_BOOT])
		model.step(s, "the leader sees another boot", {{STEP, CHECKING}});
	if (s[STEP] == REBOOTING && !s[SAME_BOOT] && !s[DOWN + x])
		model.step(s, "it is back", {{STEP, CONFIRMING}});
	if (s[STEP] == CONFIRMING && s[SOFTWARE + x] == GOOD)
		model.step(s, "confirm", {{STEP, IDLE}, {CONFIRMED + x, 1}});
	return s[STEP] == INSTALLING ? installation_steps(s, x, all_up) : nullptr;
}

const char *visit(const State &s)
{
	if (s[SOFTWARE] == BAD && s[SOFTWARE + 1] == BAD)
		return "a broken update has reached both nodes";
	for (int x : {0, 1}) {
		host_steps(s, x);
		if (s[STEP] == IDLE)
			begin_node(s, x);
	}
	if (s[STEP] == FAILED)
		model.step(s, "another attempt", {{STEP, IDLE}, {CONFIRMED, 0}, {CONFIRMED + 1, 0}});
	else if (s[STEP] != IDLE)
		model.step(s, "an error, or the deadline", {{STEP, FAILED}});
	return turn_steps(s);
}

} // namespace

int main(int argc, char **argv)
{
	if (!model.configure(argc, argv, {"anyboot", "anyorder", "skipcurrent", "occupied", "norestart"}))
		return 2;
	model.step(State{}, "start", State{});
	return model.run(visit);
}
