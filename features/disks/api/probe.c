/* SPDX-License-Identifier: Apache-2.0
 * Makes this node's report from its devices and from what the volume engine has seen. */
#include "agent/host/host.h"
#include "agent/node/pools.h"
#include "agent/service/service.h"
#include "features/disks/api/disks.h"
#include "features/disks/api/pools.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define SMART_AGE_MAX (3600 * USEC_PER_SEC)
#define STALL_MAX     (900 * USEC_PER_SEC) /* of background work, until it is an alert */
#define SLOW_SYNC     USEC_PER_SEC
#define SLOW_SYNCS    5
#define SYNC_AGE_MAX  (300 * USEC_PER_SEC)

const char *const disk_state_names[] = {"unknown", "ok", "warning", "degraded", "failed"};
const char *const disk_reading_names[] = {"temperature_celsius", "wear_percent", "bad_sectors"};

struct probe {
	uv_work_t work;
	struct api *api;
	struct disk_paths paths;
	bool is_smart_stale;
	struct error_counts errors;
	struct volumes_health engine;
	struct disk_devices devices;
};

/* ---- on a worker ---- */

/* Returns 0 if smartctl has never completed. */
static usec_t smart_checked_at(const char *dir)
{
	char path[PATH_BYTES_MAX + 32];
	struct buf text = {0};
	uint64_t seconds;

	(void)snprintf(path, sizeof path, "%s/.checked", dir);
	if (file_read(path, REASON_BYTES_MAX, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	seconds = strtoull((char *)text.data, NULL, 10);
	buf_free(&text);
	return seconds * USEC_PER_SEC;
}

static void probe_run(uv_work_t *work)
{
	struct probe *p = work->data;

	error_counts_sync(&p->errors, p->paths.data_dir);
	p->is_smart_stale = p->paths.smart && smart_checked_at(p->paths.smart) + SMART_AGE_MAX < clock_boottime();
	if (p->is_smart_stale)
		p->paths.smart = NULL;
	disk_devices_find(&p->paths, &p->devices);
}

/* ---- the report ---- */

static void name_device(const struct disk_device *d, struct buf *ret)
{
	buf_printf(ret, "%s/dev/%s", ret->len ? " or " : "", d->name);
	if (d->serial[0])
		buf_printf(ret, " (serial number %s)", d->serial);
}

static void name_holders(const struct disk_devices *all, bool of_volumes, char ret[REASON_BYTES_MAX])
{
	struct buf text = {0};

	for (const struct disk_device *d = all->v; d < all->v + all->n; d++)
		if (of_volumes ? d->has_volumes : d->has_state)
			name_device(d, &text);
	buf_append(&text, "", 1);
	text_fit(ret, REASON_BYTES_MAX, (char *)text.data);
	buf_free(&text);
}

static void put_health(const void *row, struct result_out *out)
{
	result_put_text(out, disk_state_names[((const struct disk_device *)row)->state]);
}

static void put_age(const void *row, struct result_out *out)
{
	result_put_u64(out, (clock_boottime() - ((const struct disk_device *)row)->checked_at) / USEC_PER_SEC);
}

#define S struct disk_device
static const struct result_key device_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "DEVICE")},
	{"model", RESULT_STRING | OR_NULL, FROM(model), COLUMN(2, "MODEL")},
	{"serial", RESULT_STRING | OR_NULL, FROM(serial), COLUMN(3, "SERIAL")},
	{"has_volumes", RESULT_BOOLEAN, FROM(has_volumes), COLUMN(4, "HOLDS", COLUMN_OWN)},
	{"has_state", RESULT_BOOLEAN, FROM(has_state)},
	{"health", RESULT_STRING, .put = put_health, .values = "unknown|ok|warning|degraded|failed",
	 COLUMN(7, "HEALTH")},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem), COLUMN(9, "PROBLEM")},
	{"failed_in", RESULT_STRING | OR_ABSENT, FROM(failed_in), .help = "the md array that has marked it as faulty"},
	{"health_age_sec", RESULT_INTEGER, .put = put_age, KNOWN(checked_at), COLUMN(8, "AGE", COLUMN_OWN)},
	{"temperature_celsius", RESULT_INTEGER | OR_UNKNOWN, FROM(readings[DISK_TEMPERATURE]),
	 COLUMN(5, "TEMP", COLUMN_OWN)},
	{"wear_percent", RESULT_INTEGER | OR_UNKNOWN, FROM(readings[DISK_WEAR_PERCENT]), COLUMN(6, "WEAR", COLUMN_OWN)},
	{"bad_sectors", RESULT_INTEGER | OR_UNKNOWN, FROM(readings[DISK_BAD_SECTORS])},
	{0},
};
#undef S
static const struct result device_result = {"DiskHealth", device_keys};

struct report_row {
	const struct disks *d;
	const struct probe *probe;
	const struct disk_device *devices;
	size_t n_devices;
	char volumes_disk[REASON_BYTES_MAX], state_disk[REASON_BYTES_MAX];
	bool has_recent_errors, is_failing, is_dead, is_unmounted, has_sync, is_slow, lacks_checksums, is_smart_stale;
};

static void put_pools(const void *row, struct result_out *out)
{
	pools_put_own(((const struct report_row *)row)->probe->api, out);
}

