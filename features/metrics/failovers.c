/* SPDX-License-Identifier: Apache-2.0
 * The stored timelines of failovers that predate the record of interruptions (recorded.c). Every node has a file of
 * them, sends its list to each node that connects, and merges the lists that it receives. */
#include "features/metrics/internal.h"

#include <stdlib.h>
#include <string.h>

#define SAVE_AFTER (5 * USEC_PER_SEC) /* without changes */

/* ---- the list ---- */

static bool fill_number(uint64_t *own, uint64_t theirs)
{
	if (*own || !theirs)
		return false;
	*own = theirs;
	return true;
}

static bool fill_name(char own[NAME_BYTES_MAX], const char theirs[NAME_BYTES_MAX])
{
	if (own[0] || !name_is_valid(theirs))
		return false;
	memcpy(own, theirs, NAME_BYTES_MAX);
	return true;
}

/* NULL: it is older than all of a full list. */
static struct failover *find_or_add(struct failovers *all, const struct failover *f)
{
	size_t at = all->n;

	for (; at > 0 && all->v[at - 1].wall >= f->wall; at--)
		if (all->v[at - 1].wall == f->wall && strcmp(all->v[at - 1].vm, f->vm) == 0)
			return &all->v[at - 1];
	if (all->n == FAILOVERS_MAX && at == 0)
		return NULL;
	if (all->n == FAILOVERS_MAX) {
		memmove(all->v, all->v + 1, --at * sizeof *all->v);
	} else {
		all->v = xrealloc(all->v, (all->n + 1) * sizeof *all->v);
		memmove(all->v + at + 1, all->v + at, (all->n++ - at) * sizeof *all->v);
	}
	all->v[at] = (struct failover){.wall = f->wall};
	memcpy(all->v[at].vm, f->vm, NAME_BYTES_MAX);
	all->total++;
	return &all->v[at];
}

static void merge(struct failovers *all, const struct failover *f)
{
	struct failover *own = name_is_valid(f->vm) ? find_or_add(all, f) : NULL;
	bool has_changed;

	if (!own)
		return;
	has_changed = fill_name(own->from, f->from);
	has_changed |= fill_name(own->to, f->to);
	has_changed |= fill_name(own->uuid, f->uuid);
	has_changed |= fill_number(&own->lease_us, f->lease_us);
	has_changed |= fill_number(&own->takeover_us, f->takeover_us);
	has_changed |= fill_number(&own->start_us, f->start_us);
	has_changed |= fill_number(&own->boot_us, f->boot_us);
	if (has_changed)
		all->changed_at = clock_boottime();
}

static void encode_all(const struct failovers *all, struct buf *ret)
{
	for (size_t i = 0; i < all->n; i++)
		message_encode(&failover_type, &all->v[i], ret);
}

void failovers_send_all(struct metrics *m, node_id_t to)
{
	struct buf items = {0};

	encode_all(&m->failovers, &items);
	if (items.len > 0)
		metrics_send(m, to, &failover_list_type,
			     &(struct failover_list){m->failovers.total, messages_in(&items)});
	buf_free(&items);
}

void failovers_step(struct metrics *m, usec_t now)
{
	if (now >= m->failovers.changed_at + SAVE_AFTER && m->disk.n == 0)
		failovers_save(m);
}

void failovers_receive(struct metrics *m, const uint8_t *p, size_t n)
{
	struct failovers *all = &m->failovers;
	struct failover_list list;
	struct failover f;

	if (message_decode(&failover_list_type, p, n, &list, NULL) < 0)
		return;
	while (messages_next(&failover_type, &list.items, &f))
		merge(all, &f);
	if (list.total > all->total)
		all->total = list.total;
}

/* ---- the file: a struct failover_list ---- */

static void loaded_cb(struct metrics *m, struct message_bin content)
{
	bool was_saved = m->failovers.changed_at == 0;

	if (content.n > 0)
		failovers_receive(m, content.p, content.n);
	if (was_saved)
		m->failovers.changed_at = 0;
	m->failovers.is_loaded = true;
}

void failovers_load(struct metrics *m)
{
	metrics_load_file(m, "failovers", loaded_cb);
}

/* Other nodes resend what a power failure loses. */
void failovers_save(struct metrics *m)
{
	struct failovers *all = &m->failovers;
	struct buf items = {0}, content = {0};

	if (!all->changed_at || !all->is_loaded)
		return;
	all->changed_at = 0;
	encode_all(all, &items);
	message_encode(&failover_list_type, &(struct failover_list){all->total, messages_in(&items)}, &content);
	buf_free(&items);
	metrics_save_file(m, "failovers", &content);
}
