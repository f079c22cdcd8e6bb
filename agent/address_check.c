/* SPDX-License-Identifier: Apache-2.0
 * Reports a leased node address. A worker asks the kernel, which can block while a driver resets. */
#include "agent/agent.h"

#include "net/leased.h"

#define STATIC_EVERY (60 * USEC_PER_SEC)
#define LEASED_EVERY (5 * USEC_PER_SEC)

static void check_cb(uv_work_t *work)
{
	struct agent *agent = work->data;

	agent->address_check.is_leased = net_address_is_leased(agent->config.listen);
}

static void checked_cb(uv_work_t *work, int)
{
	struct address_check *c = CONTAINER_OF(work, struct address_check, work);

	c->next = clock_boottime() + (c->is_leased ? LEASED_EVERY : STATIC_EVERY);
}

void address_check_step(struct agent *agent, usec_t now, struct peer_node_info *ret)
{
	struct address_check *c = &agent->address_check;

	if (now >= c->next) {
		c->work.data = agent;
		c->next = USEC_INFINITY;
		CHECK(uv_queue_work(&agent->loop, &c->work, check_cb, checked_cb) == 0);
	}
	ret->has_leased_address = c->is_leased;
}
