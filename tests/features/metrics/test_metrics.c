/* SPDX-License-Identifier: Apache-2.0
 * The history files, in virtual time; NIC counters; the export; and the metrics reference, which --write regenerates.
 */
#include "net/lan/lan.h"
#include "features/metrics/families.h"
#include "features/metrics/history.h"
#include "features/metrics/host.h"
#include "features/metrics/view.h"

#include <fcntl.h>
#include <glob.h>
#include <linux/if_tun.h>
#include <math.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#define MINUTE      60ull
#define HOUR        3600ull
#define DAY         (24 * HOUR)
#define START       (2800 * 7 * DAY) /* the first second of a file of each kind */
#define BLOCK_BYTES (24 + 40)        /* with one object */
#define KEY         500

static struct history history;
static bool regenerate;

static glob_t files(const char *pattern)
{
	char path[64];
	glob_t found = {0};

	(void)snprintf(path, sizeof path, "%.32s/%s", history.dir, pattern);
	(void)glob(path, 0, NULL, &found);
	return found;
}

static int create_dir(void **)
{
	(void)snprintf(history.dir, sizeof history.dir, "/tmp/kedge-metrics-XXXXXX");
	return mkdtemp(history.dir) ? 0 : -1;
}

static int remove_dir(void **)
{
	glob_t all = files("*");

	for (size_t i = 0; i < all.gl_pathc; i++)
		assert_int_equal(unlink(all.gl_pathv[i]), 0);
	globfree(&all);
	return rmdir(history.dir);
}

/* The objects @first to @last get @value as their first series, and their key as the second. */
static void store_many(uint64_t sec, uint64_t first, uint64_t last, float value)
{
	struct history_table t = {0};

	for (uint64_t key = last; key >= first; key--) {
		struct history_point point = {{value, (float)key, NAN, NAN, NAN, NAN, NAN}};
		struct history_row row = {.key = key};

		history_mean_add(&row.mean, &point, 1);
		history_table_add(&t, &row, 1);
	}
	assert_int_equal(history_append(&history, sec, &t, NULL), 0);
	free(t.rows);
}

static void store(uint64_t sec, float value)
{
	store_many(sec, KEY, KEY, value);
}

static struct history_point point_at(uint64_t key, uint64_t sec, uint32_t step_sec)
{
	struct history_mean mean = {0};

	history_read(&history, key, &(struct history_range){sec, step_sec, 1}, &mean);
	return history_mean_point(&mean);
}

static float value_at(uint64_t sec, uint32_t step_sec)
{
	return point_at(KEY, sec, step_sec).values[0];
}

static int open_only_file(void)
{
	glob_t all = files("*");
	int fd;

	assert_int_equal(all.gl_pathc, 1);
	fd = open(all.gl_pathv[0], O_RDWR | O_CLOEXEC);
	globfree(&all);
	return fd;
}

static float peak_at(uint64_t sec, uint32_t step_sec)
{
	struct history_mean peak = {0};

	history_read_peaks(&history, KEY, &(struct history_range){sec, step_sec, 1}, &peak);
	return history_mean_point(&peak).values[0];
}

static void a_peak_outlives_its_minute(void **)
{
	glob_t minutes;

	store(START, 1);
	store(START + MINUTE, 10);
	store(START + 2 * MINUTE, 1);
	store(START + HOUR, 6);
	assert_true(peak_at(START, HOUR) == 10);
	assert_int_equal(history_maintain(&history, START + 2 * HOUR, NULL), 0);
	minutes = files("minutes-*");
	assert_int_equal(unlink(minutes.gl_pathv[0]), 0);
	globfree(&minutes);
	assert_true(value_at(START, HOUR) == 4 && peak_at(START, HOUR) == 10);
	assert_true(peak_at(START + HOUR, HOUR) == 6 && peak_at(START, 2 * HOUR) == 10);
	assert_true(isnan(peak_at(START + 2 * HOUR, HOUR)));
}

/* Returns after how many seconds of this load @r->is_saturated changes, or 0 if it does not within @seconds. */
static uint64_t load_cpus(struct report *r, unsigned percent, uint64_t seconds)
{
	for (uint64_t sec = 5; sec <= seconds; sec += 5) {
		struct report before = *r;

		*r = (struct report){.measured = MEASURED_RATES,
				     .cpus = 4,
				     .cpu_us = before.cpu_us + 4 * 5 * USEC_PER_SEC * percent / 100};
		host_judge_cpu(&before, 5 * USEC_PER_SEC, r);
		if (r->is_saturated != before.is_saturated)
			return sec;
	}
	return 0;
}

