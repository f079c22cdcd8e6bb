/* SPDX-License-Identifier: Apache-2.0
 * Runs scheduler_balance() on a copy of the leader's view: for balance.show, and periodically for alerts and moves. */
#include "features/planning/internal.h"

#include "agent/api/objects/controller.h"
#include "agent/api/vms/holds.h"
#include "agent/api/vms/home.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WARM_DEGREES  10 /* below the maximum, from which a node receives no VMs */
#define COMMAND_BYTES 256
#define WANTED_EVERY  (10 * USEC_PER_SEC)

struct balancing {
	struct study study;
	struct scheduler_view view;
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_vm vms[VMS_MAX];
	struct scheduler_disk *disks;
	struct balance_vm loads[VMS_MAX];
	struct balance_volume *volumes;
	struct balance_input input;
	struct balance_plan plan;
	struct mover mover;
	bool is_member[VMS_MAX]; /* of a VM set */
	node_set_t unsettled;    /* the nodes that have been up for less than a period */
};

/* ---- on the loop ---- */

/* The migration of a drain begins no cooldown. */
static void copy_vms(struct balancing *b, const struct scheduler_view *view)
{
	const struct study *s = &b->study;
	size_t n, n_disks = 0;
	const struct store_vm *rows = node_vms(s->m->config.node, &n);

	for (size_t i = 0; i < n; i++)
		n_disks += view->vms[i].n_disks;
	b->disks = xcalloc(n_disks + 1, sizeof *b->disks);
	n_disks = 0;
	for (size_t i = 0; i < n; i++) {
		const struct view_vm *named = view_find_vm(&s->view, rows[i].spec.name);
		const struct store_migration *last = &rows[i].migration;

		b->vms[i] = view->vms[i];
		b->vms[i].name = named ? named->name : "";
		b->vms[i].why = NULL;
		b->vms[i].disks = b->disks + n_disks;
		for (size_t k = 0; k < view->vms[i].n_disks; k++) {
			b->disks[n_disks] = view->vms[i].disks[k];
			b->disks[n_disks++].name = "";
		}
		b->loads[i].home = last->id ? (node_id_t)home_of(s->m->config.store, &rows[i]).node : 0;
		b->loads[i].is_fixed = migration_is_active(last) || strcmp(rows[i].spec.name, b->mover.vm) == 0 ||
				       mover_has_failed(&b->mover, rows[i].spec.name, s->policy.balance_cooldown);
		if (last->state == MIGRATION_DONE &&
		    s->view.wall - last->ended < NO_RETURN_COOLDOWNS * s->policy.balance_cooldown)
			b->loads[i].left = last->source;
		b->loads[i].is_cooling = s->view.wall - last->ended < s->policy.balance_cooldown &&
					 !(b->loads[i].home && last->state == MIGRATION_DONE);
	}
}

struct balance_volume *balance_volumes(const struct node *node, size_t *ret_n)
{
	size_t n;
	const struct store_volume *rows = node_volumes(node, &n);
	struct balance_volume *volumes = xcalloc(n + 1, sizeof *volumes);

	*ret_n = 0;
	for (size_t i = 0; i < n; i++) {
		struct balance_volume v = {.size = rows[i].size, .wanted = rows[i].replicas};

		for (size_t k = 0; k < rows[i].n_members; k++) {
			v.holders |= node_set_of(rows[i].members[k].node);
			v.in_sync |=
				store_replica_is_good(&rows[i].members[k]) ? node_set_of(rows[i].members[k].node) : 0;
		}
		v.pool = scheduler_pool_id(rows[i].pool);
		for (size_t k = 0; k < REPLICAS_MAX; k++)
			v.pinned |= node_set_of(rows[i].nodes[k]);
		if (!rows[i].deleting)
			volumes[(*ret_n)++] = v;
	}
	return volumes;
}

static void balancing_begin(struct study *s)
{
	struct balancing *b = (struct balancing *)s;
	const usec_t new_vm_since = s->m->planning->new_vm_since;
	const struct scheduler_view *view;

	if (!node_leads(s->m->config.node)) {
		(void)err_set(&s->error, PROTO_E_NO_LEADER, "only the leader can plan moves; repeat the request");
		return;
	}
	view = node_view_to_explain(s->m->config.node);
	b->mover = s->m->planning->mover;
	b->view = *view;
	b->view.nodes = memcpy(b->nodes, view->nodes, view->n_nodes * sizeof *view->nodes);
	b->view.vms = b->vms;
	b->input = (struct balance_input){.view = &b->view,
					  .vms = b->loads,
					  .packs = strcmp(s->policy.balance_strategy, "pack") == 0,
					  .threshold = (float)s->policy.balance_threshold / 100,
					  .tolerance = (float)s->policy.balance_tolerance / 100};
	b->input.has_waited = new_vm_since && clock_boottime() - new_vm_since >= s->policy.balance_period;
	copy_vms(b, view);
	b->input.volumes = b->volumes = balance_volumes(s->m->config.node, &b->input.n_volumes);
}

