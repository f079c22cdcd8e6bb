/* SPDX-License-Identifier: Apache-2.0
 * Turns a VM's definition into that of a scratch VM, and has the hypervisor module try to start it. The scratch VM
 * keeps the hardware and the boot files. It shares no name, UUID, MAC address, IP address, volume or device with the VM
 * (L90). */
#include "agent/host/guests_internal.h"

#include "agent/node/evidence.h"
#include "base/blank_export.h"
#include "base/codec.h"

#include <stdio.h>
#include <string.h>

#define SOFTWARE          "/var/lib/dpkg/status"
#define SOFTWARE_EVERY_MS 10000

/* The name is no valid name of a VM. Its number tells apart the nodes that share a LAN or a libvirtd. */
static uint64_t name_scratch(const struct guests *g, char ret[NAME_BYTES_MAX])
{
	uint64_t id = fnv64(fnv64(FNV64_START, g->health.node, strlen(g->health.node)), g->dir, strlen(g->dir));

	(void)snprintf(ret, NAME_BYTES_MAX, HYPERVISOR_REHEARSAL "%08x", (unsigned)(id >> 32));
	return id;
}

static void make_scratch(const struct guests *g, struct hypervisor_vm *v)
{
	uint64_t id = name_scratch(g, v->name);

	v->is_rehearsal = true;
	v->is_prepared = false;
	v->project[0] = '\0';
	v->hostdevs = (struct hypervisor_hostdevs){0};
	v->platform.passes_com1 = false;
	v->platform.bios_uuid[0] = '\0';
	(void)snprintf(v->uuid, sizeof v->uuid, "%08x-0000-4000-8000-0000%08x", (unsigned)(id >> 32), (unsigned)id);
	if (v->firmware_volume[0])
		text_fit(v->firmware_volume, sizeof v->firmware_volume, NBD_BLANK_EXPORT);
	for (struct hypervisor_disk *disk = v->disks; disk < v->disks + v->n_disks; disk++) {
		text_fit(disk->volume, sizeof disk->volume, NBD_BLANK_EXPORT);
		disk->size = NBD_BLANK_BYTES;
	}
	for (struct hypervisor_card *nic = v->cards.v; nic < v->cards.v + v->cards.n; nic++) {
		(void)snprintf(nic->mac, sizeof nic->mac, "6e:%02x:%02x:%02x:%02x:%02x", (uint8_t)(id >> 56),
			       (uint8_t)(id >> 48), (uint8_t)(id >> 40), (uint8_t)(id >> 32), (uint8_t)nic->slot);
		nic->address[0] = '\0';
	}
}

static void software_cb(uv_fs_poll_t *poll, int status, const uv_stat_t *, const uv_stat_t *)
{
	if (status == 0)
		node_software_changed(((struct guests *)poll->data)->node);
}

void guests_watch_software(struct guests *g)
{
	CHECK(uv_fs_poll_init(g->loop, &g->software) == 0);
	g->software.data = g;
	CHECK(uv_fs_poll_start(&g->software, software_cb, SOFTWARE, SOFTWARE_EVERY_MS) == 0);
}

void guests_rehearse(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		     const struct volumes *volumes, bool has_seed)
{
	struct hypervisor_vm v;

	CHECK(g->ops != NULL);
	guest_define(g, vm, how, volumes, &v);
	make_scratch(g, &v);
	if (has_seed)
		(void)snprintf(v.seed, sizeof v.seed, "%.900s/run/%s.cidata", g->guest_dir, v.name);
	log_debug("vm %s: rehearsing its start", vm->spec.name);
	g->ops->start(g->hypervisor, &v, GEN_PREPARED);
}

void guest_rehearsed(struct guests *g, const struct hypervisor_event *ev)
{
	if (ev->code < 0)
		log_debug("a rehearsal has failed or was cancelled: %s", ev->text);
	node_vm_rehearsed(g->node, ev->code < 0 ? ev->text : NULL);
}

void guests_cancel_rehearsal(struct guests *g)
{
	char name[NAME_BYTES_MAX];

	(void)name_scratch(g, name);
	if (g->ops && g->ops->cancel)
		(void)g->ops->cancel(g->hypervisor, name, GEN_PREPARED);
}
