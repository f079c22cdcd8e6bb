/* SPDX-License-Identifier: Apache-2.0
 * QEMUs that were prepared for a failover. The link run/VM.prepared exists before such a process does, and until it is
 * promoted, so that a later kedged never takes it for a completed start (L63). */
#include "agent/host/guests_internal.h"

#include "agent/host/cards.h"
#include "agent/host/volumes.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void path_of(const struct guests *g, const char *vm, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.900s/run/%.63s.prepared", g->dir, vm);
}

/* It needs no sync: the process does not outlast its node. */
bool guest_mark_prepared(struct guests *g, const char vm[NAME_BYTES_MAX])
{
	char path[PATH_BYTES_MAX];

	path_of(g, vm, path);
	if (symlink(".", path) == 0 || errno == EEXIST)
		return true;
	log_warning("vm %s: cannot prepare its failover: create %s: %s", vm, path, strerror(errno));
	return false;
}

void guest_unmark_prepared(const struct guests *g, const char *vm)
{
	char path[PATH_BYTES_MAX];

	path_of(g, vm, path);
	(void)unlink(path);
}

bool guest_may_be_prepared(const struct guests *g, const char *vm)
{
	char path[PATH_BYTES_MAX];
	struct stat st;

	path_of(g, vm, path);
	return lstat(path, &st) == 0 || errno != ENOENT;
}

void guests_report_unprepared(struct guests *g)
{
	for (size_t at = 0; at < g->unprepared.len; at += NAME_BYTES_MAX)
		node_vm_ended(g->node, (const char *)g->unprepared.data + at, GEN_PREPARED, "");
	buf_free(&g->unprepared);
}

/* Nothing restores the devices of a prepared QEMU, and the kernel deletes a macvtap together with its uplink. */
static bool has_lost_nic(struct guests *g, const struct hypervisor_vm *v)
{
	char root[PATH_BYTES_MAX], device[IFNAMSIZ];

	if (!guest_find(g, v->name, GEN_PREPARED))
		return false;
	(void)snprintf(root, sizeof root, "%.900s/libvirt", g->dir);
	for (size_t i = 0; i < v->cards.n; i++) {
		lan_device(root, v->name, v->cards.v[i].slot, device);
		if (if_nametoindex(device) == 0)
			return true;
	}
	return false;
}

/* The stamp has the revision of the definition, from which the remaining fields derive. A passthrough device may be in
 * use, and makes QEMU allocate all memory. */
bool guests_describe(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		     const struct volumes *volumes, struct buf *ret)
{
	struct hypervisor_vm v;

	if (!g->ops || node_vm_device(g->node, vm->spec.name))
		return false;
	guest_define(g, vm, how, volumes, &v);
	buf_printf(ret, "%s\n%s\n%s\n%s\n%s\n%u %llu %u\n%s\n%s\n%s\n", v.uuid, v.stamp, v.project, v.machine,
		   g->info.accel, v.vcpus, (unsigned long long)v.memory_bytes, store_level(g->health.store), v.kernel,
		   v.initrd, v.cmdline);
	buf_printf(ret, "%s\n%s\n", v.generation, v.firmware_volume);
	for (size_t i = 0; i < v.n_disks; i++)
		buf_printf(ret, "%s %s %llu\n", v.disks[i].volume, v.disks[i].serial,
			   (unsigned long long)v.disks[i].size);
	for (size_t i = 0; i < v.platform.n_drives; i++)
		buf_printf(ret, "%s\n", v.platform.media[i]);
	buf_append(ret, &v.cards, sizeof v.cards);
	return v.hostdevs.n == 0 && !v.platform.boots_once && !has_lost_nic(g, &v);
}

/* The guest may have run elsewhere between two generations of this node. */
int guests_verify(struct guests *g, const struct store_vm *vm, const struct volumes *volumes)
{
	struct guest *guest = guest_find(g, vm->spec.name, GEN_PREPARED);
	struct hypervisor_vm v;

	CHECK(guest != NULL);
	if (guest->verification.gen)
		return guest->verification.gen == vm->gen ? guest->verification.result : -ESTALE;
	guest->verification.gen = vm->gen;
	guest_define(g, vm, &(struct guests_start){.seed = ""}, volumes, &v);
	if (g->ops->verify && (v.platform.is_uefi || v.platform.devices != HYPERVISOR_VIRTIO)) {
		guest->verification.result = -EAGAIN;
		g->ops->verify(g->hypervisor, &v, vm->gen);
	}
	return guest->verification.result;
}

void guest_verified(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, GEN_PREPARED);

	if (!guest || guest->verification.gen != ev->gen)
		return;
	if (ev->code < 0)
		log_info("vm %s: cannot use the prepared process: %s", ev->vm, ev->text);
	guest->verification.result = ev->code < 0 ? -ESTALE : 0;
}

/* Afterwards, the guest is as if its start had just completed. */
void guests_promote(struct guests *g, const struct store_vm *vm, const struct volumes *volumes)
{
	struct guest *guest = guest_find(g, vm->spec.name, GEN_PREPARED);
	struct hypervisor_event started = {.gen = vm->gen};

	CHECK(guest != NULL && volumes_serve(volumes, vm));
	log_info("vm %s: starting generation %llu in the prepared process %d", guest->vm, (unsigned long long)vm->gen,
		 (int)guest->pid);
	guest_unmark_prepared(g, guest->vm);
	guest->gen = vm->gen;
	guest->has_cards = true;
	cards_watch(g->cards, guest->vm, guest->gen);
	memcpy(started.vm, guest->vm, sizeof started.vm);
	cards_of(g->cards, guest->vm, &started.cards);
	cards_told(g->cards, &started);
}
