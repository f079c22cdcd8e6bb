/* SPDX-License-Identifier: Apache-2.0
 * The cluster's state: SQLite tables, changed only by applying log entries, the same on every node.
 *
 * One store belongs to one thread. Any I/O error, full disk or corruption ends the process: the log brings the state
 * back (P7). A refused command is a result, not an error. */
#ifndef KEDGE_STORE_STORE_H
#define KEDGE_STORE_STORE_H

#include "store/backups/backup.h"
#include "store/database/bounds.h"
#include "store/command.h"
#include "store/vms/devices.h"
#include "store/cluster/encryption.h"
#include "store/history/events.h"
#include "store/volumes/findings.h"
#include "store/objects/job.h"
#include "store/cluster/members.h"
#include "store/vms/migration.h"
#include "store/objects/owners.h"
#include "store/cluster/pki.h"
#include "store/cluster/power.h"
#include "store/objects/project.h"
#include "store/vms/protect.h"
#include "store/objects/resource.h"
#include "store/backups/site.h"
#include "store/cluster/sleep.h"
#include "store/backups/snapshots.h"
#include "store/volumes/volume_encryption.h"

struct store;

/* What applying a command gave; kept for the session's retries. */
struct store_result {
	int code; /* 0 or a PROTO_E_* */
	char text[ANSWER_BYTES_MAX];
	bool is_modified;     /* the conflict is a failed precondition */
	struct err_keys keys; /* the remedy, which the state does not keep for a retry */
};

/* [any] Never NULL. */
const struct err_keys *store_result_keys(const struct store_result *r);
/* [any] Set @e to the refusal in @r, if there is one, and return its code. */
int store_result_error(const struct store_result *r, struct err *e);

struct store_node {
	uint32_t node;
	char name[NAME_BYTES_MAX];
	char address[ADDRESS_BYTES_MAX];
	char zone[NAME_BYTES_MAX];
	char role[16];
	uint64_t server;      /* of raft, the node's present one (proto/server.h) */
	uint64_t joined;      /* wall time */
	uint32_t number;      /* in its certificate (M17) */
	bool leaving;         /* its data is being moved to other nodes (M25) */
	bool has_slept;       /* or has tried to */
	uint32_t sleep;       /* enum sleep_phase (store/cluster/sleep.h) */
	uint64_t failing_gen; /* it cannot run VMs until a later generation has run on it (L68); 0: it can */
};

/* The nodes on which a VM has failed recently (store/vms/failures.h): 1 << (node - 1) each. */
struct store_failures {
	uint64_t once, repeatedly;
	usec_t longest_run;
};

/* A VM and its placement. */
struct store_vm {
	struct command_vm_put spec; /* run: what the administrator wants */
	char mac[18];
	uint32_t owner; /* 0: none */
	uint64_t gen;
	bool movable;
	uint64_t mver;
	bool want_movable; /* could another node run it? */
	uint64_t end_gen;  /* instances up to this generation shall end */
	bool end_hard;
	uint32_t fails; /* ends in a row that nobody asked for; one that ran for STORE_STABLE before begins a new row */
	uint64_t since; /* wall time of the placement */
	char reason[REASON_BYTES_MAX];
	bool deleting;  /* the row goes when it is stopped */
	bool confirmed; /* the owner before had said that it stopped (L10) */
	/* An export: a volume that is served without a VM (L23). It has a placement and no process. */
	bool is_export;
	uint32_t node; /* that shall serve it */
	/* What its kernel and initrd hold; "": they are the files at spec's paths, as each node has them. */
	char kernel_digest[DIGEST_BYTES_MAX];
	char initrd_digest[DIGEST_BYTES_MAX];
	bool has_seed; /* user-data or meta-data for cloud-init: store_vm_seed() */
	struct store_migration migration;
	struct store_failures failures;
	/* What its guest may have in addition to @spec, which was lowered since the VM was last started. */
	uint64_t excess_memory_bytes;
	uint32_t excess_vcpus;
};

