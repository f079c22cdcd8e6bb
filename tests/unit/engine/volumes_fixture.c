/* SPDX-License-Identifier: Apache-2.0
 * Stand-ins for what surrounds the volumes of a node. */
#include "tests/unit/engine/volumes_fixture.h"

#include "agent/node/links.h"
#include "agent/node/shutdown.h"

struct fixture f;
struct volumes *volumes;
struct engine_link_callbacks engine;
static struct store_volume *rows;
bool knows, is_linked;
uint64_t history;
struct engine_row row_told;
uint8_t key_told[ENGINE_KEY_BYTES];
unsigned n_members_told;
unsigned n_rows_told, n_drops, n_submits;
char submitted[32];
reply_fn done;
void *done_ctx;

/* ---- the engine's end ---- */

int engine_link_open(const struct engine_link_config *, const struct engine_link_callbacks *cb,
		     struct engine_link **ret, struct err *)
{
	engine = *cb;
	*ret = (struct engine_link *)&engine;
	return 0;
}

void engine_link_step(struct engine_link *)
{
}

bool engine_link_is_connected(const struct engine_link *)
{
	return true;
}

bool engine_link_confirm_rows(struct engine_link *, uint64_t)
{
	return true;
}

bool engine_link_is_unsound(struct engine_link *)
{
	return false;
}

const char *engine_link_version(const struct engine_link *)
{
	return "";
}

bool engine_link_row(struct engine_link *, const struct engine_row *row)
{
	struct engine_member m;
	size_t used;

	n_rows_told++;
	row_told = *row;
	if (row->key.n == sizeof key_told)
		memcpy(key_told, row->key.p, sizeof key_told);
	n_members_told = 0;
	for (size_t at = 0; at < row->members.n; at += used, n_members_told++)
		assert_int_equal(
			message_decode(&engine_member_type, row->members.p + at, row->members.n - at, &m, &used), 0);
	return true;
}

bool engine_link_drop(struct engine_link *, const char *id, bool)
{
	assert_string_equal(id, ID);
	n_drops++;
	return true;
}

bool engine_link_verify(struct engine_link *, const char *, bool, bool)
{
	return true;
}

void engine_link_proposed(struct engine_link *, uint64_t, int)
{
}

void engine_link_peer(struct engine_link *, node_id_t, const char *)
{
}

void engine_link_accept(struct engine_link *, int, const uint8_t *, size_t)
{
}

struct engine_link *engine_link_close(struct engine_link *)
{
	return NULL;
}

/* ---- the cluster ---- */

static void submit(const struct caller *, const char *method, const struct buf *, reply_fn cb, void *cb_ctx)
{
	assert_null(done); /* one at a time */
	(void)snprintf(submitted, sizeof submitted, "%s", method);
	done = cb;
	done_ctx = cb_ctx;
	n_submits++;
}

/* The leader's answer, or, with an error, that there is none. */
void answer(bool taken)
{
	reply_fn cb = done;
	struct buf b = {0};
	struct pack p = {.out = &b};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, 1);
	if (taken) {
		pack_nil(&p);
	} else {
		pack_map(&p);
		pack_key(&p, "code");
		pack_i64(&p, PROTO_E_NO_LEADER);
		pack_end(&p);
	}
	pack_nil(&p);
	pack_end(&p);
	done = NULL;
	call_deliver(&b, cb, done_ctx);
	buf_free(&b);
}

int net_peer_send(struct net *, node_id_t, const void *, size_t)
{
	return 0;
}

bool net_peer_is_up(const struct net *, node_id_t)
{
	return is_linked;
}

/* ---- the node ---- */

const struct store_volume *node_volumes(const struct node *, size_t *ret_n)
{
	*ret_n = store_volumes(f.s, rows, VOLUMES_MAX);
	return rows;
}

const struct store_vm *node_find_vm(const struct node *, const char *name)
{
	static struct store_vm vm;

	return store_vm(f.s, name, &vm) ? &vm : NULL;
}

const struct store_volume *node_guest_disks(const struct node *n, const struct store_vm *, size_t *ret_n)
{
	return node_volumes(n, ret_n);
}

void node_volume_is_busy(struct node *, const char *)
{
}

bool node_prepares(const struct node *, const struct store_vm *)
{
	return false;
}

uint64_t node_aside_nodes(const struct node *)
{
	return 0;
}

uint64_t node_prepared_changes(const struct node *)
{
	return 0;
}

bool node_knows(const struct node *)
{
	return knows;
}

void node_set_volumes(struct node *, const void *, size_t)
{
}

void open_as(node_id_t self)
{
	const struct volumes_config config = {
		.dir = ".", .self = self, .memfd = -1, .store = f.s, .caller.send = submit, .history = history};

	assert_int_equal(volumes_open(&config, &volumes, NULL), 0);
	engine.connected(engine.ctx);
	volumes_step(volumes);
}

void close_volumes(void)
{
	volumes_close(volumes);
	volumes = volumes_free(volumes);
}

/* Node 1 of two has a replica, and the engine was told so. */
int set_up(void **)
{
	struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	struct command_volume_create c = {.id = ID, .name = "disk", .size = 1 << 20, .replicas = 2, .nodes = {1, 2}};

	f = (struct fixture){0};
	n_rows_told = n_drops = n_submits = 0;
	done = NULL;
	knows = is_linked = true;
	rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	rise_to_current(&f);
	for (uint32_t i = 1; i <= 2; i++) {
		struct command_node_add n = {.node = i, .role = "node"};

		(void)snprintf(n.name, sizeof n.name, "n%u", i);
		(void)snprintf(n.address, sizeof n.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &n), 0);
	}
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	open_as(1);
	assert_int_equal(n_rows_told, 1);
	return 0;
}

int tear_down(void **)
{
	close_volumes();
	f.s = store_close(f.s);
	free(rows);
	return 0;
}
