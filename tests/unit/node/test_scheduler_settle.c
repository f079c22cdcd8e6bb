/* SPDX-License-Identifier: Apache-2.0
 * Where replicas go, again and again, in thousands of small clusters: after a few steps nothing is left to do, whether
 * new replicas get in sync or not, and no step gives up the last copy that is whole (P3). */
#include "agent/scheduler/scheduler.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define SEEDS     60000
#define DISKS     3
#define NODES     5
#define STEPS_MAX 24 /* a move of three replicas of three disks, one by one */

struct small {
	uint64_t random;
	struct scheduler_node nodes[NODES];
	struct scheduler_disk disks[DISKS]; /* with the names that an administrator gave */
	size_t n_disks;
	struct scheduler_view view;
	node_id_t owner;
	bool joins; /* what is copied gets in sync */
	bool leads; /* another node leads where the primary cannot */
	char story[2000];
};

static unsigned draw(struct small *s, unsigned n)
{
	s->random = s->random * 6364136223846793005ULL + 1442695040888963407ULL;
	return (unsigned)(s->random >> 33) % n;
}

static struct scheduler_node *node_of(struct small *s, node_id_t node)
{
	return &s->nodes[node - 1];
}

static bool is_whole(struct small *s, const struct scheduler_replica *r)
{
	const struct scheduler_node *n = node_of(s, r->node);

	return r->good && !r->broken && n->is_up && n->has_engine;
}

static unsigned count_whole(struct small *s, const struct scheduler_disk *d)
{
	unsigned n = 0;

	for (size_t i = 0; i < d->n_replicas; i++)
		n += is_whole(s, &d->replicas[i]);
	return n;
}

/* ---- a cluster ---- */

static void make_replica(struct small *s, struct scheduler_disk *d, node_id_t node)
{
	struct scheduler_replica r = {.node = node};
	unsigned kind = draw(s, 10);

	r.in_sync = kind < 7 || node == d->primary;
	r.good = kind < 6;
	r.lost_power = r.in_sync && !r.good;
	r.good &= r.in_sync;
	r.broken = draw(s, 12) == 0;
	r.leaving = !r.in_sync && kind == 7;
	r.kept = !r.in_sync && kind == 8;
	d->replicas[d->n_replicas++] = r;
}

static void make_disk(struct small *s, struct scheduler_disk *d)
{
	unsigned order = draw(s, NODES), n = 1 + draw(s, 4), named = draw(s, 3) ? 0 : 1 + draw(s, 3);

	*d = (struct scheduler_disk){.name = "d", .size = 10, .wanted = 1 + draw(s, 3), .primary = order + 1};
	for (unsigned i = 0; i < n && i < s->view.n_nodes; i++)
		make_replica(s, d, (order + i) % NODES + 1);
	order = draw(s, NODES);
	for (unsigned i = 0; i < named && i < d->wanted; i++)
		d->nodes[i] = (order + i) % NODES + 1;
}

#define HDD 7 /* the ID of a pool */

static void give_pool(struct scheduler_node *n, uint64_t free)
{
	n->pools[0] = (struct scheduler_pool){HDD, true, free, free};
}

static void add_pools(struct small *s)
{
	for (unsigned i = 0; i < NODES; i++)
		if (draw(s, 3))
			give_pool(&s->nodes[i], draw(s, 6) ? 100 : 0);
	for (size_t i = 0; i < s->n_disks; i++)
		s->disks[i].pool = draw(s, 2) ? HDD : 0;
}

static void make(struct small *s, uint64_t seed)
{
	*s = (struct small){.random = seed * 0x9e3779b97f4a7c15ULL + 1};
	for (unsigned i = 0; i < NODES; i++) {
		bool is_up = draw(s, 4) != 0;

		s->nodes[i] = (struct scheduler_node){.node = i + 1,
						      .is_up = is_up,
						      .can_run = is_up,
						      .is_away = !is_up && draw(s, 2),
						      .has_engine = draw(s, 10) != 0,
						      .unsound = draw(s, 10) == 0,
						      .disk_free = draw(s, 6) ? 100 : 0,
						      .replicas = draw(s, 4)};
	}
	s->view = (struct scheduler_view){.guests_max = SLOTS_MAX, .n_nodes = NODES, .nodes = s->nodes};
	s->n_disks = 1 + draw(s, DISKS);
	for (size_t i = 0; i < s->n_disks; i++)
		make_disk(s, &s->disks[i]);
	s->owner = draw(s, 2) ? s->disks[0].primary : 0;
	s->joins = draw(s, 2);
	s->leads = draw(s, 2);
	if (seed % 2)
		add_pools(s);
}

