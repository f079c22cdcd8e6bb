/* SPDX-License-Identifier: Apache-2.0
 * The real checksums over a virtual file that power cuts tear, sectors that rot silently, and check C: a mismatch is
 * reported only for a rotten sector, and no doubted sector replaces a joiner's without a finding. A sector's value
 * serves as its own checksum. */
#include "tests/volume_sim/vsim.h"

#include <errno.h>
#include <string.h>

#define ROT 0x40000000U /* no guest writes this bit */

static int read_page(void *ctx, uint64_t page, void *ret, bool)
{
	const struct vs_node *n = ctx;

	memcpy(ret, n->sums->cached[page], VOLUME_PAGE_BYTES);
	return n->sums->cached[page][0] ? 0 : -ENODATA;
}

static int write_page(void *ctx, uint64_t page, const void *content)
{
	const struct vs_node *n = ctx;

	memcpy(n->sums->cached[page], content, VOLUME_PAGE_BYTES);
	return 0;
}

static int sync_pages(void *ctx)
{
	const struct vs_node *n = ctx;

	memcpy(n->sums->durable, n->sums->cached, sizeof n->sums->durable);
	return 0;
}

static uint64_t next_data(void *ctx, uint64_t sector)
{
	const struct vs_node *n = ctx;

	for (unsigned hot = 0; hot < HOT; hot++)
		if (vs_disk_sector(hot) >= sector && n->disk.cached[hot])
			return vs_disk_sector(hot);
	return UINT64_MAX;
}

/* Checksums begin at a random start, as after an upgrade. */
void vs_sums_start(struct vsim *s, struct vs_node *n)
{
	const struct sums_files files = {n, read_page, write_page, sync_pages, next_data, NULL};
	struct sums_options options = {.id = 1,

				       .size = n->disk.size,
				       .incarnation = n->disk.state.incarnation,
				       .intents = n->disk.intents,
				       .file_pages = SUMS_PAGES,
				       .cache_pages = 3};

	if (!s->has_sums || (!n->sums && vs_chance(s, 200)))
		return;
	if (!n->sums)
		n->sums = vs_alloc(s, 1, sizeof *n->sums);
	if (sums_open(&files, &options, &n->sums->open) < 0) {
		memset(n->sums, 0, sizeof *n->sums);
		options.is_new = true;
		CHECK(sums_open(&files, &options, &n->sums->open) == 0);
	}
	volume_core_has_checksums(n->core, sums_status(n->sums->open).has_stale);
}

/* Only writes cause doubts here. The checksum model and the tests of real engines cover rot around a crash. */
void vs_sums_crash(struct vs_node *n)
{
	if (!n->sums)
		return;
	n->sums->open = sums_free(n->sums->open);
	memset(n->disk.rotten, 0, sizeof n->disk.rotten);
	memset(n->sums->doubted, 0, sizeof n->sums->doubted);
	n->sums->has_finding = false;
}

void vs_sums_power(struct vsim *s, struct vs_node *n)
{
	for (size_t i = 0; n->sums && i < ARRAY_LEN(n->sums->cached); i++) {
		memcpy(n->sums->durable[i], n->sums->cached[i], vs_random(s, 3) * VOLUME_PAGE_BYTES / 2);
		memcpy(n->sums->cached[i], n->sums->durable[i], VOLUME_PAGE_BYTES);
	}
}

static bool is_alone(const struct vs_node *n)
{
	struct volume_core_status st;

	volume_core_status(n->core, &st);
	for (size_t i = 0; i < st.n_peers; i++)
		if (st.peers[i].in_sync)
			return false;
	return st.role != VOLUME_IDLE;
}

static bool has_had_peer(struct vsim *s, const struct vs_node *n)
{
	for (size_t i = 0; i < s->row.n_members; i++)
		if (s->row.members[i].node != n->id && s->row.members[i].incarnation)
			return true;
	return false;
}

/* V46. Doubts are tracked only while no in-sync peer could have settled them. */
void vs_sums_sent(struct vsim *s, struct vs_node *n, unsigned to, const struct volume_frame *f)
{
	if (!n->sums || n->sums->has_finding || !memchr(n->sums->doubted, true, HOT))
		return;
	if (!is_alone(n) || !has_had_peer(s, n))
		memset(n->sums->doubted, 0, sizeof n->sums->doubted);
	for (uint64_t i = 0; f->kind == VOLUME_F_COPY && !f->same && i < f->length / SECTOR; i++) {
		int hot = vs_disk_hot(f->offset / SECTOR + i);

		if (hot >= 0 && n->sums->doubted[hot])
			vs_violate(s, "C", "%u sends a doubted sector at %llu to %u without a finding", n->id,
				   (unsigned long long)f->offset, to);
	}
}