/* ---- on the worker thread ---- */

static bool is_automatic(const struct placement_policy_spec *policy)
{
	return strcmp(policy->balancing, "automatic") == 0;
}

static void add_temperatures(struct balancing *b, usec_t age_min)
{
	const struct study *s = &b->study;
	const struct planning *p = s->m->planning;

	b->input.hot = p->hot;
	for (node_id_t id = 1; id <= s->view.n_nodes; id++) {
		if (p->temperatures[id].age < age_min ||
		    p->temperatures[id].value >= (float)s->policy.max_temperature - WARM_DEGREES)
			b->input.shunned |= node_set_of(id);
		if (p->temperatures[id].age < s->policy.balance_period)
			b->unsettled |= node_set_of(id);
		if (s->view.nodes[id].is_voter)
			b->input.voters |= node_set_of(id);
	}
}

/* Automatic moves involve only the VMs and nodes that have been observed for a whole period. */
static void add_measurements(struct balancing *b)
{
	const struct study *s = &b->study;
	usec_t age_min = s->request || b->mover.is_applying || !is_automatic(&s->policy) ? 0 : s->policy.balance_period;
	bool is_off = strcmp(s->policy.balancing, "off") == 0;

	for (size_t i = 0; i < b->view.n_vms; i++) {
		const struct view_vm *vm = view_find_vm(&s->view, b->vms[i].name);
		const struct subject *subject = subject_of(s, false, b->vms[i].name);

		if (!vm || !vm->owner)
			continue;
		b->loads[i].cpus = load_of_vm(s, vm);
		b->loads[i].lasting_cpus = fminf(b->loads[i].cpus, subject->lasting_cpus.value);
		b->is_member[i] = subject->owner_key && b->vms[i].rules.anti_affinity.id;
		b->loads[i].is_awaited = b->is_member[i] || s->policy.return_after_drain;
		b->loads[i].is_baseline = subject->is_baseline;
		b->loads[i].is_fixed |=
			is_off || !subject->is_balanced || !vm->report.is_running || subject->cpus.age < age_min;
	}
	add_temperatures(b, age_min);
}

static const char *name_of(const struct balancing *b, node_id_t node)
{
	return view_node_by_id(&b->study.view, node)->name;
}

static void describe(const struct balancing *b, const struct balance_move *move, char ret[COMMAND_BYTES])
{
	if (move->cause == BALANCE_LOAD)
		(void)snprintf(ret, COMMAND_BYTES, "the load of %s is %.0f%%, and that of %s is %.0f%%",
			       name_of(b, move->from), move->from_load * 100, name_of(b, move->to),
			       move->to_load * 100);
	else if (move->cause == BALANCE_RESERVE)
		(void)snprintf(ret, COMMAND_BYTES, "more VMs can then fail over");
	else if (move->cause == BALANCE_RETURN)
		(void)snprintf(ret, COMMAND_BYTES, "a drain has moved it away from %s", name_of(b, move->to));
	else if (move->cause == BALANCE_SEPARATE)
		(void)snprintf(ret, COMMAND_BYTES, "%s or its zone runs fewer VMs of the anti-affinity group",
			       name_of(b, move->to));
	else
		(void)snprintf(ret, COMMAND_BYTES, "%s %s", name_of(b, move->from),
			       move->cause == BALANCE_HEAT ? "is overheating" : "can be freed");
}

static const char *name_move(const struct balancing *b, const struct balance_move *move, char ret[COMMAND_BYTES])
{
	if (move->to == move->from)
		(void)snprintf(ret, COMMAND_BYTES, "a replica of %s from %s to %s", b->vms[move->vm].name,
			       name_of(b, move->dropped), name_of(b, move->added));
	else
		(void)snprintf(ret, COMMAND_BYTES, "%s%s to %s", b->vms[move->vm].name,
			       move->added ? " with its disks" : "", name_of(b, move->to));
	return ret;
}

