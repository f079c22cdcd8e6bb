/* SPDX-License-Identifier: Apache-2.0
 * A change costs what it touches, counted in SQLite's instructions, and the shortcuts for that change no result. */
#include "agent/node/node_internal.h"
#include "store/volumes/copy.h"
#include "store/internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define BIN(text)        ((struct message_bin){(const uint8_t *)(text), sizeof(text) - 1})
#define BODY(type, ...)  ((struct body){&command_##type##_type, &(struct command_##type){__VA_ARGS__}})
#define APPLY(type, ...) assert_int_equal(apply_both(&BODY(type, __VA_ARGS__), 1), 0)
#define QUOTA            BIN("\x81\xa5quota\x82\xa5vcpus\x03\244disk\x03")
#define IN_NETWORK_A     BIN("\x81\xa8networks\x91\x81\xa7network\241a")
#define SHARES_NETWORK_A BIN("\x91\x92\xa7network\241a")

static struct fixture f, plain; /* the latter, if open, forgets all shortcuts before each entry */
static struct guard_page page;
static struct node *node;
static uint64_t instructions;

void __wrap_consensus_view(struct consensus *c, struct consensus_view *ret);

void __wrap_consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.term = 1, .applied = f.index};
}

static usec_t now_cb(void *)
{
	return USEC_PER_SEC;
}

static void kick_cb(void *)
{
}

static int count_cb(void *)
{
	instructions++;
	return 0;
}

static int apply_both(const struct body *bodies, uint32_t n)
{
	int code = apply_all(&f, bodies, n);

	if (plain.s) {
		store_touch_all(plain.s);
		assert_int_equal(apply_all(&plain, bodies, n), code);
	}
	return code;
}

static void open_node(void)
{
	const struct node_env env = {.now = now_cb, .page_now = now_cb, .wall = now_cb, .guard_kick = kick_cb};

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	node = node_new(
		&(struct node_config){.self = 2, .timing = &timing_lan, .page = &page, .session = 1, .store = f.s},
		&env);
	APPLY(node_add, .node = 1, .name = "n1", .address = "a1", .role = "node");
	for (uint32_t level = 2; level <= CLUSTER_LEVEL; level++)
		APPLY(level, level);
	sqlite3_progress_handler(f.s->q.db, 1, count_cb, NULL);
}

static int tear_down(void **)
{
	node = node_free(node);
	f = (struct fixture){.s = store_close(f.s)};
	plain = (struct fixture){.s = store_close(plain.s)};
	return 0;
}

/* ---- cost ---- */

static void define(unsigned i, bool is_new)
{
	struct command_volume_create volume = {.size = 1, .replicas = 1, .nodes = {1}};
	struct command_spec spec = {.kind = "vm", .spec = IN_NETWORK_A};
	struct command_vm_files files = {.user_data = BIN("#cloud-config")};
	struct command_vm_put vm = {.vcpus = 1};
	struct command_disk disk = {0};
	char *names[] = {vm.name, spec.name, files.vm, volume.name, disk.vm, disk.volume};
	const struct body bodies[] = {{&command_vm_put_type, &vm},
				      {&command_spec_type, &spec},
				      {&command_vm_files_type, &files},
				      {&command_volume_create_type, &volume},
				      {&command_disk_type, &disk}};

	for (size_t k = 0; k < ARRAY_LEN(names); k++)
		(void)snprintf(names[k], NAME_BYTES_MAX, "vm%u", i);
	(void)snprintf(vm.uuid, sizeof vm.uuid, "%036u", i);
	(void)snprintf(volume.id, sizeof volume.id, "%032u", i);
	assert_int_equal(apply_all(&f, bodies, is_new ? 5 : 3), 0);
	node_step(node);
}

static uint64_t cost_of_a_life(void)
{
	instructions = 0;
	define(0, true);
	APPLY(move, .vm = "vm0", .to = 1, .gen = node_find_vm(node, "vm0")->gen);
	node_step(node);
	APPLY(move, .vm = "vm0", .gen = node_find_vm(node, "vm0")->gen);
	APPLY(vm_delete, .name = "vm0");
	node_step(node);
	APPLY(volume_delete, .name = "vm0");
	APPLY(volume_erased, .id = "00000000000000000000000000000000", .node = 1);
	node_step(node);
	return instructions;
}

