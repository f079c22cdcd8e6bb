/* SPDX-License-Identifier: Apache-2.0
 * Reports a condition of the machine only once it has lasted, so that a boot or a short job changes no claim.
 *
 * The clock is unsynchronized once every reading has said so for CLOCK_GRACE. Foreign memory is all memory that the
 * kernel cannot reclaim, less that of this node's guests. It includes the system and Kedge's services. The report has
 * the lowest sample of the last MEMORY_WINDOW: it is 0 during the first window, rises late and falls with the next
 * sample. */
#include "agent/machine_check.h"

#include "base/base.h"
#include "proto/proto.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/timex.h>
#include <unistd.h>

#define CLOCK_GRACE     (6ULL * 3600 * USEC_PER_SEC)
#define MEMORY_WINDOW   (300 * USEC_PER_SEC)
#define TABLE_BYTES_MAX 65536

#define TIMESYNC_DIR         "/run/systemd/timesync"
#define TIMESYNC_AGE_MAX_SEC 7200 /* it polls at least every 2048 s */

/* The sandbox of a node's kedged forbids adjtimex(). systemd-timesyncd touches a file at each synchronization instead;
 * other NTP clients leave the state unknown. */
static enum peer_clock_sync read_sync(void)
{
	int state = adjtimex(&(struct timex){0});
	struct stat st;

	if (state >= 0)
		return state == TIME_ERROR ? CLOCK_SYNC_NO : CLOCK_SYNC_YES;
	if (stat(TIMESYNC_DIR "/synchronized", &st) == 0)
		return llabs((long long)(clock_wall() / USEC_PER_SEC) - st.st_mtime) < TIMESYNC_AGE_MAX_SEC
			       ? CLOCK_SYNC_YES
			       : CLOCK_SYNC_NO;
	return errno == ENOENT && access(TIMESYNC_DIR, F_OK) == 0 ? CLOCK_SYNC_NO : CLOCK_SYNC_UNKNOWN;
}

void machine_check_clock(struct machine_check *c, usec_t now, struct peer_node_info *ret)
{
	enum peer_clock_sync sync = read_sync();

	if (sync != CLOCK_SYNC_NO) {
		c->unsynchronized_since = 0;
		ret->clock_sync = sync;
		return;
	}
	if (c->unsynchronized_since == 0)
		c->unsynchronized_since = now;
	CHECK(c->unsynchronized_since <= now);
	ret->clock_sync = now - c->unsynchronized_since >= machine_check_duration(CLOCK_GRACE) ? CLOCK_SYNC_NO
											       : CLOCK_SYNC_UNKNOWN;
}

/* The file as a string in which every line follows a newline. */
static const char *read_table(const char *path, struct buf *ret)
{
	buf_append(ret, "\n", 1);
	if (file_read(path, TABLE_BYTES_MAX, ret, NULL) < 0)
		ret->len = 1;
	buf_append(ret, "", 1);
	return (const char *)ret->data;
}

/* The number in @column, counted from 1, after @key; @absent without such a line. */
static uint64_t number_of(const char *table, const char *key, unsigned column, uint64_t absent)
{
	char *at = strstr(table, key);
	uint64_t value = absent;

	if (at)
		at += strlen(key);
	for (unsigned i = 0; at && i < column; i++)
		value = strtoull(at, &at, 10);
	return value;
}

static uint64_t less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

/* ZFS shrinks its cache on demand, but the kernel does not count it as available. */
static uint64_t unreclaimable_bytes(void)
{
	struct buf memory_file = {0}, zfs_file = {0};
	const char *memory = read_table("/proc/meminfo", &memory_file);
	const char *zfs = read_table("/proc/spl/kstat/zfs/arcstats", &zfs_file);
	uint64_t used_kib =
		less(number_of(memory, "\nMemTotal:", 1, 0), number_of(memory, "\nMemAvailable:", 1, UINT64_MAX));
	uint64_t cache = less(number_of(zfs, "\nsize ", 2, 0), number_of(zfs, "\nc_min ", 2, 0));

	buf_free(&memory_file);
	buf_free(&zfs_file);
	return less(used_kib << 10, cache);
}

static uint64_t guest_bytes(struct guard_page *page)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (guard_slot(page, i)->vm[0])
			bytes += process_resident_bytes((int32_t)atomic_load(&guard_slot(page, i)->pid));
	return bytes;
}

void machine_check_memory(struct machine_check *c, struct guard_page *page, usec_t now, struct peer_node_info *ret)
{
	if (now >= c->next_sample) {
		c->next_sample = now + machine_check_duration(MEMORY_WINDOW) / MEMORY_SAMPLES;
		c->foreign[c->n_samples++ % MEMORY_SAMPLES] = less(unreclaimable_bytes(), guest_bytes(page));
	}
	ret->foreign_bytes = UINT64_MAX;
	for (size_t i = 0; i < MEMORY_SAMPLES; i++)
		if (c->foreign[i] < ret->foreign_bytes)
			ret->foreign_bytes = c->foreign[i];
	CHECK(c->n_samples >= MEMORY_SAMPLES || ret->foreign_bytes == 0);
}
