/* SPDX-License-Identifier: Apache-2.0
 * Keeps the disks of a running guest equal to those of its VM (docs/decisions/0062-disk-hot-plug.md). QEMU is the only
 * record of what is plugged in, so a restart of kedged or a migration needs no recovery. */
#include "agent/host/guests_internal.h"

#include "agent/host/volumes.h"
#include "agent/node/pools.h"
#include "base/backoff.h"
#include "store/vms/attachments.h"
#include "store/volumes/volume_tuning.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LOOK_EVERY  (200 * USEC_PER_MS)
#define RETRY_FIRST (250 * USEC_PER_MS)
#define RETRY_MAX   (5 * USEC_PER_SEC)

static void collect(const struct guests *g, const struct store_vm *row, const struct volumes *volumes,
		    struct hypervisor_vm *vm, struct disk_set *ret)
{
	size_t n;
	const struct store_volume *v = node_guest_disks(g->node, row, &n);

	for (size_t i = 0; i < n && i < VM_PLUGGED_MAX; i++) {
		bool is_ready =
			!v[i].filling && volumes_serve_one(volumes, &v[i]) && volumes_seal_is_stored(volumes, &v[i]);

		if (v[i].disk == VM_FIRMWARE_DISK)
			continue;
		memcpy(ret->wanted[vm->n_disks], v[i].id, sizeof v[i].id);
		ret->ready |= is_ready ? 1U << vm->n_disks : 0;
		guest_add_disk(&v[i], is_ready ? volumes_size(volumes, &v[i]) : 0, vm);
	}
	ret->n_attached = (uint32_t)vm->n_attached;
	ret->n_wanted = (uint32_t)vm->n_disks;
	v = node_detaching(g->node, row, &n);
	for (size_t i = 0; i < n && i < VM_PLUGGED_MAX; i++) {
		memcpy(vm->detaching[vm->n_detaching++], v[i].name, sizeof v[i].name);
		memcpy(ret->detaching[i], v[i].id, sizeof v[i].id);
		ret->versions[i] = v[i].version;
	}
	ret->n_detaching = (uint32_t)vm->n_detaching;
}

/* A disk that replaces another is not plugged in until the guest has released their serial number. */
static void add_serials(const struct guests *g, const struct store_vm *row, struct hypervisor_vm *vm)
{
	struct disk_name old[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *detaching;

	g->platform_of(g->platform_ctx, row->spec.name, &vm->platform);
	guest_describe_disks(g, row, vm);
	detaching = node_detaching(g->node, row, &n);
	for (size_t k = 0; k < n; k++) {
		if (store_attachment(g->health.store, &detaching[k], &(struct attachment){0}))
			attachment_serial(detaching[k].name, old->serial);
		else
			(void)store_guest_serials(g->health.store, &detaching[k], 1, old);
		for (size_t i = 0; i < vm->n_disks; i++)
			if (strcmp(vm->disks[i].serial, old->serial) == 0)
				vm->disks[i].size = 0;
	}
}

static uint32_t all_of(uint32_t n)
{
	return (uint32_t)((1ULL << n) - 1);
}

static bool has_changed(const struct guest_disks *d, const struct disk_set *now)
{
	return (d->plugged != all_of(d->set.n_wanted) && now->ready != d->set.ready) ||
	       memcmp(now->wanted, d->set.wanted, sizeof now->wanted) != 0 ||
	       memcmp(now->detaching, d->set.detaching, sizeof now->detaching) != 0;
}

static bool is_plugged(const struct guest_disks *d, const char *id)
{
	for (size_t i = 0; i < d->set.n_wanted; i++)
		if (strcmp(d->set.wanted[i], id) == 0)
			return d->plugged >> i & 1;
	return false;
}

/* @plugged for the positions of @next. */
static uint32_t carry_over(const struct guest_disks *d, const struct disk_set *next)
{
	uint32_t plugged = 0;

	for (size_t i = 0; i < next->n_wanted; i++)
		plugged |= is_plugged(d, next->wanted[i]) ? 1U << i : 0;
	return plugged;
}

/* With an outdated state, the node could plug in a disk that it has already reported as released. A guest with frozen
 * file systems could not flush them. A guest that is shutting down for a restart keeps its disks, such as the old image
 * of a container. */
static bool may_change(struct guests *g, const struct guest *guest, const struct store_vm *row)
{
	return row && row->gen == guest->gen && row->end_gen != row->gen && node_lease_valid(g->node) &&
	       node_knows(g->node) && !guest->outgoing && !guest->is_pinned && guest_is_running(g, guest);
}

void guest_disks_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	struct guest_disks *d = &guest->disks;
	const struct store_vm *row;
	struct hypervisor_vm vm;
	struct disk_set set;

	if (d->is_busy || !guest->resumed || now < d->next_look)
		return;
	if (guest->resizing) /* its result would restore the sizes at their old positions */
		return;
	d->next_look = now + LOOK_EVERY;
	row = node_find_vm(g->node, guest->vm);
	if (!may_change(g, guest, row))
		return;
	vm = (struct hypervisor_vm){0};
	set = (struct disk_set){0};
	collect(g, row, volumes, &vm, &set);
	if (has_changed(d, &set))
		d->delay = 0;
	else if (d->delay == 0 || now < d->next_retry)
		return;
	d->has_moved = memcmp(set.wanted, d->set.wanted, sizeof set.wanted) != 0 &&
		       (d->set.n_wanted > 0 || set.n_attached > 0); /* it may have started without a claim */
	d->plugged = carry_over(d, &set);
	d->set = set;
	d->is_busy = true;
	memcpy(vm.name, guest->vm, sizeof vm.name);
	add_serials(g, row, &vm);
	g->ops->disks(g->hypervisor, &vm, guest->gen);
}

