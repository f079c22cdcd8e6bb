/* SPDX-License-Identifier: Apache-2.0
 * Replicates what the VMs of a recovery plan need besides their disks: networks, secrets, projects, load balancers and
 * VM sets, and the VMs' names and run state (docs/internals/sites.md, S12 to S15). The source is the backup of the
 * other site's configuration. The state is kept in *notes* (store/backups/site_notes.h). The conventions are those of
 * features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_OBJECTS_H
#define KEDGE_BACKUP_SITE_OBJECTS_H

#include "features/second_site/internal.h"
#include "features/backup/rebuild/rebuild.h"
#include "store/backups/site_notes.h"

struct standby_sync;

/* ---- config_watch.c: one task per plan, on the leader, watches the other site's configuration ---- */

/* [loop] On the leader, starts a configuration watcher for each plan. Cancels the watchers that are no longer
 * needed. */
void config_watch_step(struct backups *b);
/* Waits until the configuration watcher of the job's plan is idle; it stays idle during the job. With @is_needed, the
 * watcher first reads the other site's configuration once more. Returns -EREMOTE if this node is not the leader. */
[[nodiscard]] int config_watch_await(struct task *t, bool is_needed);
/* Waits until this site's current configuration is backed up on @target, if a policy backs it up there. Returns -EINVAL
 * if that backup fails or takes too long. */
[[nodiscard]] int config_watch_await_backup(struct task *t, const char *target);
/* Returns -EINVAL if an object that the job's plan needs could not be created here. If the object exists but has a
 * problem, that is an error with @is_strict, and otherwise a warning. */
[[nodiscard]] int config_watch_check(struct task *t, bool is_strict);

/* [loop] Returns true if @plan exists and its peer is not @peer. */
bool site_has_other_peer(struct store *store, const char *plan, const char *peer);
/* Calls @find on the loop, and commits the commands that it has appended to t->effect, if any. */
[[nodiscard]] int site_commit_found(struct task *t, task_function find, void *arg);

/* ---- object_sync.c ---- */

/* The state of one run that copies objects from the other site's configuration. */
struct object_sync {
	struct rebuild rebuild; /* holds the other site's configuration */
	const struct recovery_plan_spec *plan;
	struct rebuild_item *followed[RECOVERY_VMS_MAX]; /* the VMs that are active at the other site, and not here */
	size_t n_followed;
	/* A member is active at neither site, so the objects that it needs are unknown. */
	bool is_partial;
	/* Commands that update the members' notes. They are committed after the objects. */
	struct buf notes;
	/* The problem of a needed object whose note belongs to another plan. */
	struct err obstacle;
	bool has_changed, has_failed;
};

/* Creates and updates the objects that the VMs in c->followed need, and deletes copies that are no longer needed. A
 * problem with an object is recorded in that object's note. */
[[nodiscard]] int object_sync_run(struct object_sync *c);

/* ---- translate.c ---- */

/* [loop] Packs the spec of the other site's object @item, adapted to this site. @own is the object's current spec here,
 * or NULL, and @is_copy is true if a plan has created that object. A secret from Vault becomes a plain secret, with the
 * value that the other site has read. Returns -EINVAL if a load balancer lacks an address for this site. */
[[nodiscard]] int translate_spec(const struct object_sync *c, const struct rebuild_item *item,
				 const struct msgpack_object *own, bool is_copy, struct buf *ret);
/* [any] Packs the list of objects to which @item refers, with the networks mapped to this site's names. */
void translate_references(const struct object_sync *c, const struct rebuild_item *item, struct buf *ret);

/* ---- peer_state.c: functions are [loop] unless marked otherwise ---- */

/* Appends the commands that record the VM's name and run state as of the backup p->point. The name is left out if a job
 * has selected an earlier backup, so that the standby does not get an old name back. */
void peer_state_note_point(const struct standby_sync *p, struct buf *ret);
/* Looks up the plan's VMs in the other site's configuration, and fills in `followed` and `notes` of @carry, the state
 * of an object sync. */
int peer_state_read_configuration_cb(struct task *t, void *carry);
/* Reads the state of the VM @uuid as of the other site's configuration. Returns false if that is unknown. */
bool peer_state_from_configuration(struct store *store, const char *uuid, struct site_note *ret);
/* Reads the VM's state at the other site, from its backup or from that site's configuration, whichever is newer
 * (S14). */
