/* SPDX-License-Identifier: Apache-2.0
 * Chooses the next change of a phase. */
#include "features/sleep/decide.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static node_set_t in_phases(const struct sleep_input *in, enum sleep_phase first, enum sleep_phase last)
{
	node_set_t nodes = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (in->nodes[id].name && in->nodes[id].record.phase >= first && in->nodes[id].record.phase <= last)
			nodes |= node_set_of(id);
	return nodes;
}

/* Is any node that should be on neither up nor down? A forecast would count it as lost. */
static bool is_uncertain(const struct sleep_input *in)
{
	for (const struct sleep_node *n = in->nodes; n <= in->nodes + NODES_MAX; n++)
		if (n->name && n->record.phase < SLEEP_STOPPING && !n->boot && !n->is_down)
			return true;
	return false;
}

static bool has_failed(const struct sleep_node *n)
{
	return n->is_down && n->record.phase < SLEEP_STOPPING;
}

static float mean_load(const struct sleep_input *in, node_id_t without)
{
	const struct scheduler_view *view = in->cluster.view;
	unsigned count = 0;

	for (size_t i = 0; i < view->n_nodes; i++)
		count += view->nodes[i].can_run && view->nodes[i].node != without;
	return in->load / (float)(count ? count : 1);
}

static bool has_vms(const struct scheduler_view *view, node_id_t node)
{
	for (size_t i = 0; i < view->n_vms; i++)
		if (view->vms[i].owner == node || view->vms[i].target == node || view->vms[i].bound_for == node)
			return true;
	return false;
}

static bool has_replicas(const struct balance_input *c, node_id_t node)
{
	for (size_t i = 0; i < c->n_volumes; i++)
		if (c->volumes[i].holders & node_set_of(node))
			return true;
	return false;
}

