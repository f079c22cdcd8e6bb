/* SPDX-License-Identifier: Apache-2.0
 * The record of interruptions against a model that counts by day. KEDGE_TEST_SEED chooses the commands. */
#include "store/internal.h"
#include "store/history/interruptions.h"
#include "store/vms/rename.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define SEC   ((usec_t)USEC_PER_SEC)
#define DAY   (86400 * SEC)
#define FIRST (20819 * DAY) /* 2027-01-01; the run includes a leap day */
#define DAYS  520
#define VMS   3

#define APPLY(kind, ...) apply(&command_##kind##_type, &(struct command_##kind){__VA_ARGS__}, NULL)
/* The first field of these commands is the VM's name. */
#define ON(m, kind, ...) apply(&command_##kind##_type, &(struct command_##kind){__VA_ARGS__}, m)
#define OBSERVE(m, ...)  assert_int_equal(ON(m, vm_observed, .gen = row(m)->gen, __VA_ARGS__), 0)

static struct model {
	char name[NAME_BYTES_MAX], uuid[UUID_BYTES];
	uint64_t counted; /* the ID of its last record that is in @days */
	usec_t ended;     /* of that record; 0 after the clock has gone back */
	struct day {
		usec_t stopped, planned, unplanned;
		uint64_t interruptions;
	} days[DAYS + 90];
} models[VMS];
static struct store *s;
static usec_t now;
static unsigned seed, names;

static uint32_t draw(uint32_t n)
{
	return (uint32_t)rand_r(&seed) % n;
}

static int apply(const struct message_type *type, void *body, const struct model *m)
{
	struct store_result r;
	struct buf entry = {0};

	if (m)
		text_fit(body, NAME_BYTES_MAX, m->name);
	command_begin(&(struct command_head){.wall = now, .actor = "test", .bodies = 1}, &entry);
	message_encode(type, body, &entry);
	assert_int_equal(store_apply(s, s->applied + 1, entry.data, entry.len, &r), 0);
	buf_free(&entry);
	return r.code;
}

