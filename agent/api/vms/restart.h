/* SPDX-License-Identifier: Apache-2.0
 * What a VM gets only when it starts anew. */
#ifndef KEDGE_API_RESTART_H
#define KEDGE_API_RESTART_H

#include "hypervisor/hypervisor.h"
#include "proto/resource/resource.h"
#include "agent/scheduler/scheduler.h"
#include "store/store.h"

/* [any] In words, what of its definition a running VM does not have; "" when it has all. @args: the arguments of its
 * QEMU, each with a zero behind it. They say what it has whoever started it, and after an upgrade too. @lacks_cards:
 * its network cards could not be changed. Without @disks, they are not compared. @live replaces the size in @args
 * unless it is zero. */
void restart_explain(const struct buf *args, const struct store_vm *vm, struct vm_size live,
		     const struct store_volume *disks, size_t n_disks, bool lacks_cards, struct peer_wait *report);

/* [any] @live for the above. The arguments omit what was hot-plugged, so a resizable guest needs no restart before it
 * has been @measured. */
struct vm_size restart_live_size(const struct store_vm *vm, const struct hypervisor_qos *qos, struct vm_size measured);

/* [any] Add @what to such a @text, unless it is NULL or empty. */
void restart_add(char text[REASON_BYTES_MAX], const char *what);

/* [any] Add the name of a @field to the text of @report, and set its bit if it has one. */
void restart_add_field(struct peer_wait *report, const char *field);

/* [any] Add to @ret what the same @args lack of @platform. */
void restart_explain_platform(const struct buf *args, const struct hypervisor_platform *platform,
			      struct peer_wait *ret);

/* [any] Add to @ret if the same @args have one of the @n @disks with another serial number. */
void restart_explain_serials(const struct buf *args, const struct disk_name *disks, size_t n,
			     char ret[REASON_BYTES_MAX]);

/* [any] For a node with KVM: add to @ret if the same @args are those of an emulated guest. */
void restart_explain_emulation(const struct buf *args, char ret[REASON_BYTES_MAX]);

/* [any] A container's settings are on a disk, so a checksum of them is added to its kernel's command line. */
void restart_stamp_container(const struct vm_container *c, char cmdline[CMDLINE_BYTES_MAX]);

/* [any] Add to @ret if the same @args have the stamp of other settings than @c. */
void restart_explain_container(const struct buf *args, const struct vm_container *c, char ret[REASON_BYTES_MAX]);

#define START_STAMP_PREFIX    "ua-kedge-"
#define START_STAMP_VERSION_5 "-w" /* the mark of hardware version 5 and later */

/* [loop] start_stamp.c: record the revision of a VM, and the settings that QEMU's arguments do not show. */
void start_stamp_write(struct store *store, const char *vm, const struct vm_spec *spec,
		       char ret[HYPERVISOR_STAMP_BYTES]);
/* [loop] Set the revisions of @ret, and add to its text the settings that differ from the stamp in @args. A guest
 * without one gets a stamp below @dir, until start_stamp_forget(). */
void start_stamp_compare(struct store *store, const char *dir, const struct store_vm *vm, const struct vm_spec *spec,
			 const struct buf *args, struct peer_wait *ret);
void start_stamp_forget(const char *dir, const char *vm, uint64_t gen);

#endif
