// SPDX-License-Identifier: Apache-2.0
// Explores prepared QEMUs (L60 to L63) for one VM and two nodes. It takes the results of the lease model as steps: a
// grant carries a log index, and an expired lease freezes the guest before a failover. The leader's requests are left
// out: node 1 may prepare and discard at any time, which covers every wrong, late or lost request.
// The firmware state (L69) changes whenever the guest runs on node 0, and a preview may return any value.
// Node 1 may also rehearse at any time (L90). The scratch QEMU has blank firmware state, and no slot or mark.
//
// usage: prepared_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace {

// Entry G of the log places generation G: on node 0 if G is even. Node 1 begins by having run generation 1.
constexpr int ENTRIES = 5, PREPARED = 9, BLANK = 2;

enum Field {
	LAST,
	OTHER_RUNS, // the guest executes on node 0
	DEFINITION,
	STOPPED, // the highest generation that node 1 has reported as stopped
	APPLIED,
	GRANTED, // 0 until this kedged has accepted a grant
	HAS_LEASE,
	STARTED,
	GEN, // of node 1's QEMU; 0: there is none
	CREATED_FROM,
	IS_MARKED,
	IS_THAWED,
	IS_RESUMED,
	WAS_WRONG, // QEMU got its generation with an outdated definition
	RESTARTS,
	FIRMWARE, // what the volume has
	LOADED,   // what node 1's QEMU has
	VERIFIED, // the generation in which the two were found equal
	SCRATCH,  // a rehearsal's QEMU exists, under a name of its own
	FIELDS
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;
int promotions;

bool is_node_1(int gen)
{
	return gen % 2 == 1;
}

void cluster_steps(const State &s)
{
	const bool is_out = is_node_1(s[LAST]) ? !s[HAS_LEASE] || s[STOPPED] == s[LAST] : !s[OTHER_RUNS];

	if (s[LAST] < ENTRIES && is_out)
		model.step(s, "a MOVE commits", {{LAST, s[LAST] + 1}});
	model.step(s, "node 0 freezes its guest", {{OTHER_RUNS, 0}});
	if (!is_node_1(s[LAST]))
		model.step(s, "node 0 runs the guest", {{OTHER_RUNS, 1}});
	if (s[OTHER_RUNS])
		model.step(s, "the guest changes its TPM", {{FIRMWARE, !s[FIRMWARE]}});
	model.step(s, "the definition changes", {{DEFINITION, 1}});
	if (s[APPLIED] < s[LAST])
		model.step(s, "an entry is applied", {{APPLIED, s[APPLIED] + 1}});
	model.step(s, "a lease is granted", {{HAS_LEASE, 1}, {GRANTED, s[LAST]}});
	model.step(s, "the lease expires", {{HAS_LEASE, 0}, {IS_THAWED, 0}});
}

State without_qemu(State s)
{
	s[GEN] = s[CREATED_FROM] = s[IS_MARKED] = s[IS_THAWED] = s[IS_RESUMED] = s[WAS_WRONG] = 0;
	s[LOADED] = s[VERIFIED] = 0;
	return s;
}

// L17: a QEMU whose slot was lost gets the generation in `started`.
void restart_steps(const State &s)
{
	const bool is_killed = s[IS_MARKED] && !model.has("recall");
	State t = s;

	if (s[RESTARTS])
		return;
	t[RESTARTS] = t[APPLIED] = 1;
	t[GRANTED] = t[SCRATCH] = 0; // `started` has no generation for that name
	model.step(s, "kedged restarts, and rebuilds its state", s[GEN] == PREPARED ? without_qemu(t) : t);
	t[GEN] = s[GEN] ? s[STARTED] : 0;
	t[IS_THAWED] = 0;
	t[WAS_WRONG] |= s[GEN] == PREPARED && !is_killed && s[CREATED_FROM] != s[DEFINITION];
	model.step(s, "kedged restarts without the guard page", is_killed ? without_qemu(t) : t);
}

void start_steps(const State &s, bool may)
{
	const int gen = s[APPLIED];
	const bool may_start = may && is_node_1(gen) && s[STOPPED] < gen;

	for (int preview = 0; preview < 2 && s[GEN] == 0 && !is_node_1(gen); preview++)
		model.step(s, "a QEMU is prepared",
			   {{GEN, PREPARED}, {CREATED_FROM, s[DEFINITION]}, {IS_MARKED, 1}, {LOADED, preview}});
	if (s[GEN] == 0 && may_start && s[STARTED] <= gen)
		model.step(s, "a QEMU is created", {{STARTED, gen}, {GEN, gen}, {LOADED, s[FIRMWARE]}});
	if (s[GEN] != PREPARED)
		return;
	if (may_start && s[STARTED] < gen)
		model.step(s, "`started` is saved", {{STARTED, gen}});
	if (is_node_1(gen) && s[LOADED] == s[FIRMWARE])
		model.step(s, "the firmware state is verified", {{VERIFIED, gen}});
	if (model.has("hasty") && !is_node_1(gen) && s[LOADED] == s[FIRMWARE])
		model.step(s, "the firmware state is verified before the takeover", {{VERIFIED, gen + 1}});
	if (s[VERIFIED] != gen && !model.has("unverified") && !(model.has("once") && s[VERIFIED]))
		return;
	if ((may_start || (model.has("reuse") && may && is_node_1(gen))) &&
	    (s[STARTED] == gen || model.has("unsaved")) && (s[CREATED_FROM] == s[DEFINITION] || model.has("outdated"))) {
		model.step(s, "the prepared QEMU is promoted",
			   {{GEN, gen}, {IS_MARKED, 0}, {WAS_WRONG, s[CREATED_FROM] != s[DEFINITION]}});
		promotions++;
	}
}

// No other step reads SCRATCH, so a real start never waits for a rehearsal.
void rehearsal_steps(const State &s)
{
	model.step(s, s[SCRATCH] ? "the scratch QEMU is killed" : "a scratch QEMU is created", {{SCRATCH, !s[SCRATCH]}});
	if (model.has("namesake") && s[GEN] == 0 && !is_node_1(s[APPLIED]))
		model.step(s, "a scratch QEMU is created under the VM's name",
			   {{GEN, PREPARED}, {CREATED_FROM, s[DEFINITION]}, {LOADED, BLANK}});
}

void instance_steps(const State &s)
{
	const bool knows = s[GRANTED] && s[APPLIED] >= s[GRANTED], may = s[HAS_LEASE] && knows;
	const bool is_mine = s[GEN] == s[APPLIED] && is_node_1(s[GEN]);
	const bool is_early = s[GEN] == PREPARED && (model.has("early") || (model.has("anygen") && is_node_1(s[APPLIED])));

	start_steps(s, may);
	if (s[GEN])
		model.step(s, "QEMU dies or is discarded", without_qemu(s));
	if (s[GEN] != s[STARTED] && s[STARTED] > s[STOPPED])
		model.step(s, "STOPPED is sent", {{STOPPED, s[STARTED]}});
	if (may && (is_mine || is_early))
		model.step(s, "the guard thaws", {{IS_THAWED, 1}});
	if (s[IS_THAWED])
		model.step(s, "kedged sends cont", {{IS_RESUMED, 1}});
}

const char *visit(const State &s)
{
	const bool executes = s[IS_THAWED] && s[IS_RESUMED];

	if (executes && s[OTHER_RUNS])
		return "the guest runs twice";
	if (executes && s[GEN] != PREPARED && s[STARTED] < s[GEN])
		return "the guest runs in a generation that can be started again";
	if (executes && s[WAS_WRONG])
		return "the guest boots with an outdated definition";
	if (executes && s[LOADED] != s[FIRMWARE])
		return "the guest sees stale firmware state";
	cluster_steps(s);
	restart_steps(s);
	rehearsal_steps(s);
	instance_steps(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!model.configure(argc, argv,
			     {"early", "anygen", "reuse", "unsaved", "outdated", "recall", "unverified", "hasty", "once",
			      "namesake"}))
		return 2;
	first[LAST] = first[APPLIED] = 2;
	first[OTHER_RUNS] = first[STARTED] = first[STOPPED] = 1;
	model.step(first, "the guest runs on node 0", first);
	return model.run(visit) != 0 || promotions == 0;
}
