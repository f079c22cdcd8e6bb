/* SPDX-License-Identifier: Apache-2.0
 * The calls of host updates into the core loop. */
#include "agent/api/cluster/power_update.h"

#include "agent/power/power.h"

struct call {
	uint64_t revision;
	const char *wait;
	bool is_due, needs_reboot, level, drain;
};

void site_add_power(const struct store_power *record, struct change *c)
{
	power_encode(&(struct power_change){.record = *record}, &c->bodies);
	c->n_bodies++;
}

static void describe_cb(void *core, void *text)
{
	struct api *api = core;
	struct store_power power;

	store_power(api->store, &power);
	power_describe(api->power, &power, text);
}

void site_describe_power(struct api *api, char ret[EVENT_BYTES_MAX])
{
	api_call_core(api, describe_cb, ret);
}

static void is_due_cb(void *core, void *arg)
{
	struct call *c = arg;

	c->is_due = power_update_is_due(((struct api *)core)->power, c->revision);
}

bool site_update_is_due(struct api *api, uint64_t revision)
{
	struct call c = {.revision = revision};

	api_call_core(api, is_due_cb, &c);
	return c.is_due;
}

static void proceed_cb(void *core, void *arg)
{
	const struct call *c = arg;

	power_update_proceed(((struct api *)core)->power, c->revision, c->needs_reboot);
}

void site_update_proceed(struct api *api, uint64_t revision, bool needs_reboot)
{
	api_call_core(api, proceed_cb, &(struct call){.revision = revision, .needs_reboot = needs_reboot});
}

static void permit_cb(void *core, void *arg)
{
	const struct call *c = arg;

	power_update_permit(((struct api *)core)->power, c->revision, c->wait);
}

void site_update_permit(struct api *api, uint64_t revision, const char *wait)
{
	api_call_core(api, permit_cb, &(struct call){.revision = revision, .wait = wait});
}

static void hold_cb(void *core, void *arg)
{
	const struct call *c = arg;

	power_update_hold(((struct api *)core)->power, c->level, c->drain);
}

void site_update_hold(struct api *api, bool level, bool drain)
{
	api_call_core(api, hold_cb, &(struct call){.level = level, .drain = drain});
}

struct check {
	uint64_t nodes;
	struct power_problems *problems;
};

static void check_cb(void *core, void *arg)
{
	const struct check *c = arg;

	power_reboot_check(((struct api *)core)->power, c->nodes, c->problems);
}

void site_check_reboot(struct api *api, uint64_t nodes, struct power_problems *ret)
{
	api_call_core(api, check_cb, &(struct check){nodes, ret});
}
