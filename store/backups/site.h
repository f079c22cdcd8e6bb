/* SPDX-License-Identifier: Apache-2.0
 * What this site knows about each VM of a recovery plan (FEATURE_BACKUP). The store enforces the role and locks the
 * disks; the rest of a row belongs to backup/site/. See docs/internals/sites.md.
 *
 * From FEATURE_PLAN_VOLUMES, a *member* of a plan may also be a volume. Its name stands wherever a VM's does. */
#ifndef KEDGE_STORE_SITE_H
#define KEDGE_STORE_SITE_H

#include "store/backups/backup.h"

#define SITE_PLAN_KIND   "recovery-plan"
#define SITE_VOLUME      "volume:"
#define SITE_DISKS_BYTES (VM_DISKS_MAX * (VOLUME_NAME_ID + 12))

struct store_volume;

/* The three enums are stored. A VM that is not active can only be stopped or deleted, and started during a test. */
enum site_role { SITE_ACTIVE, SITE_LEAVING, SITE_STANDBY, SITE_TESTING, SITE_ROLES };
enum site_request { SITE_NO_REQUEST, SITE_CHECK, SITE_COPY, SITE_TEST, SITE_REQUESTS };
enum site_locking { SITE_DISKS_STAY, SITE_DISKS_LOCK, SITE_DISKS_UNLOCK, SITE_LOCKINGS };

/* A test or a failover. */
struct site_record {
	usec_t time, duration;
};

/* How far a standby has followed the other site's deltas (FEATURE_DELTAS). */
struct site_position {
	uint64_t chain, number;          /* the next delta has the following number */
	char newest[DIGEST_BYTES_MAX];   /* the other site's newest point at the disks' instant */
	char applying[DIGEST_BYTES_MAX]; /* the row's `point`, while the next delta is being written */
	bool is_ahead;                   /* deltas have changed the disks since `point` */
	usec_t current;                  /* by this site's clock, their instant is not earlier; 0: unknown */
};

/* The deltas that an active site sends. A put that keeps the row's version changes only this, and no other put does. */
struct site_sending {
	uint64_t chain; /* never decreases */
	usec_t current; /* the instant that the other site has confirmed; 0: none */
	char error[BACKUP_TEXT_BYTES_MAX];
};

/* Points are named by their IDs, and times are cluster time. */
struct site_vm {
	char vm[NAME_BYTES_MAX], uuid[UUID_BYTES];
	uint64_t version; /* random, new with every change; 0: nothing is recorded */
	uint32_t role;
	usec_t since; /* of the role */

	/* The content of the disks. */
	uint64_t term;
	bool is_own;                   /* this site has written it */
	bool is_blank;                 /* nothing was ever written */
	bool is_released;              /* it is the other site's final point */
	char point[DIGEST_BYTES_MAX];  /* that it equals, or has passed by deltas; "": none */
	usec_t point_time;             /* the instant that it shows, by the clock of its writer */
	char disks[SITE_DISKS_BYTES];  /* site_disks_format() as of that point */
	char origin[DIGEST_BYTES_MAX]; /* the point at which this site took over */

	char snapshot[NAME_BYTES_MAX]; /* of the last handover */
	bool has_diverged;             /* the other site did not continue from it */

	char seen[DIGEST_BYTES_MAX]; /* the other site's newest point */
	uint64_t seen_term;
	char error[BACKUP_TEXT_BYTES_MAX];
	struct site_record test, failover;

	/* A volume has another ID at each site. This is the `uuid` that it had first; "": it still has that. */
	char identity[UUID_BYTES];

	struct site_position deltas;
	struct site_sending sending;

	/* Changed by COMMAND_SITE_ASK, which keeps the version. */
	uint32_t request;
	uint64_t serial;
};

/* Replace a row that is still at @expected. Earlier commands of the entry may change the VM, whatever its role.
 * The standby of a volume that the entry has created has no `uuid` yet, and gets that of the volume. */
