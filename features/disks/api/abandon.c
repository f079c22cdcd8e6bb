/* SPDX-License-Identifier: Apache-2.0
 * Continuing without a node that has the only in-sync replicas of some volumes.
 *
 * A volume is stranded while it has in-sync replicas, but all their nodes are down. One entry fences the node (L10) and
 * forces the best reachable replica of each stranded volume (V31); the scheduler then starts the VMs that should run.
 * A VM's disks are forced together or not at all, and never from a replica whose resync was unfinished. What is skipped
 * loses nothing if the node returns, and what is forced leaves that node's replica kept (V36). */
#include "features/disks/api/abandon.h"

#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/api/alerts/outdated.h"
#include "features/disks/api/import.h"
#include "store/backups/former_copies.h"

#include <stdio.h>
#include <string.h>

#define TIME_BYTES 32

const struct param abandon_params[] = {
	{"name", PARAM_STRING, .help = "the name of the node, which must be powered off", .required = true},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "confirm that the writes which only this node has are abandoned"},
	{0},
};

static const char *const state_names[] = {[OUTDATED_UNUSABLE] = "none",
					  [OUTDATED_INCOMPLETE] = "incomplete",
					  [OUTDATED_HALF_RESYNCED] = "half-resynced",
					  [OUTDATED_OLD] = "outdated",
					  [OUTDATED_UNCHANGED] = "unchanged"};

/* The disks of one VM, or a single volume. */
struct group {
	const struct store_vm *vm; /* NULL: it has none; may be an export */
	const struct store_volume *first, *end;
};

struct abandonment {
	struct api *api;
	node_id_t node;
	struct change *change;
	struct pack result;
	size_t stranded;
};

static bool is_stranded(struct api *api, const struct store_volume *v, node_id_t node)
{
	const struct store_replica *own = store_volume_on(v, node);

	if (!own || !own->in_sync || v->deleting)
		return false;
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (r->in_sync && !r->lost && !method_node_is_down(api, r->node))
			return false;
	return true;
}

/* Of the consistent replicas the newest, or else the least bad one. */
static struct outdated best_replica(struct api *api, const struct store_volume *v)
{
	struct outdated best = {.state = OUTDATED_UNUSABLE};
	uint32_t best_epoch = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		struct outdated o = outdated_replica(api, v, r);

		if (o.state == OUTDATED_UNUSABLE || o.state < best.state ||
		    (o.state == best.state && r->seal.synced_epoch <= best_epoch))
			continue;
		best = o;
		best_epoch = r->seal.synced_epoch;
	}
	return best;
}

/* To the second; "" for 0. */
static const char *format_time(usec_t wall, char ret[TIME_BYTES])
{
	char exact[TIME_BYTES];

	clock_format(wall, exact, sizeof exact);
	(void)snprintf(ret, TIME_BYTES, "%.19sZ", exact);
	return wall ? ret : "";
}

/* ---- one volume ---- */

static void describe_replica(struct api *api, const struct outdated *o, bool is_forced, struct buf *ret)
{
	struct store_node node = {0};
	char since[TIME_BYTES];

	(void)store_node(api->store, o->node, &node);
	if (o->state == OUTDATED_UNUSABLE)
		buf_printf(ret, "is skipped: no reachable node has a usable replica");
	else if (o->state == OUTDATED_INCOMPLETE)
		buf_printf(ret, "is skipped: its replica on %s was never complete", node.name);
	else if (o->state == OUTDATED_HALF_RESYNCED)
		buf_printf(ret, "is skipped: its replica on %s is HALF RESYNCED, and may mix old and new blocks",
			   node.name);
	else if (!is_forced)
		buf_printf(ret, "is skipped with its VM, although %s has a consistent replica", node.name);
	else if (o->state == OUTDATED_UNCHANGED)
		buf_printf(ret, "continues on %s and loses nothing: it has not been used since %s", node.name,
			   format_time(o->since, since));
	else
		buf_printf(ret, "continues on %s and LOSES anything written since %s", node.name,
			   o->since ? format_time(o->since, since) : "that replica was last in sync");
}

static void describe_backup(usec_t backup, const struct outdated *o, struct buf *ret)
{
	char time[TIME_BYTES];

	if (!backup)
		buf_printf(ret, "; it has not been backed up since its creation or restore (kedge backup ls)");
	else
		buf_printf(ret, "; its newest backup is of %s%s", format_time(backup, time),
			   o->state == OUTDATED_OLD && o->since && backup > o->since ? ", NEWER than that replica"
										     : "");
}