static uint64_t number(const char *query)
{
	sqlite3_stmt *st = sql_query(&s->q, query, "");
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

static const struct store_vm *row(const struct model *m)
{
	static struct store_vm vm;

	if (!store_vm(s, m->name, &vm))
		memset(&vm, 0, sizeof vm);
	return &vm;
}

static struct guest_record guest_of(const struct model *m)
{
	struct guest_record guest;

	assert_true(store_guest(s, m->uuid, &guest));
	return guest;
}

static int define(const struct model *m)
{
	struct command_vm_put put = {.run = true};

	text_fit(put.uuid, sizeof put.uuid, m->uuid);
	return apply(&command_vm_put_type, &put, m);
}

static int move(const struct model *m, uint32_t to, bool confirmed)
{
	return ON(m, move, .gen = row(m)->gen, .to = to, .confirmed = confirmed);
}

static int rename_vm(struct model *m)
{
	struct command_vm_rename c = {0};
	int code;

	CHECK(m != NULL);
	(void)snprintf(c.to, sizeof c.to, "vm%u", ++names);
	code = apply(&command_vm_rename_type, &c, m);
	if (code == 0)
		memcpy(m->name, c.to, sizeof m->name);
	return code;
}

static void boot(const struct model *m)
{
	assert_int_equal(move(m, 1 + draw(2), true), 0);
	OBSERVE(m, .type = OBSERVED_BOOT, .at = now);
	OBSERVE(m, .type = OBSERVED_UP, .at = now, .end = END_CHECK);
}

/* It keeps the name that @m has, if any. */
static void create(struct model *m)
{
	(void)snprintf(m->uuid, sizeof m->uuid, "%08x-0000-4000-8000-000000000000", ++names);
	if (!m->name[0])
		(void)snprintf(m->name, sizeof m->name, "vm%u", names);
	assert_int_equal(define(m), 0);
	boot(m);
}

static void delete_vm(const struct model *m)
{
	assert_int_equal(ON(m, vm_delete, .name = ""), 0);
	assert_int_equal(move(m, 0, true), 0);
}

static void open_at(uint32_t level)
{
	const char *given = getenv("KEDGE_TEST_SEED");

	seed = given ? (unsigned)strtoul(given, NULL, 10) : 1;
	now = FIRST + 10 * DAY;
	memset(models, 0, sizeof models);
	assert_int_equal(store_open(":memory:", &s, NULL), 0);
	assert_int_equal(APPLY(node_add, .node = 1, .role = "node", .name = "n1", .address = "127.0.0.1:1"), 0);
	assert_int_equal(APPLY(node_add, .node = 2, .role = "node", .name = "n2", .address = "127.0.0.2:1"), 0);
	while (store_level(s) < level)
		assert_int_equal(APPLY(level, .level = store_level(s) + 1), 0);
	for (size_t i = 0; i < VMS; i++)
		create(&models[i]);
}

static int tear_down(void **)
{
	store_commit(s);
	s = store_close(s);
	return 0;
}

/* ---- the model ---- */

static void account(struct model *m, uint32_t cause, usec_t from, usec_t to)
{
	assert_in_range(from, FIRST, to);
	m->days[(from - FIRST) / DAY].interruptions += !cause_is_planned(cause);
	while (from < to) {
		struct day *d = &m->days[(from - FIRST) / DAY];
		usec_t part = to - from < DAY - from % DAY ? to - from : DAY - from % DAY;

		*(cause == CAUSE_STOP ? &d->stopped : cause_is_planned(cause) ? &d->planned : &d->unplanned) += part;
		from += part;
	}
}

static void compare_month(const struct model *m, uint32_t month)
{
	struct guest_record guest = guest_of(m);
	struct downtime d = store_downtime(s, &guest, month, now);
	usec_t first = month_start(month), end = month_start(month + 1), expected;
	struct day sum = {0};

	for (usec_t at = first; at < end; at += DAY) {
		const struct day *day = &m->days[(at - FIRST) / DAY];

		sum = (struct day){sum.stopped + day->stopped, sum.planned + day->planned,
				   sum.unplanned + day->unplanned, sum.interruptions + day->interruptions};
		assert_int_equal(d.day_ms[(at - first) / DAY], day->unplanned / USEC_PER_MS);
	}
	assert_int_equal(d.stopped, sum.stopped);
	assert_int_equal(d.planned, sum.planned);
	assert_int_equal(d.unplanned, sum.unplanned);
	assert_int_equal(d.interruptions, sum.interruptions);
	expected = time_between(sum.stopped + sum.planned, (now < end ? now : end) - first);
	assert_int_equal(d.expected, expected > sum.unplanned ? expected : sum.unplanned);
}

static void compare_totals(void)
{
	uint32_t rows = DOWNTIME_MONTHS + (store_level(s) > FEATURE_INTERRUPTIONS); /* one sums the dropped months */

	for (size_t i = 0; i < VMS; i++)
		for (uint32_t ago = 0; ago < DOWNTIME_MONTHS; ago++)
			compare_month(&models[i], month_of(now) - ago);
	assert_in_range(number("SELECT count(*) FROM downtime"), 1, VMS * rows);
}

/* ---- outages whose truth is known ---- */

static usec_t pass(void)
{
	return now += (1 + draw(draw(8) ? 60 : 86400)) * SEC;
}

static void fail_over(struct model *m)
{
	usec_t began = now;

	for (uint32_t leaders = 1 + draw(2); leaders > 0; leaders--) {
		pass();
		OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_NODE_LOST, .at = began, .uncertainty = SEC);
	}
	assert_int_equal(move(m, 1, false), 0);
	account(m, CAUSE_NODE_LOST, began, pass());
	OBSERVE(m, .type = OBSERVED_UP, .at = now, .end = END_NETWORK);
}

static void freeze(struct model *m)
{
	usec_t contact = now, began = pass(), ended = pass();

	pass();
	if (draw(2))
		OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_NODE_LOST, .at = contact, .uncertainty = SEC);
	OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_FROZEN, .at = began);
	OBSERVE(m, .type = OBSERVED_UP, .at = ended, .end = END_RUNNING);
	account(m, CAUSE_FROZEN, began, ended);
}

static void presume_wrongly(struct model *m)
{
	OBSERVE(m, .type = OBSERVED_DOWN, .cause = draw(2) ? CAUSE_NODE_LOST : CAUSE_SITE_POWER, .at = now);
	pass();
	OBSERVE(m, .type = OBSERVED_STILL_UP, .end = END_RUNNING);
}

static void restart(struct model *m)
{
	usec_t began = now;

	assert_int_equal(ON(m, vm_restart, .hard = false), 0);
	account(m, CAUSE_RESTART, began, pass());
	boot(m);
}

/* The leader learns of the failure only after the request. */
static void restart_what_is_dead(struct model *m)
{
	usec_t began = now;

	pass();
	assert_int_equal(ON(m, vm_restart, .hard = false), 0);
	account(m, CAUSE_SITE_POWER, began, pass());
	OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_SITE_POWER, .at = began);
	boot(m);
}