struct move_row {
	const char *vm, *from, *to, *replica_from, *replica_to;
	char reason[COMMAND_BYTES], command[COMMAND_BYTES], text[COMMAND_BYTES];
};

#define S struct move_row
static const struct result_key move_keys[] = {
	{"vm", RESULT_STRING, FROM(vm), COLUMN(1, "VM")},
	{"from", RESULT_STRING, FROM(from)},
	{"to", RESULT_STRING, FROM(to)},
	{"reason", RESULT_STRING, FROM(reason), COLUMN(2, "REASON")},
	{"command", RESULT_STRING, FROM(command), COLUMN(3, "COMMAND")},
	{"text", RESULT_STRING, FROM(text)},
	{"replica_from", RESULT_STRING | OR_NULL, FROM(replica_from)},
	{"replica_to", RESULT_STRING | OR_NULL, FROM(replica_to)},
	{0},
};
#undef S
static const struct result move_result = {"BalanceMove", move_keys};

/* Programs make each of `moves` with vm.move, so those of a replica alone are listed apart. */
static void pack_moves(struct balancing *b, bool of_replicas)
{
	for (const struct balance_move *move = b->plan.moves; move < b->plan.moves + b->plan.n_moves; move++) {
		struct move_row row = {b->vms[move->vm].name,
				       name_of(b, move->from),
				       name_of(b, move->to),
				       move->added ? name_of(b, move->dropped) : nullptr,
				       move->added ? name_of(b, move->added) : nullptr,
				       .command = "kedge balance --apply"};

		if ((move->to == move->from) != of_replicas)
			continue;
		describe(b, move, row.reason);
		(void)name_move(b, move, row.text);
		if (!of_replicas)
			(void)snprintf(row.command, sizeof row.command, "kedge vm move %s --to %s", row.vm, row.to);
		result_pack(&b->study.out, &move_result, &row);
	}
}

struct node_row {
	const char *name, *needed_because, *overloaded_because;
	bool is_available, is_hot, is_spare;
	double load, load_after, temperature;
	uint64_t replicas;
};

#define S struct node_row
static const struct result_key node_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"available", RESULT_BOOLEAN, FROM(is_available)},
	{"load", RESULT_NUMBER | OR_UNKNOWN, FROM(load), .help = "the larger share, of its CPUs or its memory"},
	{"load_after", RESULT_NUMBER | OR_UNKNOWN, FROM(load_after)},
	{"temperature", RESULT_NUMBER | OR_UNKNOWN, FROM(temperature), .help = "in degrees Celsius"},
	{"overheating", RESULT_BOOLEAN, FROM(is_hot)},
	{"replicas", RESULT_INTEGER, FROM(replicas)},
	{"spare", RESULT_BOOLEAN, FROM(is_spare), .help = "it can be switched off after the moves"},
	{"needed_because", RESULT_STRING | OR_NULL, FROM(needed_because)},
	{"overloaded_because", RESULT_STRING | OR_NULL, FROM(overloaded_because)},
	{0},
};
#undef S
static const struct result node_result = {"BalanceNode", node_keys};

static void pack_node(struct balancing *b, const struct scheduler_node *node)
{
	node_id_t id = node->node;
	float temperature = b->study.m->planning->temperatures[id].value;
	struct node_row row = {name_of(b, id),
			       b->plan.needed_for[id],
			       b->plan.stays_loaded[id],
			       node->can_run,
			       .is_hot = b->input.hot & node_set_of(id),
			       .is_spare = b->plan.spare & node_set_of(id),
			       .load = study_round(b->plan.before[id], 3),
			       .load_after = study_round(b->plan.after[id], 3),
			       .temperature = temperature > 0 ? study_round(temperature, 0) : NAN};

	for (size_t i = 0; i < b->input.n_volumes; i++)
		row.replicas += (b->volumes[i].holders & node_set_of(id)) != 0;
	result_pack(&b->study.out, &node_result, &row);
}

struct plan_row {
	const struct balancing *b;
	double threshold;
	bool is_moving, is_waiting;
};

