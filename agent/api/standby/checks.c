/* SPDX-License-Identifier: Apache-2.0
 * Runs the features' standby checks on this node, and reads the results of all nodes on the leader.
 *
 * Every host keeps a list of objects for each check, which follows the applied state. An object is due when it is new,
 * when its inputs or this node's software have changed, after its period, and with a back-off after a trial that did
 * not pass. The result goes to the core as a record of agent/node/evidence.h. A pass is replaced only by the second
 * failure in a row, so one lost packet does not withdraw a promise.
 *
 * An object has at most one trial at a time, and is freed only after it. A trial that was cancelled records nothing. */
#include "agent/api/standby/checks.h"

#include "agent/api/feature.h"
#include "agent/api/objects/controller.h"

#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY   (250 * USEC_PER_MS)
#define RETRY_MIN    USEC_PER_SEC
#define RECORD_EVERY (60 * USEC_PER_SEC) /* for an unchanged result; records show their age in minutes */

struct object {
	struct standby_trial trial;
	struct standby_objects *list;
	uint64_t inputs;
	bool is_listed, is_running;
	usec_t due, back_off; /* @back_off is 0 after a pass */
	struct rehearsal record;
	usec_t recorded_at;
};

struct standby_objects {
	struct api *api;
	const struct standby_check *check;
	struct object **v;
	size_t n, cursor; /* the search for a name begins at @cursor, because each listing has the same order */
	unsigned running;
};

struct standby_checks {
	struct standby_objects *lists;
	size_t n_lists;
	node_set_t hosts;
	uint64_t changes, software_changes; /* that the lists reflect */
	usec_t next_look;
	bool is_closed;
};

/* ---- records ---- */

static void record_cb(void *core_api, const void *head, struct message_bin)
{
	node_record_rehearsal(((struct api *)core_api)->node, head);
}

static void record(struct object *o, enum rehearsal_result result, const char *cause)
{
	struct rehearsal r = {.inputs = o->inputs, .result = result};
	usec_t now = clock_boottime();

	text_fit(r.kind, sizeof r.kind, o->list->check->kind);
	text_fit(r.name, sizeof r.name, o->trial.name);
	text_fit(r.cause, sizeof r.cause, cause ? cause : "");
	if (r.result == o->record.result &&
	    (result == REHEARSAL_PENDING || (r.inputs == o->record.inputs && strcmp(r.cause, o->record.cause) == 0 &&
					     now - o->recorded_at < RECORD_EVERY)))
		return;
	o->record = r;
	o->recorded_at = now;
	bridge_post(o->list->api->core->bridge, BRIDGE_CORE, record_cb, &r, sizeof r, (struct message_bin){0});
}

/* ---- trials ---- */

/* Discards the trial in progress, and what earlier trials have noted. */
static void make_due(struct object *o)
{
	o->due = o->back_off = 0;
	if (!o->is_running) {
		memset(o->trial.notes, 0, sizeof o->trial.notes);
	} else if (!o->trial.cancel) {
		o->trial.cancel = true;
		if (o->list->check->cancel)
			o->list->check->cancel(&o->trial);
	}
}

void standby_trial_end(struct standby_trial *t, enum rehearsal_result result, const char *cause)
{
	struct object *o = CONTAINER_OF(t, struct object, trial);
	const struct standby_check *check = o->list->check;
	bool is_unconfirmed =
		cause && o->back_off == 0 && o->record.result == REHEARSAL_PASSED && o->record.inputs == o->inputs;

	CHECK(o->is_running && o->list->running > 0 && (result != REHEARSAL_FAILED || cause));
	o->is_running = false;
	o->list->running--;
	t->work = NULL;
	t->api->controllers->standby_checks->next_look = 0;
	if (t->cancel) {
		make_due(o);
		return;
	}
	if (!is_unconfirmed)
		record(o, result, cause);
	o->back_off = result == REHEARSAL_PASSED && !cause ? 0 : o->back_off ? 2 * o->back_off : RETRY_MIN;
	if (o->back_off > check->retry_max)
		o->back_off = check->retry_max;
	o->due = clock_boottime() + (o->back_off == 0         ? check->period
				     : t->pause > o->back_off ? t->pause
							      : o->back_off);
}

/* The object that has waited longest goes first, so that slow failures do not starve the others. */
static struct object *next_due(const struct standby_objects *all, usec_t now)
{
	struct object *next = NULL;

	for (size_t i = 0; i < all->n; i++) {
		struct object *o = all->v[i];

		if (o->is_listed && !o->is_running && o->due <= now && (!next || o->due < next->due))
			next = o;
	}
	return next;
}

static void begin_due(struct standby_objects *all, usec_t now)
{
	for (unsigned slots = all->check->parallel - all->running; slots > 0; slots--) {
		struct object *o = next_due(all, now);

		if (!o)
			break;
		o->is_running = true;
		o->trial.cancel = false;
		o->trial.pause = 0;
		all->running++;
		all->check->begin(&o->trial);
	}
	CHECK(all->running <= all->check->parallel);
}

