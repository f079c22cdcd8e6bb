/* SPDX-License-Identifier: Apache-2.0
 * The decisions of backups that depend on clocks: which point is meant, and what is due or overdue. */
#include "features/backup/catalog.h"
#include "features/backup/plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define AT(day, hour) (((20000ULL + (day)) * 24 + (hour)) * 3600 * USEC_PER_SEC)
#define DAY           (AT(1, 0) - AT(0, 0))

static void an_uncertain_order_is_refused(void **state KEDGE_UNUSED)
{
	struct backup_source sources[] = {{{"nas", "a"}, "here", "web"}, {{"builtin", "a"}, "here", "web"}};
	struct found_point points[] = {{{.id = "11111111", .time = AT(1, 0)}, 0, true},
				       {{.id = "22222222", .time = AT(9, 0)}, 1, true}};
	struct catalog c = {"web", "here", "a", AT(10, 0), sources, points, 2, .n_points = 2};
	struct err e = {0};

	assert_ptr_equal(catalog_select(&c, BACKUP_LATEST, &e), &points[1]);
	c.now = AT(2, 0);
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_non_null(strstr(e.text, "future"));

	c.now = AT(10, 0);
	sources[1] = (struct backup_source){{"nas", "a"}, "there", "web"};
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_non_null(strstr(e.text, "several clusters"));

	sources[1].key.uuid[0] = 'b';
	c.gap.code = PROTO_E_CONFLICT;
	assert_ptr_equal(catalog_select(&c, BACKUP_LATEST, &e), &points[0]);
	c.current_gap = c.gap;
	assert_null(catalog_select(&c, BACKUP_LATEST, &e));
	assert_ptr_equal(catalog_select(&c, "22222222", &e), &points[1]);
}

static void each_window_gets_one_point(void **state KEDGE_UNUSED)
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

static void evidence_expires(void **state KEDGE_UNUSED)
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
		cmocka_unit_test(evidence_expires),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