static void only_a_lasting_load_is_saturation(void **)
{
	struct report r = {.measured = MEASURED_RATES};

	assert_int_equal(load_cpus(&r, 90, DAY), 0);
	assert_int_equal(load_cpus(&r, 100, DAY), 30 * MINUTE);
	assert_int_equal(load_cpus(&r, 100, DAY), 0);
	assert_int_equal(load_cpus(&r, 0, MINUTE), 0);
	assert_int_equal(load_cpus(&r, 100, HOUR), 0);
	assert_int_equal(load_cpus(&r, 50, DAY), 450);
	assert_int_equal(load_cpus(&r, 95, DAY), HOUR);
}

static void objects_come_and_go(void **)
{
	store_many(START, 1, 40, 1);
	store_many(START + MINUTE, 30, 90, 3);
	for (uint64_t key = 1; key <= 90; key++) {
		struct history_point point = point_at(key, START, 2 * MINUTE);

		assert_true(point.values[0] == (key < 30 ? 1 : key <= 40 ? 2 : 3));
		assert_true(point.values[1] == (float)key && isnan(point.values[2]));
	}
	assert_true(isnan(point_at(91, START, 2 * MINUTE).values[0]));
}

static void an_hour_counts_once_and_by_its_length(void **)
{
	for (uint64_t i = 0; i < 90; i++)
		store(START + i * MINUTE, i < 60 ? 1 : 4);
	assert_true(value_at(START, 2 * HOUR) == 2);
	for (int repeat = 0; repeat < 2; repeat++) {
		assert_int_equal(history_maintain(&history, START + 90 * MINUTE, NULL), 0);
		assert_true(value_at(START, 2 * HOUR) == 2);
	}
}

static void size_is_bounded_and_13_months_remain(void **)
{
	const uint64_t now = START + 500 * DAY;
	struct history_range range = history_range_until(now, 400 * DAY);
	struct history_mean *means = xcalloc(range.points, sizeof *means);
	glob_t minutes, hours;

	for (uint64_t day = 0; day < 500; day++) {
		store(START + day * DAY, (float)day);
		assert_int_equal(history_maintain(&history, START + day * DAY + HOUR, NULL), 0);
	}
	minutes = files("minutes-*");
	hours = files("hours-*");
	assert_int_equal(minutes.gl_pathc, 5);
	assert_int_equal(hours.gl_pathc, 59);
	assert_true(isnan(value_at(START + 80 * DAY, HOUR)));
	history_read(&history, KEY, &range, means);
	for (uint64_t day = 101; day < 500; day++) {
		size_t i = (START + day * DAY - range.start_sec) / range.step_sec;

		assert_true(history_mean_point(&means[i]).values[0] == (float)day);
	}
	globfree(&minutes);
	globfree(&hours);
	free(means);
}

static void a_day_keeps_every_minute(void **)
{
	for (uint64_t hour = 0; hour <= 48; hour++) {
		store(START + hour * HOUR + MINUTE, (float)hour);
		assert_int_equal(history_maintain(&history, START + hour * HOUR + MINUTE, NULL), 0);
		if (hour >= 24)
			assert_true(value_at(START + (hour - 24) * HOUR + MINUTE, MINUTE) == (float)(hour - 24));
	}
}

static void a_wrong_clock_erases_nothing(void **)
{
	const uint64_t wrong[] = {0, START + 10000 * DAY};

	store(START, 7);
	assert_int_equal(history_maintain(&history, START + HOUR, NULL), 0);
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		store(wrong[i], 1);
		assert_int_equal(history_maintain(&history, wrong[i] + HOUR, NULL), 0);
	}
	assert_true(value_at(START, MINUTE) == 7 && value_at(START, HOUR) == 7);
}

static void a_torn_block_is_replaced(void **)
{
	store(START, 1);
	for (off_t length = BLOCK_BYTES; length < 2 * BLOCK_BYTES; length++) {
		int fd = open_only_file();

		assert_int_equal(ftruncate(fd, length), 0);
		assert_int_equal(close(fd), 0);
		assert_true(isnan(value_at(START + MINUTE, MINUTE)));
		store(START + MINUTE, 2);
		assert_true(value_at(START, MINUTE) == 1 && value_at(START + MINUTE, MINUTE) == 2);
	}
}