static void stop_what_is_dead(struct model *m)
{
	usec_t began = now, stopped = pass();

	assert_int_equal(ON(m, vm_want, .run = false), 0);
	account(m, CAUSE_NODE_LOST, began, stopped);
	account(m, CAUSE_STOP, stopped, pass());
	for (uint32_t leaders = 1 + draw(2); leaders > 0; leaders--)
		OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_NODE_LOST, .at = began);
	assert_int_equal(ON(m, vm_want, .run = true), 0);
	boot(m);
}

static void restart_and_stop_what_was_frozen(struct model *m)
{
	usec_t began = now, requested = pass();

	assert_int_equal(ON(m, vm_restart, .hard = false), 0);
	pass();
	assert_int_equal(ON(m, vm_want, .run = false), 0);
	OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_FROZEN, .at = began);
	account(m, CAUSE_FROZEN, began, requested);
	account(m, CAUSE_STOP, requested, pass());
	assert_int_equal(ON(m, vm_want, .run = true), 0);
	boot(m);
}

/* The request overtakes the report that the guest is up. */
static void restart_after_crash(struct model *m)
{
	usec_t began = now, up;

	OBSERVE(m, .type = OBSERVED_DOWN, .cause = CAUSE_EXIT, .at = now);
	assert_int_equal(move(m, 1, true), 0);
	up = pass();
	account(m, CAUSE_EXIT, began, up);
	assert_int_equal(ON(m, vm_restart, .hard = false), 0);
	OBSERVE(m, .type = OBSERVED_UP, .at = up, .end = END_CHECK);
	account(m, CAUSE_RESTART, up, pass());
	boot(m);
}

static void stop_and_rename(struct model *m)
{
	usec_t began = now;

	assert_int_equal(ON(m, vm_want, .run = false), 0);
	assert_int_equal(move(m, 0, true), 0);
	assert_int_equal(rename_vm(m), 0);
	account(m, CAUSE_STOP, began, pass());
	assert_int_equal(ON(m, vm_want, .run = true), 0);
	boot(m);
}

static void delete_and_undelete(struct model *m)
{
	usec_t began = now;

	delete_vm(m);
	assert_int_equal(guest_of(m).deleted, now);
	account(m, CAUSE_STOP, began, pass());
	assert_int_equal(define(m), 0);
	boot(m);
}

static void totals_are_the_true_outages(void **)
{
	static void (*const outages[])(struct model *) = {fail_over,
							  freeze,
							  presume_wrongly,
							  restart,
							  restart_what_is_dead,
							  stop_what_is_dead,
							  restart_and_stop_what_was_frozen,
							  restart_after_crash,
							  stop_and_rename,
							  delete_and_undelete};

	open_at(FEATURE_MERGED_STOPS);
	while (now < FIRST + DAYS * DAY) {
		struct model *m = &models[draw(VMS)];

		now += (1 + draw(60000)) * SEC;
		outages[draw(ARRAY_LEN(outages))](m);
		assert_string_equal(guest_of(m).vm, m->name);
		assert_int_equal(guest_of(m).open + guest_of(m).deleted, 0);
	}
	compare_totals();
}

/* Long enough for the oldest months to be dropped. */
static void marks_move_time_and_lose_none(void **)
{
	usec_t down = 0, marked = 0;
	struct guest_record guest;
	struct downtime total;

	open_at(FEATURE_MAINTENANCE);
	while (now < FIRST + DAYS * DAY) {
		usec_t began = now += (1 + draw(200000)) * SEC;
		struct command_interruption_note note = {.text = "updates"};

		OBSERVE(models, .type = OBSERVED_DOWN, .cause = CAUSE_RESET, .at = now);
		note.id = guest_of(models).open;
		assert_int_equal(APPLY(interruption_note, .id = note.id, .is_planned = draw(2), .window = "nightly"),
				 0);
		pass();
		OBSERVE(models, .type = OBSERVED_UP, .at = now, .end = END_CHECK);
		for (uint32_t left = 1 + draw(3); left > 0; left--) {
			note.is_planned = draw(2);
			assert_int_equal(apply(&command_interruption_note_type, &note, NULL), 0);
		}
		assert_int_equal(APPLY(interruption_note, .id = note.id, .is_planned = draw(2), .window = "late"), 0);
		account(models, note.is_planned ? CAUSE_RESTART : CAUSE_RESET, began, now);
		*(note.is_planned ? &marked : &down) += now - began;
	}
	compare_totals();
	guest = guest_of(models);
	total = store_downtime_total(s, &guest, now);
	assert_int_equal(total.unplanned, down);
	assert_int_equal(total.expected, now - guest.since - marked);
	assert_in_range(number("SELECT count(*) FROM interruption_notes"), 1, INTERRUPTIONS_PER_VM_MAX + 1);
}

