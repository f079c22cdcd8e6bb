/* SPDX-License-Identifier: Apache-2.0
 * Volumes among a node's decisions: as leader, who leads which (docs/internals/replication.md, section 1: TAKEOVER,
 * COLD). */
#include "agent/node/node_internal.h"

#include "agent/node/node_volume_rollback.h"
#include "agent/node/pools.h"
#include "agent/scheduler/disks.h"
#include "base/backoff.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEMBER_CHANGES  8 /* of a volume's members in a row, without a pause */
#define MEMBER_WAIT_MAX (600 * USEC_PER_SEC)
/* A node that died counts as up until its lease is not fresh any more. What is given up rests on others that live: they
 * must have renewed theirs since (P3). */
#define DROP_AFTER(timing) (3 * (timing)->fresh)

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

static uint64_t node_bit(node_id_t node)
{
	return 1ULL << (node - 1);
}

/* ---- the applied state ---- */

static int compare_id(const void *id, const void *volume)
{
	return strcmp(id, ((const struct leader_volume *)volume)->id);
}

static int compare_two(const void *a, const void *b)
{
	return strcmp(((const struct leader_volume *)a)->id, ((const struct leader_volume *)b)->id);
}

static struct leader_volume *memory_of(const struct node *n, const struct store_volume *v)
{
	struct leader_volume *m =
		bsearch(v->id, n->leader_volumes, n->n_volumes, sizeof *n->leader_volumes, compare_id);

	CHECK(m != NULL);
	return m;
}

/* What is remembered about each goes on with it. */
static void refresh_memory(struct node *n, size_t n_old)
{
	struct leader_volume *old = n->leader_volumes;

	n->leader_volumes = xcalloc(n->n_volumes + 1, sizeof *n->leader_volumes);
	for (size_t i = 0; i < n->n_volumes; i++) {
		const struct leader_volume *o =
			old ? bsearch(n->volumes[i].id, old, n_old, sizeof *old, compare_id) : NULL;

		if (o)
			n->leader_volumes[i] = *o;
		memcpy(n->leader_volumes[i].id, n->volumes[i].id, VOLUME_NAME_ID);
	}
	qsort(n->leader_volumes, n->n_volumes, sizeof *n->leader_volumes, compare_two);
	free(old);
}

static void count_replicas(struct node *n)
{
	for (size_t i = 0; i <= NODES_MAX; i++)
		n->leader_nodes[i].replicas = n->leader_nodes[i].promised = 0;
	for (size_t i = 0; i < n->n_volumes; i++)
		for (size_t k = 0; k < n->volumes[i].n_members; k++) {
			const struct store_volume *v = &n->volumes[i];
			struct leader_node *l = &n->leader_nodes[v->members[k].node];

			l->replicas++;
			if (replica_is_in_pool(v, &v->members[k], ""))
				l->promised += v->grow_to > v->size ? v->grow_to : v->size;
		}
}

/* Both lists are in the order of the VMs' names. */
static void find_disks(struct node *n)
{
	size_t at = 0;

	for (size_t i = 0; i < n->n_vms; i++) {
		const char *name = n->vms[i].spec.name;

		while (at < n->n_volumes && strcmp(n->volumes[at].vm, name) < 0)
			at++;
		n->disks[i].first = at;
		while (at < n->n_volumes && strcmp(n->volumes[at].vm, name) == 0)
			at++;
		n->disks[i].n = at - n->disks[i].first;
	}
}

static int rank_of(const struct store_volume *v)
{
	if (v->disk == VM_FIRMWARE_DISK)
		return VM_ATTACHED_DISK - 1;
	return v->disk == VM_DETACHING_DISK ? VM_ATTACHED_DISK + 1 : (int)v->disk;
}

/* The order of store_volumes(). */
static int compare_rows(const struct store_volume *a, const struct store_volume *b)
{
	int order = strcmp(a->vm, b->vm);

	if (order == 0)
		order = rank_of(a) - rank_of(b);
	return order ? order : strcmp(a->name, b->name);
}

