/* SPDX-License-Identifier: Apache-2.0
 * What a node can say of volumes: who told what of them, and what is wrong in words, with what to do. */
#include "agent/node/links.h"
#include "agent/node/node_internal.h"
#include "agent/node/pools.h"
#include "agent/node/risk.h"
#include "store/volumes/absent.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define UNUSABLE "a replica is unusable"

/* Keeps names whole: a text that is too long ends at a word, with an ellipsis. */
__attribute__((format(printf, 2, 3))) static void set_reason(char ret[REASON_BYTES_MAX], const char *format, ...)
{
	char text[2 * REASON_BYTES_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	text_fit(ret, REASON_BYTES_MAX, text);
}

/* An engine's @problem ends with its remedy, which a long name in @subject must not cut off. */
static void set_problem(char ret[REASON_BYTES_MAX], const char *subject, const char *problem)
{
	bool fits = strlen(subject) + strlen(": ") + strlen(problem) < REASON_BYTES_MAX;

	if (fits || strlen(UNUSABLE ": ") + strlen(problem) >= REASON_BYTES_MAX)
		set_reason(ret, "%s: %s", subject, problem);
	else
		set_reason(ret, UNUSABLE ": %s", problem);
}

bool node_replica_status(const struct node *n, const struct store_volume *v, node_id_t node, struct engine_status *ret)
{
	return node_told_find(n, node, v->id, ret);
}

bool node_volume_status(const struct node *n, const struct store_volume *v, struct engine_status *ret)
{
	return node_replica_status(n, v, v->primary, ret);
}

static unsigned count_in_sync(const struct store_volume *v)
{
	unsigned count = 0;

	for (size_t i = 0; i < v->n_members; i++)
		count += store_replica_is_good(&v->members[i]);
	return count;
}

static void describe_filling(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	char how[REASON_BYTES_MAX];

	if (store_volume_is_restoring(v)) {
		text_fit(ret, REASON_BYTES_MAX,
			 "waiting for a restore, rollback, import or standby update (kedge job ls)");
		return;
	}
	node_wait(n, v->primary, v->id, how);
	set_reason(ret, "initializing from image '%s'%s%s", v->image, how[0] ? ": " : "", how);
}

bool node_explain_filling(const struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX])
{
	size_t count;
	const struct store_volume *v = node_guest_disks(n, row, &count);
	char how[REASON_BYTES_MAX];

	for (size_t i = 0; i < count; i++) {
		if (!v[i].filling)
			continue;
		describe_filling(n, &v[i], how);
		set_reason(ret, "disk '%s' is %s", v[i].name, how);
		return true;
	}
	return false;
}

void node_explain_disks(const struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX])
{
	size_t count;
	const struct store_volume *v = node_guest_disks(n, row, &count);

	for (size_t i = 0; i < count && ret[0] == '\0'; i++) {
		char subject[REASON_BYTES_MAX];
		struct engine_status s = {0};

		if (!node_replica_status(n, &v[i], row->owner, &s) || !s.broken)
			continue;
		set_reason(subject, "disk '%s'", v[i].name);
		set_problem(ret, subject, s.problem);
	}
}

static const char *name_of(const struct node *n, node_id_t node)
{
	for (size_t i = 0; i < n->n_nodes; i++)
		if (n->nodes[i].node == node)
			return n->nodes[i].name;
	return "a removed node";
}

static void describe_growth(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *r = &v->members[i];
		struct engine_status s = {0};

		if (!r->in_sync || r->room >= v->grow_to)
			continue;
		(void)node_replica_status(n, v, r->node, &s);
		set_reason(ret, "growing to %llu MiB: waiting for %s%s%s", (unsigned long long)(v->grow_to >> 20),
			   name_of(n, r->node), s.problem[0] ? ": " : "", s.problem);
		return;
	}
}

/* Were other nodes named for its replicas? */
static bool is_unwanted(const struct store_volume *v, node_id_t node)
{
	for (size_t i = 0; i < REPLICAS_MAX && v->nodes[i]; i++)
		if (v->nodes[i] == node)
			return false;
	return v->nodes[0] != 0;
}

