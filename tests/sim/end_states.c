/* SPDX-License-Identifier: Apache-2.0
 * Judges a site that has had time to recover. The judge knows which machines have power, and which voters the latest
 * leader had. With a majority of those in reach, there must be a leader, the votes must be where M29 to M31 want them,
 * and a VM may wait only for a node that is off. Each remaining reason to wait is a row of the manual's table. */
#include "agent/node/votes/votes.h"
#include "tests/sim/disks.h"
#include "tests/sim/sequences.h"

#include <stdio.h>
#include <string.h>

#define TABLE_HEADING "## What needs a person"

/* The first column of that table. */
static const char *const names[END_STATES] = {
	[END_WELL] = "All is well",
	[END_NO_MAJORITY] = "Two of three voters are lost",
	[END_ONLY_VOTER] = "The only voter is lost",
	[END_CHANGING] = "A member is lost while the votes move",
	[END_OUTDATED] = "The node with the only current replica is lost",
	[END_UNARMED] = "A node is lost just as the other has caught up",
	[END_KEPT] = "A late node's replica is kept",
};

static constexpr node_set_t ALL = (1 << SIM_NODES) - 1;

const char *sim_end_state_name(enum end_state state)
{
	return names[state];
}

static unsigned count(node_set_t set)
{
	return (unsigned)__builtin_popcountll(set);
}

static node_set_t in_reach(const struct site *s)
{
	node_set_t set = 0;

	for (unsigned n = 1; n <= SIM_NODES; n++)
		set |= s->w->hosts[n].up && !(n == s->w->witness && s->is_line_down) ? node_set_of(n) : 0;
	return set;
}

static struct store_volume disk_of(const struct host *h, const struct world *w, unsigned vm)
{
	struct store_volume row;

	CHECK(store_volume_by_id(h->store, w->volumes[vm].id, &row));
	return row;
}

static struct store_vm vm_of(const struct host *h, unsigned vm)
{
	char name[NAME_BYTES_MAX];
	struct store_vm row;

	(void)snprintf(name, sizeof name, "vm%u", vm);
	CHECK(store_vm(h->store, name, &row));
	return row;
}

static node_set_t in_sync_on(const struct store_volume *v)
{
	node_set_t set = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		set |= r->in_sync ? node_set_of(r->node) : 0;
	return set;
}

static bool has_all_replicas(const struct world *w, const struct host *h)
{
	for (unsigned vm = 0; vm < SIM_VMS; vm++) {
		const struct store_volume disk = disk_of(h, w, vm);

		if (!(in_sync_on(&disk) & node_set_of(h->id)))
			return false;
	}
	return true;
}

void sim_site_watch(struct site *s)
{
	struct world *w = s->w;
	const struct host *leader = sim_leader(w);
	bool was_alone = leader && s->committed == node_set_of(leader->id) && s->voters == s->committed;
	struct consensus_view raft;

	if (!leader)
		return;
	consensus_view(leader->consensus, &raft);
	s->voters = s->committed = 0;
	for (const struct consensus_member *m = raft.members; m < raft.members + raft.n_members; m++) {
		s->voters |= m->role == CONSENSUS_VOTER ? node_set_of(m->node) : 0;
		s->committed |= m->was_voter ? node_set_of(m->node) : 0;
	}
	if (!w->witness && s->voters != ALL)
		sim_violate(w, "M29", "the votes of three nodes have moved");
	if (was_alone && count(s->voters) > 1 && !w->hosts[3 - leader->id].up &&
	    w->now - w->hosts[3 - leader->id].down_at > w->timing.takeover && has_all_replicas(w, leader))
		sim_violate(w, "M29", "node %u gives the votes back while the other is off", leader->id);
}

/* ---- without a leader ---- */

static bool is_majority(node_set_t set, node_set_t voters)
{
	return 2 * count(set & voters) > count(voters);
}

static enum end_state judge_leaderless(struct site *s)
{
	struct world *w = s->w;
	node_set_t present = in_reach(s);

	if (is_majority(present, s->voters) && is_majority(present, s->committed))
		sim_violate(w, "P6", "a majority of the voters is in reach, but there is no leader");
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (n != w->witness && w->hosts[n].up && votes_reach_majority(w->hosts[n].node, present))
			sim_violate(w, "M32", "node %u has no leader, and would refuse a recovery", n);
	if (s->voters != s->committed || count(s->voters) == 2)
		return END_CHANGING;
	return count(s->voters) == 1 ? END_ONLY_VOTER : END_NO_MAJORITY;
}