/* True: the volume has appeared, gone or changed its place. */
static bool reread(struct node *n, const char *id, bool *ret_overflows)
{
	struct store_volume *row = n->volumes, *end = row + n->n_volumes, fresh;
	bool exists = store_volume_by_id(n->config.store, id, &fresh);

	while (row < end && strcmp(row->id, id) != 0)
		row++;
	if (row < end && exists && compare_rows(row, &fresh) == 0) {
		*row = fresh;
		return false;
	}
	if (row < end) {
		memmove(row, row + 1, (size_t)(end - row - 1) * sizeof *row);
		n->n_volumes--;
	}
	*ret_overflows = n->n_volumes == VOLUMES_MAX;
	if (!exists || *ret_overflows)
		return true;
	for (row = n->volumes + n->n_volumes++; row > n->volumes && compare_rows(&fresh, row - 1) < 0; row--)
		*row = row[-1];
	*row = fresh;
	return true;
}

void node_volumes_refresh(struct node *n, bool is_first, bool vms_are_new)
{
	struct store_touched t;
	size_t n_old = n->n_volumes, shifts = 0;

	store_take_touched(n->config.store, STORE_VOLUMES, &t);
	t.all |= is_first;
	for (size_t i = 0; i < t.n && !t.all; i++) {
		shifts += reread(n, t.keys[i], &t.all);
		t.all |= shifts > SHIFTS_MAX;
	}
	if (t.all)
		n->n_volumes = store_volumes(n->config.store, n->volumes, VOLUMES_MAX);
	if (t.all || shifts > 0)
		refresh_memory(n, n_old);
	if (t.all || shifts > 0 || vms_are_new)
		find_disks(n);
	if (t.all || t.n > 0)
		count_replicas(n);
}

void node_volumes_gained(struct node *n)
{
	for (size_t i = 0; i < n->n_volumes; i++) {
		struct leader_volume fresh = {.open = n->leader_volumes[i].open, .broken = n->leader_volumes[i].broken};

		memcpy(fresh.id, n->leader_volumes[i].id, sizeof fresh.id);
		n->leader_volumes[i] = fresh;
	}
}

const struct store_volume *node_volumes(const struct node *n, size_t *ret_n)
{
	*ret_n = n->n_volumes;
	return n->volumes;
}

/* ---- what the leader judges by ---- */

/* Engines of before do not say @incarnation, but have a problem where nothing is open. */
void node_volumes_heard(struct node *n, node_id_t from)
{
	const struct buf *b = &n->leader_nodes[from].volumes;
	struct engine_status s;
	size_t at = 0, used;

	node_told_changed(n, from);
	for (size_t i = 0; i < n->n_volumes; i++) {
		n->leader_volumes[i].open &= ~node_bit(from);
		n->leader_volumes[i].broken &= ~node_bit(from);
	}
	while (n->n_volumes && at < b->len &&
	       message_decode(&engine_status_type, b->data + at, b->len - at, &s, &used) == 0) {
		struct leader_volume *m = bsearch(s.id, n->leader_volumes, n->n_volumes, sizeof *m, compare_id);

		at += used;
		if (m && (s.incarnation || !s.problem[0]))
			m->open |= node_bit(from);
		if (m && (s.broken || (!s.pool[0] && n->leader_nodes[from].info.disk_is_dead)))
			m->broken |= node_bit(from);
	}
}

static struct scheduler_disk view_of(const struct store_volume *v, const struct leader_volume *m)
{
	struct scheduler_disk d = {.name = v->name,
				   .primary = v->primary,
				   .n_replicas = v->n_members,
				   .size = v->grow_to ? v->grow_to : v->size,
				   .wanted = v->replicas,
				   .disputed = v->findings.damage.undecided > 0,
				   .damaged = v->findings.damage.nodes,
				   .pool = scheduler_pool_id(v->pool),
				   .is_claim = v->is_claim,
				   .filling = v->filling};

