/* SPDX-License-Identifier: Apache-2.0
 * The alert and the metrics that derive from the samples. */
#include "features/guest_metrics/api/internal.h"

#include "base/codec.h"
#include "store/history/guest_state.h"
#include "store/volumes/volume_tuning.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct alert_type guest_metrics_alerts[] = {
	{.code = "vm-file-system-full",
	 .severity = ALERT_WARNING,
	 .object_kind = "vm",
	 .cause = "A [file system in the guest](../guides/inside.md#a-full-file-system) is 90% full, with less than 20 "
		  "GiB "
		  "free. It is critical from 98%, with less than 1 GiB free.",
	 .remedy = "free space in the guest, or grow the disk with `kedge vm set NAME disks.DISK.size=SIZE`, and then "
		   "its partition and file system"},
	{0},
};

enum { INFO, MEMORY, MEMORY_AVAILABLE, SIZE, USED };

const struct metric guest_metrics_table[] = {
	[INFO] = {"kedge_vm_guest_info", "gauge", "1, with the operating system that the guest reports.",
		  .labels = {"vm", "os"}, .object_kind = "vm"},
	[MEMORY] = {"kedge_vm_guest_memory_total_bytes", "gauge", "The memory that the guest's kernel manages.",
		    .labels = {"vm"}, .object_kind = "vm"},
	[MEMORY_AVAILABLE] = {"kedge_vm_guest_memory_available_bytes", "gauge",
			      "The memory that the guest could give to programs without swapping.", .labels = {"vm"},
			      .object_kind = "vm"},
	[SIZE] = {"kedge_vm_filesystem_size_bytes", "gauge",
		  "The size of a file system in the guest, without what is reserved for root.",
		  .labels = {"vm", "mountpoint"}, .object_kind = "vm"},
	[USED] = {"kedge_vm_filesystem_used_bytes", "gauge", "The used space of a file system in the guest.",
		  .labels = {"vm", "mountpoint"}, .object_kind = "vm"},
	{0},
};

void guest_metrics_collect(struct api *api, struct buf *out)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		const struct guest_sample *s = guest_metrics_sample(api, vm);

		if (!s || !s->os[0])
			continue;
		metric_put(out, &guest_metrics_table[INFO], vm->spec.name, s->os, 1);
		if (s->memory_bytes) {
			metric_put(out, &guest_metrics_table[MEMORY], vm->spec.name, "", (double)s->memory_bytes);
			metric_put(out, &guest_metrics_table[MEMORY_AVAILABLE], vm->spec.name, "",
				   (double)s->memory_available_bytes);
		}
		for (const struct file_system *fs = s->file_systems; fs < s->file_systems + s->n_file_systems; fs++) {
			metric_put(out, &guest_metrics_table[SIZE], vm->spec.name, fs->mount, (double)fs->total_bytes);
			metric_put(out, &guest_metrics_table[USED], vm->spec.name, fs->mount, (double)fs->used_bytes);
		}
	}
}

/* ---- the alert ---- */

/* NULL unless the volume is named after @vm, as one that its definition has created. */
static const char *disk_name_of(const struct store_vm *vm, const struct store_volume *v)
{
	size_t n = strlen(vm->spec.name);

	return v && strncmp(v->name, vm->spec.name, n) == 0 && v->name[n] == '.' ? v->name + n + 1 : NULL;
}

/* udev may add a prefix to a disk's serial number. */
static const struct store_volume *disk_of(struct api *api, const struct store_vm *vm, const struct file_system *fs)
{
	const char *underscore = strrchr(fs->serial, '_');
	size_t n;
	const struct store_volume *disks = node_guest_disks(api->node, vm, &n);
	struct disk_name names[VM_DISKS_MAX];
	size_t n_own;
	const struct store_volume *own = node_disks(api->node, vm, &n_own);

	n_own = store_guest_serials(api->store, own, n_own, names);
	for (size_t i = 0; i < n_own; i++) {
		const char *serial = names[i].serial;

		if (strcmp(serial, fs->serial) == 0 || (underscore && strcmp(serial, underscore + 1) == 0))
			return &own[i];
	}
	return n == 1 && fs->total_bytes <= disks->size ? disks : NULL;
}