/* ---- commands in any order ---- */

static usec_t any_time(void)
{
	return draw(20) == 0 ? (draw(2) ? 0 : UINT64_MAX) : now + 10 * SEC - draw(draw(4) ? 60 : 90000) * SEC;
}

static void observe_anything(const struct model *m)
{
	struct command_vm_observed c = {.gen = row(m)->gen - (draw(20) == 0)};

	c.type = draw(2) ? OBSERVED_DOWN : draw(OBSERVED_STILL_UP + 2);
	c.at = any_time();
	c.cause = draw(CAUSE_SITE_POWER + 3);
	c.end = draw(END_SUPERSEDED + 2);
	c.uncertainty = now - any_time();
	c.start_time = now - any_time();
	if (c.uncertainty % SEC) /* the model counts whole seconds */
		c.uncertainty = UINT64_MAX;
	assert_int_equal(apply(&command_vm_observed_type, &c, m), 0);
}

static void step_clock(void)
{
	usec_t to = now + draw(7200) * SEC - 3600 * SEC;

	if (to < now && draw(2))
		assert_int_equal(APPLY(clock, .wall = to), 0);
	else
		assert_int_equal(APPLY(clock_step, .from = now, .to = to), 0);
	for (size_t i = 0; i < VMS && to < now; i++)
		models[i].ended = 0; /* the same times occur again */
	now = to;
}

static void do_anything(struct model *m)
{
	uint32_t choice = draw(50);

	if (choice < 6)
		(void)move(m, choice / 2, choice % 2);
	else if (choice < 10)
		(void)ON(m, vm_want, .run = choice > 6);
	else if (choice < 12)
		(void)define(m);
	else if (choice == 12)
		(void)ON(m, vm_restart, .hard = false);
	else if (choice == 13)
		(void)ON(m, vm_end, .gen = row(m)->gen);
	else if (choice == 14 && draw(3) == 0)
		(void)ON(m, vm_delete, .name = "");
	else if (choice == 15)
		(void)rename_vm(m);
	else if (choice == 16)
		step_clock();
	else
		observe_anything(m);
}

static void count_record(struct model *m, const struct interruption *i)
{
	const usec_t steps[] = {i->began, i->placed, i->starting, i->booted, i->ended};

	for (size_t k = 0; k < ARRAY_LEN(steps); k++) {
		if (steps[k] == 0)
			continue;
		assert_in_range(steps[k], m->ended, now);
		m->ended = steps[k];
	}
	assert_in_range(i->uncertainty, 0, i->ended - i->began);
	assert_non_null(cause_code(i->cause));
	account(m, i->cause, i->began, i->ended);
	m->counted = i->id;
}

/* Only the last record may be open. */
static void count_new_records(struct model *m)
{
	uint64_t last = number("SELECT ifnull(max(id), 0) FROM interruptions"), open = 0;
	struct interruption i;

	for (uint64_t id = m->counted + 1; id <= last; id++) {
		if (!store_interruption(s, id, &i) || strcmp(i.uuid, m->uuid) != 0)
			continue;
		assert_int_equal(open, 0);
		if (i.end == END_OPEN)
			open = id;
		else
			count_record(m, &i);
	}
	assert_int_equal(guest_of(m).open, open);
}

static void records_never_overlap_and_add_up(void **state)
{
	open_at(*state ? *(uint32_t *)*state : FEATURE_MERGED_STOPS);
	while (pass() < FIRST + DAYS * DAY) {
		struct model *m = &models[draw(VMS)];

		do_anything(m);
		count_new_records(m);
	}
	for (struct model *m = models; m < models + VMS; m++) {
		struct interruption open;

		(void)define(m);
		if (store_interruption(s, guest_of(m).open, &open))
			account(m, open.cause, open.began, now);
		assert_true(m->counted > 300);
	}
	compare_totals();
}

static void nothing_is_stored_below_the_level(void **)
{
	open_at(FEATURE_INTERRUPTIONS - 1);
	while (pass() < FIRST + 50 * DAY)
		do_anything(&models[draw(VMS)]);
	assert_int_equal(number("SELECT (SELECT count(*) FROM guests) + (SELECT count(*) FROM interruptions) +"
				" (SELECT count(*) FROM downtime) + (SELECT count(*) FROM interruption_counts)"),
			 0);
}