/* ---- with a leader ---- */

static bool are_voters_right(const struct site *s, const struct host *leader)
{
	node_set_t present = in_reach(s), own = node_set_of(leader->id), owners = 0;

	if (!s->w->witness || present == ALL || strcmp(s->handover, "never") == 0)
		return s->voters == ALL;
	if (present == own)
		return s->voters == own;
	if (present & node_set_of(s->w->witness))
		return s->voters == (has_all_replicas(s->w, leader) ? own : ALL);
	if (strcmp(s->handover, "always") != 0)
		return s->voters == ALL;
	for (unsigned vm = 0; vm < SIM_VMS; vm++)
		owners |= node_set_of(vm_of(leader, vm).owner);
	return s->voters == own && (owners & own);
}

static enum end_state judge_replicas(struct site *s, const struct store_volume *disk)
{
	enum end_state state = END_WELL;

	for (const struct store_replica *r = disk->members; r < disk->members + disk->n_members; r++) {
		if (r->in_sync || !s->w->hosts[r->node].up)
			continue;
		if (!store_replica_is_kept(r) || !s->may_keep)
			sim_violate(s->w, "V36", "the replica of %s on %u does not resync", disk->name, r->node);
		state = END_KEPT;
	}
	return state;
}

static enum end_state judge_vm(struct site *s, const struct host *leader, unsigned i)
{
	struct world *w = s->w;
	const struct store_volume disk = disk_of(leader, w, i);
	const struct store_vm vm = vm_of(leader, i);
	const struct process *p = vm.owner ? sim_process(&w->hosts[vm.owner], vm.spec.name, vm.gen) : nullptr;

	if (p && sim_executes(&w->hosts[vm.owner], p))
		return judge_replicas(s, &disk);
	if (!(in_sync_on(&disk) & in_reach(s)))
		return END_OUTDATED;
	if (!vm.owner || vm.movable || w->hosts[vm.owner].up)
		sim_violate(w, "P6", "%s has an in-sync replica within the quorum, but does not run", vm.spec.name);
	return END_UNARMED;
}

enum end_state sim_site_judge(struct site *s)
{
	const struct host *leader = sim_leader(s->w);
	enum end_state worst = END_WELL;

	if (!(in_reach(s) & ~node_set_of(s->w->witness)))
		return END_WELL;
	if (!leader)
		return judge_leaderless(s);
	if (!are_voters_right(s, leader))
		sim_violate(s->w, "M29", "the voters are %#x, while %#x are in reach and %u leads", (unsigned)s->voters,
			    (unsigned)in_reach(s), leader->id);
	for (unsigned vm = 0; vm < SIM_VMS; vm++) {
		enum end_state state = judge_vm(s, leader, vm);

		worst = state && (!worst || state < worst) ? state : worst;
	}
	return worst;
}

/* ---- the manual ---- */

static bool is_row_of(const char *line, enum end_state state)
{
	return state < END_STATES && strncmp(line + 2, names[state], strlen(names[state])) == 0 &&
	       strncmp(line + 2 + strlen(names[state]), " |", 2) == 0;
}

int sim_end_states_check(const char *path)
{
	FILE *f = fopen(path, "r");
	enum end_state next = END_WELL + 1;
	unsigned rows = 0, failed = 0;
	bool is_inside = false;
	char line[2048];

	while (f && fgets(line, sizeof line, f)) {
		if (line[0] == '#')
			is_inside = strcmp(line, TABLE_HEADING "\n") == 0;
		if (!is_inside || strncmp(line, "| ", 2) != 0 || rows++ == 0)
			continue;
		if (!is_row_of(line, next) || !sim_sequences_reach(next)) {
			printf("no recorded sequence ends in this row: %s", line);
			failed++;
		}
		next += next < END_STATES;
	}
	for (; next < END_STATES; next++, failed++)
		printf("%s lacks the row '%s'\n", path, names[next]);
	if (f)
		(void)fclose(f);
	printf("%u passed, %u failed\n", failed ? 0U : END_STATES - 1U, failed);
	return failed ? 1 : 0;
}
