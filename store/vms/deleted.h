/* SPDX-License-Identifier: Apache-2.0
 * The records of deleted VMs (FEATURE_UNDELETE). Everything is [loop]. See docs/internals/deleted-vms.md. */
#ifndef KEDGE_STORE_DELETED_H
#define KEDGE_STORE_DELETED_H

#include "store/store.h"

#define DELETED_VMS_MAX     2048
#define DELETED_BYTES_TOTAL (6U << 20) /* of their definitions */

enum { COMMAND_VM_ERASURE = 157, COMMAND_VM_PRUNED };

/* The numbers of both are stored. */
enum erased_snapshots { ERASES_NO_SNAPSHOTS, ERASES_NAMED_SNAPSHOTS, ERASES_ALL_SNAPSHOTS };
enum deleted_role { DELETED_LOCAL, DELETED_REPLICATED, DELETED_STANDBY };

/* Replace what is to be erased of a deleted VM. Without volumes and snapshots, nothing is. */
struct command_vm_erasure {
	char name[NAME_BYTES_MAX]; /* for messages */
	char uuid[UUID_BYTES];
	char volumes[VM_DISKS_MAX * VOLUME_NAME_ID]; /* their IDs, one after the other */
	uint32_t snapshots;                          /* enum erased_snapshots */
	usec_t delay;
	bool keeps_disks; /* also from the erasures of other deleted VMs in its project */
};

/* Follows a deletion by a git source. */
struct command_vm_pruned {
	char uuid[UUID_BYTES];
	uint32_t source_flags; /* not interpreted here */
};

extern const struct message_type command_vm_erasure_type, command_vm_pruned_type;

struct deleted_disk {
	char id[VOLUME_NAME_ID];                              /* the volume may be gone */
	char name[NAME_BYTES_MAX], serial[DISK_SERIAL_BYTES]; /* "" for the firmware */
	bool is_to_be_erased;
};

struct deleted_vm {
	struct command_vm_put spec;
	char project[NAME_BYTES_MAX], actor[NAME_BYTES_MAX];
	char kernel_digest[DIGEST_BYTES_MAX], initrd_digest[DIGEST_BYTES_MAX];
	uint64_t entry; /* of the deletion */
	usec_t deleted, erase_at /* 0: never */, erase_delay;
	uint32_t snapshots, role, source_flags;
	size_t n_disks;
	struct deleted_disk disks[VM_DISKS_MAX];
};

/* A record exists from the request, so the VM may still be shutting down. */
bool store_deleted_vm(struct store *s, const char *uuid, struct deleted_vm *ret);
/* Append the packed map of its other fields, and its cloud-init data. Each may be NULL. */
void store_deleted_definition(struct store *s, const char *uuid, struct buf *ret_spec, struct buf *ret_user_data,
			      struct buf *ret_meta_data);
/* Call @cb with that map of each VM whose first disk exists. It must not use the store. */
void store_deleted_each_spec(struct store *s, void (*cb)(void *ctx, const struct buf *spec), void *ctx);
/* Replace @vm by the record with the next UUID; begin with a zeroed one. @name: NULL for any. False: none follows. */
bool store_deleted_next(struct store *s, const char *name, struct deleted_vm *vm);
/* The same among those that have stopped, and whose erasure is due by @wall. */
bool store_deleted_next_due(struct store *s, usec_t wall, struct deleted_vm *vm);
/* False: it was erased, or is being erased. */
bool store_deleted_volume(struct store *s, const struct deleted_disk *disk, struct store_volume *ret);
/* Has @disk served a VM that was deleted after @vm? Then it has that one's data. */
bool store_deleted_disk_was_reused(struct store *s, const struct deleted_vm *vm, const struct deleted_disk *disk);
/* When the volume @id is erased with any deleted VM of @project. 0: never. */
usec_t store_deleted_erase_at(struct store *s, const char *project, const char *id);
/* The VM of @project that was deleted last with the volume @id, apart from the one with the UUID @except. */
bool store_deleted_last_user(struct store *s, const char *project, const char *id, const char *except,
			     struct deleted_vm *ret);
/* Why @vm cannot be undeleted at present; 0 if its record and its disks allow it. @e may be NULL. */
[[nodiscard]] int store_deleted_check(struct store *s, const struct deleted_vm *vm, struct err *e);

/* For store_apply() only. */
void store_apply_vm_erasure(struct store *s, const struct command_vm_erasure *c, struct store_result *r);
void store_apply_vm_pruned(struct store *s, const struct command_vm_pruned *c, struct store_result *r);
void store_deleted_add(struct store *s, const struct store_vm *vm);
void store_deleted_forget(struct store *s, const char *uuid);
void store_deleted_forget_project(struct store *s, const char *project);
void store_deleted_volume_used(struct store *s, const char *id);
void store_deleted_volume_gone(struct store *s, const char *id);

#endif
