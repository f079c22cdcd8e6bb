/* SPDX-License-Identifier: Apache-2.0
 * Disks: who shall lead one, how many replicas it has, and where. */
#include "agent/scheduler/disks.h"

static uint64_t node_bit(node_id_t node)
{
	_Static_assert(NODES_MAX <= 64, "a bit for each");
	return 1ULL << (node - 1);
}

static const struct scheduler_replica *replica_on(const struct scheduler_disk *d, node_id_t node)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (d->replicas[i].node == node)
			return &d->replicas[i];
	return NULL;
}

static bool any_good(const struct scheduler_disk *d)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (d->replicas[i].good)
			return true;
	return false;
}

enum member_lead scheduler_lead(const struct scheduler_disk *d, node_id_t node)
{
	const struct scheduler_replica *r = replica_on(d, node);
	enum member_lead lead = r && !r->broken ? member_lead(r->good, r->lost_power, any_good(d)) : MEMBER_NEVER;

	return lead != MEMBER_COLD_SILENT || d->waited || PLANTED(eager_cold) ? lead : MEMBER_NEVER; /* V27 */
}

static bool is_up(const struct scheduler_view *v, node_id_t node)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].node == node)
			return v->nodes[i].is_up;
	return false;
}

bool scheduler_waits_for_silent(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	bool lost = false;

	for (size_t i = 0; i < d->n_replicas; i++) {
		if (d->replicas[i].broken || !is_up(v, d->replicas[i].node))
			continue;
		if (d->replicas[i].good)
			return false;
		lost |= d->replicas[i].lost_power;
	}
	return lost && any_good(d);
}

node_id_t scheduler_volume(const struct scheduler_view *v, const struct scheduler_disk *d, bool primary_out)
{
	node_id_t found = 0;

	if (!primary_out)
		return 0;
	for (size_t i = 0; i < d->n_replicas; i++) {
		node_id_t node = d->replicas[i].node;
		enum member_lead lead = is_up(v, node) ? scheduler_lead(d, node) : MEMBER_NEVER;

		if (lead == MEMBER_NEVER || (node == d->primary && lead == MEMBER_TAKEOVER))
			continue;
		if (found == 0 || node == d->primary)
			found = node;
	}
	return found;
}

/* By the row: one that lost power is soon removed, or all are, and then it may lead. */
static bool is_in_sync(const struct scheduler_disk *d, node_id_t node)
{
	const struct scheduler_replica *r = replica_on(d, node);

	return r && r->in_sync && !r->leaving;
}

bool scheduler_other_could_run(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	if (vm->is_export)
		return true; /* the guard has nothing to do with it */
	if (vm->devices.ties)
		return false;
	for (size_t i = 0; i < v->n_nodes; i++) {
		bool could = v->nodes[i].node != vm->owner && !(vm->networks & v->nodes[i].lacks) &&
			     scheduler_is_mapped(&vm->devices, v->nodes[i].node) &&
			     !(vm->rules.excluded & node_bit(v->nodes[i].node));

		for (size_t d = 0; d < vm->n_disks && could; d++)
			could = vm->disks[d].is_claim || is_in_sync(&vm->disks[d], v->nodes[i].node);
		if (could)
			return true;
	}
	return vm->n_disks == 0 && !vm->devices.all && !vm->rules.excluded; /* also while there is but one node */
}

/* ---- how many replicas, and where ---- */

static const struct scheduler_node *node_of(const struct scheduler_view *v, node_id_t node)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].node == node)
			return &v->nodes[i];
	return NULL;
}

static bool is_away(const struct scheduler_view *v, const struct scheduler_disk *d, node_id_t node)
{
	const struct scheduler_node *n = node_of(v, node);

	return !n || scheduler_is_away(n, d);
}

/* A failing disk with checksums is still better than a single replica. */
void scheduler_shun_failing_disks(struct scheduler_node *nodes, size_t n)
{
	size_t healthy = 0;

	for (size_t i = 0; i < n; i++)
		healthy += nodes[i].is_up && nodes[i].has_engine && !nodes[i].is_away && !nodes[i].disk_fails &&
			   !nodes[i].lacks_default;
	for (size_t i = 0; i < n && healthy >= 2; i++) {
		nodes[i].is_shunned |= nodes[i].disk_fails && !nodes[i].is_away;
		nodes[i].is_away |= nodes[i].disk_fails;
	}
}