struct command_site_put {
	struct site_vm row;
	uint64_t expected;
	uint64_t answers; /* the serial of a request that is done */
	uint32_t locking;
	char primaries[SITE_DISKS_BYTES]; /* SITE_DISKS_UNLOCK: site_primaries_format() from before the first write */
	char mac[18], machine[32];        /* if set, the VM is new and takes these and the row's UUID */
	struct message_bin images;        /* as in struct command_restore_begin */
	char event[BACKUP_TEXT_BYTES_MAX];
};

/* Have the node with the VM's disks do something now. */
struct command_site_ask {
	char vm[NAME_BYTES_MAX];
	uint32_t request;
	uint64_t serial;
};

/* Forget a row, unless its VM exists. */
struct command_site_drop {
	char vm[NAME_BYTES_MAX];
};

/* site_vm_type encodes a row without its request. */
extern const struct message_type command_site_put_type, command_site_ask_type, command_site_drop_type, site_vm_type;

/* [any] One of the two types with a row, without the later fields that @message leaves empty. The stored
 * bytes are part of the state's hash. */
struct message_type site_trim(const struct message_type *type, const void *message);
/* [any] */
void site_put_encode(const struct command_site_put *put, struct buf *ret);

/* [any] The member's name is that of the volume's backups, and ends in a hash if it is too long. */
void site_volume_member(const char *volume, char ret[NAME_BYTES_MAX]);
bool site_is_volume(const char *member);

/* [loop] What stands for the UUID of @v, and the ID of the volume that has @uuid now. */
void site_volume_uuid(struct store *s, const struct store_volume *v, char ret[UUID_BYTES]);
void site_volume_id(struct store *s, const char *uuid, char ret[VOLUME_NAME_ID]);

/* [any] The first changes when a disk is replaced or forced to another replica, the second with a primary. */
void site_disks_format(const struct store_volume *disks, size_t n, char ret[SITE_DISKS_BYTES]);
void site_primaries_format(const struct store_volume *disks, size_t n, char ret[SITE_DISKS_BYTES]);

/* Everything below is [loop]. Without a row, @ret is zeroed except for the name. */
void store_site_vm(struct store *s, const char *vm, struct site_vm *ret);
enum site_role store_site_role(struct store *s, const char *vm);
enum site_role store_site_volume_role(struct store *s, const char *volume);
/* The volume that @member names, unless it is being deleted. */
bool store_site_volume(struct store *s, const char *member, struct store_volume *ret);
/* The plan that lists @name in its @field, "vms" or "volumes". */
bool store_site_plan_listing(struct store *s, const char *field, const char *name, char ret[NAME_BYTES_MAX]);
/* The ID of the plan's active job. */
bool store_site_job(struct store *s, const char *plan, char ret[NAME_BYTES_MAX]);
/* The first row after @after whose member does not exist. */
bool store_site_orphan(struct store *s, const char *after, char ret[NAME_BYTES_MAX]);
struct store_stamp store_plans_stamp(struct store *s);

/* For store_apply() only. */
void store_apply_site_put(struct store *s, const struct command_site_put *c, struct store_result *r);
void store_apply_site_ask(struct store *s, const struct command_site_ask *c, struct store_result *r);
void store_apply_site_drop(struct store *s, const struct command_site_drop *c, struct store_result *r);
/* Note whether a command changes a VM that is not active. After the last command, the check refuses that. */
void store_site_watch(struct store *s, uint32_t command, const void *body, struct store_result *r);
void store_site_check(struct store *s, struct store_result *r);
/* The VM was deleted. Its term is kept. */
void store_site_release(struct store *s, const char *vm);
/* Let the entry change @member only if it also replaces its row. */
void store_site_hold(struct store *s, const char *member, bool is_start, struct store_result *r);
/* The parts of store_site_watch() and store_apply_site_put() for volumes. */
void store_site_watch_volumes(struct store *s, uint32_t command, const void *body, struct store_result *r);
bool store_site_admit_volume(struct store *s, const struct command_site_put *c, enum site_role old, struct site_vm *row,
			     struct store_result *r);

#endif