#define S struct plan_row
static const struct result_key balance_plan_keys[] = {
	{"mode", RESULT_STRING, VIA(b, study.policy.balancing)},
	{"strategy", RESULT_STRING, VIA(b, study.policy.balance_strategy)},
	{"threshold", RESULT_NUMBER, FROM(threshold)},
	{"partial", RESULT_BOOLEAN, VIA(b, plan.is_partial), .help = "the search has reached its limit"},
	{"deferred", RESULT_BOOLEAN, VIA(b, plan.is_deferred), .help = "a new VM awaits its node"},
	{"nodes", RESULT_OBJECT | AS_STREAM, .of = &node_result},
	{"moves", RESULT_OBJECT | AS_STREAM, .of = &move_result},
	{"replica_moves", RESULT_OBJECT | AS_STREAM, .of = &move_result, .help = "those of a replica alone"},
	{"has_reserve_after", RESULT_BOOLEAN, VIA(b, plan.has_reserve)},
	{"applying", RESULT_BOOLEAN, VIA(b, mover.is_applying),
	 .help = "`balance.apply` is in progress; `moving`, `waiting`, `moved` and `failure` describe it"},
	{"moving", RESULT_STRING, VIA(b, mover.what), KNOWN(is_moving)},
	{"waiting", RESULT_STRING, VIA(b, mover.wait.text), KNOWN(is_waiting)},
	{"moved", RESULT_INTEGER, VIA(b, mover.n_done)},
	{"failure", RESULT_STRING | OR_NULL, VIA(b, mover.failure)},
	{0},
};
#undef S
const struct result balance_plan_result = {"BalancePlan", balance_plan_keys};

static void balancing_run(struct study *s)
{
	struct balancing *b = (struct balancing *)s;
	const struct plan_row row = {b, study_round(b->input.threshold, 2), b->mover.vm[0],
				     b->mover.is_applying && b->mover.wait.code};
	unsigned position = 0;

	add_measurements(b);
	if (s->m->history.is_stopping)
		return;
	scheduler_balance(&b->input, &b->plan);
	(void)result_pack_until(&s->out, &balance_plan_result, &row, &position);
	for (size_t i = 0; i < b->view.n_nodes; i++)
		if (!view_node_by_id(&s->view, b->nodes[i].node)->is_witness)
			pack_node(b, &b->nodes[i]);
	(void)result_pack_until(&s->out, &balance_plan_result, &row, &position);
	pack_moves(b, false);
	(void)result_pack_until(&s->out, &balance_plan_result, &row, &position);
	pack_moves(b, true);
	(void)result_pack_until(&s->out, &balance_plan_result, &row, &position);
}

/* ---- on the loop again ---- */

/* One move at a time. @vm may be NULL. */
static bool may_move(struct metrics *m, const struct store_vm *vm)
{
	struct node *node = m->config.node;
	size_t n;
	const struct store_vm *vms = node_vms(node, &n);

	if (!node_leads(node) || node_failover_is_near(node) || m->planning->mover.vm[0])
		return false;
	for (size_t i = 0; i < n; i++)
		if (migration_is_active(&vms[i].migration))
			return false;
	return holds_ask(m->config.api, ACTOR_MOVE, vm, "", &m->planning->mover.wait) == HOLD_NONE;
}

static void start_first_move(const struct balancing *b)
{
	const struct balance_move *move = &b->plan.moves[0];
	struct metrics *m = b->study.m;
	const struct store_vm *vm = node_find_vm(m->config.node, b->vms[move->vm].name);
	const bool returns = move->cause == BALANCE_RETURN && b->loads[move->vm].is_awaited &&
			     !(b->unsettled & node_set_of(move->to));
	char what[COMMAND_BYTES], reason[COMMAND_BYTES];

	describe(b, move, reason);
	if (vm && vm->gen == b->vms[move->vm].gen && may_move(m, vm) &&
	    (returns || is_automatic(&b->study.policy) || (b->mover.is_applying && m->planning->mover.is_applying)))
		mover_begin(m, vm->spec.name, move, name_move(b, move, what), reason);
}

/* Load alone raises no alert. */
static void advise(const struct balancing *b, struct balance_advice *advice)
{
	const usec_t since = advice->moves[0] ? advice->since : clock_boottime();
	bool is_urgent = b->plan.adds_reserve;
	char what[COMMAND_BYTES];
	size_t used = 0, n_named = 0;

	*advice = (struct balance_advice){
		.adds_reserve = b->plan.adds_reserve, .has_reserve = b->plan.has_reserve, .since = since};
	for (const struct balance_move *move = b->plan.moves; move < b->plan.moves + b->plan.n_moves; move++)
		is_urgent |= move->cause == BALANCE_SEPARATE && b->is_member[move->vm];
	for (; is_urgent && n_named < b->plan.n_moves; n_named++) {
		if (used + strlen(name_move(b, &b->plan.moves[n_named], what)) + sizeof ", and 256 more" >=
		    sizeof advice->moves)
			break;
		used += (size_t)snprintf(advice->moves + used, sizeof advice->moves - used, "%s%.190s",
					 used ? ", " : "", what);
	}
	if (is_urgent && n_named < b->plan.n_moves)
		(void)snprintf(advice->moves + used, sizeof advice->moves - used,
			       used ? ", and %zu more" : "%zu VMs or replicas", b->plan.n_moves - n_named);
}