	_Static_assert(SCHEDULER_REPLICAS_MAX == ENGINE_REPLICAS_MAX, "each has its place");
	for (size_t i = 0; i < v->n_members; i++)
		d.replicas[i] = (struct scheduler_replica){.node = v->members[i].node,
							   .good = store_replica_is_good(&v->members[i]),
							   .lost_power = store_replica_lost_power(&v->members[i]),
							   .in_sync = v->members[i].in_sync,
							   .leaving = v->members[i].leaving,
							   .closed = !(m->open & node_bit(v->members[i].node)),
							   .broken = m->broken & node_bit(v->members[i].node),
							   .kept = node_replica_may_be_newer(&v->members[i])};
	memcpy(d.nodes, v->nodes, sizeof v->nodes);
	return d;
}

/* V36: a cold start without the silent replicas keeps them, so it is put off while nothing needs the volume. */
static bool can_wait(const struct node *n, const struct scheduler_view *view, const struct store_volume *v)
{
	const struct store_vm *row = v->vm[0] ? node_find_vm(n, v->vm) : NULL;

	if (v->filling || (row && row->spec.run))
		return false;
	for (size_t i = 0; i < view->n_nodes; i++) {
		const struct store_replica *r = store_volume_on(v, view->nodes[i].node);

		if (r && store_replica_is_good(r) && !view->nodes[i].is_away &&
		    !(memory_of(n, v)->broken & node_bit(r->node)))
			return true;
	}
	return false;
}

/* COLD_WAIT counts while nothing but the silence of others keeps a volume from serving. */
void node_disks_view(struct node *n, const struct scheduler_view *view)
{
	for (size_t i = 0; i < n->n_volumes; i++) {
		struct leader_volume *m = memory_of(n, &n->volumes[i]);
		struct scheduler_disk d = view_of(&n->volumes[i], m);

		node_abandon_broken(n, m, view->now, &d);
		node_doubt_replicas(n, &n->volumes[i], &d);
		if (!scheduler_waits_for_silent(view, &d))
			m->silent_since = 0;
		else if (m->silent_since == 0)
			m->silent_since = view->now;
		d.waited = m->silent_since && view->now - m->silent_since >= COLD_WAIT &&
			   !can_wait(n, view, &n->volumes[i]);
		n->disk_views[i] = d;
	}
}

/* A volume that a running VM has got must come to its node. The pins of a disk outrank that. */
static void fetch_disks(struct node *n, const struct store_vm *row, struct disk_range range)
{
	for (size_t i = range.first; i < range.first + range.n && row->owner && !row->is_export; i++) {
		const struct store_volume *v = &n->volumes[i];

		if (v->primary != row->owner && v->disk != VM_DETACHING_DISK &&
		    (v->disk == VM_ATTACHED_DISK || !v->nodes[0]))
			scheduler_want_replicas(&n->disk_views[i], 1, row->owner);
	}
}

void node_relocate(struct node *n, const struct relocation *r)
{
	n->relocation = *r;
	n->relocation_ends = n->env.now(n->env.ctx) + RELOCATION_LASTS;
}

static void follow_relocation(struct node *n, const struct scheduler_view *view)
{
	const struct store_vm *row = view->now < n->relocation_ends ? node_find_vm(n, n->relocation.vm) : NULL;
	const struct disk_range range = row ? n->disks[row - n->vms] : (struct disk_range){0};

	for (struct scheduler_disk *d = n->disk_views + range.first; d < n->disk_views + range.first + range.n; d++) {
		if (d->nodes[0] || d->wanted != (uint32_t)__builtin_popcountll(n->relocation.holders))
			continue;
		for (node_set_t left = n->relocation.holders; left; left &= left - 1)
			scheduler_want_replicas(d, 1, (node_id_t)__builtin_ctzll(left) + 1);
	}
}

void node_disks_gather(struct node *n, const struct scheduler_view *view)
{
	for (size_t i = 0; i < n->n_vms; i++)
		scheduler_mark_unfit(view, &n->disk_views[n->disks[i].first], n->disks[i].n);
	follow_relocation(n, view);
	scheduler_follow_rules(view, n->disk_views);
	for (size_t i = 0; i < n->n_vms; i++) {
		struct scheduler_disk *disks = &n->disk_views[n->disks[i].first];
		const struct scheduler_vm vm = {
			.run = n->vms[i].spec.run, .owner = n->vms[i].owner, .devices = n->vm_devices[i]};

		if (n->vms[i].is_export && n->disks[i].n && disks->nodes[0] == 0)
			disks->nodes[0] = n->vms[i].node; /* it can be served nowhere else */
		scheduler_follow_devices(view, &vm, disks, n->disks[i].n);
		scheduler_gather(view, disks, n->disks[i].n, n->vms[i].owner);
		if (migration_is_pending(&n->vms[i].migration))
			scheduler_want_replicas(disks, n->disks[i].n, n->vms[i].migration.target);
		else
			fetch_disks(n, &n->vms[i], n->disks[i]);
	}
}

