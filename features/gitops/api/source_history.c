/* SPDX-License-Identifier: Apache-2.0
 * Amends the documents of a commit before they are planned. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply/apply.h"
#include "store/vms/patching.h"

#include <string.h>

void history_set(struct buf *map, const char *key, struct buf *value)
{
	struct unpack u;
	const struct msgpack_object *old = unpack_key(kind_open(&u, map), key), *name, *other;
	struct buf changed = {0};
	struct pack p = {.out = &changed};

	pack_map(&p);
	for (size_t i = 0; unpack_pair(u.root, i, &name, &other); i++)
		if (other != old) {
			pack_copy(&p, name);
			pack_copy(&p, other);
		}
	pack_key(&p, key);
	pack_raw(&p, value->data, value->len);
	pack_end(&p);
	unpack_free(&u);
	buf_free(value);
	buf_free(map);
	*map = changed;
}

void history_copy(struct buf *map, const char *key, const struct msgpack_object *value)
{
	struct buf packed = {0};

	if (!value)
		return;
	unpack_copy(value, &packed);
	history_set(map, key, &packed);
}

static void amend_cb(void *ctx, const struct msgpack_object *doc, struct buf *ret)
{
	struct source_plan *plan = ctx;
	const struct resource_key key = inventory_key_of(doc);
	const struct kind *k = kind_named(key.kind);
	const struct store_vm *vm;

	if (k != &vm_kind && k != &volume_kind && !k->sample_vm)
		return;
	apply_fill_defaults(plan->api, &plan->change, DEFAULTS_SENT, doc, ret);
	if (ret->len == 0)
		unpack_copy(doc, ret);
	fields_amend(plan, ret);
	vm = k == &vm_kind ? node_find_vm(plan->api->node, key.name) : NULL;
	if (k == &vm_kind && !vm)
		identity_amend(plan, ret);
	if (vm && !vm->spec.run && store_is_being_rolled_back(plan->api->store, key.name)) {
		struct buf no = {0}; /* the patch plan starts it afterwards */

		pack_bool(&(struct pack){.out = &no}, false);
		history_set(ret, "run", &no);
	}
}

void history_begin(struct source_plan *plan)
{
	struct source_history *h = &plan->history;
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(plan->api->store, SOURCE_KIND, "", names, SOURCES_MAX);

	for (size_t i = 0; i < n; i++) {
		struct stored_inventory *s = strcmp(names[i], plan->spec->name) == 0 ? &h->own : &h->others[i];

		s->root = inventory_open(plan->api, names[i], &s->bytes, &s->opened);
	}
	h->api = plan->api;
	fields_load(h);
	plan->change.applying->amend = amend_cb;
	plan->change.applying->amend_ctx = plan;
}

static void close_inventory(struct stored_inventory *s)
{
	unpack_free(&s->opened);
	buf_free(&s->bytes);
}

void history_free(struct source_history *h)
{
	close_inventory(&h->own);
	for (size_t i = 0; i < SOURCES_MAX; i++)
		close_inventory(&h->others[i]);
	buf_free(&h->stated_before);
	buf_free(&h->stated);
	buf_free(&h->revived);
	buf_free(&h->pruned_before);
	buf_free(&h->pruned_diskless);
}