/* The report is repeated for as long as the volume is detaching. */
static void report_release(struct guests *g, const char *id, uint64_t version)
{
	call_change(g->health.caller, "volume.released", ARGS(ARG_STR("id", id), ARG_U64("version", version)), NULL,
		    NULL);
}

static void note_missing(struct guest *guest, const struct hypervisor_event *ev)
{
	struct guest_disks *d = &guest->disks;
	uint32_t lacking = all_of(d->set.n_wanted) & ~ev->plugged;

	if (ev->code < 0 && !d->has_warned)
		log_warning("vm %s: cannot change its disks while it is running: %s", guest->vm, ev->text);
	d->has_warned = ev->code < 0;
	d->is_refused = ev->code == -ENOTSUP && lacking;
	if (ev->plugged || ev->code == 0)
		d->plugged = ev->plugged;
	d->missing[0] = '\0';
	memset(d->absent, 0, sizeof d->absent);
	for (size_t i = 0; (ev->plugged || ev->code == 0) && i < d->set.n_wanted; i++) /* else QEMU did not answer */
		if (!(ev->plugged & 1U << i))
			memcpy(d->absent[i], d->set.wanted[i], sizeof d->absent[i]);
	if (d->is_refused || (lacking & all_of(d->set.n_wanted - d->set.n_attached)))
		(void)snprintf(d->missing, sizeof d->missing, "disks (%.100s)",
			       ev->code < 0 ? ev->text : "not available on its node yet");
}

void guest_disks_event(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, ev->gen);
	struct guest_disks *d;
	bool repeats;

	if (!guest)
		return;
	d = &guest->disks;
	d->is_busy = false;
	guest->qos.is_due |= guest->qos.wanted.is_used; /* a new disk needs its limits */
	note_missing(guest, ev);
	if (d->has_moved) /* they are kept by position */
		memset(guest->sizes, 0, sizeof guest->sizes);
	for (size_t i = 0; i < d->set.n_detaching; i++)
		if (ev->released & 1U << i)
			report_release(g, d->set.detaching[i], d->set.versions[i]);
	if (d->set.n_detaching == 0 && d->is_unplugging)
		d->may_eject = true;
	d->is_unplugging = ev->released != all_of(d->set.n_detaching);
	repeats = d->set.n_detaching > 0 || d->may_eject || (ev->code < 0 && ev->code != -ENOTSUP);
	d->delay = repeats ? backoff_next(RETRY_FIRST, RETRY_MAX, d->delay) : 0;
	d->next_retry = clock_boottime() + d->delay;
}

bool guest_disk_is_absent(const struct guest *guest, const char *id)
{
	for (size_t i = 0; i < VM_PLUGGED_MAX; i++)
		if (strcmp(guest->disks.absent[i], id) == 0)
			return true;
	return false;
}

bool guest_disks_are_served(const struct guests *g, const struct guest *guest, const struct volumes *volumes)
{
	struct store_vm row = {0};
	const struct store_volume *v;
	size_t n;

	memcpy(row.spec.name, guest->vm, sizeof row.spec.name);
	v = node_guest_disks(g->node, &row, &n);
	for (size_t i = 0; i < n; i++)
		if (!guest_disk_is_absent(guest, v[i].id) &&
		    (!volumes_serve_one(volumes, &v[i]) || volumes_await_target(volumes, &v[i])))
			return false;
	return true;
}

const char *guests_missing_disks(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest ? guest->disks.missing : NULL;
}

/* As the leader decides in node_disks_gather(). */
static bool can_come(const struct guests *g, const struct store_vm *row, const struct store_volume *v)
{
	struct node_pool pool;

	return store_volume_on(v, row->owner) ||
	       (!v->nodes[0] && (!v->pool[0] || node_pool(g->node, row->owner, v->pool, &pool)));
}

void guests_report_disks(struct guests *g, const struct store_vm *row, struct peer_wait *ret)
{
	const struct guest *guest = guest_find(g, row->spec.name, row->gen);
	size_t n, n_tags = 0;
	const struct store_volume *v = node_guest_disks(g->node, row, &n);
	struct attachment a;

	if (!guest || !guest->resumed)
		return;
	ret->plugged_gen = row->gen;
	ret->pending |= guest->disks.is_refused ? PENDING_NO_SLOT : 0;
	for (size_t i = 0; i < n; i++) {
		bool has = is_plugged(&guest->disks, v[i].id);

		if (has && n_tags < VM_ATTACHED_MAX && store_attachment(g->health.store, &v[i], &a))
			attachment_tag(&v[i], &a, ret->plugged + ATTACHMENT_TAG_BYTES * n_tags++);
		if (!has && !guest->disks.is_refused && v[i].disk != VM_FIRMWARE_DISK &&
		    v[i].disk != VM_ATTACHED_DISK && can_come(g, row, &v[i]))
			ret->pending |= PENDING_DISK;
	}
}