void node_disks_of(const struct node *n, const struct store_vm *row, struct scheduler_vm *ret)
{
	const struct disk_range *range = &n->disks[row - n->vms];

	ret->disks = &n->disk_views[range->first];
	ret->n_disks = range->n;
}

/* ---- takeovers ---- */

/* Returns the number of bodies. */
static uint32_t add_takeover(const struct node *n, size_t i, node_id_t to, bool confirmed, const char *reason,
			     struct buf *bodies)
{
	const struct store_volume *v = &n->volumes[i];
	enum member_lead lead = scheduler_lead(&n->disk_views[i], to);
	struct command_volume_takeover c = {.kind = lead == MEMBER_TAKEOVER ? VOLUME_TAKEOVER : VOLUME_COLD,
					    .epoch = v->epoch,
					    .node = to,
					    .confirmed = confirmed,
					    .silent = lead == MEMBER_COLD_SILENT};

	memcpy(c.id, v->id, sizeof c.id);
	(void)snprintf(c.reason, sizeof c.reason, "%s%s", reason, c.silent ? "; without the unreachable replicas" : "");
	if (node_is_rollback_start(v, &c))
		return node_add_rollback_start(v, c, bodies);
	c.resyncs_late = c.kind == VOLUME_COLD && node_resyncs_late(n, to);
	message_encode(&command_volume_takeover_type, &c, bodies);
	return 1;
}

uint32_t node_takeovers(const struct node *n, const struct store_vm *row, node_id_t to, bool confirmed,
			const char *reason, struct buf *entry)
{
	const struct disk_range *range = &n->disks[row - n->vms];
	uint32_t count = 0;

	for (size_t i = range->first; i < range->first + range->n; i++)
		if (!n->volumes[i].is_claim || scheduler_lead(&n->disk_views[i], to) != MEMBER_NEVER) /* L31 */
			count += add_takeover(n, i, to, confirmed, reason, entry);
	return count;
}

struct takeover_ctx {
	struct node *node;
	uint64_t number;
};

static void takeover_done(void *ctx, int status, const struct store_result *result)
{
	struct takeover_ctx *t = ctx;

	(void)status; /* whatever came of it: the next turn decides afresh from the applied state */
	(void)result;
	t->node->next_plan = 0;
	for (size_t i = 0; i < t->node->n_volumes; i++)
		if (t->node->leader_volumes[i].busy == t->number)
			t->node->leader_volumes[i].busy = 0;
	free(t);
}

/* Takes @bodies. */
static void submit(struct node *n, size_t i, struct buf *bodies, uint32_t count)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader", .bodies = count};
	struct leader_volume *m = memory_of(n, &n->volumes[i]);
	struct takeover_ctx *t = xcalloc(1, sizeof *t);
	struct buf entry = {0};

	command_begin(&head, &entry);
	buf_append(&entry, bodies->data, bodies->len);
	buf_free(bodies);
	*t = (struct takeover_ctx){n, ++n->busy_count};
	m->busy = t->number;
	if (consensus_propose(n->config.consensus, entry.data, entry.len, takeover_done, t) != 0) {
		m->busy = 0;
		free(t);
	}
	buf_free(&entry);
}

static void submit_takeover(struct node *n, size_t i, node_id_t to, bool confirmed, const char *reason)
{
	struct buf bodies = {0};
	uint32_t count = add_takeover(n, i, to, confirmed, reason, &bodies);

	submit(n, i, &bodies, count);
}