/* V73: the rebuild that was to replace such files may not have finished. */
static void describe_set_aside(struct api *api, const struct store_volume *v, struct buf *ret)
{
	struct unused_files f;
	struct store_node node;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		for (size_t cursor = 0; method_node_is_up(api, id) && import_next(api, id, &cursor, &f);)
			if (unused_files_are_set_aside(&f) && strcmp(f.label.volume, v->id) == 0 &&
			    store_node(api->store, id, &node)) {
				buf_printf(ret,
					   "; an older copy was set aside (kedge pool import %s --node %s --only %s)",
					   pool_shown(f.pool), node.name, f.id);
				return;
			}
}

struct volume_row {
	const char *name, *vm, *replica, *text;
	bool is_forced;
	struct store_node node;
	usec_t since, backup;
};

#define S struct volume_row
static const struct result_key stranded_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"vm", RESULT_STRING | OR_NULL, FROM(vm)},
	{"forced", RESULT_BOOLEAN, FROM(is_forced)},
	{"node", RESULT_STRING | OR_NULL, FROM(node.name), .help = "of the best reachable replica"},
	{"replica", RESULT_STRING, FROM(replica), .values = "unchanged|outdated|half-resynced|incomplete|none"},
	{"outdated_since", RESULT_TIME | OR_NULL, FROM(since)},
	{"newest_backup", RESULT_TIME | OR_NULL, FROM(backup)},
	{"text", RESULT_STRING, FROM(text)},
	{0},
};
#undef S
static const struct result stranded_result = {"StrandedVolume", stranded_keys};

static const struct result_key abandonment_keys[] = {
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &stranded_result},
	{0},
};
const struct result abandonment_result = {"Abandonment", abandonment_keys};

static void plan_volume(struct abandonment *p, const struct group *g, const struct store_volume *v, bool is_forced)
{
	const struct outdated o = best_replica(p->api, v);
	usec_t backup = outdated_newest_backup(p->api, v);
	enum effect effect = o.state == OUTDATED_UNCHANGED ? EFFECT_MOVE : EFFECT_ERASE;
	char fitted[ANSWER_BYTES_MAX];
	struct volume_row row = {
		v->name,   g->vm && !g->vm->is_export ? v->vm : nullptr,   state_names[o.state], fitted,
		is_forced, .since = o.state >= OUTDATED_OLD ? o.since : 0, .backup = backup};
	struct buf text = {0};

	CHECK(!is_forced || o.state >= OUTDATED_OLD);
	if (is_forced)
		outdated_plan_force(p->api, v, o.node, p->change);
	describe_replica(p->api, &o, is_forced, &text);
	if (o.state != OUTDATED_UNCHANGED)
		describe_backup(backup, &o, &text);
	if (o.state < OUTDATED_OLD)
		describe_set_aside(p->api, v, &text);
	buf_append(&text, "", 1);
	text_fit(fitted, sizeof fitted, (char *)text.data);
	effect_add(p->change->effects, is_forced ? effect : EFFECT_BLOCKED, "volume", v->name, "%s", fitted);
	if (!store_node(p->api->store, o.node, &row.node))
		row.node.name[0] = '\0';
	result_pack(&p->result, &stranded_result, &row);
	buf_free(&text);
	p->stranded++;
}

/* ---- the disks of a VM ---- */

static void describe_user(const struct abandonment *p, const struct group *g, bool is_forced)
{
	struct buf *effects = p->change->effects;

	if (!g->vm)
		return;
	if (g->vm->is_export)
		effect_add(effects, EFFECT_WARNING, "volume", g->first->name,
			   "is exported; unexport it, and export it on a node that is up");
	else if (g->vm->owner && g->vm->owner != p->node)
		effect_add(effects, EFFECT_BLOCKED, "vm", g->vm->spec.name,
			   "is placed on another node; stop it, or abandon that node too");
	else if (!is_forced)
		effect_add(effects, EFFECT_BLOCKED, "vm", g->vm->spec.name,
			   "cannot start; bring the node back, or restore a backup (kedge restore --target); if each "
			   "disk has a replica here, see kedge volume force --help");
	else if (g->vm->spec.run)
		effect_add(effects, EFFECT_START, "vm", g->vm->spec.name, "starts from these replicas");
}

/* Adopting an older copy would cost the newer snapshots even if the node returns, so it is a decision of its own. */
static void describe_snapshots(const struct abandonment *p, const struct store_vm *vm)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	struct former_copy former[FORMER_COPIES_MAX];
	struct store_node node;

	if (!store_node(p->api->store, p->node, &node) ||
	    store_snapshot_copies(p->api->store, vm->spec.uuid, copies) != 1 || copies[0].number != node.number)
		return;
	if (store_former_copies(p->api->store, vm->spec.uuid, former) > 0)
		effect_add(p->change->effects, EFFECT_WARNING, "vm", vm->spec.name,
			   "has its newest snapshots only on %s, and gets no more until that node returns or is "
			   "replaced, or "
			   "you run kedge snapshot adopt %s",
			   node.name, vm->spec.name);
	else
		effect_add(p->change->effects, EFFECT_WARNING, "vm", vm->spec.name,
			   "has its snapshots only on %s, and gets no more until that node returns or is replaced",
			   node.name);
}