/* What is given up, or was by FORCE, is none of those that are wanted. */
static unsigned count_members(const struct store_volume *v)
{
	unsigned count = 0;

	for (size_t i = 0; i < v->n_members; i++)
		count += !v->members[i].leaving && !node_replica_is_kept(&v->members[i]);
	return count;
}

/* It was given up, and then all others went silent: its files are still there. */
static bool is_last(const struct node *n, const struct store_volume *v, const struct store_replica *r)
{
	struct engine_status s = {0};

	for (size_t i = 0; i < v->n_members; i++)
		if (store_replica_is_good(&v->members[i]) && node_lease_is_fresh(n, v->members[i].node))
			return false;
	return n->leader.leading && r->leaving && node_lease_is_fresh(n, r->node) &&
	       node_replica_status(n, v, r->node, &s) && s.incarnation;
}

/* A replica that is in sync is of no use while its node is down. Only the leader hears from every node. */
static bool describe_unreachable(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	bool has_outdated = false;

	if (!n->leader.leading || count_in_sync(v) == 0 || count_in_sync(v) >= v->replicas)
		return false;
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		if (!node_lease_is_fresh(n, r->node))
			continue;
		if (r->in_sync || is_last(n, v, r))
			return false;
		has_outdated |= !r->leaving;
	}
	set_reason(ret, "no in-sync replica is reachable: the current data is on %s%s", name_of(n, v->primary),
		   has_outdated ? "; only an outdated replica is left" : "");
	return true;
}

/* The alert has the commands, with their precautions. */
static void describe_kept(const struct node *n, node_id_t node, char ret[REASON_BYTES_MAX])
{
	set_reason(ret, "the replica on %s is kept, and not resynced; see the alert replica-kept", name_of(n, node));
}

static void describe_last(const struct node *n, const struct store_volume *v, node_id_t node,
			  char ret[REASON_BYTES_MAX])
{
	int length = snprintf(ret, REASON_BYTES_MAX,
			      "all other replicas are down, but %s retains a removed one: kedge volume force %s --node "
			      "%s --accept-data-loss",
			      name_of(n, node), v->name, name_of(n, node));

	if (length >= REASON_BYTES_MAX)
		set_reason(ret,
			   "all other replicas are down, but %s retains a removed one; see kedge volume force --help",
			   name_of(n, node));
}

/* A replica that its node cannot use, or one that waits for a decision. */
static bool describe_member(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	for (size_t i = 0; i < v->n_members; i++) {
		node_id_t node = v->members[i].node;
		struct engine_status s = {0};

		if (node_replica_is_kept(&v->members[i])) {
			if (!describe_unreachable(n, v, ret))
				describe_kept(n, node, ret);
			return true;
		}
		if (is_last(n, v, &v->members[i])) {
			describe_last(n, v, node, ret);
			return true;
		}
		if (!v->members[i].leaving && !v->members[i].pool[0] && node_disk_is_dead(n, node)) {
			set_reason(ret, "%s cannot use its replica: %s", name_of(n, node),
				   node_default_is_unmounted(n, node) ? "pool 'default' is not mounted"
								      : "the disk is unreadable or read-only");
			return true;
		}
		if (!v->members[i].leaving && node_replica_status(n, v, node, &s) && s.broken) {
			char subject[REASON_BYTES_MAX];

			set_reason(subject, "%s cannot use its replica", name_of(n, node));
			set_problem(ret, subject, s.problem);
			return true;
		}
	}
	return false;
}

static const char *how_to_move(const struct node *n, const struct store_volume *v)
{
	const struct store_vm *user = node_find_vm(n, v->vm);

	if (!user || !user->owner)
		return "waiting for a listed node to have all disks";
	return user->is_export ? "export it on another node to move it" : "restart the VM to move it";
}

/* The replica that has the most left to copy, or one whose move cannot proceed. */
void node_describe_move(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	uint64_t least = 100;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		struct engine_status s = {0};
		uint64_t percent;

		if (r->leaving || strcmp(r->pool, v->pool) == 0)
			continue;
		if (node_replica_status(n, v, r->node, &s) && s.move_problem[0]) {
			set_reason(ret, "%s cannot move its replica: %s", name_of(n, r->node), s.move_problem);
			return;
		}
		percent = s.moved < s.has ? s.moved * 100 / s.has : s.moved ? 99 : 0;
		least = percent < least ? percent : least;
	}
	if (least < 100)
		(void)snprintf(ret, REASON_BYTES_MAX, "moving to pool %s: %u%%", pool_shown(v->pool), (unsigned)least);
}

