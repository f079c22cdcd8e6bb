/* SPDX-License-Identifier: Apache-2.0
 * The table of the replicas on this node. */
#include "agent/host/volumes_internal.h"

#include <stdlib.h>
#include <string.h>

/* Where the volume @id stands, or would. */
static size_t place_of(const struct volumes *v, const char *id)
{
	size_t from = 0, to = v->n_locals;

	while (from < to) {
		size_t at = (from + to) / 2;

		if (strcmp(v->locals[at]->id, id) < 0)
			from = at + 1;
		else
			to = at;
	}
	return from;
}

struct local *volumes_local(const struct volumes *v, const char *id)
{
	size_t at = place_of(v, id);

	return at < v->n_locals && strcmp(v->locals[at]->id, id) == 0 ? v->locals[at] : NULL;
}

struct local *volumes_add_local(struct volumes *v, const char *id)
{
	struct local *l = volumes_local(v, id);
	size_t at = place_of(v, id);

	if (l)
		return l;
	l = xcalloc(1, sizeof *l);
	memcpy(l->id, id, sizeof l->id);
	v->locals = xrealloc(v->locals, (v->n_locals + 1) * sizeof(struct local *));
	memmove(v->locals + at + 1, v->locals + at, (v->n_locals++ - at) * sizeof(struct local *));
	v->locals[at] = l;
	return l;
}

void volumes_forget_unwanted(struct volumes *v)
{
	size_t left = 0;

	for (size_t i = 0; i < v->n_locals; i++) {
		struct local *l = v->locals[i];

		if (l->wanted) {
			v->locals[left++] = l;
			continue;
		}
		buf_free(&l->peers);
		free(l);
	}
	v->n_locals = left;
}

/* V58: no peer has added to the state yet, so it is as old as the data directory. */
void volumes_note_start(struct volumes *v)
{
	struct store_volume *rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	size_t n = store_volumes(v->config.store, rows, VOLUMES_MAX);

	for (size_t i = 0; i < n; i++)
		if (store_volume_on(&rows[i], v->config.self))
			volumes_add_local(v, rows[i].id)->start_epoch = rows[i].epoch;
	free(rows);
}

bool volumes_await_target(const struct volumes *v, const struct store_volume *row)
{
	const struct local *l = volumes_local(v, row->id);

	return l && l->has_status && l->status.fetch.is_stalled;
}

/* A guest that is prepared or incoming gets the claims that the takeover will bring along. */
bool volumes_leave_out(const struct volumes *v, const struct store_vm *vm, const struct store_volume *row)
{
	const struct store_replica *r = store_volume_on(row, v->config.self);

	if (!row->is_claim)
		return false;
	return vm->owner == v->config.self ? row->primary != vm->owner : !r || !store_replica_is_good(r);
}