static void plan_group(struct abandonment *p, const struct group *g)
{
	bool is_forced = !g->vm || !g->vm->owner || g->vm->owner == p->node;
	size_t before = p->stranded;

	for (const struct store_volume *v = g->first; v < g->end; v++)
		if (is_stranded(p->api, v, p->node) && best_replica(p->api, v).state < OUTDATED_OLD)
			is_forced = false;
	for (const struct store_volume *v = g->first; v < g->end; v++)
		if (is_stranded(p->api, v, p->node))
			plan_volume(p, g, v, is_forced);
	if (g->vm && !g->vm->is_export)
		describe_snapshots(p, g->vm);
	if (p->stranded > before)
		describe_user(p, g, is_forced);
	else if (g->vm && g->vm->owner == p->node && !g->vm->is_export)
		effect_add(p->change->effects, EFFECT_RESTART, "vm", g->vm->spec.name,
			   "counts as stopped, and may start elsewhere with all its data");
}

/* The rows are ordered by their VMs. */
static void plan_groups(struct abandonment *p)
{
	size_t n;
	const struct store_volume *rows = node_volumes(p->api->node, &n);

	for (struct group g = {.first = rows}; g.first < rows + n; g.first = g.end) {
		g.vm = g.first->vm[0] ? node_find_vm(p->api->node, g.first->vm) : NULL;
		g.end = g.first + 1;
		while (g.vm && g.end < rows + n && strcmp(g.end->vm, g.first->vm) == 0)
			g.end++;
		plan_group(p, &g);
	}
}

int abandon_method(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct abandonment p = {.api = api, .change = c, .result = {.out = &c->result}};
	struct store_node node;
	bool is_accepted = false;
	unsigned position = 0;

	if (method_node_named(api, params, &node, e) < 0)
		return e->code;
	if (method_node_is_up(api, node.node))
		return err_set(e, PROTO_E_CONFLICT, "node '%s' is up; only a node that is powered off can be abandoned",
			       node.name);
	if (method_node_fence_ack(api, params, c, e) < 0)
		return e->code;
	p.node = node.node;
	(void)result_pack_until(&p.result, &abandonment_result, nullptr, &position);
	plan_groups(&p);
	(void)result_pack_until(&p.result, &abandonment_result, nullptr, &position);
	if (p.stranded == 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s': no volume has its only in-sync replica there, so nothing needs to be "
			       "abandoned; see kedge status",
			       node.name);
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &is_accepted);
	if (!is_accepted && !c->effects) {
		(void)err_set(e, PROTO_E_INVALID, "node '%s': abandoning it loses data", node.name);
		return err_needs_consent(e, PROTO_E_INVALID, "accept_data_loss",
					 "; see what with --dry-run, then confirm with --accept-data-loss");
	}
	effect_add(c->effects, EFFECT_REMOVE, "node", node.name,
		   "counts as powered off; if it still runs, its VMs run TWICE. If it returns, its replicas are kept");
	return 0;
}

/* ---- the alert ---- */

/* Without an outdated replica there is no choice to make, and the VM's own alert says enough. */
void abandon_find_alert(struct trouble_list *l, const struct alert_type *code, const struct store_node *node)
{
	size_t n, count = 0, torn = 0;
	const struct store_volume *rows = node_volumes(l->api->node, &n), *first = NULL;
	char more[48] = "", remedy[2 * ALERT_REMEDY_BYTES_MAX];
	struct trouble *t;

	if (!node_leads(l->api->node) || !method_node_is_down(l->api, node->node))
		return;
	for (const struct store_volume *v = rows; v < rows + n; v++) {
		enum outdated_state state =
			is_stranded(l->api, v, node->node) ? best_replica(l->api, v).state : OUTDATED_UNUSABLE;

		if (state != OUTDATED_UNUSABLE && count++ == 0)
			first = v;
		torn += state != OUTDATED_UNUSABLE && state < OUTDATED_OLD;
	}
	if (!first)
		return;
	if (count > 1)
		(void)snprintf(more, sizeof more, " and %zu more", count - 1);
	t = trouble_add(
		l, code, node->name,
		"only outdated replicas of volume %s%s are reachable%s: the current data is on node %s, which is "
		"down",
		first->name, more, torn ? ", not all of them consistent" : "", node->name);
	(void)snprintf(
		remedy, sizeof remedy,
		"to lose nothing, bring the node back or import its disk (`kedge pool import --help`); otherwise "
		"`kedge node abandon %s --dry-run` shows what each VM would lose",
		node->name);
	text_fit(t->remedy, sizeof t->remedy, remedy);
}