/* The actor of the entries that create a cluster. */
#define STORE_ACTOR_INIT "init"

/* Names of exports among the VMs: no VM's name has a colon. */
#define STORE_EXPORT "export:"

/* V35. All zeroes below COMMAND_SEAL_LEVEL. */
struct store_seal {
	uint64_t name;         /* of the replica's last opening */
	uint32_t state;        /* enum engine_seal */
	uint32_t copy_epoch;   /* from ENGINE_SEAL_COPIED on: the last epoch that the copy knows */
	uint32_t synced_epoch; /* the last one in which the replica was in sync */
};

struct store_replica {
	uint32_t node;
	char replica[VOLUME_NAME_ID]; /* "": not known yet */
	bool in_sync;
	uint64_t incarnation; /* in which it is in sync; 0: none yet */
	uint64_t reported;    /* that its node told last; 0: none */
	bool lost;            /* in sync by name only: its files are others now (V25) */
	bool leaving;         /* no member any more: its files are to be erased */
	uint64_t room;        /* bytes of the volume for which its node told that its files have room; 0: not told */
	char pool[NAME_BYTES_MAX]; /* that its node reported last, or the volume's before the first report */
	struct store_seal seal;
	struct store_opening {
		bool known;
		uint32_t active_epoch, promised_epoch;
		bool complete; /* closed in order while in sync, and not opened since */
	} opening;             /* the files at the start of the reported incarnation (V36) */
};

/* A kept replica (V31, V36) is reported in this incarnation, which no engine has. It is neither compared, overwritten
 * nor erased until an administrator decides. */
#define STORE_KEPT 1

static inline bool store_replica_is_kept(const struct store_replica *r)
{
	return !r->in_sync && !r->leaving && r->reported == STORE_KEPT;
}

/* A row of docs/internals/replication.md, section 1, and what an administrator said of it. */
struct store_volume {
	char id[VOLUME_NAME_ID];
	char name[NAME_BYTES_MAX];
	uint64_t size;
	uint64_t grow_to;  /* its size as soon as all that are in sync have room for that; 0: it does not grow */
	uint32_t replicas; /* wanted */
	uint32_t nodes[REPLICAS_MAX]; /* that shall have one of them, as an administrator named them; 0 behind the last
				       */
	char vm[NAME_BYTES_MAX];      /* whose disk it is, or its export; "": nobody's */
	uint32_t disk;                /* its number there */
	uint64_t version;             /* grows with each change of the row */
	uint32_t epoch;
	uint32_t primary;
	uint32_t primary_since;
	uint32_t fork, cold, vm_epoch;
	bool deleting;
	bool encrypted;
	bool is_claim;             /* an attachment that its VM can do without (store/vms/attachments.h) */
	char pool[NAME_BYTES_MAX]; /* where its replicas shall be; "": the default one */
	uint64_t degraded;         /* wall time since when fewer replicas than wanted are in sync; 0: they all are */
	size_t n_members;
	struct store_replica members[ENGINE_REPLICAS_MAX];
	char image[NAME_BYTES_MAX]; /* it was made from, or is being filled from; "": none */
	char digest[DIGEST_BYTES_MAX];
	char format[8];
	bool filling;     /* nobody may use it yet */
	uint64_t created; /* wall */
	uint64_t used;    /* wall time of its last use; 0: it is in use, or that is not known */
	struct store_findings findings;
	uint32_t fetch;      /* enum fetch_stage */
	uint64_t fetch_size; /* its size then, which places its map */
};

struct store_image {
	char name[NAME_BYTES_MAX];
	char digest[DIGEST_BYTES_MAX];
	uint64_t bytes; /* of the file */
	uint64_t size;  /* of the disk in it */
	char format[8];
	uint32_t copies; /* wanted */
	uint64_t created;
};

/* A file that something refers to. */
struct store_file {
	char digest[DIGEST_BYTES_MAX];
	uint32_t copies; /* wanted; NODES_MAX: on every node */
};