static void conclude(const struct balancing *b, struct planning *p)
{
	if (!b->plan.has_new_vm)
		p->new_vm_since = 0;
	else if (!p->new_vm_since)
		p->new_vm_since = clock_boottime();
	if (b->plan.is_deferred) {
		(void)err_set(&p->mover.wait, PROTO_E_NOT_YET, "waiting for a new VM to get its node");
		return;
	}
	p->mover.wait = (struct err){0};
	p->outlook = (struct balance_outlook){0};
	if (is_automatic(&b->study.policy)) {
		p->outlook.spare = b->plan.spare;
		for (node_id_t id = 1; id <= NODES_MAX; id++)
			p->outlook.load += b->plan.before[id];
	}
	advise(b, &p->advice);
	if (b->plan.n_moves > 0)
		start_first_move(b);
	else if (b->mover.is_applying && may_move(b->study.m, NULL))
		p->mover.is_applying = false;
}

struct balance_outlook balance_outlook(const struct metrics *m)
{
	bool is_recent = clock_boottime() - m->planning->balanced_at < node_policy(m->config.node)->balance_period;

	return is_recent ? m->planning->outlook : (struct balance_outlook){0};
}

static void balancing_done(struct study *s)
{
	struct balancing *b = (struct balancing *)s;

	s->m->planning->is_balancing &= s->request != NULL;
	if (!s->request && s->error.code == 0)
		conclude(b, s->m->planning);
	free(b->disks);
	free(b->volumes);
}

void planning_balance(struct metrics *m, struct request *r)
{
	struct balancing *b = xcalloc(1, sizeof *b);

	b->study = (struct study){.begin = balancing_begin, .run = balancing_run, .done = balancing_done, .request = r};
	study_start(m, &b->study);
}

int planning_apply_moves(struct metrics *m, bool applies, struct err *e)
{
	struct mover *v = &m->planning->mover;

	if (!node_leads(m->config.node) || !controller_is_informed(m->config.api))
		return err_set(e, PROTO_E_NO_LEADER, "the leader has just changed; repeat the request");
	if (applies && strcmp(node_policy(m->config.node)->balancing, "off") == 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "balancing is off; run kedge placement-policy set default balancing=recommend");
	if (!applies) {
		mover_cancel(m);
	} else if (!v->is_applying) {
		v->is_applying = true;
		v->n_done = v->n_failed = 0;
		v->failure[0] = '\0';
	}
	return 0;
}

struct balance_advice *planning_advice(struct metrics *m)
{
	return m && node_leads(m->config.node) ? &m->planning->advice : NULL;
}

/* A single node, or a cluster without VMs, has nothing to balance. Packing may free its nodes, however. */
static bool is_needed(struct metrics *m)
{
	const struct placement_policy_spec *policy = node_policy(m->config.node);
	struct store_node hosts[2];
	size_t n_vms;

	(void)node_vms(m->config.node, &n_vms);
	return is_automatic(policy) || m->planning->mover.is_applying ||
	       (strcmp(policy->balancing, "off") != 0 && n_vms > 0 && store_hosts(m->config.store, hosts, 2) > 1);
}

void balancer_step(struct metrics *m, usec_t now)
{
	struct planning *p = m->planning;
	usec_t pause = node_policy(m->config.node)->balance_period / 5;

	if (!mover_step(m, now) || p->is_balancing)
		return;
	if (p->mover.is_applying ||
	    (p->advice.is_wanted && !is_automatic(node_policy(m->config.node)) && pause > WANTED_EVERY))
		pause = p->mover.is_applying ? 0 : WANTED_EVERY;
	if (now - p->balanced_at < pause)
		return;
	if (!is_needed(m)) {
		p->advice = (struct balance_advice){0};
	} else if (may_move(m, NULL)) {
		p->balanced_at = now;
		p->is_balancing = true;
		planning_balance(m, NULL);
	}
}