/* Of one that should be whole. */
static void describe_replicas(const struct node *n, const struct store_volume *v, const struct engine_status *s,
			      char ret[REASON_BYTES_MAX])
{
	unsigned in_sync = count_in_sync(v), members = count_members(v);

	if (members < v->replicas)
		(void)snprintf(ret, REASON_BYTES_MAX, "%u of %u replicas: no other node is available%s%s", members,
			       v->replicas, v->pool[0] ? " with pool " : "", v->pool);
	else if (node_aside_replica(n, v))
		set_reason(ret, "the replica on %s is set aside; see kedge node take-back",
			   name_of(n, node_aside_replica(n, v)));
	else if (in_sync < v->replicas)
		(void)snprintf(ret, REASON_BYTES_MAX, "%u of %u replicas are in sync%s", in_sync, v->replicas,
			       s->need ? "; resync in progress" : "");
	else if (v->grow_to)
		describe_growth(n, v, ret);
	else if (members > v->replicas && is_unwanted(v, v->primary))
		set_reason(ret, "the replica on %s is removed once it is no longer the primary; %s",
			   name_of(n, v->primary), how_to_move(n, v));
}

bool node_volume_is_only_aside(const struct node *n, const struct store_volume *v)
{
	char other[REASON_BYTES_MAX];
	struct engine_status s = {0};

	return node_aside_replica(n, v) && !v->filling && !v->deleting && count_in_sync(v) > 0 &&
	       count_members(v) >= v->replicas && !describe_member(n, v, other) && !describe_unreachable(n, v, other) &&
	       !(node_volume_status(n, v, &s) && s.problem[0]);
}

void node_volume_problem(struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	struct engine_status s = {0};
	char former[NAME_BYTES_MAX];

	ret[0] = '\0';
	if (v->filling)
		describe_filling(n, v, ret);
	else if (v->deleting)
		(void)snprintf(ret, REASON_BYTES_MAX, "being deleted: waiting for all nodes to erase its files");
	else if (store_volume_awaits_disk(n->config.store, v, former))
		set_reason(ret, "its newest data is on the disk of the former node %s; see kedge pool import --help",
			   former);
	else if (v->n_members == 0)
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"every replica was lost with its node; if a disk has survived, see kedge pool import --help");
	else if (v->primary == 0)
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "every in-sync replica was lost; to use an outdated one, see kedge volume force --help");
	else if (describe_member(n, v, ret) || describe_unreachable(n, v, ret))
		return;
	else if (count_in_sync(v) == 0)
		(void)snprintf(ret, REASON_BYTES_MAX, "no replica is in sync: all lost power; waiting for their nodes");
	else if (node_volume_status(n, v, &s) && s.problem[0])
		set_reason(ret, "%s", s.problem);
	else
		describe_replicas(n, v, &s, ret);
}

/* Disks are sparse, and none shall find its room taken. Without @disk_room, only what is free now is known. */
uint64_t node_unpromised(const struct leader_node *l)
{
	uint64_t room = l->info.disk_room / 100 * l->info.overcommit;

	if (l->info.disk_room == 0)
		return l->info.disk_free;
	return room > l->promised ? room - l->promised : 0;
}

/* ---- pools ---- */

static enum pool_state default_state(const struct node *n, node_id_t node)
{
	const struct peer_node_info *info = &n->leader_nodes[node].info;

	if (node_default_is_unmounted(n, node))
		return POOL_UNMOUNTED;
	return info->disk_is_dead ? POOL_DEAD
	       : info->disk_hangs ? POOL_UNRESPONSIVE
	       : info->disk_fails ? POOL_FAILING
				  : POOL_OK;
}

static void count_promises(const struct node *n, node_id_t node, struct node_pool *p)
{
	uint64_t room = p->report.room / 100 * n->leader_nodes[node].info.overcommit;

	for (const struct store_volume *v = n->volumes; v < n->volumes + n->n_volumes; v++) {
		const struct store_replica *r = store_volume_on(v, node);

		if (r && replica_is_in_pool(v, r, p->report.name))
			p->promised += v->grow_to > v->size ? v->grow_to : v->size;
	}
	p->unpromised = room > p->promised ? room - p->promised : 0;
}