bool scheduler_is_named(const struct scheduler_disk *d, node_id_t node)
{
	for (size_t i = 0; i < SCHEDULER_REPLICAS_MAX && d->nodes[i]; i++)
		if (d->nodes[i] == node)
			return true;
	return false;
}

/* Is there a node that was named, is not away, and has none? Then no other one gets it. */
static bool waits_for_named(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	for (size_t i = 0; i < SCHEDULER_REPLICAS_MAX && d->nodes[i]; i++)
		if (!replica_on(d, d->nodes[i]) && !is_away(v, d, d->nodes[i]))
			return true;
	return false;
}

/* Are all that were named and have none up? Then those that cannot take one are not in a short reboot. */
static bool named_are_up(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	for (size_t i = 0; i < SCHEDULER_REPLICAS_MAX && d->nodes[i]; i++)
		if (!replica_on(d, d->nodes[i]) && !is_up(v, d->nodes[i]))
			return false;
	return true;
}

/* Rather one whose engine is sound, then one with all pools of the VM, then one whose room was not promised to others,
 * then one that has the VM's other disks, then one that is not avoided, then one that runs guests best, then one with
 * few replicas. */
static bool is_better(const struct scheduler_disk *d, const struct scheduler_node *a, const struct scheduler_node *b)
{
	bool a_beside = d->beside & node_bit(a->node), b_beside = d->beside & node_bit(b->node);
	bool a_unfit = d->unfit & node_bit(a->node), b_unfit = d->unfit & node_bit(b->node);
	bool a_has_room = scheduler_pool(a, d->pool).unpromised >= d->size;

	if (a->unsound != b->unsound)
		return b->unsound;
	if (a_unfit != b_unfit)
		return b_unfit;
	if (a_has_room != (scheduler_pool(b, d->pool).unpromised >= d->size))
		return a_has_room;
	if (a_beside != b_beside)
		return a_beside;
	if (!scheduler_avoids(a) != !scheduler_avoids(b))
		return !scheduler_avoids(a);
	return a->host != b->host ? a->host < b->host : a->replicas < b->replicas;
}

/* The best node that could take one more; 0: none. @named: only of those that were. */
static node_id_t room_for(const struct scheduler_view *v, const struct scheduler_disk *d, bool named)
{
	const struct scheduler_node *best = NULL;

	for (size_t i = 0; i < v->n_nodes; i++) {
		const struct scheduler_node *n = &v->nodes[i];

		if (!n->is_up || scheduler_is_away(n, d) || !n->has_engine ||
		    (scheduler_pool(n, d->pool).free < d->size && !(PLANTED(any_pool) && n->disk_free >= d->size)) ||
		    replica_on(d, n->node))
			continue;
		if (named && !scheduler_is_named(d, n->node))
			continue;
		if (!best || is_better(d, n, best))
			best = n;
	}
	return best ? best->node : 0;
}

node_id_t scheduler_substitute(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	return d->n_replicas < SCHEDULER_REPLICAS_MAX ? room_for(v, d, false) : 0;
}

bool scheduler_is_displaced(const struct scheduler_disk *d, node_id_t node)
{
	return d->wanted > 0 && d->nodes[d->wanted - 1] && !scheduler_is_named(d, node) && !d->disputed && !d->damaged;
}

/* Could everybody read all of it there now (P3)? What is in sync on a node that is silent may be gone for good, and
 * what nobody has opened since its node started may be damaged. */
static bool is_whole(const struct scheduler_view *v, const struct scheduler_replica *r)
{
	const struct scheduler_node *n = node_of(v, r->node);

	if (PLANTED(drop_blindly))
		return r->good;
	return r->good && !r->closed && !r->broken && n && n->is_up && n->has_engine;
}

static bool is_lasting(const struct scheduler_view *v, const struct scheduler_disk *d,
		       const struct scheduler_replica *r)
{
	return is_whole(v, r) && (!is_away(v, d, r->node) || PLANTED(drop_blindly));
}

node_id_t scheduler_successor(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	if (d->filling || !is_up(v, d->primary) || !is_away(v, d, d->primary))
		return 0;
	for (size_t i = 0; i < d->n_replicas; i++)
		if (is_lasting(v, d, &d->replicas[i]))
			return d->replicas[i].node;
	return 0;
}