/* ---- the lists of objects ---- */

static struct object *find(struct standby_objects *all, const char *name)
{
	for (size_t tried = 0; tried < all->n; tried++) {
		struct object *o = all->v[all->cursor++ % all->n];

		if (strcmp(o->trial.name, name) == 0)
			return o;
	}
	return NULL;
}

void standby_add(struct standby_objects *all, const char *name, uint64_t inputs)
{
	struct object *o = find(all, name);

	if (!o) {
		all->v = xrealloc(all->v, (all->n + 1) * sizeof(struct object *));
		o = all->v[all->n++] = xcalloc(1, sizeof *o);
		o->list = all;
		o->trial.api = all->api;
		o->trial.kind = all->check->kind;
		text_fit(o->trial.name, sizeof o->trial.name, name);
	}
	if (o->inputs != inputs)
		make_due(o);
	o->inputs = inputs;
	o->is_listed = true;
}

static void remove_unlisted(struct standby_objects *all)
{
	size_t kept = 0;

	for (size_t i = 0; i < all->n; i++) {
		struct object *o = all->v[i];

		if (!o->is_listed) {
			make_due(o);
			record(o, REHEARSAL_PENDING, NULL);
		}
		if (o->is_listed || o->is_running)
			all->v[kept++] = o;
		else
			free(o);
	}
	all->n = kept;
}

static void reload(struct api *api, struct standby_checks *checks)
{
	struct store_node hosts[NODES_MAX];

	checks->changes = store_changes(api->store);
	checks->hosts = 0;
	for (size_t i = 0, n = store_hosts(api->store, hosts, NODES_MAX); i < n; i++)
		checks->hosts |= node_set_of(hosts[i].node);
	for (struct standby_objects *all = checks->lists; all < checks->lists + checks->n_lists; all++) {
		for (size_t i = 0; i < all->n; i++)
			all->v[i]->is_listed = false;
		/* A single host is nobody's standby. */
		if (__builtin_popcountll(checks->hosts) > 1)
			all->check->list(api, all->check->kind, all);
		remove_unlisted(all);
	}
}

static void add_lists(struct api *api, struct standby_checks *checks, const struct standby_check *table)
{
	for (const struct standby_check *check = table; check->kind; check++) {
		CHECK(check->parallel > 0 && check->retry_max >= RETRY_MIN && check->period > 0);
		checks->lists = xrealloc(checks->lists, (checks->n_lists + 1) * sizeof *checks->lists);
		checks->lists[checks->n_lists++] = (struct standby_objects){.api = api, .check = check};
	}
}

/* Returns the state, which follows the store; NULL while the cluster does not rehearse. */
static struct standby_checks *current(struct api *api)
{
	struct standby_checks *checks;

	CHECK(api->side == BRIDGE_SERVICE);
	if (!api->controllers)
		return NULL;
	checks = api->controllers->standby_checks;
	if (!checks) {
		checks = api->controllers->standby_checks = xcalloc(1, sizeof *checks);
		add_lists(api, checks, standby_file_checks);
		FEATURES_WITH (standby_checks)
			add_lists(api, checks, (*f)->standby_checks);
		reload(api, checks);
	}
	if (checks->changes != store_changes(api->store) && !checks->is_closed)
		reload(api, checks);
	return checks;
}

static void for_each_object(struct standby_checks *checks, void (*visit)(struct object *o))
{
	for (size_t k = 0; checks && k < checks->n_lists; k++)
		for (size_t i = 0; i < checks->lists[k].n; i++)
			visit(checks->lists[k].v[i]);
}

/* ---- the schedule ---- */

void standby_checks_step(struct api *api)
{
	struct standby_checks *checks = api->controllers->standby_checks;
	usec_t now = clock_boottime();

	if (checks && (now < checks->next_look || checks->is_closed))
		return;
	checks = current(api);
	if (!checks)
		return;
	checks->next_look = now + LOOK_EVERY;
	if (checks->software_changes != node_software_changes(api->node))
		standby_checks_restart(api);
	checks->software_changes = node_software_changes(api->node);
	for (size_t i = 0; i < checks->n_lists; i++)
		begin_due(&checks->lists[i], now);
}

/* A failure stays on record until the next result, which is recorded even if it is the same. */
static void forget(struct object *o)
{
	make_due(o);
	if (o->record.result == REHEARSAL_FAILED)
		o->record.cause[0] = '\0';
	else
		record(o, REHEARSAL_PENDING, NULL);
}

void standby_checks_restart(struct api *api)
{
	for_each_object(current(api), forget);
}

void standby_checks_close(struct api *api)
{
	struct standby_checks *checks = api->controllers->standby_checks;

	if (checks)
		checks->is_closed = true;
	for_each_object(checks, make_due);
}