/* Always true. */
KEDGE_PRINTF(3, 4)
static bool enter(struct sleep_change *c, enum sleep_phase phase, const char *format, ...)
{
	char text[2 * EVENT_BYTES_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	text_fit(c->event, sizeof c->event, text);
	c->record.phase = phase;
	return true;
}

static bool fail(struct sleep_change *c, const char *why)
{
	text_fit(c->record.failure, sizeof c->record.failure, why);
	return enter(c, SLEEP_AWAKE, "did not go to sleep: %s", why);
}

/* ---- going to sleep ---- */

static const char *refusal_of_cluster(const struct sleep_input *in, node_id_t node)
{
	const struct scheduler_view *view = in->cluster.view;

	if (in->is_shutting_down || in->is_rebooting)
		return "a site shutdown, a reboot or an update is in progress (kedge site power-status)";
	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (has_failed(&in->nodes[id]))
			return "a node is down (kedge node ls)";
	if (in_phases(in, SLEEP_ARMING, SLEEP_DRAINING) & ~node_set_of(node))
		return "another node is going to sleep; wait for it";
	for (const struct scheduler_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++)
		if (vm->owner == node && (vm->is_export || vm->devices.all))
			return "an export or a VM with a passthrough device runs on it; stop that first";
	return NULL;
}

const char *sleep_refusal(const struct sleep_input *in, node_id_t node)
{
	const struct sleep_node *n = &in->nodes[node];
	node_set_t off = in_phases(in, SLEEP_STOPPING, SLEEP_MISSING) | node_set_of(node);
	const char *why = refusal_of_cluster(in, node);

	if (in->cluster.voters & node_set_of(node))
		return "it is a voter; choose a standby (kedge node ls)";
	if (!n->boot)
		return "it is not up";
	if (n->obstacle || n->duty)
		return n->obstacle ? n->obstacle : n->duty;
	if (!why)
		why = sleep_need(in, off, in_phases(in, SLEEP_ASLEEP, SLEEP_ASLEEP) | node_set_of(node)).why;
	if (!why && !balance_keeps_replicas(&in->cluster, off))
		why = "the other nodes have no space for its replicas";
	return why;
}

struct store_sleep sleep_begin(const struct sleep_node *n)
{
	struct store_sleep r = {.phase = SLEEP_ARMING,
				.boot = n->boot,
				.deadline = n->record.deadline,
				.is_proven = n->record.is_proven,
				.revision = n->record.revision};

	memcpy(r.macs, n->record.macs, sizeof r.macs);
	return r;
}

/* Some firmware arms an interface whose driver cannot, so a proof is better evidence than the driver. */
static bool accept_arming(const struct sleep_node *n, struct sleep_change *c)
{
	struct store_sleep *r = &c->record;

	if (!n->macs[0])
		return fail(c, n->unarmed);
	r->is_proven &= strcmp(r->macs, n->macs) == 0;
	if (r->is_automatic && !r->is_proven)
		return fail(c, "its MAC addresses have changed; test it with kedge node sleep and kedge node wake");
	if (n->unarmed && !r->is_forced && !r->is_proven)
		return fail(c, n->unarmed);
	text_fit(r->macs, sizeof r->macs, n->macs);
	return enter(c, SLEEP_COPYING, "moving its data to other nodes");
}

static bool is_empty(const struct sleep_input *in, node_id_t node)
{
	const struct sleep_node *n = &in->nodes[node];

	return n->is_copied && n->is_draining && !n->has_job && !has_vms(in->cluster.view, node) &&
	       !has_replicas(&in->cluster, node);
}

/* A job has time limits of its own. */
static bool is_stuck(const struct sleep_node *n)
{
	return n->stalled >= n->record.deadline && !n->has_job;
}

static bool follow_emptying(const struct sleep_input *in, const struct sleep_node *n, struct sleep_change *c)
{
	const char *why;

	if (is_uncertain(in))
		return false;
	why = n->boot == n->record.boot ? sleep_refusal(in, c->node) : "it has gone down";
	if (!why && n->record.is_automatic && !in->sleep_after)
		why = "the placement policy has changed";
	if (why) /* the policy tries again by itself */
		return n->record.is_automatic ? enter(c, SLEEP_AWAKE, "stays on: %s", why) : fail(c, why);
	if (n->record.phase == SLEEP_ARMING && n->macs)
		return accept_arming(n, c);
	if (n->record.phase == SLEEP_COPYING && n->is_copied)
		return enter(c, SLEEP_DRAINING, "draining for its sleep");
	if (n->record.phase == SLEEP_DRAINING && is_empty(in, c->node))
		return enter(c, SLEEP_STOPPING, "powering off");
	return is_stuck(n) && fail(c, n->progress);
}

/* ---- while it should be off ---- */

static bool follow_absent(const struct sleep_input *in, const struct sleep_node *n, struct sleep_change *c)
{
	c->record.failure[0] = '\0';
	if (n->record.phase == SLEEP_STOPPING && n->is_down)
		return enter(c, SLEEP_ASLEEP, "is asleep");
	if (n->record.phase != SLEEP_WAKING || n->stalled < n->record.deadline || in->is_shutting_down)
		return false;
	c->record.is_proven = false;
	return enter(c, SLEEP_MISSING, "did not wake");
}

/* The phase stays, because the host may still power off at any moment. */
static bool report_ignored(struct sleep_change *c)
{
	text_fit(c->record.failure, sizeof c->record.failure,
		 "its host has not powered off; see its journal, or reboot it");
	return enter(c, c->record.phase, "has not powered off");
}

static bool follow_present(const struct sleep_node *n, struct sleep_change *c)
{
	enum sleep_phase phase = n->record.phase;

	if (n->boot == n->record.boot && phase >= SLEEP_WAKING && !n->is_draining)
		return enter(c, SLEEP_AWAKE, "stays on");
	if (n->boot == n->record.boot)
		return n->stalled >= n->record.deadline && !n->record.failure[0] && report_ignored(c);
	c->record.failure[0] = '\0';
	if (phase == SLEEP_STOPPING)
		return fail(c, "it has restarted instead of powering off");
	if (phase != SLEEP_WAKING)
		return enter(c, SLEEP_AWAKE, "was powered on");
	if (!n->is_ready && n->stalled < n->record.deadline) /* or its capacity would still seem to be missing */
		return false;
	c->record.is_proven = true;
	return enter(c, SLEEP_AWAKE, "has woken");
}

static bool follow(const struct sleep_input *in, node_id_t id, struct sleep_change *c)
{
	const struct sleep_node *n = &in->nodes[id];

	if (n->record.phase == SLEEP_AWAKE)
		return false;
	*c = (struct sleep_change){id, .record = n->record};
	if (n->record.phase < SLEEP_STOPPING)
		return follow_emptying(in, n, c);
	return n->boot ? follow_present(n, c) : follow_absent(in, n, c);
}

/* ---- waking ---- */

/* Higher is better. Every node that sleeps is away. */
static unsigned rank_to_wake(const struct sleep_input *in, node_id_t id)
{
	const struct scheduler_view *view = in->cluster.view;
	struct scheduler_node woken = {0};

	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i].node == id)
			woken = view->nodes[i];
	woken.is_away = woken.is_draining = false;
	return 2U * !scheduler_avoids(&woken) + in->nodes[id].record.is_proven;
}

/* One of @nodes, preferably one that placements will not avoid, and then one that is known to wake. */
static bool wake(const struct sleep_input *in, node_set_t nodes, const char *why, struct sleep_change *c)
{
	node_id_t best = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (nodes & node_set_of(id) && (!best || rank_to_wake(in, id) > rank_to_wake(in, best)))
			best = id;
	*c = (struct sleep_change){best, .record = in->nodes[best].record};
	return best && enter(c, SLEEP_WAKING, "waking: %s", why);
}