bool scheduler_spares(const struct scheduler_view *v, const struct scheduler_disk *d, node_id_t node)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (d->replicas[i].node != node && is_whole(v, &d->replicas[i]))
			return true;
	return false;
}

/* V42: may it stand in for a replica that is removed? */
static bool is_intact(const struct scheduler_view *v, const struct scheduler_disk *d, const struct scheduler_replica *r)
{
	return is_lasting(v, d, r) && !r->is_abandoned && !d->disputed && !(d->damaged & node_bit(r->node));
}

/* Which one goes first: away, out of sync, silent or damaged, the last one. Of those that were named only one that is
 * away: where the primary is the one too many, it goes when it leads no more. */
static const struct scheduler_replica *superfluous(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	const struct scheduler_replica *found = NULL;
	unsigned found_weight = 0;

	for (size_t i = 0; i < d->n_replicas; i++) {
		const struct scheduler_replica *r = &d->replicas[i];
		bool is_suspect = !is_whole(v, r) || r->is_abandoned || (d->damaged & node_bit(r->node));
		unsigned weight = 1 + 2U * is_suspect + 4U * !r->in_sync + 8U * is_away(v, d, r->node);

		if (scheduler_is_named(d, r->node) && !is_away(v, d, r->node))
			continue;
		if (r->node != d->primary && !r->leaving && !r->kept && weight >= found_weight) {
			found = r;
			found_weight = weight;
		}
	}
	return found;
}

/* Who gets one more replica: those that were named first, and others in their stead where none of these can. */
static node_id_t new_place(const struct scheduler_view *v, const struct scheduler_disk *d, unsigned present)
{
	bool named = waits_for_named(v, d);
	node_id_t to = named || present < d->wanted ? room_for(v, d, named) : 0;

	return to == 0 && named && present < d->wanted && named_are_up(v, d) ? room_for(v, d, false) : to;
}

enum scheduler_replicas scheduler_replicas(const struct scheduler_view *v, const struct scheduler_disk *d,
					   node_id_t *ret_node)
{
	unsigned members = 0, whole = 0, present = 0, lasting = 0;
	const struct scheduler_replica *r;

	for (size_t i = 0; i < d->n_replicas; i++) {
		r = &d->replicas[i];
		if (r->leaving || r->kept)
			continue;
		members++;
		whole += is_whole(v, r);
		present += !is_away(v, d, r->node) && !r->is_abandoned;
		lasting += is_intact(v, d, r);
	}
	*ret_node = 0;
	if (d->n_replicas < SCHEDULER_REPLICAS_MAX && whole > 0) /* else there is nothing to copy */
		*ret_node = new_place(v, d, present);
	if (*ret_node)
		return SCHEDULER_ADD;
	r = members > d->wanted ? superfluous(v, d) : NULL;
	if (!r || lasting - is_intact(v, d, r) < d->wanted)
		return SCHEDULER_KEEP;
	*ret_node = r->node;
	return SCHEDULER_DROP;
}

/* ---- the disks of one VM ---- */

static bool is_staying(const struct scheduler_view *v, const struct scheduler_disk *d,
		       const struct scheduler_replica *r)
{
	return !r->leaving && !r->kept && !r->is_abandoned && !is_away(v, d, r->node);
}

/* Where @d is, or shall be: a bit for each node. Not the one that superfluous() would give up. */
static uint64_t places_of(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	enum { PRIMARY, IN_SYNC, ANY, PASSES };
	uint64_t places = 0;
	unsigned n = 0;

	for (; n < SCHEDULER_REPLICAS_MAX && d->nodes[n]; n++)
		places |= node_bit(d->nodes[n]);
	for (unsigned pass = 0; pass < PASSES; pass++)
		for (size_t i = 0; i < d->n_replicas && n < d->wanted; i++) {
			const struct scheduler_replica *r = &d->replicas[i];
			bool is_next = pass == PRIMARY ? r->node == d->primary : pass == IN_SYNC ? r->in_sync : true;

			if (!is_next || !is_staying(v, d, r) || (places & node_bit(r->node)))
				continue;
			places |= node_bit(r->node);
			n++;
		}
	return places;
}

static void name(struct scheduler_disk *d, size_t *n, node_id_t node)
{
	if (*n < d->wanted && !scheduler_is_named(d, node))
		d->nodes[(*n)++] = node;
}

