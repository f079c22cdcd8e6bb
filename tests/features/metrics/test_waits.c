/* SPDX-License-Identifier: Apache-2.0
 * The timing of requests in kedge-vol, and what kedged derives from it. */
#include "features/metrics/waits.h"
#include "volume/link/traffic.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void complete(struct traffic *t, enum volume_request_kind kind, usec_t began, usec_t ended, node_id_t source)
{
	t->source = source;
	t->ended_at = ended;
	traffic_end(t, &(struct volume_request){.kind = kind}, began);
}

static void the_last_replica_is_charged(void **)
{
	struct traffic t = {0};

	complete(&t, VOLUME_READ, 10, 11, 1);
	complete(&t, VOLUME_WRITE, 20, 22, 2);
	complete(&t, VOLUME_FLUSH, 30, 34, 3);
	assert_true(t.totals.read.sum_us == 1 && t.totals.write.sum_us == 2 && t.totals.flush.sum_us == 4);
	assert_true(t.awaited_us[1] == 0 && t.awaited_us[2] == 2 && t.awaited_us[3] == 4);
}

static void a_stall_is_charged_to_the_removed_replica(void **)
{
	struct traffic t = {.removed = 3, .removed_at = 500};

	complete(&t, VOLUME_WRITE, 100, 600, 2);
	complete(&t, VOLUME_WRITE, 700, 701, 2);
	assert_true(t.awaited_us[3] == 500 && t.awaited_us[2] == 1);
}

static void overlapping_requests_share_the_time(void **)
{
	const uint64_t always = RATE_SCALE * USEC_PER_SEC;
	struct report_volume r = {.measured = MEASURED_RATES,
				  .rates = {[VOLUME_WRITES_DONE] = 8 * RATE_SCALE, [VOLUME_WRITE_US] = 4 * always},
				  .replicas = {{.node = 1, .rate = always}, {.node = 9, .rate = 3 * always}}};

	assert_true(waits_latency(&r) == 0.5f && waits_replica_share(&r, 1) == 0.75f);
	assert_int_equal(waits_slowest_replica(&r), 9);
	r.measured = MEASURED_TOTALS;
	assert_true(isnan(waits_latency(&r)) && waits_slowest_replica(&r) == 0);
}

static void either_limit_throttles(void **)
{
	const usec_t span = 4 * USEC_PER_SEC;
	const struct report_volume before = {.last_at = 1};
	const struct report_volume now = {.last_at = 1 + span, .totals = {1000, 3000, 100, 300}};

	assert_int_equal(waits_at_limit(&before, &now, (struct disk_limits){0, 0}), 0);
	assert_int_equal(waits_at_limit(&before, &now, (struct disk_limits){120, 1200}), 0);
	assert_int_equal(waits_at_limit(&before, &now, (struct disk_limits){105, 0}), span);
	assert_int_equal(waits_at_limit(&before, &now, (struct disk_limits){120, 1000}), span);
	assert_int_equal(waits_at_limit(&now, &before, (struct disk_limits){1, 1}), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_replica_is_charged),
		cmocka_unit_test(a_stall_is_charged_to_the_removed_replica),
		cmocka_unit_test(overlapping_requests_share_the_time),
		cmocka_unit_test(either_limit_throttles),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