void peer_state_of(struct store *store, const struct site_vm *row, struct site_note *ret);
/* Returns the flags that keep @job from starting the VM: NOTE_STOPPED, NOTE_ISOLATED or NOTE_DELETED. If @job selects
 * an earlier backup, a later stop or deletion is ignored. A later isolation is ignored only in a test. */
uint64_t peer_state_start_blockers(struct store *store, const struct site_vm *row, const struct backup_job *job);
/* [any] Appends the commands that isolate @vm, which must be stopped. */
void peer_state_isolate(const char *vm, struct buf *ret);
/* [any] Returns "deleted", "isolated" or "stopped" for the NOTE_* @flags, or NULL if none of these is set. */
const char *peer_state_name(uint64_t flags);

/* ---- names.c ---- */

/* [loop] Returns the VM with @uuid, or NULL. */
const struct store_vm *names_find_vm(const struct node *node, const char *uuid);
/* [any] Builds the name NAME-ID, to which a VM or a volume is renamed when its @name is needed for another. */
void names_aside(const char *name, const char *id, char *ret, size_t size);
/* Renames the plan's standbys to the names that their VMs have at the other site. If renaming fails, the standby keeps
 * its name and the task gets a warning. */
[[nodiscard]] int names_follow(struct task *t);
/* If the VM with @uuid is a standby that is in no plan, renames it to @name and returns 1. Returns 0 if there is no
 * such standby. Errors are negative. */
[[nodiscard]] int names_claim(struct task *t, const char *uuid, const char *name);

/* ---- nics.c ---- */

#define NICS_REMOVED_WARNING "has no NIC in network %s during a test; set `test` for it in the plan's networks"

/* [loop] Returns true if a test removes a NIC of the standby @vm, and stores that NIC's network in @ret. */
bool nics_find_removed_in_test(struct store *store, const struct recovery_plan_spec *plan, const char *vm,
			       char ret[NAME_BYTES_MAX]);

/* ---- failover_preview.c: everything is [loop] ---- */

/* One item of a failover preview: an object that the plan needs, or a remark on the plan or a member. */
struct failover_preview_item {
	struct resource_key key;
	const char *state; /* "carried", "own" or "missing" for an object; NULL for a remark */
	const char *text;  /* the problem or the remark, or "" */
	bool blocks;       /* the problem would make a failover incomplete */
};

typedef void (*failover_preview_visit)(void *ctx, const struct failover_preview_item *o);

/* Calls @visit for each object that @plan needs, and for each remark on the plan or its members. Remarks on whether a
 * VM would be started assume the options of @job. */
void failover_preview_list(const struct backups *b, const struct recovery_plan_spec *plan, const struct backup_job *job,
			   failover_preview_visit visit, void *ctx);
/* Describes in @ret the first object that would make a failover of @plan incomplete. @ret is "" if there is none. */
void failover_preview_find_obstacle(const struct backups *b, const struct recovery_plan_spec *plan,
				    char ret[REASON_BYTES_MAX]);

/* ---- dormant.c ---- */

/* [loop] Returns true if the object @key is in use at this site. A secret or a network is in use if something active
 * refers to it. Any other object is in use unless it is dormant (S13). */
bool dormant_is_in_use(const struct backups_config *config, const struct resource_key *key);
/* [loop] Returns true if the VM set @set moves between the sites with @plan: the plan lists the set or one of its VMs,
 * and no other plan has an active VM of the set. */
bool dormant_has_set(struct store *store, const struct recovery_plan_spec *plan, const char *set);
/* [loop] Returns -EINVAL if a load balancer would move with @plan while another with the same address would stay. Both
 * sites may be on one LAN, and would then both serve that address. A load balancer for which the plan specifies an
 * address is exempt. */
int dormant_check_addresses(const struct backups_config *config, const struct recovery_plan_spec *plan, struct err *e);
/* Makes the plan's VM sets and load balancers dormant, and lets them and the plan's secrets follow the other site. Call
 * it after a handover has stopped the members. */
[[nodiscard]] int dormant_hand_over(struct task *t, const struct recovery_plan_spec *plan);
/* Activates the dormant objects that the VMs taken over so far need. VM sets are activated only in the final call,
 * which has @is_last. */
[[nodiscard]] int dormant_wake(struct task *t, const struct recovery_plan_spec *plan, bool is_last);

#endif
