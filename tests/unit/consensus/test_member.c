/* SPDX-License-Identifier: Apache-2.0
 * Who may lead, join or leave a volume: store, scheduler and the engine's static mode go by the table of
 * docs/internals/replication.md, section 1, over all rows of up to three replicas. */
#include "agent/scheduler/scheduler.h"
#include "store/internal.h"
#include "tests/unit/store/store_help.h"
#include "volume/engine/static_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define ID       "000102030405060708090a0b0c0d0e0f"
#define WAS      5 /* the incarnation in which a replica is in sync */
#define REPORTED 7 /* the one that it told since */
#define SIZE     (1 << 20)
#define NODES    4

enum state { NEW, GOOD, LOST_POWER, LOST, DELETED, OUT, SMALL, ROOMY, UNOPENED, LEAVING, STATES };
#define PRIMARY_STATES DELETED /* those before it: whoever leads is in sync */

static const struct store_replica states[STATES] = {
	[NEW] = {.in_sync = true},
	[GOOD] = {.in_sync = true, .incarnation = WAS, .reported = WAS},
	[LOST_POWER] = {.in_sync = true, .incarnation = WAS, .reported = REPORTED},
	[LOST] = {.in_sync = true, .lost = true, .incarnation = WAS, .reported = REPORTED},
	[DELETED] = {.in_sync = true, .leaving = true, .incarnation = WAS, .reported = WAS},
	[OUT] = {.incarnation = WAS, .reported = REPORTED},
	[SMALL] = {.incarnation = WAS, .reported = REPORTED, .room = SIZE / 2},
	[ROOMY] = {.incarnation = WAS, .reported = REPORTED, .room = SIZE},
	[UNOPENED] = {0},
	[LEAVING] = {.leaving = true, .incarnation = WAS, .reported = REPORTED},
};

/* Replicas on the nodes 1 to @n; 1 leads. */
struct row {
	size_t n;
	enum state of[REPLICAS_MAX];
};

enum change { TAKEOVER, COLD, COLD_SILENT, FORCE, REMOVE, ADD, JOIN, LEAVE, CHANGES };

static struct fixture f;
static char folder[] = "/dev/shm/kedge-member-XXXXXX", file[64];

static int set_up(void **)
{
	struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	struct command_volume_create c = {.id = ID, .name = "disk", .size = SIZE, .replicas = 3, .nodes = {1}};

	assert_non_null(mkdtemp(folder));
	(void)snprintf(file, sizeof file, "%s/store", folder);
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	for (uint32_t i = 1; i <= NODES; i++) {
		struct command_node_add n = {.node = i, .role = "node"};
		char number[8], word[] = "node", *words[] = {word, number, folder};

		(void)snprintf(number, sizeof number, "%u", i);
		(void)snprintf(n.name, sizeof n.name, "n%u", i);
		(void)snprintf(n.address, sizeof n.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &n), 0);
		assert_int_equal(static_propose(file, 3, words, NULL), 0);
	}
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	return 0;
}

static int tear_down(void **)
{
	char lock[80];

	(void)snprintf(lock, sizeof lock, "%s.lock", file);
	(void)unlink(lock);
	(void)unlink(file);
	(void)rmdir(folder);
	f.s = store_close(f.s);
	return 0;
}

/* ---- what the table says ---- */

static bool is_in(enum state s, enum state first, enum state last)
{
	return s >= first && s <= last;
}

static bool any(const struct row *row, enum state first, enum state last)
{
	for (size_t i = 0; i < row->n; i++)
		if (is_in(row->of[i], first, last))
			return true;
	return false;
}

static bool table_allows(const struct row *row, enum change change, uint32_t node)
{
	enum state s = node <= row->n ? row->of[node - 1] : STATES;

	switch (change) {
	case TAKEOVER:
		return is_in(s, NEW, GOOD);
	case COLD:
		return s == LOST_POWER && !any(row, NEW, GOOD);
	case COLD_SILENT:
		return s == LOST_POWER;
	case FORCE:
		return s == LOST || is_in(s, OUT, ROOMY);
	case REMOVE:
		return node != 1 && is_in(s, NEW, DELETED);
	case ADD:
		return s == ROOMY || (s == OUT && !any(row, SMALL, ROOMY));
	case JOIN:
		return s == STATES;
	default:
		return node != 1 && is_in(s, NEW, UNOPENED) && !states[s].in_sync;
	}
}

/* ---- the store ---- */

static uint32_t put_row(const struct row *row)
{
	struct store_volume v;

	assert_true(store_volume(f.s, "disk", &v));
	v.primary = 1;
	v.n_members = row->n;
	for (size_t i = 0; i < row->n; i++) {
		v.members[i] = states[row->of[i]];
		v.members[i].node = (uint32_t)i + 1;
	}
	store_volume_put(f.s, &v);
	return v.epoch;
}

