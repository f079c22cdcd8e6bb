// SPDX-License-Identifier: Apache-2.0
// Explores claims (L31, L32) for one volume, two VMs and two nodes. VM 0 moves about; VM 1 stays on node 1, and may get
// the volume. It takes results of other models as steps: a lease lapses only once its guests are frozen, and a write is
// acknowledged when the in-sync replicas have it. An old guest keeps the volume open until it is killed.
//
// usage: claim_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace {

constexpr int NONE = -1, GENERATIONS = 4;

// The fields from GUEST on exist for each node.
enum Field {
	OWNER, // of VM 0
	GEN,
	USER, // the VM that the volume is attached to
	IS_DETACHING,
	PRIMARY,
	OTHER_HAS, // the guest of VM 1 has the volume
	WAS_LEFT,  // a MOVE has left the volume behind
	IS_ENDING, // a hard restart was requested, and VM 0 has not been placed since
	GUEST,     // the generation of the QEMU of VM 0; 0: there is none
	RUNS = GUEST + 2,
	HAS = RUNS + 2, // that QEMU has the volume
	IS_DOWN = HAS + 2,
	IN_SYNC = IS_DOWN + 2,
	IS_CURRENT = IN_SYNC + 2, // the replica has every acknowledged write
	FIELDS = IS_CURRENT + 2
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;
int late_plugs, handovers;

State led_by(State s, int node)
{
	if (s[PRIMARY] != node)
		s[IN_SYNC + s[PRIMARY]] = 0;
	s[PRIMARY] = node;
	return s;
}

State moved(State s, int to)
{
	s[OWNER] = to;
	s[GEN]++;
	s[IS_ENDING] &= to == NONE;
	if (s[USER] == 0 && s[IS_DETACHING]) {
		s[USER] = NONE;
		s[IS_DETACHING] = 0;
	}
	return s;
}

void move_steps(const State &s)
{
	const bool is_fenced = s[OWNER] != NONE && s[IS_DOWN + s[OWNER]];
	const bool is_out = s[OWNER] == NONE || is_fenced || (s[IS_ENDING] && !s[GUEST + s[OWNER]]);

	if (s[GEN] == GENERATIONS)
		return;
	if (is_fenced || model.has("late"))
		model.step(s, "a hard restart is requested", {{IS_ENDING, 1}});
	if (is_fenced && (s[IS_ENDING] || model.has("unasked")))
		model.step(s, "VM 0 is released", moved(s, NONE));
	if (model.has("unfenced"))
		model.step(s, "a request releases VM 0", {{IS_ENDING, 1}, {OWNER, NONE}, {GEN, s[GEN] + 1}});
	for (int to = 0; to < 2 && is_out; to++) {
		State t = moved(s, to);

		if (s[IS_DOWN + to])
			continue;
		if (s[USER] == 0 && (s[IN_SYNC + to] || model.has("anyreplica"))) {
			model.step(s, "VM 0 is placed with its claim", led_by(t, to));
		} else {
			t[WAS_LEFT] |= s[USER] == 0;
			model.step(s, "VM 0 is placed without the volume", t);
		}
	}
}

void attachment_steps(const State &s)
{
	const bool is_open = s[OWNER] != NONE && s[GUEST + s[OWNER]] == s[GEN] && s[HAS + s[OWNER]];

	for (int vm = 0; vm < 2 && s[USER] == NONE; vm++)
		model.step(s, vm ? "it is attached to VM 1" : "it is attached to VM 0", {{USER, vm}, {WAS_LEFT, 0}});
	if (s[USER] == 0)
		model.step(s, "it is detached from VM 0", {{IS_DETACHING, 1}});
	if (s[USER] == 0 && s[IS_DETACHING] &&
	    (s[OWNER] == NONE || (s[IS_DOWN + s[OWNER]] ? model.has("keepgen") : !is_open)))
		model.step(s, "it is free", {{USER, NONE}, {IS_DETACHING, 0}});
	if (s[USER] == 1 && !s[IS_DOWN + 1])
		model.step(s, "VM 1 gives it back", {{USER, NONE}, {OTHER_HAS, 0}});
	if (s[USER] == 1 && !s[IS_DOWN + 1] && s[PRIMARY] == 1 && !s[OTHER_HAS]) {
		model.step(s, "it is plugged into VM 1", {{OTHER_HAS, 1}});
		handovers += s[OWNER] == NONE && s[HAS];
	}
}

void volume_steps(const State &s, int node)
{
	const int home = s[USER] == 1 ? 1 : s[USER] == 0 ? s[OWNER] : NONE;

	if (s[PRIMARY] == node)
		return;
	if (!s[IS_DOWN + s[PRIMARY]])
		model.step(s, "a replica is copied",
			   {{IN_SYNC + node, 1}, {IS_CURRENT + node, s[IS_CURRENT + s[PRIMARY]]}});
	if ((s[IN_SYNC + node] || model.has("unsynced")) &&
	    (home == node || (home != s[PRIMARY] && s[IS_DOWN + s[PRIMARY]])))
		model.step(s, "the volume is taken over", led_by(s, node));
}

void guest_steps(const State &s, int node)
{
	const bool is_mine = s[OWNER] == node && s[GUEST + node] == s[GEN] && !s[IS_ENDING];
	const bool may_plug = s[USER] == 0 && !s[IS_DETACHING] && (s[PRIMARY] == node || model.has("anyprimary"));

	if (s[OWNER] == node && !s[GUEST + node] && !s[IS_ENDING])
		model.step(s, "a guest starts", {{GUEST + node, s[GEN]}, {RUNS + node, 1}, {HAS + node, may_plug}});
	if (s[GUEST + node] && !is_mine)
		model.step(s, "an old guest is killed", {{GUEST + node, 0}, {RUNS + node, 0}, {HAS + node, 0}});
	if (is_mine || (s[GUEST + node] && s[OWNER] == NONE && model.has("thawfree")))
		model.step(s, "a guest is thawed", {{RUNS + node, 1}});
	if (is_mine && may_plug && !s[HAS + node]) {
		model.step(s, "it is plugged into VM 0", {{HAS + node, 1}});
		late_plugs += s[WAS_LEFT];
	}
	if (is_mine && s[IS_DETACHING])
		model.step(s, "it is unplugged from VM 0", {{HAS + node, 0}});
}

bool uses(const State &s, int node)
{
	return s[RUNS + node] && s[HAS + node];
}

const char *visit(const State &s)
{
	const bool other_uses = s[OTHER_HAS] && !s[IS_DOWN + 1];

	if (s[RUNS] && s[RUNS + 1])
		return "the guest runs twice";
	if (s[OWNER] == NONE && !s[IS_ENDING])
		return "a frozen guest is given up without a request";
	if (s[OWNER] != NONE && s[IS_ENDING] && s[RUNS + s[OWNER]])
		return "a request hits a guest that runs";
	if ((uses(s, 0) || uses(s, 1)) && s[USER] != 0)
		return "a guest runs with a volume that it has lost";
	for (int node = 0; node < 2; node++) {
		const bool is_used = uses(s, node) || (node == 1 && other_uses);

		if (is_used && !s[IS_CURRENT + node])
			return "an acknowledged write is lost";
		if (is_used)
			model.step(s, "a write reaches one replica", {{IN_SYNC + !node, 0}, {IS_CURRENT + !node, 0}});
		model.step(s, s[IS_DOWN + node] ? "a node returns" : "a lease lapses",
			   {{IS_DOWN + node, !s[IS_DOWN + node]}, {RUNS + node, 0}});
		if (s[IS_DOWN + node])
			continue;
		volume_steps(s, node);
		guest_steps(s, node);
	}
	move_steps(s);
	attachment_steps(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!model.configure(argc, argv, {"unasked", "late", "unfenced", "keepgen", "thawfree", "anyreplica",
					  "unsynced", "anyprimary"}))
		return 2;
	first[GEN] = first[GUEST] = first[RUNS] = first[HAS] = first[IN_SYNC] = first[IS_CURRENT] = 1;
	model.step(first, "VM 0 runs on node 0, which has the only replica", first);
	return model.run(visit) != 0 || late_plugs == 0 || handovers == 0;
}