void vs_sums_save(struct vsim *s, struct vs_node *n, const struct vs_pending *map)
{
	if (!n->sums)
		return;
	CHECK(sums_save_extent(n->sums->open, map->extent, map->keeps_doubts) == 0 && sums_sync(n->sums->open) == 0);
	if (vs_chance(s, 100)) {
		(void)sums_next_unknown(n->sums->open, 0, SIZE / SECTOR);
		sums_tidy(n->sums->open);
	}
}

uint32_t vs_disk_read(const struct vs_node *n, uint64_t sector)
{
	int hot = vs_disk_hot(sector);

	return hot < 0 ? 0 : n->disk.cached[hot] ^ (n->disk.rotten[hot] ? ROT : 0);
}

static bool matches(const struct vs_node *n, uint64_t sector, uint32_t value)
{
	struct sums_range range = {.action = SUMS_MATCH, .first = sector, .n = 1, .values = &value};

	return n->sums && sums_apply(n->sums->open, &range, true) == 0;
}

bool vs_sums_rot(struct vs_node *n, unsigned hot)
{
	if (!n->up || !matches(n, vs_disk_sector(hot), n->disk.cached[hot]))
		return false;
	n->disk.rotten[hot] = true;
	return true;
}

static bool is_doubted(const struct vs_node *n, uint64_t sector)
{
	uint32_t value = vs_disk_read(n, sector);
	struct sums_range range = {.action = SUMS_VERIFY, .first = sector, .n = 1, .values = &value};

	return sums_apply(n->sums->open, &range, true) == 0 && range.is_doubted;
}

static int salvage(const struct vs_node *n, const struct volume_io *io)
{
	uint32_t *offered = io->data;
	int rc = 0;

	for (uint64_t sector = io->offset / SECTOR; sector < (io->offset + io->length) / SECTOR; sector++, offered++) {
		if (matches(n, sector, *offered) || (io->adopts && is_doubted(n, sector)))
			continue;
		if (vs_disk_can_read(n, sector * SECTOR, SECTOR))
			*offered = vs_disk_read(n, sector);
		else
			rc = -EIO;
	}
	return rc;
}

/* A save that began while a peer was in sync may still end doubts. */
static bool is_saving(const struct vs_node *n)
{
	for (unsigned i = 0; i < IOS_MAX; i++)
		if (n->ios[i].used && n->ios[i].kind == W_MAP)
			return true;
	return false;
}

static void track_doubts(struct vs_node *n, const struct sums_range *range)
{
	bool has_new = range->action == SUMS_VERIFY && range->is_doubted && is_alone(n) && !is_saving(n);

	for (uint64_t i = 0; i < range->n && (has_new || range->action != SUMS_VERIFY); i++) {
		int hot = vs_disk_hot(range->first + i);

		if (hot >= 0 && has_new)
			n->sums->doubted[hot] |= is_doubted(n, range->first + i);
		else if (hot >= 0 &&
			 (!range->values || range->values[i] == n->disk.cached[hot])) /* written, or confirmed */
			n->sums->doubted[hot] = false;
	}
}

static int confirm(struct vs_node *n, struct volume_io *io)
{
	struct sums_range range = {.action = io->accepts ? SUMS_ACCEPT : SUMS_CONFIRM,
				   .first = io->offset / SECTOR,
				   .n = io->length / SECTOR,
				   .values = io->data};
	int rc = sums_apply(n->sums->open, &range, true);

	io->is_doubted = range.is_doubted;
	track_doubts(n, &range);
	return rc;
}

int vs_sums_io(struct vsim *s, struct vs_node *n, struct volume_io *io, int rc)
{
	bool reads = io->kind == VOLUME_IO_READ || io->kind == VOLUME_IO_HASH;
	struct sums_range range = {.action = SUMS_VERIFY, .first = io->offset / SECTOR, .n = io->length / SECTOR};
	uint32_t values[SIZE / SECTOR];

	if (io->kind == VOLUME_IO_SALVAGE)
		return salvage(n, io);
	if (io->kind == VOLUME_IO_CONFIRM)
		return confirm(n, io);
	if (!n->sums || io->kind == VOLUME_IO_SYNC || (reads && rc < 0))
		return rc;
	for (uint64_t i = 0; i < range.n; i++) {
		if (rc < 0 && vs_disk_hot(range.first + i) >= 0)
			n->disk.rotten[vs_disk_hot(range.first + i)] = false;
		values[i] = vs_disk_read(n, range.first + i);
	}
	range.values = values;
	if (!reads)
		range.action = rc < 0 ? SUMS_FORGET : SUMS_RECORD;
	if (sums_apply(n->sums->open, &range, true) < 0)
		rc = -EBADMSG;
	if (rc == -EBADMSG && vs_disk_can_read(n, io->offset, io->length))
		vs_violate(s, "C", "node %u reports a false mismatch at %llu", n->id, (unsigned long long)io->offset);
	io->is_doubted = range.is_doubted;
	track_doubts(n, &range);
	return rc;
}