static void damage_gives_a_gap_and_never_a_wrong_value(void **)
{
	int fd;

	store(START, 1);
	store(START + MINUTE, 2);
	fd = open_only_file();
	for (off_t at = BLOCK_BYTES; at < 2 * BLOCK_BYTES; at++) {
		uint8_t byte;

		assert_int_equal(pread(fd, &byte, 1, at), 1);
		assert_int_equal(pwrite(fd, &(uint8_t){byte ^ 0x10}, 1, at), 1);
		assert_true(value_at(START, 2 * MINUTE) == 1);
		assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	}
	assert_true(value_at(START, 2 * MINUTE) == 1.5f);
	assert_int_equal(close(fd), 0);
}

/* Returns the number of records. */
static size_t store_wait(uint64_t sec, float share)
{
	const struct history_row rows[] = {{KEY, {{1}, {1}}}, {history_waits_key(KEY, 1), {{share}, {1}}}};
	struct history_table t = {0};

	history_table_add(&t, rows, ARRAY_LEN(rows));
	history_drop_short_waits(&t);
	assert_int_equal(history_append(&history, sec, &t, NULL), 0);
	free(t.rows);
	return t.n;
}

static void short_waits_take_no_space_and_count_as_0(void **)
{
	for (uint64_t i = 0; i < 3; i++)
		assert_int_equal(store_wait(START + i * MINUTE, 0.04f), 1);
	assert_int_equal(store_wait(START + 3 * MINUTE, 1), 2);
	assert_int_equal(history_maintain(&history, START + HOUR, NULL), 0);
	assert_true(point_at(history_waits_key(KEY, 1), START, HOUR).values[0] == 0.25f);
}

static void past_ranges_cover_their_time(void **)
{
	const uint64_t now = START + 12345, to = now - 5 * HOUR;

	for (uint64_t length = 1; length <= 400 * DAY; length += length / 7 + 1) {
		struct history_range r = history_range_between(now, to - length, to);
		uint64_t end = r.start_sec + (uint64_t)r.points * r.step_sec;

		assert_true(history_range_is_valid(&r));
		assert_true(to - length - r.start_sec < r.step_sec && end - to < r.step_sec);
		assert_true(length > 19 * HOUR ? r.step_sec % HOUR == 0 : r.step_sec == MINUTE);
	}
}

static void ranges_end_now(void **)
{
	const uint64_t now = START + 12345;

	for (uint64_t length = MINUTE; length <= 400 * DAY; length += length / 7 + 1) {
		struct history_range r = history_range_until(now, length);
		uint64_t end = r.start_sec + (uint64_t)r.points * r.step_sec;

		assert_true(history_range_is_valid(&r));
		assert_true(end > now && end - r.step_sec <= now && end - r.start_sec >= length);
		assert_true(length > DAY ? r.step_sec % HOUR == 0 : r.step_sec == MINUTE);
	}
	assert_int_equal(history_range_until(30, DAY).start_sec, 0);
}

/* The cluster test covers macvtap devices, which count in the opposite direction. */
static void a_tap_counts_for_the_guest(void **)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	struct report_vm vm = {.name = "web"};
	uint8_t frame[1000] = {0};
	struct buf interfaces = {0};
	int fd;

	assert_int_equal(unshare(CLONE_NEWNET), 0);
	fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
	lan_device("/node/libvirt", vm.name, 2, request.ifr_name);
	assert_int_equal(ioctl(fd, TUNSETIFF, &request), 0);
	assert_int_equal(lan_device_up(request.ifr_name, NULL), 0);
	assert_int_equal(write(fd, frame, sizeof frame), sizeof frame);
	host_read_interfaces(&interfaces);
	host_measure_nics(&interfaces, "/node", &vm);
	assert_int_equal(vm.totals[VM_NET_TRANSMIT], sizeof frame);
	assert_int_equal(vm.totals[VM_NET_RECEIVE], 0);
	assert_int_equal(close(fd), 0);
	buf_free(&interfaces);
}

static void reading_ends_when_kedged_stops(void **)
{
	store(START, 1);
	history.is_stopping = true;
	assert_true(isnan(value_at(START, MINUTE)));
	history.is_stopping = false;
	assert_true(value_at(START, MINUTE) == 1);
}

