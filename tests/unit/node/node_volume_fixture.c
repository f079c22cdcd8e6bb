/* SPDX-License-Identifier: Apache-2.0
 * The leader's surroundings in the tests of its decisions about a volume. */
#include "tests/unit/node/node_volume_fixture.h"
#include "proto/resource/kinds/placement_policy.h"

struct fixture f;
struct node *n;
usec_t now;
bool up[NODES + 1], broken[NODES + 1], away[NODES + 1], rebooted[NODES + 1];
node_id_t failing;
static struct buf entries;
static consensus_done done;
static void *done_ctx;
unsigned n_entries;
void (*in_flight)(void);

/* ---- what the leader asks of others ---- */

int consensus_propose(struct consensus *, const void *entry, size_t len, consensus_done cb, void *ctx)
{
	assert_null(done); /* there is one volume */
	buf_append(&entries, entry, len);
	done = cb;
	done_ctx = ctx;
	n_entries++;
	return 0;
}

bool consensus_is_idle(const struct consensus *)
{
	return !done;
}

bool node_is_settled(const struct node *)
{
	return !done;
}

bool lease_leader_may_take(const struct lease_leader *, const struct consensus_view *, node_id_t owner, usec_t)
{
	return !up[owner];
}

bool node_is_over(const struct node *node, node_id_t id)
{
	return node_is_settled(node) && !up[id];
}

bool node_lease_is_fresh(const struct node *, node_id_t id)
{
	return up[id];
}

enum pool_state node_pool_state(const struct node *, node_id_t id, const char *)
{
	return id == failing ? POOL_FAILING : POOL_OK;
}

const struct store_vm *node_find_vm(const struct node *, const char *)
{
	return NULL;
}

void node_leader_propose(struct node *, const struct store_vm *, struct buf *)
{
}

static usec_t now_cb(void *)
{
	return now;
}

static usec_t wall_cb(void *)
{
	return WALL;
}

/* ---- the others ---- */

struct store_volume row(void)
{
	struct store_volume v = {0};

	assert_true(store_volume_by_id(f.s, ID, &v));
	return v;
}

void report(node_id_t node, uint64_t incarnation)
{
	struct command_volume_report c = {.id = ID, .node = node, .incarnation = incarnation};

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	(void)apply(&f, &command_volume_report_type, &c);
}

/* One thing that its engine, or that of its primary, would do about a member. */
static void go_on(const struct store_volume *v, const struct store_replica *r)
{
	const struct command_volume_erased gone = {.id = ID, .node = r->node};
	const struct store_replica *primary = store_volume_on(v, v->primary);
	struct command_volume_change c = {.id = ID,
					  .from = v->primary,
					  .kind = 1,
					  .epoch = v->epoch,
					  .node = r->node,
					  .incarnation = r->node + 100};

	if (!up[r->node] || broken[r->node])
		return;
	if (r->leaving)
		(void)apply(&f, &command_volume_erased_type, &gone);
	else if (r->reported != r->node + 100 && !node_replica_is_kept(r))
		report(r->node, r->node + 100);
	else if (!r->in_sync && !node_replica_is_kept(r) && up[v->primary] && store_replica_is_good(primary))
		(void)apply(&f, &command_volume_change_type, &c);
}

/* As its agent tells the leader. */
static void tell(node_id_t node)
{
	struct engine_status s = {.id = ID, .broken = broken[node], .incarnation = broken[node] ? 0 : node + 100};
	struct buf *b = &n->leader_nodes[node].volumes;

	s.incarnation += rebooted[node] ? 100 : 0;
	buf_consume(b, b->len);
	if (broken[node])
		memcpy(s.problem, "damaged", 8);
	message_encode(&engine_status_type, &s, b);
	node_volumes_heard(n, node);
}

