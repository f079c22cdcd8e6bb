/* SPDX-License-Identifier: Apache-2.0
 * Follows the power record and, on the leader, logs its next state. */
#include "agent/power/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DECIDE_EVERY (250 * USEC_PER_MS)

struct power *power_new(const struct power_config *config)
{
	struct power *p = xcalloc(1, sizeof *p);

	p->config = *config;
	power_local_open(p);
	return p;
}

struct power *power_free(struct power *p)
{
	free(p);
	return NULL;
}

static enum sleep_phase own_sleep(const struct power *p)
{
	struct store_sleep record = {0};
	struct store_node self;

	if (store_node(p->config.store, p->config.self, &self) && self.sleep != SLEEP_AWAKE)
		store_sleep(p->config.store, self.node, &record);
	return record.boot == p->boot ? record.phase : SLEEP_AWAKE;
}

/* Every node times the deadline by itself: the time of day of a new leader that has just booted may be far off. */
void power_refresh(struct power *p)
{
	uint64_t revision = p->record.revision;

	if (p->changes != store_changes(p->config.store)) {
		const struct store_power old = p->record;

		p->changes = store_changes(p->config.store);
		store_power(p->config.store, &p->record);
		p->sleep = own_sleep(p);
		if (old.id != p->record.id || old.due != p->record.due) {
			p->timed_from = clock_boottime();
			p->progress = (struct power_progress){0};
		}
	}
	if (revision != p->record.revision || (p->waiting[0] && !node_leads(p->config.node))) {
		p->problem_since = 0;
		p->waiting[0] = '\0';
	}
}

static void view_node(struct power *p, const struct store_node *row, struct power_node *ret)
{
	bool is_witness = store_node_is_witness(row);
	struct node_peer_status s;

	node_peer_status(p->config.node, row->node, &s);
	*ret = (struct power_node){
		.exists = true,
		.is_witness = is_witness,
		/* A new leader clears info.wall. A witness sends no reports. */
		.is_up = s.lease && (is_witness || (s.heard && s.info.wall && s.info.boot)),
		.is_down = node_is_over(p->config.node, row->node),
		.is_off = store_node_is_off(row),
		.can_power = s.info.can_power,
		.is_draining = s.info.draining,
		.is_ready = s.info.has_engine && (s.info.runs_vms || s.info.memory_bytes == 0),
		.boot = s.info.boot,
		.applied = s.info.applied,
	};
	memcpy(ret->name, row->name, sizeof ret->name);
}

void power_view(struct power *p, struct power_view *ret)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(p->config.store, rows, NODES_MAX);

	power_refresh(p);
	*ret = (struct power_view){.wall = clock_cluster(), .elapsed = clock_boottime() - p->timed_from};
	for (size_t i = 0; i < n; i++)
		view_node(p, &rows[i], &ret->nodes[rows[i].node]);
	ret->vms = node_vms(p->config.node, &ret->n_vms);
}

void power_event(struct power_change *c, const char *node, const char *fmt, ...)
{
	char text[2 * EVENT_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	text_fit(c->command.node, sizeof c->command.node, node);
	text_fit(c->command.event, sizeof c->command.event, text);
}

void power_end(struct power_change *c, enum power_state state, const char *fmt, ...)
{
	char text[2 * EVENT_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	c->record.state = state;
	text_fit(c->record.outcome, sizeof c->record.outcome, text);
	power_event(c, "", "%s", text);
}

void power_encode(const struct power_change *c, struct buf *ret)
{
	struct command_power command = c->command;
	struct buf record = {0};

	store_power_encode(&c->record, &record);
	command.revision = c->record.revision;
	command.record = (struct message_bin){record.data, record.len};
	message_encode(&command_power_type, &command, ret);
	buf_free(&record);
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct power *)ctx)->is_proposing = false; /* whatever the outcome, the next decision starts from the state */
}

static void lead(struct power *p)
{
	struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct power_change c = {.record = p->record};
	struct buf entry = {0};
	struct power_view view;

	power_view(p, &view);
	if (!(c.record.is_reboot ? power_reboot_decide(p, &view, &c) : power_shutdown_decide(&view, &c)))
		return;
	command_begin(&head, &entry);
	power_encode(&c, &entry);
	p->is_proposing = consensus_propose(p->config.consensus, entry.data, entry.len, proposed_cb, p) == 0;
	buf_free(&entry);
}

void power_step(struct power *p)
{
	usec_t now = clock_boottime();

	power_refresh(p);
	power_local_step(p, now);
	/* Only the leader sees progress, so its successor assumes that there was some. */
	if (store_power_is_active(&p->record) && !node_leads(p->config.node))
		p->progress.advanced = clock_boottime() - p->timed_from;
	if (!store_power_is_active(&p->record) || p->is_proposing || now < p->next_decision ||
	    !node_leads(p->config.node))
		return;
	p->next_decision = now + DECIDE_EVERY;
	lead(p);
}

static size_t count_placed(const struct power *p)
{
	size_t n, count = 0;
	const struct store_vm *vms = node_vms(p->config.node, &n);

	for (size_t i = 0; i < n; i++)
		count += vms[i].owner != 0;
	return count;
}

void power_describe(struct power *p, const struct store_power *record, char ret[EVENT_BYTES_MAX])
{
	static const char *const steps[POWER_STATES] = {[POWER_CHECKING] = "checking the cluster",
							[POWER_DRAINING] = "draining it",
							[POWER_REBOOTING] = "waiting for it to return",
							[POWER_SYNCING] = "waiting for it to be ready",
							[POWER_INSTALLING] = "installing",
							[POWER_CONFIRMING] = "confirming"};
	bool waits = p->waiting[0] && record->revision == p->record.revision;
	char text[2 * EVENT_BYTES_MAX];
	struct store_node node = {0};
	const char *name = store_node(p->config.store, record->node, &node) ? node.name : "a removed node";
	const char *verb = record->is_update ? "updating" : record->stays_off ? "shutting down" : "rebooting";

	if (!store_power_is_active(record))
		(void)snprintf(text, sizeof text, "%s", record->outcome);
	else if (record->state == POWER_STOPPING)
		(void)snprintf(text, sizeof text, "the site is shutting down; VMs and exports left: %zu",
			       count_placed(p));
	else if (!record->is_reboot)
		(void)snprintf(text, sizeof text, "the site is shut down; the nodes %s",
			       record->keep_on ? "stay on" : "are powering off");
	else if (record->stays_off && record->state == POWER_REBOOTING)
		(void)snprintf(text, sizeof text, "node %s is drained and is powering off", name);
	else
		(void)snprintf(text, sizeof text, "%s %s: %s%s%s", verb, name, steps[record->state], waits ? ": " : "",
			       waits ? p->waiting : "");
	text_fit(ret, EVENT_BYTES_MAX, text);
}