/* ---- what becomes of a step ---- */

static void note(struct small *s, size_t disk, const char *what, node_id_t node)
{
	size_t n = strlen(s->story);

	(void)snprintf(s->story + n, sizeof s->story - n, " %zu%s%u", disk, what, node);
}

static void drop(struct small *s, struct scheduler_disk *d, node_id_t node)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (d->replicas[i].node == node)
			d->replicas[i] = (struct scheduler_replica){.node = node, .leaving = true};
	if (count_whole(s, d) == 0)
		fail_msg("the last whole copy is given up:%s", s->story);
}

static void lead(struct small *s, struct scheduler_disk *d)
{
	for (size_t i = 0; s->leads && i < d->n_replicas; i++)
		if (d->replicas[i].node == d->primary && is_whole(s, &d->replicas[i]))
			return;
	for (size_t i = 0; s->leads && i < d->n_replicas; i++)
		if (is_whole(s, &d->replicas[i]))
			d->primary = d->replicas[i].node;
}

/* Files are erased, copies end. True: something changed. */
static bool go_on(struct small *s, struct scheduler_disk *d)
{
	bool changed = false, led = false;

	lead(s, d);
	for (size_t i = 0; i < d->n_replicas; i++)
		led |= d->replicas[i].node == d->primary && is_whole(s, &d->replicas[i]);
	for (size_t i = 0; i < d->n_replicas; i++) {
		struct scheduler_replica *r = &d->replicas[i];
		const struct scheduler_node *n = node_of(s, r->node);

		if (!n->is_up || !n->has_engine)
			continue;
		if (r->leaving) {
			*r = d->replicas[--d->n_replicas];
			return true;
		}
		if (s->joins && led && !r->good && !r->kept && !r->broken) {
			changed = r->good = r->in_sync = true;
			r->lost_power = false;
		}
	}
	return changed;
}

/* True: something was done. */
static bool step(struct small *s)
{
	struct scheduler_disk views[DISKS];
	bool changed = false;

	memcpy(views, s->disks, sizeof views);
	scheduler_mark_unfit(&s->view, views, s->n_disks);
	scheduler_gather(&s->view, views, s->n_disks, s->owner);
	for (size_t i = 0; i < s->n_disks; i++) {
		struct scheduler_disk *d = &s->disks[i];
		node_id_t node;
		enum scheduler_replicas what = scheduler_replicas(&s->view, &views[i], &node);

		if (what == SCHEDULER_ADD) {
			note(s, i, "+", node);
			assert_true(d->n_replicas < SCHEDULER_REPLICAS_MAX);
			assert_true(scheduler_pool(node_of(s, node), d->pool).free >= d->size);
			d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = node};
		} else if (what == SCHEDULER_DROP) {
			note(s, i, "-", node);
			assert_int_not_equal(node, d->primary);
			drop(s, d, node);
		}
		changed |= what != SCHEDULER_KEEP;
		changed |= go_on(s, d);
	}
	return changed;
}

/* ---- the disks of one VM ---- */

/* Nothing is in the way: every node is up and has room, and each disk has a copy to begin with. */
static void clear_the_way(struct small *s)
{
	s->joins = s->leads = true;
	for (unsigned i = 0; i < NODES; i++)
		s->nodes[i] = (struct scheduler_node){
			.node = i + 1, .is_up = true, .can_run = true, .has_engine = true, .disk_free = 100};
	for (unsigned i = 0; i < NODES; i++)
		give_pool(&s->nodes[i], 100);
	for (size_t i = 0; i < s->n_disks; i++) {
		struct scheduler_disk *d = &s->disks[i];

		memset(d->nodes, 0, sizeof d->nodes);
		for (size_t k = 0; k < d->n_replicas; k++) {
			d->replicas[k].kept = d->replicas[k].broken = false;
			if (d->replicas[k].node == d->primary || d->replicas[k].node == s->owner)
				d->replicas[k] = (struct scheduler_replica){
					.node = d->replicas[k].node, .good = true, .in_sync = true};
		}
		if (count_whole(s, d) == 0)
			d->replicas[0] = (struct scheduler_replica){d->replicas[0].node, .good = true, .in_sync = true};
	}
}