/* Places of disks, by how many replicas they want: fewer come first, so that each set is within the next one. */
struct places {
	uint64_t of[REPLICAS_MAX + 1];
};

static void name_those(struct scheduler_disk *d, size_t *n, const struct scheduler_view *v, uint64_t places)
{
	for (size_t i = 0; i < d->n_replicas; i++) /* where it is already nothing need be copied */
		if (is_staying(v, d, &d->replicas[i]) && (places & node_bit(d->replicas[i].node)))
			name(d, n, d->replicas[i].node);
	for (size_t i = 0; i < v->n_nodes; i++)
		if (places & node_bit(v->nodes[i].node))
			name(d, n, v->nodes[i].node);
}

/* Its VM's node first, then where the others are; what more is wanted stays where it is. */
static void follow(const struct scheduler_view *v, struct scheduler_disk *d, const struct places *others,
		   node_id_t owner)
{
	size_t n = 0;

	for (unsigned i = 1; i <= REPLICAS_MAX; i++)
		if (owner && (others->of[i] & node_bit(owner)))
			name(d, &n, owner);
	for (unsigned i = 1; i <= REPLICAS_MAX; i++)
		name_those(d, &n, v, others->of[i]);
	for (size_t i = 0; i < d->n_replicas; i++)
		if (is_staying(v, d, &d->replicas[i]))
			name(d, &n, d->replicas[i].node);
}

/* Nodes where the other disks are. */
static uint64_t beside(const struct scheduler_view *v, const struct scheduler_disk *disks, size_t n, size_t but)
{
	uint64_t places = 0;

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; i != but && k < disks[i].n_replicas; k++)
			if (is_staying(v, &disks[i], &disks[i].replicas[k]))
				places |= node_bit(disks[i].replicas[k].node);
	return places;
}

/* The disk that the others follow: the first with named nodes, or else with a pool that not every node may have. */
static size_t leading(const struct scheduler_disk *disks, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (disks[i].nodes[0])
			return i;
	for (size_t i = 0; i < n; i++)
		if (disks[i].pool)
			return i;
	return 0;
}

void scheduler_gather(const struct scheduler_view *v, struct scheduler_disk *disks, size_t n, node_id_t owner)
{
	struct places places = {0};
	size_t first = leading(disks, n);

	if (n < 2)
		return;
	CHECK(disks[first].wanted <= REPLICAS_MAX);
	places.of[disks[first].wanted] = places_of(v, &disks[first]);
	for (unsigned wanted = 1; wanted <= REPLICAS_MAX; wanted++)
		for (size_t i = 0; i < n; i++) {
			if (disks[i].wanted != wanted)
				continue;
			disks[i].beside = beside(v, disks, n, i);
			if (i == first || disks[i].nodes[0])
				continue;
			follow(v, &disks[i], &places, owner);
			places.of[wanted] |= places_of(v, &disks[i]);
		}
}

static bool can_lead_all(const struct scheduler_view *v, const struct scheduler_disk *disks, size_t n, node_id_t node,
			 bool must_stay)
{
	for (size_t i = 0; i < n; i++) {
		const struct scheduler_replica *r = replica_on(&disks[i], node);

		if (!r || !is_lasting(v, &disks[i], r) || (must_stay && scheduler_is_displaced(&disks[i], node)))
			return false;
	}
	return !node_of(v, node)->unsound;
}

static node_id_t find_primary(const struct scheduler_view *v, const struct scheduler_disk *disks, size_t n,
			      bool must_stay)
{
	for (size_t i = 0; i < n; i++)
		if (can_lead_all(v, disks, n, disks[i].primary, must_stay))
			return disks[i].primary;
	for (size_t i = 0; n > 0 && i < disks[0].n_replicas; i++)
		if (can_lead_all(v, disks, n, disks[0].replicas[i].node, must_stay))
			return disks[0].replicas[i].node;
	return 0;
}

node_id_t scheduler_common_primary(const struct scheduler_view *v, const struct scheduler_disk *disks, size_t n)
{
	node_id_t staying;

	for (size_t i = 0; i < n; i++) {
		const struct scheduler_replica *r = replica_on(&disks[i], disks[i].primary);

		if (!r || !is_whole(v, r))
			return 0;
	}
	staying = find_primary(v, disks, n, true);
	return staying ? staying : find_primary(v, disks, n, false);
}