void turn(void)
{
	const struct consensus_view raft = {.term = 1};
	struct scheduler_node nodes[NODES];
	struct scheduler_view view = {.now = now, .n_nodes = NODES, .nodes = nodes};
	struct store_result result;

	for (node_id_t i = 1; i <= NODES; i++) {
		nodes[i - 1] = (struct scheduler_node){
			.node = i, .is_up = up[i], .is_away = away[i], .has_engine = true, .disk_free = 1 << 30};
		if (i != failing)
			nodes[i - 1].pools[0] =
				(struct scheduler_pool){scheduler_pool_id("hdd"), true, 1 << 30, 1 << 30};
		if (up[i])
			tell(i);
	}
	node_volumes_refresh(n, n->n_volumes == 0, true);
	node_disks_view(n, &view);
	node_disks_gather(n, &view);
	node_volumes_step(n, &raft, &view);
	if (!done)
		return;
	if (in_flight)
		in_flight();
	in_flight = NULL;
	assert_int_equal(store_apply(f.s, ++f.index, entries.data, entries.len, &result), 0);
	store_commit(f.s);
	buf_consume(&entries, entries.len);
	done(done_ctx, 0, &result);
	done = NULL;
}

void run(usec_t time)
{
	for (usec_t end = now + time; now < end; now += STEP) {
		struct store_volume v = row();

		for (size_t i = 0; i < v.n_members; i++)
			go_on(&v, &v.members[i]);
		turn();
	}
}

void want(uint32_t replicas)
{
	const struct command_volume_set c = {.name = "disk", .replicas = replicas};

	assert_int_equal(apply(&f, &command_volume_set_type, &c), 0);
}

bool is_good_on(node_id_t node)
{
	struct store_volume v = row();
	const struct store_replica *r = store_volume_on(&v, node);

	return r && store_replica_is_good(r);
}

/* In sync on 1, which leads, and 2; 3 has room. */
int set_up(void **)
{
	const struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	const struct command_volume_create c = {
		.id = ID, .name = "disk", .size = 1 << 20, .replicas = 2, .nodes = {1, 2}};

	f = (struct fixture){0};
	now = MINUTE;
	done = NULL;
	failing = 0;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	for (uint32_t i = 1; i <= NODES; i++) {
		struct command_node_add add = {.node = i, .role = "node"};

		(void)snprintf(add.name, sizeof add.name, "n%u", i);
		(void)snprintf(add.address, sizeof add.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
		up[i] = true;
		broken[i] = away[i] = rebooted[i] = false;
	}
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	n = xcalloc(1, sizeof *n);
	n->config.store = f.s;
	n->config.timing = &timing_lan;
	n->env = (struct node_env){.now = now_cb, .page_now = now_cb, .wall = wall_cb};
	n->rules.policy = xcalloc(1, sizeof *n->rules.policy);
	n->volumes = xcalloc(VOLUMES_MAX, sizeof *n->volumes);
	n->disk_views = xcalloc(VOLUMES_MAX, sizeof *n->disk_views);
	n->disks = xcalloc(VMS_MAX, sizeof *n->disks);
	run(5 * USEC_PER_SEC);
	assert_true(is_good_on(1) && is_good_on(2));
	n_entries = 0;
	return 0;
}

int tear_down(void **)
{
	for (node_id_t i = 0; i <= NODES; i++) {
		buf_free(&n->leader_nodes[i].volumes);
		node_told_changed(n, i);
	}
	buf_free(&entries);
	free(n->rules.policy);
	free(n->volumes);
	free(n->disk_views);
	free(n->disks);
	free(n->leader_volumes);
	free(n);
	f.s = store_close(f.s);
	return 0;
}

void run_without_reports(usec_t time)
{
	for (usec_t end = now + time; now < end; now += STEP)
		turn();
}

void move_to_pool(void)
{
	assert_int_equal(apply(&f, &command_volume_pool_type, &(struct command_volume_pool){"disk", "hdd"}), 0);
	for (node_id_t node = 1; node <= 2; node++) {
		struct command_volume_report c = {.id = ID, .node = node, .incarnation = node + 100, .pool = "hdd"};

		assert_string_equal(row().members[node - 1].pool, "");
		(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
		assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
	}
	run(MINUTE);
	assert_true(is_good_on(1) && is_good_on(2) && n_entries == 0);
}