/* ---- identity, clocks and bounds ---- */

static void a_reused_name_inherits_nothing(void **)
{
	struct guest_record old, fresh;

	open_at(FEATURE_INTERRUPTIONS);
	fail_over(models);
	delete_vm(models);
	models[1] = models[0];
	create(&models[1]);
	old = guest_of(models);
	fresh = guest_of(&models[1]);
	assert_string_equal(old.vm, fresh.vm);
	assert_true(old.deleted && !fresh.deleted);
	assert_int_equal(store_downtime(s, &old, month_of(now), now).interruptions, 1);
	assert_int_equal(store_downtime(s, &fresh, month_of(now), now).interruptions, 0);
}

/* As after a power loss with empty clock batteries, until NTP responds. */
static void a_wrong_clock_lengthens_nothing(void **)
{
	struct guest_record down, stopped;
	usec_t right;

	open_at(FEATURE_INTERRUPTIONS);
	OBSERVE(models, .type = OBSERVED_DOWN, .cause = CAUSE_EXIT, .at = now);
	assert_int_equal(ON(&models[1], vm_want, .run = false), 0);
	right = now + 60 * SEC;
	now -= 3000 * DAY;
	assert_int_equal(APPLY(clock, .wall = now), 0);
	now += 60 * SEC;
	assert_int_equal(APPLY(clock_step, .from = now, .to = right), 0);
	down = guest_of(models);
	stopped = guest_of(&models[1]);
	assert_int_equal(store_downtime(s, &down, month_of(right), right).unplanned, 60 * SEC);
	assert_int_equal(store_downtime(s, &stopped, month_of(right), right).stopped, 60 * SEC);
}

static void one_vm_pushes_out_only_its_own_kind(void **)
{
	open_at(FEATURE_INTERRUPTIONS);
	fail_over(models);
	restart(&models[1]);
	for (size_t i = 0; i < INTERRUPTIONS_PER_VM_MAX + 10; i++)
		restart(models);
	assert_int_equal(number("SELECT count(*) FROM interruptions"), INTERRUPTIONS_PER_VM_MAX + 2);
	assert_int_equal(number("SELECT count(*) FROM interruptions WHERE id<=2"), 2);
}

static void deleted_vms_and_records_are_bounded(void **)
{
	open_at(FEATURE_INTERRUPTIONS);
	delete_and_undelete(&models[1]);
	for (size_t i = 0; i < DELETED_GUESTS_MAX + 2 * INTERRUPTIONS_TRIM_EVERY; i++) {
		for (size_t k = 0; k <= INTERRUPTIONS_MAX / DELETED_GUESTS_MAX; k++) {
			now += 2 * SEC;
			OBSERVE(models, .type = OBSERVED_DOWN, .cause = CAUSE_DISK, .at = now - SEC);
			OBSERVE(models, .type = OBSERVED_UP, .end = END_RUNNING, .at = now);
		}
		delete_vm(models);
		create(models);
	}
	assert_in_range(number("SELECT count(*) FROM guests WHERE deleted"), DELETED_GUESTS_MAX,
			DELETED_GUESTS_MAX + INTERRUPTIONS_TRIM_EVERY);
	assert_in_range(number("SELECT count(*) FROM interruptions WHERE ending"), INTERRUPTIONS_MAX,
			INTERRUPTIONS_MAX + INTERRUPTIONS_TRIM_EVERY);
	assert_int_equal(number("SELECT count(*) FROM (SELECT uuid FROM interruptions UNION SELECT uuid FROM downtime"
				" EXCEPT SELECT uuid FROM guests)"),
			 0);
	assert_int_equal(guest_of(&models[1]).deleted, 0);
}

int main(void)
{
	uint32_t level = FEATURE_INTERRUPTIONS;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(totals_are_the_true_outages, tear_down),
		cmocka_unit_test_teardown(marks_move_time_and_lose_none, tear_down),
		cmocka_unit_test_teardown(records_never_overlap_and_add_up, tear_down),
		{"records_add_up_at_the_first_level", records_never_overlap_and_add_up, NULL, tear_down, &level},
		cmocka_unit_test_teardown(nothing_is_stored_below_the_level, tear_down),
		cmocka_unit_test_teardown(a_reused_name_inherits_nothing, tear_down),
		cmocka_unit_test_teardown(a_wrong_clock_lengthens_nothing, tear_down),
		cmocka_unit_test_teardown(one_vm_pushes_out_only_its_own_kind, tear_down),
		cmocka_unit_test_teardown(deleted_vms_and_records_are_bounded, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