#define S struct report_row
static const struct result_key node_disks_keys[] = {
	{"volumes_disk", RESULT_STRING | OR_NULL, FROM(volumes_disk)},
	{"state_disk", RESULT_STRING | OR_NULL, FROM(state_disk)},
	{"errors", RESULT_INTEGER, VIA(d, own.errors.v[0].errors.count), .help = "in the default pool"},
	{"has_recent_errors", RESULT_BOOLEAN, FROM(has_recent_errors)},
	{"is_failing", RESULT_BOOLEAN, FROM(is_failing)},
	{"is_dead", RESULT_BOOLEAN, FROM(is_dead)},
	{"is_unmounted", RESULT_BOOLEAN, FROM(is_unmounted)},
	{"sync_us", RESULT_INTEGER, VIA(d, own.sync), KNOWN(has_sync)},
	{"is_slow", RESULT_BOOLEAN, FROM(is_slow)},
	{"unchecked_bytes", RESULT_INTEGER, VIA(probe, engine.unchecked), .help = "without checksums"},
	{"lacks_checksums", RESULT_BOOLEAN, FROM(lacks_checksums)},
	{"is_smart_stale", RESULT_BOOLEAN, FROM(is_smart_stale)},
	{"", RESULT_KEYS, .put = put_pools, .of = &own_pools_result},
	{"devices", RESULT_OBJECT | AS_LIST, EACH_BEHIND(devices, n_devices), .of = &device_result},
	{0},
};
#undef S
const struct result node_disks_result = {"NodeDisks", node_disks_keys};

static void encode_report(const struct disks *d, const struct probe *probe, usec_t now, struct buf *ret)
{
	struct report_row row = {
		d,
		probe,
		probe->devices.v,
		probe->devices.n,
		.has_recent_errors = disk_errors_are_recent(&d->own.errors.v[0].errors, clock_wall() / USEC_PER_SEC),
		.is_dead = node_own_info(probe->api->node)->disk_is_dead,
		.is_unmounted = node_default_is_unmounted(probe->api->node, probe->api->self),
		.has_sync = d->own.sync_at &&
			    now - d->own.sync_at<SYNC_AGE_MAX, .lacks_checksums = now - d->own.progress_at> STALL_MAX,
		.is_smart_stale = probe->is_smart_stale && now - d->own.opened_at > STALL_MAX};

	row.is_failing = d->is_failing || row.is_dead;
	row.is_slow = row.has_sync && d->own.slow_syncs >= SLOW_SYNCS;
	name_holders(&probe->devices, true, row.volumes_disk);
	name_holders(&probe->devices, false, row.state_disk);
	result_encode(&node_disks_result, &row, ret);
}

/* ---- on the service loop ---- */

static void account(struct disks *d, const struct volumes_health *engine, usec_t now)
{
	error_counts_add(&d->own.errors, engine, d->own.must_clear, clock_wall() / USEC_PER_SEC);
	d->own.must_clear = false;
	if (engine->fastest_sync) {
		d->own.sync = engine->fastest_sync;
		d->own.sync_at = now;
		d->own.slow_syncs = engine->fastest_sync > SLOW_SYNC ? d->own.slow_syncs + 1 : 0;
	}
	if (engine->unchecked == 0 || engine->unchecked != d->own.unchecked)
		d->own.progress_at = now;
	d->own.unchecked = engine->unchecked;
}

static void judge(struct api *api)
{
	struct disks *d = disks_of(api);
	struct volumes_verdict verdict = error_counts_judge(&d->own.errors, clock_wall() / USEC_PER_SEC);

	d->is_failing = verdict.pools[0].is_failing;
	core_set_volumes_verdict(api->core, &verdict);
}

static void track_pools(struct api *api, struct error_counts *errors)
{
	struct engine_pool pools[POOLS_MAX];
	size_t n = 0;

	for (const struct engine_pool *pool; n < POOLS_MAX && (pool = node_told_pool(api->node, api->self, n)); n++)
		pools[n] = *pool;
	error_counts_track(errors, pools, n);
}

static void probe_done(uv_work_t *work, int)
{
	struct probe *p = work->data;
	struct disks *d = disks_of(p->api);
	usec_t now = clock_boottime();
	struct buf report = {0};

	d->own.errors = p->errors;
	d->own.is_probing = false;
	if (!d->is_closed) {
		core_take_volumes_health(p->api->core, &p->engine);
		account(d, &p->engine, now);
		judge(p->api);
		encode_report(d, p, now, &report);
		disks_publish(p->api, &report);
	}
	buf_free(&report);
	free(p);
}

void disks_probe_step(struct api *api, usec_t now)
{
	struct disks *d = disks_of(api);
	struct probe *p;

	if (d->own.is_probing || (now < d->own.next_probe && !d->own.must_clear))
		return;
	if (!d->own.opened_at)
		d->own.opened_at = now;
	track_pools(api, &d->own.errors);
	d->own.next_probe = now + DISKS_EVERY;
	d->own.is_probing = true;
	p = xcalloc(1, sizeof *p);
	*p = (struct probe){.work.data = p,
			    .api = api,
			    .paths = {"/sys", api->dir, getenv("KEDGE_SMART_DIR")},
			    .errors = d->own.errors};
	CHECK(service_queue_work(api->loop, &p->work, probe_run, probe_done) == 0);
}
