/* SPDX-License-Identifier: Apache-2.0
 * Changes to the disks of a running VM. Everything is [loop]. */
#ifndef KEDGE_API_HOTPLUG_H
#define KEDGE_API_HOTPLUG_H

#include "agent/api/apply/apply_place.h"
#include "agent/api/requests/methods.h"

struct trouble_list;

/* Why the definition of @vm does not allow hot-plug; NULL if it does. */
const char *hotplug_obstacle(struct api *api, const struct store_vm *vm);

/* Whether @vm is running, and its definition allows hot-plug. */
bool hotplug_is_possible(struct api *api, const struct store_vm *vm);

/* Whether the removed disk @v stays with its VM until the guest has released it. */
bool hotplug_waits_for_guest(struct api *api, const struct store_volume *v, const struct apply_places *places);

/* Check that the disk @v may get the number @to, which may be VM_DETACHING_DISK, while its VM is in its present state.
 */
int hotplug_check_move(struct api *api, const struct store_volume *v, uint32_t to, const char *where, struct err *e);

/* Check the @n disks that @vm shall have against those of its running guest: their order, and their total. */
int hotplug_check_list(struct api *api, const char *vm, const struct wanted *disks, size_t n, const char *where,
		       struct err *e);

/* From the node that runs a VM: its QEMU no longer has a disk. */
int method_volume_released(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

void hotplug_find_alerts(struct trouble_list *l);

/* Does @vm lack a change, according to its node? Only then can a change have failed, and @ret is that node's report. */
bool hotplug_is_pending(const struct node *node, const struct store_vm *vm, struct peer_wait *ret);

#endif