static uint64_t cost_of_an_edit_with_projects(void)
{
	uint64_t cost;

	APPLY(resource_put, .key = {PROJECT_KIND, "p"}, .project = PROJECT_DEFAULT, .spec = QUOTA);
	define(1, false);
	instructions = 0;
	define(1, false);
	cost = instructions;
	APPLY(resource_delete, .key = {PROJECT_KIND, "p"});
	return cost;
}

static void other_vms_add_no_cost(void **)
{
	uint64_t life, edit;

	open_node();
	for (unsigned i = 1; i < 10; i++)
		define(i, true);
	life = cost_of_a_life();
	edit = cost_of_an_edit_with_projects();
	for (unsigned i = 10; i < 1000; i++)
		define(i, true);
	/* One scan of a table would add several instructions for each VM. */
	assert_in_range(cost_of_a_life(), 100, life + 500);
	assert_in_range(cost_of_an_edit_with_projects(), 100, edit + 500);
}

static void a_vm_stamp_follows_the_vm_and_its_disks(void **)
{
	uint64_t stamp;

	open_node();
	define(1, true);
	define(2, true);
	stamp = store_vm_stamp(f.s, "vm1");
	define(2, false);
	assert_int_equal(store_vm_stamp(f.s, "vm1"), stamp);
	APPLY(vm_want, .name = "vm1");
	assert_true(store_vm_stamp(f.s, "vm1") > stamp);
	stamp = store_vm_stamp(f.s, "vm1");
	APPLY(volume_set, .name = "vm1", .replicas = 2);
	assert_true(store_vm_stamp(f.s, "vm1") > stamp);
}

static void a_refused_entry_leaves_no_cached_node(void **)
{
	const struct body bodies[] = {
		BODY(node_add, .node = 2, .name = "n2", .address = "a2", .role = "node", .token = "t"),
		BODY(node_fence, .name = "n2"), BODY(vm_delete, .name = "missing")};
	struct store_node row;

	open_node();
	APPLY(token_add, .id = "t", .role = "node", .expires = 2ULL * WALL);
	assert_int_equal(apply_all(&f, bodies, 3), PROTO_E_NOT_FOUND);
	assert_false(store_node(f.s, 2, &row));
	assert_int_equal(apply_all(&f, bodies, 2), 0);
	assert_true(store_node(f.s, 2, &row));
}

/* ---- results ---- */

static unsigned draw(unsigned n)
{
	static uint64_t seed = 1;

	seed = seed * 6364136223846793005ULL + 1442695040888963407ULL;
	return (unsigned)(seed >> 33) % n;
}

static int apply_at_random(void)
{
	char a = (char)('a' + draw(4)), b = (char)('a' + draw(4)), p = (char)('p' + draw(2));
	struct command_volume_create volume = {.name = {b}, .size = 1, .replicas = 1, .nodes = {1}};
	struct command_vm_put vm = {.name = {a}, .vcpus = 1 + draw(3)};
	struct command_volume_erased erased = {.node = 1};
	const struct body all[] = {
		{&command_vm_put_type, &vm},
		{&command_volume_create_type, &volume},
		{&command_volume_erased_type, &erased},
		BODY(vm_delete, .name = {a}),
		BODY(vm_files, .vm = {a}, .user_data = {(const uint8_t *)"text", draw(5)}),
		BODY(volume_delete, .name = {b}),
		BODY(volume_grow, .name = {b}, .size = 2 + draw(2)),
		BODY(disk, .vm = {a}, .volume = {b}, .disk = draw(3)),
		BODY(spec, .kind = "vm", .name = {a}, .spec = IN_NETWORK_A),
		BODY(spec, .kind = "vm", .name = {a}),
		BODY(project_enter, .project = {p}),
		BODY(project_move, .key = {"vm", {a}}, .project = {p}),
		BODY(project_move, .key = {"volume", {b}}, .project = {p}),
		BODY(resource_put, .key = {"network", "a"}, .project = {p}),
		BODY(resource_put, .key = {"network", "a"}, .project = PROJECT_DEFAULT),
		BODY(resource_put, .key = {PROJECT_KIND, {p}}, .project = PROJECT_DEFAULT, .spec = QUOTA),
		BODY(resource_put, .key = {PROJECT_KIND, {p}}, .project = PROJECT_DEFAULT, .refs = SHARES_NETWORK_A),
		BODY(resource_delete, .key = {"network", "a"}),
		BODY(resource_delete, .key = {PROJECT_KIND, {p}}),
	};
	const struct body chosen[] = {all[draw(ARRAY_LEN(all))], all[draw(ARRAY_LEN(all))]};

	memset(vm.uuid, a, 36);
	memset(volume.id, b, 32);
	memset(erased.id, b, 32);
	return apply_both(chosen, 1 + draw(2));
}