static bool store_allows(const struct row *row, enum change change, uint32_t node)
{
	struct command_volume_takeover lead = {.id = ID,
					       .node = node,
					       .kind = change == TAKEOVER ? VOLUME_TAKEOVER
						       : change == FORCE  ? VOLUME_FORCE
									  : VOLUME_COLD};
	struct command_volume_change set = {
		.id = ID, .from = 1, .kind = change == ADD, .node = node, .incarnation = REPORTED};
	struct command_volume_member member = {.id = ID, .node = node, .add = change == JOIN};

	lead.epoch = set.epoch = put_row(row);
	lead.silent = change == COLD_SILENT;
	if (change <= FORCE)
		return apply(&f, &command_volume_takeover_type, &lead) == 0;
	if (change <= ADD)
		return apply(&f, &command_volume_change_type, &set) == 0;
	return apply(&f, &command_volume_member_type, &member) == 0;
}

/* ---- static mode ---- */

static int put_static(void *ctx, struct static_store *s, struct err *)
{
	const struct row *row = ctx;
	struct static_volume *v = &s->volumes[0];

	s->n_volumes = 1;
	*v = (struct static_volume){
		.name = "disk",
		.row = {.version = 1, .size = SIZE, .epoch = 1, .primary = 1, .primary_since = 1, .vm_epoch = 1}};
	v->row.n_members = row->n;
	for (size_t i = 0; i < row->n; i++)
		v->row.members[i] = (struct volume_member){.node = (node_id_t)i + 1,
							   .in_sync = states[row->of[i]].in_sync,
							   .incarnation = states[row->of[i]].incarnation,
							   .reported = states[row->of[i]].reported,
							   .size = states[row->of[i]].room};
	return 0;
}

static bool static_allows(struct row *row, enum change change, uint32_t node)
{
	static const char *const words[] = {[TAKEOVER] = "takeover", [COLD] = "cold",   [FORCE] = "force",
					    [REMOVE] = "remove",     [JOIN] = "member", [LEAVE] = "member"};
	const struct volume_change add = {.kind = VOLUME_ADD, .epoch = 1, .node = node, .incarnation = REPORTED};
	char word[16], number[16], name[] = "disk", *argv[] = {word, name, number};

	assert_int_equal(static_transaction(file, false, put_static, row, NULL), 0);
	if (change == ADD)
		return static_change(file, "disk", 1, &add, NULL) == 0;
	(void)snprintf(word, sizeof word, "%s", words[change]);
	(void)snprintf(number, sizeof number, "%s%u", change == JOIN ? "+" : change == LEAVE ? "-" : "", node);
	return static_propose(file, 3, argv, NULL) == 0;
}

/* ---- the scheduler ---- */

static bool scheduler_allows(const struct row *row, enum change change, uint32_t node)
{
	struct scheduler_disk d = {.name = "disk", .primary = 1, .n_replicas = row->n, .waited = change == COLD_SILENT};
	enum member_lead lead;

	for (size_t i = 0; i < row->n; i++)
		d.replicas[i] = (struct scheduler_replica){.node = (node_id_t)i + 1,
							   .good = store_replica_is_good(&states[row->of[i]]),
							   .lost_power = store_replica_lost_power(&states[row->of[i]])};
	lead = scheduler_lead(&d, node);
	return change == TAKEOVER ? lead == MEMBER_TAKEOVER
	       : change == COLD   ? lead == MEMBER_COLD
				  : lead == MEMBER_COLD || lead == MEMBER_COLD_SILENT;
}

/* ---- cases ---- */

static bool next_row(struct row *row)
{
	for (size_t i = 0; i < row->n; i++) {
		if (++row->of[i] < (i == 0 ? PRIMARY_STATES : STATES))
			return true;
		row->of[i] = 0;
	}
	return ++row->n <= REPLICAS_MAX;
}

/* It knows no replica whose files were exchanged, nor one that is being erased. */
static bool is_static(const struct row *row)
{
	return !any(row, LOST, DELETED) && !any(row, LEAVING, LEAVING);
}

static void check(struct row *row, enum change change, uint32_t node)
{
	bool allowed = table_allows(row, change, node);

	assert_int_equal(store_allows(row, change, node), allowed);
	if (change <= COLD_SILENT)
		assert_int_equal(scheduler_allows(row, change, node), allowed);
	if (change != COLD_SILENT && is_static(row))
		assert_int_equal(static_allows(row, change, node), allowed);
}

static void all_go_by_the_table(void **)
{
	struct row row = {.n = 1};

	do
		for (int change = 0; change < CHANGES; change++)
			for (uint32_t node = 1; node <= NODES; node++)
				check(&row, (enum change)change, node);
	while (next_row(&row));
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(all_go_by_the_table)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
