/* SPDX-License-Identifier: Apache-2.0
 * What a node tells its engine and the cluster of a replica that was given up or copied. Engine, leader and the node's
 * decisions are the test's; the state is a real one. */
#include "tests/unit/engine/volumes_fixture.h"

static usec_t virtual_time = 1000 * USEC_PER_SEC;

usec_t __wrap_clock_boottime(void);
usec_t __wrap_clock_boottime(void)
{
	return virtual_time;
}

static void tick(void)
{
	virtual_time += 10 * USEC_PER_MS;
	volumes_step(volumes);
}

static void give_up(void)
{
	struct command_volume_delete c = {.name = "disk"};

	assert_int_equal(apply(&f, &command_volume_delete_type, &c), 0);
}

static void it_says_that_they_are_gone(void)
{
	const struct engine_drop m = {.id = ID};

	engine.dropped(engine.ctx, &m);
}

/* The state of a node that was away may be from before the replica was wanted anew: L6 holds for files as for starts.
 */
static void files_are_erased_only_by_a_state_that_is_not_old(void **)
{
	knows = false;
	give_up();
	for (unsigned i = 0; i < 5; i++)
		volumes_step(volumes);
	assert_int_equal(n_drops, 0);
	knows = true; /* nothing else changed */
	volumes_step(volumes);
	assert_int_equal(n_drops, 1);
	volumes_step(volumes);
	assert_int_equal(n_drops, 1);
}

static void erased_files_get_no_newer_row(void **)
{
	const struct command_volume_erased other = {.id = ID, .node = 2};

	give_up();
	volumes_step(volumes);
	it_says_that_they_are_gone();
	assert_int_equal(apply(&f, &command_volume_erased_type, &other), 0);
	volumes_step(volumes);
	assert_int_equal(n_drops, 1);
	answer(true);
}

/* That nobody led at that moment must not keep the row for ever. */
static void erased_is_said_again(void **)
{
	usec_t end = clock_boottime() + 20 * USEC_PER_SEC;

	give_up();
	volumes_step(volumes);
	assert_int_equal(n_drops, 1);
	it_says_that_they_are_gone();
	assert_string_equal(submitted, "volume.erased");
	it_says_that_they_are_gone(); /* while the first one is under way */
	assert_int_equal(n_submits, 1);
	answer(false);
	while (n_drops < 2 && clock_boottime() < end)
		tick();
	assert_int_equal(n_drops, 2);
	it_says_that_they_are_gone();
	assert_int_equal(n_submits, 2);
	answer(true);
}

/* Once the row is gone the engine is told nothing more. */
static void and_then_no_more(void **)
{
	struct command_volume_erased c = {.id = ID, .node = 1};
	usec_t end;

	give_up();
	volumes_step(volumes);
	it_says_that_they_are_gone();
	assert_int_equal(apply(&f, &command_volume_erased_type, &c), 0);
	answer(true);
	end = clock_boottime() + 1500 * USEC_PER_MS;
	while (clock_boottime() < end)
		tick();
	assert_int_equal(n_drops, 1);
}

/* ---- the last copy ---- */

static void report(uint32_t node, uint64_t incarnation)
{
	struct command_volume_report c = {.id = ID, .node = node, .incarnation = incarnation};

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
}

/* Node 2 leads, is in sync, and this one is given up. */
static void give_up_this_one(void)
{
	const struct command_volume_change add = {
		.id = ID, .from = 1, .kind = 1, .epoch = 1, .node = 2, .incarnation = 22};
	const struct command_volume_takeover lead = {.id = ID, .epoch = 2, .node = 2};
	const struct command_volume_member leave = {.id = ID, .node = 1};

	report(1, 11);
	report(2, 22);
	assert_int_equal(apply(&f, &command_volume_change_type, &add), 0);
	assert_int_equal(apply(&f, &command_volume_takeover_type, &lead), 0);
	assert_int_equal(apply(&f, &command_volume_member_type, &leave), 0);
}

static void turn_for(usec_t time)
{
	usec_t end = clock_boottime() + time;

	while (clock_boottime() < end)
		tick();
}

/* The other one dies as this one is given up: its files are all that is left (P3). */
static void the_last_copy_is_not_erased(void **)
{
	usec_t end = clock_boottime() + 20 * USEC_PER_SEC, began;

	volumes_step(volumes);
	give_up_this_one();
	turn_for(200 * USEC_PER_MS);
	assert_int_equal(n_drops, 0); /* not seen yet that it is dead */
	assert_int_equal(row_told.epoch, 3);
	is_linked = false;
	turn_for(4 * USEC_PER_SEC);
	assert_int_equal(n_drops, 0);
	is_linked = true;
	began = clock_boottime();
	while (n_drops == 0 && clock_boottime() < end)
		tick();
	assert_int_equal(n_drops, 1);
	assert_true(clock_boottime() - began >= 2 * USEC_PER_SEC);
}