void standby_checks_free(struct api *api)
{
	struct standby_checks *checks = api->controllers ? api->controllers->standby_checks : NULL;

	if (!checks)
		return;
	for (struct standby_objects *all = checks->lists; all < checks->lists + checks->n_lists; all++) {
		for (size_t i = 0; i < all->n; i++)
			free(all->v[i]);
		free(all->v);
	}
	free(checks->lists);
	free(checks);
	api->controllers->standby_checks = NULL;
}

/* ---- the leader's answer ---- */

/* Returns the best or the worst record on @nodes. Passed is better than pending, and pending than failed. */
static struct rehearsal select_record(const struct standby_question *q, node_set_t nodes, bool wants_best,
				      node_id_t *ret_node)
{
	static const int rank[] = {[REHEARSAL_FAILED] = 0, [REHEARSAL_PENDING] = 1, [REHEARSAL_PASSED] = 2};
	struct rehearsal chosen = {0};

	*ret_node = 0;
	for (; nodes; nodes &= nodes - 1) {
		node_id_t node = (node_id_t)__builtin_ctzll(nodes) + 1;
		struct rehearsal r = node_rehearsal(q->api->node, node, q->kind, q->name, q->inputs);

		if (!*ret_node ||
		    (wants_best ? rank[r.result] > rank[chosen.result] : rank[r.result] < rank[chosen.result])) {
			chosen = r;
			*ret_node = node;
		}
	}
	return chosen;
}

void standby_refuse(const struct standby_question *q, node_id_t node, const char *cause)
{
	struct store_node row;

	if (q->worst > q->promise->answer && store_node(q->api->store, node, &row))
		promise_limit(q->promise, q->worst, q->kind, q->name, node, "node %s %s", row.name, cause);
}

static void require(const struct standby_question *q, node_set_t nodes, bool is_one_enough)
{
	node_id_t node;
	struct rehearsal r = select_record(q, nodes, is_one_enough, &node);
	struct store_node row;

	if (node && r.result == REHEARSAL_FAILED)
		standby_refuse(q, node, r.cause);
	else if (node && r.result == REHEARSAL_PENDING && store_node(q->api->store, node, &row))
		promise_limit(q->promise, PROMISE_UNVERIFIED, q->kind, q->name, node,
			      "node %s has not checked %s %s yet", row.name, q->kind, q->name);
}

void standby_require_any(const struct standby_question *q, node_set_t nodes)
{
	require(q, nodes, true);
}

void standby_require_all(const struct standby_question *q, node_set_t nodes)
{
	require(q, nodes, false);
}

bool standby_have_passed(const struct standby_question *q, node_set_t nodes)
{
	node_id_t node;

	return !nodes || select_record(q, nodes, false, &node).result == REHEARSAL_PASSED;
}

node_set_t standby_with_replicas(const struct standby_question *q, const struct store_volume *disks, size_t n)
{
	node_set_t nodes = q->survivors;

	for (size_t k = 0; k < n; k++) {
		const struct store_volume *v = &disks[k];
		node_set_t in_sync = 0;

		for (size_t i = 0; i < v->n_members; i++)
			in_sync |= v->members[i].in_sync ? node_set_of(v->members[i].node) : 0;
		nodes &= in_sync;
	}
	return nodes;
}

/* Returns the worst answer that the loss of the object can cause. */
static enum promise_answer worst_loss(const struct standby_check *check, const struct standby_question *q)
{
	node_id_t node;

	if (!check->excuses_broken)
		return PROMISE_NO;
	switch (select_record(q, q->failed, true, &node).result) {
	case REHEARSAL_PASSED:
		return PROMISE_NO;
	case REHEARSAL_FAILED:
		return PROMISE_YES;
	default:
		return PROMISE_UNVERIFIED;
	}
}

static node_set_t with_lease(struct api *api, node_set_t nodes)
{
	struct node_peer_status peer;
	node_set_t up = 0;

	for (; nodes; nodes &= nodes - 1) {
		node_id_t node = (node_id_t)__builtin_ctzll(nodes) + 1;

		node_peer_status(api->node, node, &peer);
		up |= peer.lease ? node_set_of(node) : 0;
	}
	return up;
}

void standby_checks_judge(struct api *api, node_set_t failed, struct promise *p)
{
	const struct standby_checks *checks = current(api);
	struct standby_question q = {.api = api, .promise = p};

	if (!checks || !(failed & checks->hosts))
		return;
	q.failed = failed & checks->hosts;
	q.survivors = with_lease(api, checks->hosts & ~failed);
	for (const struct standby_objects *all = checks->lists; all < checks->lists + checks->n_lists; all++) {
		q.kind = all->check->kind;
		for (size_t i = 0; i < all->n; i++) {
			q.name = all->v[i]->trial.name;
			q.inputs = all->v[i]->inputs;
			q.worst = worst_loss(all->check, &q);
			if (all->v[i]->is_listed && q.worst > p->answer)
				all->check->judge(&q);
		}
	}
}