/* No node goes to sleep while another is down, so a stand-in from before the last sleep was for an earlier failure. */
static bool wake_stand_in(const struct sleep_input *in, node_set_t asleep, struct sleep_change *c)
{
	char why[REASON_BYTES_MAX];
	node_set_t replaced = 0;
	uint64_t last_sleep = 0;

	for (const struct sleep_node *n = in->nodes; n <= in->nodes + NODES_MAX; n++)
		if (n->record.phase == SLEEP_ASLEEP && n->record.revision > last_sleep)
			last_sleep = n->record.revision;
	for (const struct sleep_node *n = in->nodes; n <= in->nodes + NODES_MAX; n++)
		if (n->record.phase != SLEEP_MISSING && n->record.revision > last_sleep)
			replaced |= node_set_of(n->record.stands_in_for);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		if (!has_failed(&in->nodes[id]) || replaced & node_set_of(id))
			continue;
		(void)snprintf(why, sizeof why, "node %s is down", in->nodes[id].name);
		(void)wake(in, asleep, why, c);
		c->record.stands_in_for = id;
		return true;
	}
	return false;
}

static const char *own_reason(const struct sleep_input *in, const struct sleep_node *n, bool is_any_waking)
{
	if (n->duty || !n->record.is_automatic)
		return n->duty;
	if (!in->sleep_after)
		return "the placement policy has changed";
	if (is_any_waking)
		return NULL;
	if (mean_load(in, 0) > in->cluster.threshold)
		return "the mean load exceeds the balance threshold";
	return in->wall >= n->record.since + SLEEP_TEST_EVERY ? "the weekly test" : NULL;
}

/* Forecasts count the capacity of a woken node only when it has its replicas. */
static bool is_reserve_coming(const struct sleep_input *in)
{
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct sleep_node *n = &in->nodes[id];

		if (n->boot && n->record.revision && n->record.phase == SLEEP_AWAKE &&
		    in->wall < n->record.since + SLEEP_COPY_WAIT && scheduler_is_receiving(in->cluster.view, id))
			return true;
	}
	return false;
}

/* One node may be enough, so the next one waits for it unless a VM is down. */
static bool wake_needed(const struct sleep_input *in, struct sleep_change *c)
{
	node_set_t asleep = in_phases(in, SLEEP_ASLEEP, SLEEP_ASLEEP),
		   off = in_phases(in, SLEEP_STOPPING, SLEEP_MISSING);
	bool is_any_waking = in_phases(in, SLEEP_WAKING, SLEEP_WAKING);
	struct sleep_need need;

	if (!asleep)
		return false;
	if (wake_stand_in(in, asleep, c))
		return true;
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const char *why = asleep & node_set_of(id) ? own_reason(in, &in->nodes[id], is_any_waking) : NULL;

		if (why)
			return wake(in, node_set_of(id), why, c);
	}
	if (is_uncertain(in))
		return false;
	need = sleep_need(in, off, asleep);
	if (!need.is_urgent && is_reserve_coming(in))
		need = sleep_need_members(in, off, asleep);
	return (need.is_urgent || !is_any_waking) && wake(in, need.nodes, need.why, c);
}

/* ---- the policy ---- */

/* The replicas of @id would move to such a node, and its capacity would be relied on. */
static bool is_another_avoided(const struct sleep_input *in, node_id_t id)
{
	const struct scheduler_view *view = in->cluster.view;

	for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++)
		if (n->node != id && in->nodes[n->node].record.phase == SLEEP_AWAKE && scheduler_avoids(n))
			return true;
	return false;
}

static bool is_spare(const struct sleep_input *in, node_id_t id)
{
	const struct sleep_node *n = &in->nodes[id];

	return n->record.is_proven && !n->record.failure[0] && n->spare_for >= in->sleep_after && !n->is_draining &&
	       !has_vms(in->cluster.view, id) && !is_another_avoided(in, id) &&
	       mean_load(in, id) <= in->cluster.threshold - in->cluster.tolerance / 2 && !sleep_refusal(in, id);
}

static bool retire_spare(const struct sleep_input *in, struct sleep_change *c)
{
	if (!in->sleep_after || in_phases(in, SLEEP_ARMING, SLEEP_STOPPING) ||
	    in_phases(in, SLEEP_WAKING, SLEEP_MISSING) || is_uncertain(in))
		return false;
	for (node_id_t id = NODES_MAX; id > 0; id--) {
		if (in->nodes[id].record.phase != SLEEP_AWAKE || !is_spare(in, id))
			continue;
		*c = (struct sleep_change){id, .record = sleep_begin(&in->nodes[id])};
		c->record.is_automatic = true;
		return enter(c, SLEEP_ARMING, "is spare, and goes to sleep");
	}
	return false;
}

bool sleep_decide(const struct sleep_input *in, struct sleep_change *ret)
{
	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (follow(in, id, ret))
			return true;
	return !in->is_shutting_down && (wake_needed(in, ret) || retire_spare(in, ret));
}
