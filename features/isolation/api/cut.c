/* SPDX-License-Identifier: Apache-2.0
 * Cuts the devices of isolated guests on this node, in repeated passes on a worker thread. That includes the target of
 * a migration, and a NIC that was removed from the definition but that the guest has not released. */
#include "features/isolation/api/isolation.h"

#include "agent/service/service.h"
#include "net/lan/filter.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define PASS_EVERY        (500 * USEC_PER_MS)
#define CONFIRMATIONS_MAX 8 /* in flight */

struct item {
	char vm[NAME_BYTES_MAX];
	enum { CUT, RECONNECT, CLEAN_UP } action; /* CLEAN_UP: an earlier kedged may have cut it */
	uint64_t since, gen;                      /* to confirm, or 0 */
};

struct pass {
	uv_work_t work;
	struct api *api;
	char root[PATH_BYTES_MAX];
	struct err error;
	size_t n;
	struct item *items;
};

void isolation_pass_free(struct pass *pass)
{
	if (pass)
		free(pass->items);
	free(pass);
}

/* [worker] */
static void run(uv_work_t *work)
{
	struct pass *pass = work->data;

	for (size_t i = 0; i < pass->n; i++) {
		struct item *item = &pass->items[i];

		for (size_t slot = 0; slot < VM_CARDS_MAX; slot++) {
			char device[IFNAMSIZ];

			lan_device(pass->root, item->vm, slot, device);
			if (item->action != RECONNECT && !if_nametoindex(device) && errno == ENODEV)
				continue;
			if (filter_cut(device, item->action == CUT, &pass->error) < 0)
				item->gen = 0;
		}
	}
}

static void confirmed_cb(void *all, const struct reply *)
{
	((struct isolations *)all)->confirming--;
}

static void confirm(struct api *api, struct isolations *all, const struct item *item)
{
	all->confirming++;
	call_change(api_caller(api), "isolation.confirm",
		    ARGS(ARG_STR("name", item->vm), ARG_U64("since", item->since), ARG_U64("gen", item->gen)),
		    confirmed_cb, all);
}

static void done(uv_work_t *work, int)
{
	struct pass *pass = work->data;
	struct isolations *all = feature_state(pass->api, isolation_feature);

	if (pass->error.code && !(all->pass && all->pass->error.code))
		log_error("isolation: %s", pass->error.text);
	isolation_pass_free(all->pass);
	all->pass = pass;
	all->is_passing = false;
	for (size_t i = 0; i < pass->n && !all->is_closed && all->confirming < CONFIRMATIONS_MAX; i++)
		if (pass->items[i].gen)
			confirm(pass->api, all, &pass->items[i]);
}

static void add(struct buf *items, const char *vm, struct item item)
{
	text_fit(item.vm, sizeof item.vm, vm);
	buf_append(items, &item, sizeof item);
}

static void add_isolated(struct api *api, const struct isolations *all, struct buf *items)
{
	for (size_t k = 0; k < all->n; k++) {
		const struct store_vm *vm = node_find_vm(api->node, all->names[k]);
		const struct isolation i = isolation_load(api, all->names[k]);
		bool confirms = vm && vm->owner == api->self && i.confirmed != vm->gen;

		add(items, all->names[k],
		    (struct item){.action = CUT, .since = i.since, .gen = confirms ? vm->gen : 0});
	}
}

static void add_reconnected(struct api *api, const struct pass *last, struct buf *items)
{
	size_t n = 0;
	const struct store_vm *vms = last ? NULL : node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (vms[i].owner == api->self && !store_is_isolated(api->store, vms[i].spec.name))
			add(items, vms[i].spec.name, (struct item){.action = CLEAN_UP});
	for (size_t i = 0; last && i < last->n; i++)
		if (last->items[i].action == CUT && !store_is_isolated(api->store, last->items[i].vm))
			add(items, last->items[i].vm, (struct item){.action = RECONNECT});
}

void isolation_cut_step(struct api *api, usec_t now)
{
	struct isolations *all = isolations_of(api);
	struct buf items = {0};
	struct pass *pass;
	size_t cuts_end;

	if (all->is_passing || now < all->next_pass || (all->n == 0 && all->pass && all->pass->n == 0))
		return;
	add_isolated(api, all, &items);
	cuts_end = items.len;
	add_reconnected(api, all->pass, &items);
	if (items.len > cuts_end && !node_knows(api->node)) { /* an old state may predate an isolation */
		buf_free(&items);
		return;
	}
	pass = xcalloc(1, sizeof *pass);
	*pass = (struct pass){
		.work.data = pass, .api = api, .n = items.len / sizeof(struct item), .items = (void *)items.data};
	(void)snprintf(pass->root, sizeof pass->root, "%.900s/libvirt", api->config->dir);
	all->next_pass = now + PASS_EVERY;
	all->is_passing = service_queue_work(api->loop, &pass->work, run, done) == 0;
	if (!all->is_passing)
		isolation_pass_free(pass);
}