/* The engine that leads does not know of it, and its own is not reported any more. */
static void what_is_kept_is_left_alone(void **)
{
	struct engine_opened opened = {.id = ID, .incarnation = 12};

	report(1, 11);
	report(2, 22);
	volumes_step(volumes);
	assert_int_equal(n_members_told, 2);
	report(2, NODE_KEPT);
	volumes_step(volumes);
	assert_int_equal(n_members_told, 1);
	engine.opened(engine.ctx, &opened);
	assert_int_equal(n_submits, 1);
	answer(true);
	close_volumes();
	open_as(2); /* as the other one sees it */
	volumes_step(volumes);
	assert_int_equal(n_members_told, 2);
	opened.incarnation = 23;
	engine.opened(engine.ctx, &opened);
	assert_int_equal(n_submits, 1);
}

/* ---- V35 ---- */

static void seal(uint64_t was, enum engine_seal state)
{
	const struct command_volume_seal c = {
		.id = ID, .node = 1, .was = was, .seal = 7, .state = state, .copy_epoch = 1};

	assert_int_equal(apply(&f, &command_volume_seal_type, &c), 0);
	volumes_step(volumes);
}

static void a_vm_waits_for_the_seal(void **)
{
	const struct engine_status status = {.id = ID, .incarnation = 11, .seal = 7, .seal_state = ENGINE_SEAL_WHOLE};

	engine.status(engine.ctx, &status);
	answer(false);
	assert_false(volumes_seals_are_stored(volumes, NULL));
	engine.status(engine.ctx, &status);
	assert_string_equal(submitted, "volume.seal");
	seal(0, ENGINE_SEAL_WHOLE);
	answer(true);
	assert_true(volumes_seals_are_stored(volumes, NULL));
	engine.status(engine.ctx, &status);
	assert_int_equal(n_submits, 2);
}

/* A node that has gone back reads the whole log again, and with it what was accepted long ago. */
static void an_old_state_accepts_no_copy(void **)
{
	report(1, 11);
	knows = false;
	seal(0, ENGINE_SEAL_WHOLE);
	seal(7, ENGINE_SEAL_COPIED);
	assert_int_equal(row_told.seal_state, ENGINE_SEAL_WHOLE);
	knows = true;
	volumes_step(volumes);
	assert_int_equal(row_told.seal_state, ENGINE_SEAL_ACCEPTED);
}

static unsigned rows_sent_after_restart(node_id_t self, bool is_current)
{
	close_volumes();
	knows = is_current;
	n_rows_told = 0;
	open_as(self);
	return n_rows_told;
}

/* A replay passes through the rows of a new replica. With those, the engine would blank files that are in sync. */
static void a_replayed_row_cannot_replace_files(void **)
{
	assert_int_equal(rows_sent_after_restart(1, false), 0);
	assert_int_equal(rows_sent_after_restart(2, false), 0);
	report(1, 11);
	report(2, 22);
	assert_int_equal(rows_sent_after_restart(1, false), 1);
	history = 7; /* after a rollback, any old row could lead to the original of a replica that has moved */
	assert_int_equal(rows_sent_after_restart(1, false), 0);
	assert_int_equal(rows_sent_after_restart(1, true), 1);
	history = 0;
	assert_int_equal(rows_sent_after_restart(2, true), 1);
	assert_int_equal(rows_sent_after_restart(2, false), 0);
	knows = true;
	volumes_step(volumes);
	assert_int_equal(n_rows_told, 1);
}

/* V58. A later engine finds the epochs that the first one has raised. */
static void only_the_first_opening_is_compared_with_the_state_at_the_start(void **)
{
	const struct command_volume_change bump = {.id = ID, .from = 1, .kind = 2, .epoch = 1};
	struct engine_status status = {.id = ID};

	assert_int_equal(apply(&f, &command_volume_change_type, &bump), 0);
	for (; status.incarnation < 2; status.incarnation++) {
		engine.status(engine.ctx, &status);
		engine.connected(engine.ctx);
		volumes_step(volumes);
		assert_int_equal(row_told.epoch, 2);
		assert_int_equal(row_told.forgotten_from, status.incarnation ? 0 : 2);
	}
}

#define ENCRYPTED_ID "ff0102030405060708090a0b0c0d0e0f"