bool node_pool_at(const struct node *n, node_id_t node, size_t number, struct node_pool *ret)
{
	const struct engine_pool *report = number ? node_told_pool(n, node, number - 1) : NULL;
	const struct leader_node *l = &n->leader_nodes[node];

	if (report) {
		*ret = (struct node_pool){.report = *report, .number = number};
		count_promises(n, node, ret);
	} else if (number == 0) {
		*ret = (struct node_pool){.report = {.state = default_state(n, node),
						     .free = l->info.disk_free,
						     .room = l->info.disk_room},
					  .promised = l->promised,
					  .unpromised = node_unpromised(l)};
	}
	return report || number == 0;
}

/* Above POOLS_MAX if there is none. */
static size_t pool_number(const struct node *n, node_id_t node, const char *name)
{
	const struct engine_pool *report;

	for (size_t i = 0; name[0] && (report = node_told_pool(n, node, i)); i++)
		if (strcmp(report->name, name) == 0)
			return 1 + i;
	return name[0] ? 1 + POOLS_MAX : 0;
}

bool node_pool(const struct node *n, node_id_t node, const char *name, struct node_pool *ret)
{
	return node_pool_at(n, node, pool_number(n, node, name), ret);
}

enum pool_state node_pool_state(const struct node *n, node_id_t node, const char *name)
{
	const struct engine_pool *report;

	if (!name[0])
		return default_state(n, node);
	report = node_told_pool(n, node, pool_number(n, node, name) - 1);
	return report ? (enum pool_state)report->state : POOL_UNMOUNTED;
}

void node_pools_view(const struct node *n, struct scheduler_node *ret)
{
	struct scheduler_pool *next = ret->pools;
	struct node_pool p;

	for (size_t i = 0; node_pool_at(n, ret->node, 1 + i, &p); i++)
		if (p.report.state == POOL_OK)
			*next++ = (struct scheduler_pool){scheduler_pool_id(p.report.name), true, p.report.free,
							  p.unpromised};
}

bool node_pool_is_full(const struct node_pool *pool)
{
	return pool->report.room && pool->promised > pool->report.room && pool->report.free < NODE_ROOM_NONE;
}

/* ---- the disks of a VM ---- */

const struct store_volume *node_attached(const struct node *n, const struct store_vm *row, size_t *ret_n)
{
	size_t all, count;
	const struct store_volume *v = node_guest_disks(n, row, &all);

	(void)node_disks(n, row, &count);
	*ret_n = all - count;
	return v ? v + count : NULL;
}

const struct store_volume *node_detaching(const struct node *n, const struct store_vm *row, size_t *ret_n)
{
	const struct store_vm *own = node_find_vm(n, row->spec.name);
	size_t count;
	const struct store_volume *v = node_guest_disks(n, row, &count);

	*ret_n = own ? n->disks[own - n->vms].n - count : 0;
	return own ? v + count : NULL;
}

/* Where @v is in sync: 1 << (node - 1) each. */
static uint64_t places_of(const struct store_volume *v)
{
	uint64_t places = 0;

	for (size_t i = 0; i < v->n_members; i++)
		if (store_replica_is_good(&v->members[i]))
			places |= 1ULL << (v->members[i].node - 1);
	return places;
}

void node_disks_apart(const struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX])
{
	uint64_t all = UINT64_MAX, own = row->owner ? 1ULL << (row->owner - 1) : 0;
	const struct store_volume *apart = NULL, *v;
	size_t count;

	ret[0] = '\0';
	v = node_guest_disks(n, row, &count);
	for (size_t i = 0; i < count; i++) {
		uint64_t places = places_of(&v[i]);

		if (v[i].is_claim)
			continue;
		if (v[i].filling || v[i].replicas < 2 || !(places & ~own))
			return; /* one is wanted, or left: that is said of the volume */
		if (!apart && !(all & places & ~own))
			apart = &v[i];
		all &= places;
	}
	if (apart)
		set_reason(ret,
			   "no other node has all its disks: '%s' is on different nodes; set the same nodes for "
			   "every disk",
			   apart->name);
}
