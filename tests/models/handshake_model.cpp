// SPDX-License-Identifier: Apache-2.0
// Explores a handover at site A and a failover at site B that wait for each other through heartbeats (S17). A heartbeat
// is written, and read, at any later time.
//
// usage: handshake_model [SWITCH]     exit: 0 holds, 1 broken, 2 usage error. README.md lists the switches.
#include "explorer.hpp"

namespace {

enum { HANDOVER, HANDOVERS, ROLE, FAILOVER, FAILOVERS, ANSWER, IS_RETRY, SENT_JOB, SENT_ROLE, SENT_ANSWER, CONSENTS, FIELDS };
enum { ACTIVE, LEAVING, RELEASED, TAKEN };

using State = Explorer<FIELDS>::State;

Explorer<FIELDS> x;
bool is_reached;

void steps_of_a(const State &s)
{
	x.step(s, "A writes a heartbeat", {{SENT_JOB, s[HANDOVER]}, {SENT_ROLE, s[ROLE]}});
	if (!s[HANDOVER] && s[HANDOVERS] < 2)
		x.step(s, "A begins a handover", {{HANDOVER, s[HANDOVERS] + 1}, {HANDOVERS, s[HANDOVERS] + 1}});
	if (s[HANDOVER])
		x.step(s, "A's handover ends", {{HANDOVER, 0}, {CONSENTS, 0}});
	if (s[HANDOVER] && s[SENT_ANSWER] && (s[SENT_ANSWER] == s[HANDOVER] || x.has("anyanswer")))
		x.step(s, "A reads the answer", {{CONSENTS, 1}});
	if (s[CONSENTS] && s[ROLE] == ACTIVE)
		x.step(s, "A stops the VM", {{ROLE, LEAVING}});
	if (s[ROLE] == LEAVING)
		x.step(s, "A takes the final point", {{ROLE, RELEASED}});
}

void steps_of_b(const State &s)
{
	bool must_wait = s[SENT_JOB] || s[SENT_ROLE] == LEAVING;

	x.step(s, "B writes a heartbeat", {{SENT_ANSWER, s[ANSWER]}});
	if (!s[FAILOVER] && s[FAILOVERS] < 2)
		x.step(s, "B begins a failover", {{FAILOVER, 1}, {FAILOVERS, s[FAILOVERS] + 1}, {IS_RETRY, 0}});
	if (!s[FAILOVER])
		return;
	x.step(s, "B answers", {{ANSWER, s[SENT_JOB]}});
	x.step(s, "B repeats its job", {{ANSWER, 0}, {IS_RETRY, 1}});
	if (!must_wait || x.has("impatient") || (x.has("forgetful") && s[IS_RETRY]))
		x.step(s, "B takes over what is released, and ends",
		       {{FAILOVER, 0}, {ANSWER, 0}, {ROLE, s[ROLE] == RELEASED ? TAKEN : s[ROLE]}});
}

const char *visit(const State &s)
{
	if ((s[ROLE] == LEAVING || s[ROLE] == RELEASED) && !s[FAILOVER])
		return "the VM is stopped at both sites, and no failover is active";
	is_reached |= s[ROLE] == TAKEN;
	steps_of_a(s);
	steps_of_b(s);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	if (!x.configure(argc, argv, {"anyanswer", "impatient", "forgetful"}))
		return 2;
	x.step({}, "A runs the VM", State{});
	return x.run(visit) || !is_reached;
}
