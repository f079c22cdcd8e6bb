/* SPDX-License-Identifier: Apache-2.0
 * One fault of a disk has one alert that is no symptom, and all pools are judged by one rule. */
#include "features/disks/api/disks.h"
#include "features/disks/api/symptoms.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define DAY   (24ULL * 60 * 60)
#define START (20000 * DAY)

/* ---- symptoms ---- */

enum layout { ONE_DISK, TWO_DISKS, SLOW_NAMED_POOL };

static void pack_device(struct pack *p, const char *name, bool has_state, bool has_volumes, const char *failed_in)
{
	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_bool(p, "has_state", has_state);
	pack_kv_bool(p, "has_volumes", has_volumes);
	pack_kv_str(p, "failed_in", failed_in);
	pack_end(p);
}

/* Reads "CODE" for n1, "CODE@n2", or "CODE/DEVICE" for a device of n1. */
static struct store_alert alert_of(const char *word)
{
	const char *mark = word + strcspn(word, "@/");
	struct store_alert a = {0};
	const struct alert_type *type;
	size_t i = 0;

	while ((type = alert_type_at(i++)) &&
	       (strlen(type->code) != (size_t)(mark - word) || strncmp(type->code, word, strlen(type->code)) != 0))
		;
	CHECK(type != NULL);
	a.severity = type->severity;
	text_fit(a.object, sizeof a.object, *mark == '@' ? mark + 1 : "n1");
	if (*mark == '/')
		disks_key_of_device(type, 1, mark + 1, a.key);
	else
		alert_key(type, a.object, a.key);
	return a;
}

/* Of the alerts in @raised, exactly those in @expected are no symptoms. */
static void assert_faults(enum layout layout, const char *raised, const char *expected)
{
	struct node_disks disks = {.node = 1, .has_slow_named_pool = layout == SLOW_NAMED_POOL};
	struct buf packed = {0}, faults = {0};
	struct pack p = {.out = &packed};
	char copy[256], *rest = copy;
	struct store_alert all[10];
	const char *words[10];
	struct unpack u;
	size_t n = 0;

	pack_map(&p);
	pack_key(&p, "devices");
	pack_array(&p);
	pack_device(&p, "sda", true, layout != TWO_DISKS, NULL);
	pack_device(&p, "sdb", false, layout == TWO_DISKS, NULL);
	pack_device(&p, "sdc", false, false, "md0");
	pack_device(&p, "md0", false, false, NULL);
	pack_device(&p, "md1", false, false, NULL);
	pack_end(&p);
	pack_end(&p);
	assert_int_equal(unpack_open(&u, packed.data, packed.len), 0);
	disks.report = u.root;
	text_fit(copy, sizeof copy, raised);
	for (; rest; n++)
		all[n] = alert_of(words[n] = strsep(&rest, " "));
	for (size_t i = 0; i < n; i++) {
		const struct store_alert *cause = symptoms_find_cause(&disks, &all[i], all, n);

		if (cause)
			assert_true(cause->severity >= all[i].severity && !symptoms_find_cause(&disks, cause, all, n));
		else
			buf_printf(&faults, "%s%s", faults.len ? " " : "", words[i]);
	}
	buf_append(&faults, "", 1);
	assert_string_equal((char *)faults.data, expected);
	unpack_free(&u);
	buf_free(&packed);
	buf_free(&faults);
}

static void a_slow_disk_is_one_fault(void **)
{
	assert_faults(ONE_DISK, "node-disk-slow volumes-disk-slow disk-slow", "disk-slow");
	assert_faults(ONE_DISK, "node-disk-slow volumes-disk-slow", "volumes-disk-slow");
	assert_faults(ONE_DISK, "node-disk-slow", "node-disk-slow");
	assert_faults(ONE_DISK, "disk-slow disk-unresponsive node-disk-slow", "disk-unresponsive");
}