static int create_encrypted(void)
{
	const struct command_volume_create create = {
		.id = ENCRYPTED_ID, .name = "secret", .size = 1 << 20, .replicas = 1, .nodes = {1}};
	const struct command_volume_encrypt encrypt = {.id = ENCRYPTED_ID};

	return apply_all(
		&f, (struct body[]){{&command_volume_create_type, &create}, {&command_volume_encrypt_type, &encrypt}},
		2);
}

static void only_a_new_volume_becomes_encrypted(void **)
{
	const struct command_volume_set set = {.name = "disk", .replicas = 3};
	struct store_volume v;

	assert_int_equal(create_encrypted(), 0);
	assert_true(store_volume(f.s, "secret", &v) && v.encrypted);
	assert_int_equal(apply(&f, &command_volume_set_type, &set), 0);
	assert_int_equal(apply(&f, &command_volume_encrypt_type, &(struct command_volume_encrypt){ID}),
			 PROTO_E_CONFLICT);
	assert_true(store_volume(f.s, "disk", &v) && !v.encrypted);
}

/* The expected key is from the HKDF of python3-cryptography. If it changed, existing volumes would be unreadable. */
static void an_encrypted_row_is_sent_only_with_its_key(void **)
{
	static const char expected[] = "\xf3\xb4\x44\x13\xf0\x22\x9f\x93\xfd\x69\xdd\x13\x21\xd7\xe5\xfc"
				       "\x34\x74\x3c\x47\xd4\xe4\x5e\xff\x5a\x07\xdc\xbc\x78\x42\x71\x76"
				       "\x04\xf3\x2d\x59\xd4\x6b\xac\x76\x23\xa9\xf8\x7b\x2f\x1b\x0d\xfd"
				       "\x85\xc9\x25\x69\x85\x5d\x26\x65\x15\x9c\xd5\xcf\xae\x79\x45\xe1";
	const struct command_resource_put data_key = {
		.key = {STORE_DATA_KEY_KIND, STORE_ENCRYPTION_NAME},
		.project = "default",
		.secret = {(const uint8_t *)"0123456789abcdef0123456789abcdef", STORE_DATA_KEY_BYTES}};

	assert_int_equal(create_encrypted(), 0);
	volumes_step(volumes);
	assert_string_equal(row_told.id, ID);
	assert_true(!row_told.encrypted && row_told.key.n == 0);
	assert_int_equal(apply(&f, &command_resource_put_type, &data_key), 0);
	volumes_step(volumes);
	assert_true(row_told.encrypted);
	assert_memory_equal(key_told, expected, ENGINE_KEY_BYTES);
}

#define MANY 200
static struct {
	reply_fn done;
	void *ctx;
} requests[MANY];

static void submit_many(const struct caller *, const char *, const struct buf *, reply_fn cb, void *cb_ctx)
{
	assert_true(n_submits < MANY);
	requests[n_submits].done = cb;
	requests[n_submits++].ctx = cb_ctx;
}

static void many_reports_are_sent_a_few_at_a_time(void **)
{
	const struct volumes_config config = {
		.dir = ".", .self = 1, .memfd = -1, .store = f.s, .caller.send = submit_many};

	close_volumes();
	assert_int_equal(volumes_open(&config, &volumes, NULL), 0);
	for (unsigned i = 0; i < MANY; i++) {
		struct command_volume_create c = {.size = 1 << 20, .replicas = 1, .nodes = {1}};
		struct engine_opened m = {.incarnation = 2};

		(void)snprintf(c.name, sizeof c.name, "v%u", i);
		(void)snprintf(c.id, sizeof c.id, "%032u", i);
		memcpy(m.id, c.id, sizeof m.id);
		assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
		volumes_step(volumes);
		engine.opened(engine.ctx, &m);
	}
	for (unsigned i = 0; i < MANY; i++) {
		assert_in_range(n_submits - i, 1, 32);
		done = requests[i].done;
		done_ctx = requests[i].ctx;
		answer(true);
		volumes_step(volumes);
	}
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(files_are_erased_only_by_a_state_that_is_not_old),
		T(erased_files_get_no_newer_row),
		T(erased_is_said_again),
		T(many_reports_are_sent_a_few_at_a_time),
		T(and_then_no_more),
		T(the_last_copy_is_not_erased),
		T(what_is_kept_is_left_alone),
		T(a_vm_waits_for_the_seal),
		T(an_old_state_accepts_no_copy),
		T(a_replayed_row_cannot_replace_files),
		T(only_the_first_opening_is_compared_with_the_state_at_the_start),
		T(only_a_new_volume_becomes_encrypted),
		T(an_encrypted_row_is_sent_only_with_its_key),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
