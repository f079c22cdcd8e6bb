/* SPDX-License-Identifier: Apache-2.0
 * Asks a guest to shut down. */
#include "agent/host/guests_internal.h"

#define AGENT_SHUTDOWN_AFTER (10 * USEC_PER_SEC)
#define AGENT_SHUTDOWN_EVERY (30 * USEC_PER_SEC)

static void ignore_cb(void *, const char *, int, const char *)
{
}

/* Windows can ignore the power button. The button goes first, because the agent closes programs by force. The agent
 * does not respond to this command, so nothing waits for it. */
static void shut_down_by_agent(struct guests *g, struct guest *guest, usec_t now)
{
	if (now >= guest->health.stopping_until)
		guest->next_agent_shutdown = now + AGENT_SHUTDOWN_AFTER;
	if (now < guest->next_agent_shutdown)
		return;
	guest->next_agent_shutdown = now + AGENT_SHUTDOWN_EVERY;
	(void)guests_call_agent(g, guest->vm, guest->gen, "{\"execute\": \"guest-shutdown\"}", ignore_cb, NULL);
}

void guests_shutdown(struct guests *g, const char *vm, uint64_t gen)
{
	struct guest *guest = guest_find(g, vm, gen);

	if (guest) {
		shut_down_by_agent(g, guest, clock_boottime());
		guest_health_stopping(guest);
	}
	log_info("vm %s: ACPI shutdown requested", vm);
	if (g->ops)
		g->ops->shutdown(g->hypervisor, vm, gen);
}