/* n1 leads the volume; n2 is being resynchronized, and n3 has just become unreachable. */
static void only_known_values_are_exported(void **)
{
	struct view_node nodes[] = {{.name = ""}, {"n1", .is_up = true}, {"n2", .is_up = true}, {.name = "n3"}};
	struct view_volume volume = {.id = "1", .name = "data", .primary = 1, .report.measured = MEASURED_TOTALS};
	struct view_vm vm = {.name = "web", .owner = 3};
	struct view v = {.cluster = "a\"b\\",
			 .cluster_id = "c1",
			 .self = 1,
			 .has_quorum = true,
			 .n_nodes = 3,
			 .n_vms = 1,
			 .n_volumes = 1,
			 .nodes = nodes,
			 .vms = &vm,
			 .volumes = &volume};
	struct buf peers = {0}, text = {0};
	const char *lines;

	message_encode(&engine_peer_type, &(struct engine_peer){.node = 2, .known = true, .need = 1ull << 40}, &peers);
	message_encode(&engine_peer_type, &(struct engine_peer){.node = 3}, &peers);
	volume.report.peers = messages_in(&peers);
	view_write_text(&v, &text);
	buf_append(&text, "", 1);
	lines = (const char *)text.data;
	assert_non_null(strstr(lines, "kedge_cluster_info{name=\"a\\\"b\\\\\",id=\"c1\",node=\"n1\"} 1\n"));
	assert_non_null(strstr(lines, "lag_bytes{volume=\"data\",node=\"n2\"} 1099511627776\n"));
	assert_null(strstr(lines, "lag_bytes{volume=\"data\",node=\"n3\"}"));
	assert_null(strstr(lines, "kedge_vm_up"));
	nodes[3].is_out = true;
	assert_true(view_vm_up(&v, &vm) == 0);
	v.has_quorum = false;
	assert_true(isnan(view_vm_up(&v, &vm)));
	buf_free(&peers);
	buf_free(&text);
}

static void reference_is_current(void **)
{
	const struct metric *m;
	struct buf page = {0}, file = {0};

	buf_printf(
		&page,
		"# Metrics\n\n<!-- Generated by `unit_metrics --write`. Do not edit. "
		"-->\n\n"
		"Every node exports these for the whole cluster; see [monitoring](../guides/monitoring.md). Names and\n"
		"labels are stable. A value that the exporting node does not know is omitted. Counters restart at 0\n"
		"when the VM, the volume's primary or the node restarts or changes.\n\n"
		"| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n");
	for (size_t i = 0; (m = metrics_family_at(i)); i++) {
		buf_printf(&page, "| `%s` | %s |", m->name, m->type);
		for (size_t k = 0; k < METRIC_LABELS_MAX && m->labels[k]; k++)
			buf_printf(&page, "%s `%s`", k ? "," : "", m->labels[k]);
		buf_printf(&page, " | %s |\n", m->help);
	}
	if (regenerate)
		assert_int_equal(file_replace(PAGE, page.data, page.len, 0644, NULL), 0);
	assert_int_equal(file_read(PAGE, 1 << 20, &file, NULL), 0);
	if (file.len != page.len || memcmp(file.data, page.data, page.len) != 0)
		fail_msg(PAGE " is out of date; run unit_metrics --write");
	buf_free(&page);
	buf_free(&file);
}

#define WITH_DIR(test) cmocka_unit_test_setup_teardown(test, create_dir, remove_dir)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		WITH_DIR(objects_come_and_go),
		WITH_DIR(a_peak_outlives_its_minute),
		cmocka_unit_test(only_a_lasting_load_is_saturation),
		WITH_DIR(an_hour_counts_once_and_by_its_length),
		WITH_DIR(size_is_bounded_and_13_months_remain),
		WITH_DIR(a_day_keeps_every_minute),
		WITH_DIR(a_wrong_clock_erases_nothing),
		WITH_DIR(a_torn_block_is_replaced),
		WITH_DIR(damage_gives_a_gap_and_never_a_wrong_value),
		WITH_DIR(reading_ends_when_kedged_stops),
		cmocka_unit_test(only_known_values_are_exported),
		cmocka_unit_test(ranges_end_now),
		cmocka_unit_test(past_ranges_cover_their_time),
		WITH_DIR(short_waits_take_no_space_and_count_as_0),
		cmocka_unit_test(a_tap_counts_for_the_guest),
		cmocka_unit_test(reference_is_current),
	};

	regenerate = argc == 2 && strcmp(argv[1], "--write") == 0;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