struct store_alert {
	char key[ALERT_KEY_BYTES_MAX];
	uint32_t severity;
	char object[NAME_BYTES_MAX];
	char text[REASON_BYTES_MAX];
	uint64_t since; /* wall */
};

struct store_event {
	uint64_t id;
	uint64_t wall;
	uint64_t uid;                    /* of the object (store/history/events.h); 0: unknown */
	char actor[PRINCIPAL_BYTES_MAX]; /* "": logged below FEATURE_RESOURCES */
	char project[NAME_BYTES_MAX];    /* "": likewise, or the object belongs to no project */
	char kind[NAME_BYTES_MAX];
	char object[NAME_BYTES_MAX];
	char text[EVENT_BYTES_MAX];
};

struct store_cluster {
	char cluster[40]; /* "" before the genesis entry */
	char name[NAME_BYTES_MAX];
	uint32_t node_max;  /* highest node number ever used */
	uint64_t wall;      /* latest time that an entry carried */
	uint64_t event_max; /* highest id of an event */
	uint64_t gen_max;   /* highest generation that was ever drawn */
};

/* It is being filled from a backup, or an unsuccessful rollback has left it incomplete. */
static inline bool store_volume_is_restoring(const struct store_volume *v)
{
	return v->filling && !v->digest[0];
}

/* R8: it can be used, but some of its blocks are only on a backup target. */
static inline bool store_volume_is_fetching(const struct store_volume *v)
{
	return (v->fetch == FETCH_RUNNING || v->fetch == FETCH_ABANDONED) && !v->deleting;
}

/* [any] NULL: none there. */
const struct store_replica *store_volume_on(const struct store_volume *v, uint32_t node);

/* [any] In sync, and what its node reported last is what was in sync: it lost nothing. */
bool store_replica_is_good(const struct store_replica *r);

/* [any] In sync by the row, but its node has reported a power loss since (V25). */
bool store_replica_lost_power(const struct store_replica *r);
/* Would a SEAL with this @name and @state change @seal? Under one name a seal is whole first, and never again. */
bool store_seal_changes(const struct store_seal *seal, uint64_t name, uint32_t state);

/* [loop] Open or create the state in the file @path, or in memory for ":memory:". -EPROTONOSUPPORT: it is of a newer
 * release, and was not touched. A file that is damaged, or that others have written to, is kept aside, and an empty
 * state opened: then @e has a text with 0. */
[[nodiscard]] int store_open(const char *path, struct store **ret, struct err *e);

/* From now on, this process encrypts all database files with @storage_key, which must have been verified. Call it once,
 * before there are threads. */
void store_use_key(const uint8_t *storage_key);

/* Encrypt the closed database @path and every file whose name starts with it. Repeat the call after a failure or a
 * crash, before opening the database. */
[[nodiscard]] int store_encrypt_files(const char *path, struct err *e);
bool store_file_is_plaintext(const char *path);

/* [loop] NULL is allowed; returns NULL. Commits first. */
struct store *store_close(struct store *s);

/* [loop] The cluster's level, as applied. Nothing that needs a higher one may be proposed. */
uint32_t store_level(const struct store *s);

/* [loop] Whether the level is below CLUSTER_LEVEL_LOWEST. Only the store knows the rules of such a state, so nothing
 * acts on it, and nothing but the next level is proposed. */
bool store_awaits_level(const struct store *s);

/* [loop] The level that a peer must support to get a link. */
uint32_t store_level_for_peers(const struct store *s);

/* [loop] Apply the entry at @index: once, also when it is delivered again. The transaction stays open until
 * store_commit(). @ret is filled in; for an entry that was applied before, with what is still known.
 * -EPROTONOSUPPORT: only a newer release knows what it says. Then what was not committed is undone, and the process
 * must end: to go on would part this node's state from the others'. */
[[nodiscard]] int store_apply(struct store *s, uint64_t index, const void *entry, size_t n, struct store_result *ret);

