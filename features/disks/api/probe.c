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

static void pack_text(struct pack *p, const char *key, const char *text)
{
	pack_kv_str(p, key, text[0] ? text : NULL);
}

static void pack_reading(struct pack *p, const char *key, int64_t value)
{
	pack_key(p, key);
	if (value < 0)
		pack_nil(p);
	else
		pack_u64(p, (uint64_t)value);
}

static void pack_device(const struct disk_device *d, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "name", d->name);
	pack_text(p, "model", d->model);
	pack_text(p, "serial", d->serial);
	pack_kv_bool(p, "has_volumes", d->has_volumes);
	pack_kv_bool(p, "has_state", d->has_state);
	pack_kv_str(p, "health", disk_state_names[d->state]);
	pack_text(p, "problem", d->problem);
	if (d->failed_in[0])
		pack_kv_str(p, "failed_in", d->failed_in);
	pack_reading(p, "health_age_sec",
		     d->checked_at ? (int64_t)((clock_boottime() - d->checked_at) / USEC_PER_SEC) : -1);
	for (int i = 0; i < DISK_READINGS; i++)
		pack_reading(p, disk_reading_names[i], d->readings[i]);
	pack_end(p);
}

static void pack_report(const struct disks *d, const struct probe *probe, usec_t now, struct pack *p)
{
	bool has_sync = d->own.sync_at && now - d->own.sync_at < SYNC_AGE_MAX;
	bool is_dead = node_own_info(probe->api->node)->disk_is_dead;
	const struct disk_errors *errors = &d->own.errors.v[0].errors;
	char holders[REASON_BYTES_MAX];

	pack_map(p);
	name_holders(&probe->devices, true, holders);
	pack_text(p, "volumes_disk", holders);
	name_holders(&probe->devices, false, holders);
	pack_text(p, "state_disk", holders);
	pack_kv_u64(p, "errors", errors->count);
	pack_kv_bool(p, "has_recent_errors", disk_errors_are_recent(errors, clock_wall() / USEC_PER_SEC));
	pack_kv_bool(p, "is_failing", d->is_failing || is_dead);
	pack_kv_bool(p, "is_dead", is_dead);
	pack_kv_bool(p, "is_unmounted", node_default_is_unmounted(probe->api->node, probe->api->self));
	pack_reading(p, "sync_us", has_sync ? (int64_t)d->own.sync : -1);
	pack_kv_bool(p, "is_slow", has_sync && d->own.slow_syncs >= SLOW_SYNCS);
	pack_kv_u64(p, "unchecked_bytes", probe->engine.unchecked);
	pack_kv_bool(p, "lacks_checksums", now - d->own.progress_at > STALL_MAX);
	pack_kv_bool(p, "is_smart_stale", probe->is_smart_stale && now - d->own.opened_at > STALL_MAX);
	pools_pack_own(probe->api, p);
	pack_key(p, "devices");
	pack_array(p);
	for (size_t i = 0; i < probe->devices.n; i++)
		pack_device(&probe->devices.v[i], p);
	pack_end(p);
	pack_end(p);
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
		pack_report(d, p, now, &(struct pack){.out = &report});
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