static unsigned count_common(struct small *s, const struct scheduler_disk *a, const struct scheduler_disk *b)
{
	unsigned n = 0;

	for (size_t i = 0; i < a->n_replicas; i++)
		for (size_t k = 0; k < b->n_replicas; k++)
			n += a->replicas[i].node == b->replicas[k].node && is_whole(s, &a->replicas[i]) &&
			     is_whole(s, &b->replicas[k]);
	return n;
}

/* The VM runs where all of its disks are, and they are led there. */
static bool run_it(struct small *s)
{
	bool changed = false;

	for (node_id_t node = 1; node <= NODES && s->owner == 0; node++) {
		size_t n = 0;

		for (size_t i = 0; i < s->n_disks; i++)
			for (size_t k = 0; k < s->disks[i].n_replicas; k++)
				n += s->disks[i].replicas[k].node == node && is_whole(s, &s->disks[i].replicas[k]);
		s->owner = n == s->n_disks ? node : 0;
	}
	for (size_t i = 0; i < s->n_disks; i++)
		for (size_t k = 0; k < s->disks[i].n_replicas; k++)
			if (s->disks[i].replicas[k].node == s->owner && s->disks[i].primary != s->owner &&
			    is_whole(s, &s->disks[i].replicas[k])) {
				s->disks[i].primary = s->owner;
				changed = true;
			}
	return changed;
}

/* The VM has lost node 2. Only one of the others has the pool of its last disk, and it is the busiest. */
static void disks_follow_the_pool_of_one(void **)
{
	static struct small s;

	for (uint64_t seed = 0; seed < SEEDS / 100; seed++) {
		node_id_t fit = 3 + seed % 3;

		make(&s, 2 * seed);
		s.owner = 1;
		for (size_t i = 0; i < s.n_disks; i++)
			s.disks[i] = (struct scheduler_disk){.size = 10,
							     .wanted = 2,
							     .primary = 1,
							     .n_replicas = 2,
							     .replicas = {{.node = 1}, {.node = 2}},
							     .pool = i + 1 == s.n_disks ? HDD : 0};
		clear_the_way(&s);
		for (node_id_t node = 2; node <= NODES; node++)
			node_of(&s, node)->pools[0].id = node == fit ? HDD : 0;
		*node_of(&s, 2) = (struct scheduler_node){.node = 2, .is_away = true};
		node_of(&s, fit)->replicas = 100;
		for (unsigned steps = 0; step(&s); steps++)
			assert_true(steps < STEPS_MAX);
		for (size_t i = 0; i < s.n_disks; i++)
			assert_true(
				scheduler_has_disks(&(struct scheduler_vm){.n_disks = 1, .disks = &s.disks[i]}, fit));
	}
}

static void disks_of_one_vm_get_together(void **)
{
	static struct small s;

	for (uint64_t seed = 0; seed < SEEDS / 4; seed++) {
		bool changed = true;

		make(&s, seed);
		clear_the_way(&s);
		for (unsigned steps = 0; steps <= STEPS_MAX && changed; steps++) {
			changed = run_it(&s);
			changed |= step(&s);
		}
		for (size_t i = 0; i < s.n_disks; i++)
			for (size_t k = 0; k < s.n_disks; k++) {
				const struct scheduler_disk *a = &s.disks[i], *b = &s.disks[k];
				unsigned least = a->wanted < b->wanted ? a->wanted : b->wanted;

				if (count_common(&s, a, b) < least)
					fail_msg("seed %llu: disks %zu and %zu are apart:%s", (unsigned long long)seed,
						 i, k, s.story);
			}
	}
}

static void it_settles(void **)
{
	static struct small s;
	unsigned longest = 0;

	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		unsigned steps = 0;

		make(&s, seed);
		while (step(&s))
			if (++steps > STEPS_MAX)
				fail_msg("seed %llu never ends:%s", (unsigned long long)seed, s.story);
		longest = steps > longest ? steps : longest;
	}
	assert_true(longest > 4); /* or nothing was tried */
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(it_settles), cmocka_unit_test(disks_of_one_vm_get_together),
					   cmocka_unit_test(disks_follow_the_pool_of_one)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