/* [loop] The same, but the entry is refused without running its commands. So is a client's retry of it. */
[[nodiscard]] int store_skip(struct store *s, uint64_t index, const void *entry, size_t n, struct store_result *ret);

#define STORE_STABLE (600 * USEC_PER_SEC)

/* [any] How many ends in a row are these, if @vm ends by itself at @wall? */
uint32_t store_fails_next(const struct store_vm *vm, usec_t wall);

/* [loop] Commit what was applied since the last time. */
void store_commit(struct store *s);

/* [loop] Until store_let_go(), which must come before the loop sleeps, all reads are of one transaction: one that
 * begins and ends by itself costs more than most of them. Entries may be applied between. */
void store_hold(struct store *s);
void store_let_go(struct store *s);

/* [any] All stores of this process may use its reserve (base/room.h). Before the first one is opened. */
void store_use_reserve(void);

/* [loop] How long the write-ahead log is: a checkpoint is due from STORE_WAL_LONG on. It never exceeds 64 MiB. */
#define STORE_WAL_LONG (8u << 20)
uint64_t store_wal_bytes(const struct store *s);

/* [loop] Index of the last entry applied. */
uint64_t store_applied(const struct store *s);

/* [loop] Counts up with each entry that changed anything; equal numbers mean an equal view. */
uint64_t store_changes(const struct store *s);

/* What may have changed, appeared or gone, for one that keeps a copy of a list: rows with these names (volumes: ids),
 * or any. STORE_SPECS: the spec or the MAC address of a VM; all after a change of a network. STORE_RULES: the spec or
 * the project of a VM; all after a change of the nodes, their profiles or the placement policy. */
enum store_list { STORE_VMS, STORE_VOLUMES, STORE_SPECS, STORE_RULES, STORE_LISTS };
#define STORE_TOUCHED_MAX 256
struct store_touched {
	bool all;
	size_t n;
	char keys[STORE_TOUCHED_MAX][NAME_BYTES_MAX];
};

/* [loop] All that was touched since the last call. */
void store_take_touched(struct store *s, enum store_list list, struct store_touched *ret);

/* [loop] For any number of caches: a number above 0 that grows whenever something in @list is touched. */
uint64_t store_list_stamp(const struct store *s, enum store_list list);
/* [loop] One that grows with every change, except those of events, sessions and most other VMs. */
uint64_t store_vm_stamp(const struct store *s, const char *vm);
/* [loop] One that grows with every change of a VM, a network or a node. */
uint64_t store_any_vm_stamp(const struct store *s);

/* What store_hash() covers, and how. Only hashes of the same version are compared. */
#define STORE_HASH_VERSION 4

/* [loop] Hash over the state, equal on nodes with the same state at the same index. Sentences are left out: events and
 * answers, which a release may word anew. */
uint64_t store_hash(struct store *s);

/* [worker] The same by a connection of its own, since a large state takes milliseconds: of the last commit, with its
 * index. */
[[nodiscard]] int store_hash_file(const char *path, uint64_t *ret_applied, uint64_t *ret_hash);

/* [loop] What came of that: store_hash() does no work while nothing was applied since. */
void store_know_hash(struct store *s, uint64_t applied, uint64_t hash);
bool store_hash_known(const struct store *s, uint64_t *ret);

/* [loop] The whole state as an image, malloc()ed. Commits first. */
void store_snapshot(struct store *s, void **ret, size_t *ret_n);

/* [loop] Replace the whole state by an image. Errors as below, and nothing changed. */
[[nodiscard]] int store_restore(struct store *s, const void *p, size_t n);

/* [loop] Forget everything: the log makes the state anew. */
void store_clear(struct store *s);

/* [any] Of which cluster is the image, and which index does it hold? -EBADMSG: it is no image. -EPROTONOSUPPORT: it is
 * of a level that this release does not know. */
[[nodiscard]] int store_image_index(const void *p, size_t n, char ret_cluster[40], uint64_t *ret_index);

/* [worker] Move the write-ahead log into the database file, through an own connection. */
[[nodiscard]] int store_checkpoint(const char *path);