static void a_dying_disk_is_one_fault(void **)
{
	assert_faults(ONE_DISK, "disk-slow disk-unhealthy/sda disk-failing volumes-disk-slow", "disk-failing");
	assert_faults(TWO_DISKS, "disk-errors disk-unhealthy/sdb", "disk-unhealthy/sdb");
	assert_faults(TWO_DISKS, "disk-errors disk-warning/sdb", "disk-errors");
	assert_faults(ONE_DISK, "raid-degraded/md0 disk-unhealthy/sdc", "disk-unhealthy/sdc");
}

static void separate_faults_stay_separate(void **)
{
	static const struct {
		enum layout layout;
		const char *raised;
	} cases[] = {
		{TWO_DISKS, "disk-slow volumes-disk-slow"},
		{TWO_DISKS, "disk-failing disk-unhealthy/sda disk-slow"},
		{SLOW_NAMED_POOL, "disk-slow node-disk-slow"},
		{ONE_DISK, "disk-slow volumes-disk-slow@n2"},
		{ONE_DISK, "disk-warning/sda disk-slow"},
		{ONE_DISK, "disk-errors disk-slow disk-space-low"},
		{ONE_DISK, "disk-unhealthy/sdc raid-degraded/md1 disk-unhealthy/sda"},
		{ONE_DISK, "disk-failing disk-unhealthy/gone"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_faults(cases[i].layout, cases[i].raised, cases[i].raised);
}

/* ---- counts of errors ---- */

/* Both the default pool and `hdd`, on the disk @identity, get @count errors. */
static struct volumes_verdict add(struct error_counts *all, uint64_t identity, uint64_t count, uint64_t now)
{
	const struct volumes_health health = {.errors = {{"hdd", count}, {"", count}}};

	error_counts_track(all, &(struct engine_pool){.name = "hdd", .identity = identity}, 1);
	error_counts_sync(all, "/nonexistent");
	error_counts_add(all, &health, false, now);
	return error_counts_judge(all, now);
}

static void assert_both(struct volumes_verdict v, uint32_t errors, bool is_failing)
{
	assert_string_equal(v.pools[1].pool, "hdd");
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(v.pools[i].errors, errors);
		assert_int_equal(v.pools[i].is_failing, is_failing);
	}
}

static void errors_of_monthly_scrubs_add_up_in_every_pool(void **)
{
	struct error_counts all = {0};

	assert_both(add(&all, 7, 31, START), 31, false);
	assert_both(add(&all, 7, 0, START + DAY), 0, false);
	assert_both(add(&all, 7, 1, START + 30 * DAY), 32, true);
	assert_both(add(&all, 7, 0, START + 75 * DAY), 32, true);
	assert_both(add(&all, 7, 0, START + 76 * DAY), 0, false);
	assert_int_equal(error_counts_of(&all, NULL), 0);
}

static void a_count_ends_with_its_disk(void **)
{
	struct error_counts all = {0};

	(void)add(&all, 7, 40, START);
	error_counts_track(&all, NULL, 0); /* the engine restarts */
	assert_both(add(&all, 7, 0, START), 40, true);
	assert_false(add(&all, 8, 40, START).pools[1].is_failing);
	assert_int_equal(add(&all, 8, 1, START).pools[1].errors, 1);
}

static void removed_pools_give_up_their_rows(void **)
{
	struct error_counts all = {0};
	struct engine_pool pools[2] = {{.name = "hdd", .identity = 7}, {.identity = 1}};

	(void)add(&all, 7, 5, START);
	for (int i = 0; i < 3 * POOLS_MAX; i++) {
		(void)snprintf(pools[1].name, sizeof pools[1].name, "pool-%d", i);
		error_counts_track(&all, pools, ARRAY_LEN(pools));
	}
	assert_int_equal(error_counts_of(&all, "hdd"), 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_slow_disk_is_one_fault),
		cmocka_unit_test(a_dying_disk_is_one_fault),
		cmocka_unit_test(separate_faults_stay_separate),
		cmocka_unit_test(errors_of_monthly_scrubs_add_up_in_every_pool),
		cmocka_unit_test(a_count_ends_with_its_disk),
		cmocka_unit_test(removed_pools_give_up_their_rows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