void node_takeovers_alone(struct node *n, const struct store_vm *row, node_id_t to, bool confirmed)
{
	size_t first = n->disks[row - n->vms].first, count = n->disks[row - n->vms].n;

	for (size_t i = first; i < first + count; i++)
		submit_takeover(n, i, to, confirmed, "split");
}

/* Nobody uses it: its VM has no owner, or it has none, or it is being filled, when no guest can have it. */
static bool is_unused(const struct node *n, const struct store_volume *v)
{
	const struct store_vm *row = v->vm[0] ? node_find_vm(n, v->vm) : NULL;

	return !v->deleting && (v->filling || !row || (row->owner == 0 && !n->leader_vms[row - n->vms].busy));
}

/* Its lease is over (L8), or it said itself that it lost what it had. */
static bool primary_is_out(const struct node *n, const struct consensus_view *raft, const struct store_volume *v)
{
	const struct store_replica *r = store_volume_on(v, v->primary);

	return !r || !store_replica_is_good(r) || lease_leader_may_take(&n->leader, raft, v->primary, now_of(n));
}

/* The node of the VM that got @v while it ran, or 0. It has no use of it before it is started again, and no other guest
 * can have it: whoever had it before is known dead, or it would not be this VM's (P2). So it may be led there at once,
 * and is there whatever becomes of the other nodes. */
static node_id_t owner_apart(const struct node *n, const struct store_volume *v)
{
	const struct store_vm *row = v->vm[0] && !v->deleting && !v->filling ? node_find_vm(n, v->vm) : NULL;

	if (!row || row->is_export || row->owner == v->primary || n->leader_vms[row - n->vms].busy)
		return 0;
	return row->owner;
}

static bool lead_unused(struct node *n, const struct consensus_view *raft, const struct scheduler_view *view, size_t i)
{
	const struct scheduler_disk *d = &n->disk_views[i];
	node_id_t owner = owner_apart(n, &n->volumes[i]), to = 0;

	if (owner && node_lease_is_fresh(n, owner) && scheduler_lead(d, owner) == MEMBER_TAKEOVER)
		to = owner;
	else if (owner || is_unused(n, &n->volumes[i]))
		to = scheduler_volume(view, d, primary_is_out(n, raft, &n->volumes[i]));
	if (to == 0)
		return false;
	submit_takeover(n, i, to, false, to == owner ? "its VM runs there" : "the previous primary is unavailable");
	return true;
}

/* M25. No guest uses the volume, so the old primary stays in sync. */
static bool lead_elsewhere(struct node *n, const struct scheduler_view *view, size_t i)
{
	node_id_t to = is_unused(n, &n->volumes[i]) ? scheduler_successor(view, &n->disk_views[i]) : 0;

	if (to == 0)
		return false;
	submit_takeover(n, i, to, true, "the previous primary is being removed");
	return true;
}

/* An initialization from an image would start again on another primary, and ends by itself. */
static bool should_unite(const struct node *n, struct disk_range range)
{
	bool is_misplaced = false;

	for (size_t i = range.first; i < range.first + range.n; i++) {
		const struct store_volume *v = &n->volumes[i];

		if (v->deleting || (v->filling && v->digest[0]))
			return false;
		is_misplaced |= v->primary != n->volumes[range.first].primary ||
				(v->nodes[0] && !v->filling && scheduler_is_displaced(&n->disk_views[i], v->primary));
	}
	return is_misplaced;
}

/* Unused disks get one primary (B1), on a node that keeps its replicas. A restore may still be writing through the old
 * primary, which then counts as not having confirmed its stop. */
static bool lead_together(struct node *n, const struct scheduler_view *view, size_t i)
{
	const struct store_volume *v = &n->volumes[i];
	const struct store_vm *row = v->vm[0] ? node_find_vm(n, v->vm) : NULL;
	struct disk_range range = row ? n->disks[row - n->vms] : (struct disk_range){i, 1};
	node_id_t to;

	if ((row && (row->owner || n->leader_vms[row - n->vms].busy)) || !should_unite(n, range))
		return false;
	to = scheduler_common_primary(view, &n->disk_views[range.first], range.n);
	if (to == 0 || to == v->primary)
		return false;
	submit_takeover(n, i, to, (!row || row->confirmed) && !v->filling,
			scheduler_is_displaced(&n->disk_views[i], v->primary) ? "its replicas are moving"
									      : "its VM's disks need one primary");
	return true;
}