static void compare_lists(void)
{
	struct store_volume volumes[4];
	struct store_vm vms[4];

	node_step(node);
	assert_int_equal(node->n_vms, store_vms(plain.s, vms, ARRAY_LEN(vms)));
	for (size_t i = 0; i < node->n_vms; i++) {
		assert_string_equal(node->vms[i].spec.name, vms[i].spec.name);
		assert_int_equal(node->vms[i].spec.vcpus, vms[i].spec.vcpus);
		assert_int_equal(node->vms[i].gen, vms[i].gen);
	}
	assert_int_equal(node->n_volumes, store_volumes(plain.s, volumes, ARRAY_LEN(volumes)));
	for (size_t i = 0; i < node->n_volumes; i++) {
		assert_string_equal(node->volumes[i].id, volumes[i].id);
		assert_int_equal(node->volumes[i].version, volumes[i].version);
	}
}

static void shortcuts_change_no_result(void **)
{
	unsigned denied = 0, over_quota = 0;

	assert_int_equal(store_open(":memory:", &plain.s, NULL), 0);
	assert_int_equal(store_open(":memory:", &plain.copy, NULL), 0);
	open_node();
	for (unsigned i = 0; i < 10000; i++) {
		int code = apply_at_random();

		denied += code == PROTO_E_DENIED;
		over_quota += code == PROTO_E_TOO_MANY;
		if (plain.s->totals.knows_seeds)
			assert_int_equal(f.s->totals.seed_bytes, plain.s->totals.seed_bytes);
		if (draw(4) == 0)
			compare_lists();
	}
	assert_int_equal(store_hash(f.s), store_hash(plain.s));
	assert_int_equal(store_hash(f.s), store_hash(plain.copy));
	plain.copy = store_close(plain.copy);
	assert_true(denied > 10 && over_quota > 10);
}

/* Each entry comes twice, as after a retry. */
static void a_stream_of_changes_shares_commits(void **)
{
	unsigned commits = 0, first_delayed = 0;
	usec_t now = 0;

	assert_int_equal(store_open(":memory:", &plain.s, NULL), 0);
	open_node();
	APPLY(vm_put, .name = "a", .vcpus = 1, .uuid = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa");
	for (unsigned i = 0; i < 1000; i++, now += USEC_PER_MS) {
		struct store_verdict verdict;
		struct buf entry = {0};

		command_begin(&(struct command_head){.session = 7, .num = 1 + i / 2, .wall = WALL + i, .bodies = 1},
			      &entry);
		message_encode(&command_vm_want_type, &(struct command_vm_want){.name = "a"}, &entry);
		assert_int_equal(store_apply(f.s, ++f.index, entry.data, entry.len, &(struct store_result){0}), 0);
		verdict = store_last_verdict(f.s);
		assert_int_equal(verdict.took_effect, i % 2 == 0);
		store_replay(plain.s, &verdict, entry.data, entry.len);
		store_commit_paced(f.s, now);
		commits += f.s->uncommitted == 0;
		first_delayed += commits == i + 1;
		buf_free(&entry);
	}
	assert_true(first_delayed >= 50 && commits <= 61);
	store_commit_paced(f.s, now + 100 * USEC_PER_MS);
	assert_int_equal(f.s->uncommitted, 0);
	assert_int_equal(store_hash(f.s), store_hash(plain.s));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(other_vms_add_no_cost, tear_down),
		cmocka_unit_test_teardown(a_vm_stamp_follows_the_vm_and_its_disks, tear_down),
		cmocka_unit_test_teardown(a_refused_entry_leaves_no_cached_node, tear_down),
		cmocka_unit_test_teardown(a_stream_of_changes_shares_commits, tear_down),
		cmocka_unit_test_teardown(shortcuts_change_no_result, tear_down)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
