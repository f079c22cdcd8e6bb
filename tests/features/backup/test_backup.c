/* SPDX-License-Identifier: Apache-2.0
 * The decisions of backups that depend on clocks: which point is meant, and what is due or overdue. */
#include "features/backup/catalog.h"
#include "features/backup/plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define AT(day, hour) (((20000ULL + (day)) * 24 + (hour)) * 3600 * USEC_PER_SEC)
#define DAY           (AT(1, 0) - AT(0, 0))

static void an_uncertain_order_is_refused(void **)
{
	struct backup_source sources[] = {{{"nas", "a"}, "here", "web", ""}, {{"builtin", "a"}, "here", "web", ""}};
	struct found_point points[] = {{{.id = "11111111", .time = AT(1, 0)}, 0, true},
				       {{.id = "22222222", .time = AT(9, 0)}, 1, true}};
	struct catalog c = {"web", "here", "a", AT(10, 0), sources, points, 2, .n_points = 2};
	struct err e = {0};

	assert_ptr_equal(catalog_select(&c, BACKUP_LATEST, &e), &points[1]);
	c.now = AT(2, 0);
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_non_null(strstr(e.text, "future"));

	c.now = AT(10, 0);
	sources[1] = (struct backup_source){{"nas", "a"}, "there", "web", ""};
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_non_null(strstr(e.text, "several clusters"));

	sources[1].key.uuid[0] = 'b';
	c.gap.code = PROTO_E_CONFLICT;
	assert_ptr_equal(catalog_select(&c, BACKUP_LATEST, &e), &points[0]);
	c.current_gap = c.gap;
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_ptr_equal(catalog_select(&c, "22222222", &e), &points[1]);
}

static void each_window_gets_one_point(void **)
{
	struct backup_policy_spec policy = {.interval = DAY, .window = "23:00-03:00"};
	struct store_repository row = {.newest = AT(1, 9)};
	struct backup_plan plan = {.policies = &policy, .n_policies = 1, .rows = &row, .n_rows = 1};
	struct backup_duty duty = {.policies = 1};

	assert_false(backup_is_due(&plan, &duty, AT(1, 22)));
	assert_true(backup_is_due(&plan, &duty, AT(1, 23)));
	row.newest = AT(1, 23);
	assert_false(backup_is_due(&plan, &duty, AT(2, 2)));
	policy.interval = 7 * DAY;
	assert_false(backup_is_due(&plan, &duty, AT(8, 2)));
	assert_true(backup_is_due(&plan, &duty, AT(8, 23)));
}

/* Day 23 is 27 October 2024, when 02:00 came twice in Berlin. */
static void a_schedule_runs_once_a_day(void **)
{
	struct backup_policy_spec policy = {.interval = DAY / 24, .schedule = "02:00 Europe/Berlin"};
	struct store_repository row = {.newest = AT(22, 9)};
	struct backup_plan plan = {.policies = &policy, .n_policies = 1, .rows = &row, .n_rows = 1};
	struct backup_duty duty = {.policies = 1};

	assert_int_equal(backup_next_run(&plan, &duty, AT(22, 12)), AT(23, 0));
	row.newest = AT(23, 0);
	assert_int_equal(backup_next_run(&plan, &duty, AT(23, 1)), AT(24, 1));
	assert_false(backup_is_overdue(&plan, &duty, AT(24, 2)));
	assert_true(backup_is_due(&plan, &duty, AT(30, 12)) && backup_is_overdue(&plan, &duty, AT(30, 12)));
	assert_true(backup_is_due(&plan, &duty, AT(2, 12)));

	row.key = duty.key = subject_of_configuration().key;
	plan.configured = AT(23, 5);
	assert_true(backup_is_due(&plan, &duty, AT(23, 5)));
	row.newest = row.attempted = AT(23, 5) - 10 * USEC_PER_SEC;
	assert_false(backup_is_due(&plan, &duty, AT(23, 5)));
	plan.isolated = plan.configured;
	assert_true(backup_is_due(&plan, &duty, AT(23, 5)));
}

static void a_restored_copy_waits_for_its_first_scheduled_time(void **)
{
	struct backup_policy_spec policy = {.interval = DAY / 24, .schedule = "02:00"};
	struct backup_plan plan = {.policies = &policy, .n_policies = 1, .changed = AT(1, 9)};
	struct backup_duty duty = {.policies = 1};

	assert_true(backup_is_due(&plan, &duty, AT(1, 9)));
	duty.copied = AT(1, 9);
	assert_int_equal(backup_next_run(&plan, &duty, AT(1, 9)), AT(2, 2));
	assert_false(backup_is_overdue(&plan, &duty, AT(2, 2)));
	assert_true(backup_is_due(&plan, &duty, AT(5, 9)));
	policy.schedule[0] = '\0';
	assert_int_equal(backup_next_run(&plan, &duty, AT(1, 9)), AT(1, 10));
}

static void check_saved(const struct kind *k)
{
	static const char saved[] = " kind name project vcpus memory run kernel initrd cmdline priority user-data "
				    "meta-data size replicas nodes image encrypted volume pool ";

	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		char word[NAME_BYTES_MAX];

		(void)snprintf(word, sizeof word, " %s ", f->name);
		if (f->in_specs || f->type == FIELD_LATER)
			continue;
		if (f->of)
			check_saved(f->of);
		else if (!strstr(saved, word))
			fail_msg("add '%s' to definition_pack(), and to this list", f->name);
	}
}

/* The stored spec is copied as a whole. */
static void a_point_has_every_field_of_a_vm(void **)
{
	check_saved(&vm_kind);
}

static void evidence_expires(void **)
{
	struct store_repository row = {.points = 1, .created = AT(0, 0), .sampled = AT(5, 0), .verified = AT(900, 0)};
	struct backup_rules rules = {.verify_interval = 7 * DAY, .drill.interval = DAY};

	assert_false(backup_verification_is_overdue(&row, &rules, AT(13, 0)));
	assert_true(backup_verification_is_overdue(&row, &rules, AT(15, 0)));
	assert_false(backup_drill_is_overdue(&row, &rules, AT(2, 0)));
	assert_true(backup_drill_is_overdue(&row, &rules, AT(4, 0)));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_uncertain_order_is_refused),
		cmocka_unit_test(each_window_gets_one_point),
		cmocka_unit_test(a_schedule_runs_once_a_day),
		cmocka_unit_test(a_restored_copy_waits_for_its_first_scheduled_time),
		cmocka_unit_test(a_point_has_every_field_of_a_vm),
		cmocka_unit_test(evidence_expires),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