/* A replica that its engine cannot use is in sync by the row, and its VM waits for it. It is reported in an incarnation
 * that nobody has, as if it had lost power (V13): its VM is ended, another node leads, and it joins again. Where it can
 * be used after all before that, its own report makes it what it was. */
static bool report_broken(struct node *n, const struct scheduler_view *view, size_t i)
{
	const struct store_volume *v = &n->volumes[i];
	uint64_t broken = memory_of(n, v)->broken;
	struct buf bodies = {0};
	uint32_t count = node_replace_unopened(n, view, v, &bodies);

	if (count > 0) {
		submit(n, i, &bodies, count);
		return true;
	}
	for (size_t k = 0; broken && k < v->n_members; k++) {
		const struct store_replica *r = &v->members[k];
		struct command_volume_report c = {.node = r->node, .incarnation = random_u64() | 2};

		if (!(broken & node_bit(r->node)) || !node_lease_is_fresh(n, r->node) ||
		    !node_should_report_broken(view, v, &n->disk_views[i], r, &c.room))
			continue;
		memcpy(c.id, v->id, sizeof c.id);
		memcpy(c.replica, r->replica, sizeof c.replica);
		message_encode(&command_volume_report_type, &c, &bodies);
		submit(n, i, &bodies, 1);
		return true;
	}
	return false;
}

/* The first changes in a row follow each other at once; then each waits twice as long as the one before, whatever makes
 * them come again and again. */
static void back_off(struct leader_volume *m, usec_t now)
{
	if (now - m->changed_at > 2 * MEMBER_WAIT_MAX)
		m->changes = 0;
	m->changed_at = now;
	m->changes++;
	if (m->changes > MEMBER_CHANGES) {
		unsigned doubled = m->changes - MEMBER_CHANGES - 1;

		m->next_change = now + backoff_delay(USEC_PER_SEC, MEMBER_WAIT_MAX, doubled);
	}
}

static bool is_due(struct node *n, size_t i, enum scheduler_replicas what, node_id_t node, usec_t now)
{
	struct leader_volume *m = memory_of(n, &n->volumes[i]);
	node_id_t drop = what == SCHEDULER_DROP ? node : 0;

	m->drop_since = m->drop == drop ? m->drop_since : now;
	m->drop = drop;
	return node_drop_is_verified(n, &n->volumes[i], m, now) &&
	       (what == SCHEDULER_ADD || (drop && now - m->drop_since >= DROP_AFTER(n->config.timing)));
}

static bool place_replicas(struct node *n, const struct scheduler_view *view, size_t i)
{
	struct command_volume_member c = {.add = true, .reason = "more replicas are required"};
	struct leader_volume *m = memory_of(n, &n->volumes[i]);
	enum scheduler_replicas what;
	struct buf bodies = {0};
	uint32_t count = 1;
	node_id_t node;

	if (n->volumes[i].deleting || node_is_catching_up(&n->volumes[i]))
		return false;
	what = scheduler_replicas(view, &n->disk_views[i], &node);
	if (!is_due(n, i, what, node, view->now) || view->now < m->next_change)
		return false;
	back_off(m, view->now);
	if (what == SCHEDULER_DROP) {
		count = node_add_drop(&n->volumes[i], node, &bodies);
	} else {
		memcpy(c.id, n->volumes[i].id, sizeof c.id);
		c.node = node;
		message_encode(&command_volume_member_type, &c, &bodies);
	}
	submit(n, i, &bodies, count);
	return true;
}

void node_volumes_step(struct node *n, const struct consensus_view *raft, const struct scheduler_view *view)
{
	unsigned left = MOVES_PER_STEP;

	for (size_t i = 0; i < n->n_volumes && left > 0; i++)
		if (!memory_of(n, &n->volumes[i])->busy)
			left -= report_broken(n, view, i) || lead_unused(n, raft, view, i) ||
				lead_elsewhere(n, view, i) || lead_together(n, view, i) || place_replicas(n, view, i);
}