/* Each file system has its own key, so that silencing one hides no other. */
static void add_alert(struct trouble_list *l, const struct store_vm *vm, const struct file_system *fs)
{
	const struct store_volume *disk = disk_of(l->api, vm, fs);
	const char *name = disk_name_of(vm, disk);
	char instance[NAME_BYTES_MAX];
	struct trouble *t;

	t = trouble_add(l, guest_metrics_alerts, vm->spec.name, "vm %s: file system %s is %u%% full (%llu MiB free)",
			vm->spec.name, fs->mount, (unsigned)(100 * ((double)fs->used_bytes / (double)fs->total_bytes)),
			(unsigned long long)((fs->total_bytes - fs->used_bytes) >> 20));
	(void)snprintf(instance, sizeof instance, "%.24s/%016llx", vm->spec.name,
		       (unsigned long long)fnv64(fnv64(FNV64_START, vm->spec.name, strlen(vm->spec.name) + 1),
						 fs->mount, strlen(fs->mount)));
	alert_key(guest_metrics_alerts, instance, t->key);
	if (fs->fullness == FULLNESS_FULL)
		t->severity = ALERT_CRITICAL;
	if (name)
		(void)snprintf(t->remedy, sizeof t->remedy,
			       "free space in the guest, or grow the disk with `kedge vm set %s "
			       "disks.%.63s.size=%lluGiB`, and then its partition and file system",
			       vm->spec.name, name, (unsigned long long)((disk->size + disk->size / 2) >> 30) + 1);
}

static void find_of_vm(struct trouble_list *l, const struct store_vm *vm, const struct guest_sample *s)
{
	for (const struct file_system *fs = s->file_systems; fs < s->file_systems + s->n_file_systems; fs++)
		if (fs->fullness != FULLNESS_FINE)
			add_alert(l, vm, fs);
}

static bool has_figures(const struct guest_sample *s)
{
	return s && s->n_file_systems > 0;
}

/* A missing sample is no all-clear: the leader may be new, and a full disk can stop the agent. So a recorded alert
 * stays until the guest has had the time to report after its next boot. */
static void keep_unrefuted(struct trouble_list *l, const struct store_alert *a)
{
	const struct store_vm *vm = node_find_vm(l->api->node, a->object);
	struct guest_record guest;

	if (vm && vm->spec.run && !has_figures(guest_metrics_sample(l->api, vm)) &&
	    store_guest(l->api->store, vm->spec.uuid, &guest) && guest.since <= a->since &&
	    (guest.booted <= a->since || clock_cluster() < guest.booted + BOOT_TIME_USUAL)) {
		struct trouble *t =
			trouble_add(l, guest_metrics_alerts, a->object, "%s, when its agent last responded", a->text);

		t->severity = (enum alert_severity)a->severity;
		memcpy(t->key, a->key, sizeof t->key);
	}
}

void guest_metrics_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_vm *vms = node_vms(l->api->node, &n);
	struct store_alert *known = xrealloc(NULL, ALERTS_MAX * sizeof *known); /* mostly untouched */

	for (const struct store_vm *vm = vms; vm < vms + n; vm++)
		if (has_figures(guest_metrics_sample(l->api, vm)))
			find_of_vm(l, vm, guest_metrics_sample(l->api, vm));
	for (size_t i = 0, n_known = store_alerts(l->api->store, known, ALERTS_MAX); i < n_known; i++)
		if (strncmp(known[i].key, guest_metrics_alerts->code, strlen(guest_metrics_alerts->code)) == 0)
			keep_unrefuted(l, &known[i]);
	free(known);
}