/* [loop] Queries. The list functions return the number of rows written, at most @max, in a fixed order. */
void store_cluster(struct store *s, struct store_cluster *ret);
size_t store_nodes(struct store *s, struct store_node *ret, size_t max);
/* The same without the witness. */
size_t store_hosts(struct store *s, struct store_node *ret, size_t max);
bool store_node_is_witness(const struct store_node *node);
/* The timing profile's state, and the index of the entry that set it. */
struct command_timing store_timing(struct store *s);
bool store_node(struct store *s, uint32_t node, struct store_node *ret);
size_t store_vms(struct store *s, struct store_vm *ret, size_t max);
uint64_t store_count_vms(struct store *s); /* with exports */
bool store_vm(struct store *s, const char *name, struct store_vm *ret);
/* How many VMs and exports are placed on @node? */
uint64_t store_vms_on(struct store *s, uint32_t node);
/* Those of one VM follow each other, in the order of their numbers; the VMs are in the order of their names. */
size_t store_volumes(struct store *s, struct store_volume *ret, size_t max);
bool store_volume(struct store *s, const char *name, struct store_volume *ret);
bool store_volume_by_id(struct store *s, const char *id, struct store_volume *ret);
size_t store_images(struct store *s, struct store_image *ret, size_t max);
bool store_image(struct store *s, const char *name, struct store_image *ret);
bool store_image_needs_uefi(struct store *s, const char *name);
/* The digests of the images in the CD-ROM drives of @vm, in no particular order. */
size_t store_vm_cdroms(struct store *s, const char *vm, char ret[VM_CDROMS_MAX][DIGEST_BYTES_MAX]);
/* Every file that is in use, by digest. */
size_t store_files(struct store *s, struct store_file *ret, size_t max);
/* The nodes that hold @digest, a bit each: 1 << (node - 1). */
uint64_t store_holders(struct store *s, const char *digest);
/* The files that @node holds. */
size_t store_held_by(struct store *s, uint32_t node, struct store_file *ret, size_t max);
/* Append what cloud-init shall get; false: there is no such VM, or nothing. */
bool store_vm_seed(struct store *s, const char *vm, struct buf *ret_user_data, struct buf *ret_meta_data);
/* The addresses at which @vm answers, ", " between them, of the instance that its row names; "": not known yet. */
void store_vm_answers(struct store *s, const struct store_vm *vm, char ret[REASON_BYTES_MAX]);
/* The same of whichever instance reported last. Another host may have them by now. */
void store_vm_last_addresses(struct store *s, const char *vm, char ret[REASON_BYTES_MAX]);
/* Append the packed map that the table `specs` has of the "vm", "volume" or "network" @name; false: it has none. @ret
 * may be NULL. */
bool store_spec(struct store *s, const char *kind, const char *name, struct buf *ret);
/* The names of the networks that were defined, in their order. */
size_t store_networks(struct store *s, char (*ret)[NAME_BYTES_MAX], size_t max);
/* The VMs whose fields in the table `specs` have one called @field, at whatever depth; seldom one more, whose texts
 * look like it. */
size_t store_vms_saying(struct store *s, const char *field, char (*ret)[NAME_BYTES_MAX], size_t max);
/* The VMs that have a card in @network, "lan" too, in the order of their names. */
size_t store_network_vms(struct store *s, const char *network, char (*ret)[NAME_BYTES_MAX], size_t max);
/* A token that can be used at @wall: not used, not expired. */
bool store_token(struct store *s, const char *id, uint64_t wall, struct command_token_add *ret);
/* [loop] Is there one that has expired by @wall? */
bool store_has_expired_tokens(struct store *s, uint64_t wall);
/* In the order of their keys. */
size_t store_alerts(struct store *s, struct store_alert *ret, size_t max);
bool store_has_alert(struct store *s, const char *key);
/* Events with an id above @after, oldest first. */
size_t store_events(struct store *s, uint64_t after, struct store_event *ret, size_t max);

#endif
