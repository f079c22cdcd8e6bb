/* SPDX-License-Identifier: Apache-2.0
 * The commands of the replicated log: a head and one or more bodies, applied in one transaction, all or nothing.
 *
 * Whatever is not deterministic (time, ids, random bits, choices) is in the entry, chosen by the leader. */
#ifndef KEDGE_STORE_COMMAND_H
#define KEDGE_STORE_COMMAND_H

#include "proto/proto.h"

enum command_id {
	COMMAND_HEAD = 1,
	COMMAND_GENESIS,
	COMMAND_NODE_ADD,
	COMMAND_TOKEN_ADD,
	COMMAND_VM_PUT,
	COMMAND_VM_DELETE,
	COMMAND_VM_WANT,
	COMMAND_VM_RESTART,
	COMMAND_MOVE,
	COMMAND_MOVABLE,
	COMMAND_WANT_MOVABLE,
	COMMAND_VOLUME_CREATE,
	COMMAND_VOLUME_CHANGE,
	COMMAND_VOLUME_REPORT,
	COMMAND_VOLUME_TAKEOVER,
	COMMAND_VOLUME_MEMBER,
	COMMAND_VOLUME_ERASED,
	COMMAND_VOLUME_SET,
	COMMAND_VOLUME_DELETE,
	COMMAND_DISK,
	COMMAND_EXPORT,
	COMMAND_NODE_FENCE,
	COMMAND_IMAGE_ADD = 40,
	COMMAND_IMAGE_RM,
	COMMAND_IMAGE_HELD,
	COMMAND_VM_FILES,
	COMMAND_VOLUME_IMAGE,
	COMMAND_VOLUME_FILLED,
	COMMAND_VOLUME_GROW = 50,
	COMMAND_VOLUME_POOL,
	COMMAND_VM_END = 60,
	COMMAND_NODE_ENGINE,
	COMMAND_NODE_REMOVE,
	COMMAND_LEVEL = 70,
	COMMAND_ALERT,
	COMMAND_SPEC,
	COMMAND_VM_ANSWERS,
	COMMAND_NODE_RENEW,
	COMMAND_NODE_ADDRESS,
	COMMAND_CLOCK,
	COMMAND_VOLUME_SEAL,
	COMMAND_CLOCK_STEP,
	COMMAND_RESOURCE_PUT = 100,
	COMMAND_RESOURCE_DELETE,
	COMMAND_RESOURCE_EXPECT,
	COMMAND_RESOURCE_STATUS,
	COMMAND_PRINCIPAL,
	COMMAND_JOB_CREATE,
	COMMAND_JOB_UPDATE,
	COMMAND_NODE_EVENT = 110,
	COMMAND_MIGRATION_BEGIN = 120,
	COMMAND_MIGRATION_UPDATE,
	COMMAND_TIMING = 130,
	COMMAND_POWER = 150,
	COMMAND_BACKUP_CLAIM = 160,
	COMMAND_BACKUP_COMMIT,
	COMMAND_BACKUP_NOTE,
	COMMAND_BACKUP_KEY,
	COMMAND_BACKUP_HANDOFF,
	COMMAND_RESTORE_BEGIN,
	COMMAND_RESTORE_FILLED,
	COMMAND_RESTORE_END,
	COMMAND_IMAGE_UEFI = 205,
	COMMAND_SITE_PUT = 180,
	COMMAND_SITE_ASK,
	COMMAND_SITE_DROP,
	COMMAND_RESTORE_UNLOCK,
	COMMAND_SITE_REPORT = 189,
	COMMAND_DISK_RELEASED = 220,
	COMMAND_PROJECT_ENTER = 230,
	COMMAND_PROJECT_MOVE,
};

struct command_head {
	uint32_t level;   /* of the cluster that the entry needs; 0: 1. Its place is the message's version */
	uint64_t session; /* of the client, 0: the leader's own decision, not deduplicated */
	uint64_t num;     /* counts up from 1 within the session */
	uint64_t wall;    /* the leader's wall clock */
	char actor[NAME_BYTES_MAX];
	uint32_t bodies;
};

/* First entry of a cluster: its identity. */
struct command_genesis {
	char cluster[40];
	char name[NAME_BYTES_MAX];
};

/* A node joins; uses up its token in the same transaction ("" only for the first node). */
struct command_node_add {
	uint32_t node; /* its number, chosen by the leader: above the highest ever used (M17) */
	char name[NAME_BYTES_MAX];
	char address[ADDRESS_BYTES_MAX];
	char zone[NAME_BYTES_MAX];
	char role[16]; /* node | witness */
	char token[40];
};

struct command_token_add {
	char id[40];
	char secret[65]; /* 256 bits in hexadecimal digits */
	char role[16];
	uint64_t expires; /* wall */
};

/* Define a VM, or change its definition (then identity stays: uuid, mac, machine are only taken for a new one). */
struct command_vm_put {
	char name[NAME_BYTES_MAX];
	uint32_t vcpus;
	uint64_t memory_bytes;
	bool run;
	char kernel[PATH_BYTES_MAX];
	char initrd[PATH_BYTES_MAX];
	char cmdline[CMDLINE_BYTES_MAX];
	uint32_t priority;
	char uuid[40];
	char machine[32];
};

/* A VM that has an owner is stopped first, and its row goes with the MOVE to nobody. */
struct command_vm_delete {
	char name[NAME_BYTES_MAX];
};

/* Start or stop; @hard: end it at once instead of asking the guest to shut down. */
struct command_vm_want {
	char name[NAME_BYTES_MAX];
	bool run;
	bool hard;
};

/* End the present instance; it starts again as a new generation. */
struct command_vm_restart {
	char name[NAME_BYTES_MAX];
	bool hard;
};

/* MOVE(vm, to, gen) of docs/internals/leases.md, section 1. @to 0: to nobody (the VM is stopped). */
struct command_move {
	char vm[NAME_BYTES_MAX];
	uint32_t to;
	uint64_t gen;
	bool failed; /* the instance ended by itself: counts for the back-off */
	char reason[REASON_BYTES_MAX];
	bool confirmed; /* the owner said that it stopped (L10) */
};

/* MOVABLE and UNMOVABLE(vm, mver): only at that version. */
struct command_movable {
	char vm[NAME_BYTES_MAX];
	uint64_t mver;
	bool movable;
};

/* Could another node run it? By this its owner knows that it shall be guarded (L20). */
struct command_want_movable {
	char vm[NAME_BYTES_MAX];
	bool want;
};

/* ---- volumes: docs/internals/replication.md, section 1. They are named by their ids, which no other volume ever has.
 * ---- */

/* CREATE p, others: primary first; 0 behind the last. */
struct command_volume_create {
	char id[VOLUME_NAME_ID];
	char name[NAME_BYTES_MAX];
	uint64_t size;     /* bytes */
	uint32_t replicas; /* wanted: as many as there are nodes below, or more once there are more nodes */
	uint32_t nodes[REPLICAS_MAX];
};

/* REMOVE, ADD, BUMP (enum volume_change_kind), as the engine of node @from asks. */
struct command_volume_change {
	char id[VOLUME_NAME_ID];
	uint32_t from;
	uint32_t kind;
	uint32_t epoch;
	uint32_t node;
	uint64_t incarnation;
};

/* REPORT: the engine of @node has opened @replica in this incarnation, and its files have @room for so many bytes. */
struct command_volume_report {
	char id[VOLUME_NAME_ID];
	uint32_t node;
	char replica[VOLUME_NAME_ID];
	uint64_t incarnation;
	uint64_t room;
	struct engine_found found; /* this and the next are ignored below FEATURE_KEPT_REPLICAS */
	bool releases_kept;        /* on behalf of an administrator */
	char pool[NAME_BYTES_MAX]; /* that has the files; "": as before. FEATURE_POOLS */
};

#define COMMAND_SEAL_LEVEL 5

/* SEAL (V35): what @node says of its replica's seal. A compare-and-set on the name, which @was. */
struct command_volume_seal {
	char id[VOLUME_NAME_ID];
	uint32_t node;
	uint64_t was, seal;
	uint32_t state;      /* enum engine_seal */
	uint32_t copy_epoch; /* as in struct engine_status */
	uint64_t copy_wall;
};

enum volume_takeover_kind {
	VOLUME_TAKEOVER, /* @node is in sync */
	VOLUME_COLD,     /* every in-sync member lost power (V27), or, after COLD_WAIT, is @silent */
	VOLUME_FORCE,    /* @node is not in sync: data is lost (V31) */
};

/* For a VM's volume only in one entry with the MOVE that places it, before that. */
struct command_volume_takeover {
	char id[VOLUME_NAME_ID];
	uint32_t kind;
	uint32_t epoch;
	uint32_t node;
	bool confirmed; /* the old primary stopped, and stays in sync */
	bool silent;
	char reason[REASON_BYTES_MAX];
	bool resyncs_late; /* a COLD keeps only the replicas that its primary is behind (FEATURE_LIVING_VOTES, V36) */
};

/* MEMBER +x or -x. What leaves stays in the row until its files are erased. */
struct command_volume_member {
	char id[VOLUME_NAME_ID];
	uint32_t node;
	bool add;
	char reason[REASON_BYTES_MAX];
};

struct command_volume_erased {
	char id[VOLUME_NAME_ID];
	uint32_t node;
};

/* How many replicas are wanted, and, if @has_nodes, on which nodes some of them or all; 0 behind the last. */
struct command_volume_set {
	char name[NAME_BYTES_MAX];
	uint32_t replicas;
	bool has_nodes;
	uint32_t nodes[REPLICAS_MAX];
};

/* GROW: @size bytes, more than it has, once all that are in sync have room for them. It never shrinks. */
struct command_volume_grow {
	char name[NAME_BYTES_MAX];
	uint64_t size;
};

/* Its replicas shall be in @pool. Each node moves its own, and then reports it. FEATURE_POOLS. */
struct command_volume_pool {
	char name[NAME_BYTES_MAX];
	char pool[NAME_BYTES_MAX];
};
extern const struct message_type command_volume_pool_type;

/* Not while a VM has it, or it is exported. */
struct command_volume_delete {
	char name[NAME_BYTES_MAX];
};

/* @volume becomes disk number @disk of @vm; @vm "": it is nobody's any more. */
struct command_disk {
	char volume[NAME_BYTES_MAX];
	char vm[NAME_BYTES_MAX];
	uint32_t disk;
	char from[NAME_BYTES_MAX]; /* whose it is, as whoever asks saw it */
};

/* The guest no longer has the detaching volume @id, as of that @version of its row (FEATURE_DEVICES). */
struct command_disk_released {
	char id[VOLUME_NAME_ID];
	uint64_t version;
};
extern const struct message_type command_disk_released_type;

/* Serve @volume without a VM on @node; 0: not any more. It is a placement like a VM's (L23). */
struct command_export {
	char volume[NAME_BYTES_MAX];
	uint32_t node;
};

/* End the instance of generation @gen at once; it starts again where it can. */
struct command_vm_end {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	char reason[REASON_BYTES_MAX];
};

/* An event that the node @name reports about itself. FEATURE_NODE_HEALTH. */
struct command_node_event {
	char name[NAME_BYTES_MAX];
	char text[REASON_BYTES_MAX];
};

/* The volume engine of @node became unsound, or sound again: an event only. */
struct command_node_engine {
	uint32_t node;
	bool unsound;
};

/* The node is no member any more, and never will be under this number: its replicas leave all rows, what it held is
 * forgotten. Refused while a VM is placed on it, or it is needed for the data of a volume. */
struct command_node_remove {
	char name[NAME_BYTES_MAX];
};

/* The cluster rises to @level, by one, and never back. An entry by itself, which needs that level already: who does not
 * know it is not sent the entry, and stops there. */
struct command_level {
	uint32_t level;
};

/* The node whose server is @server has forgotten something, and goes on as a new server, for its start @start. Its VMs
 * are known to be ended, unless it @keeps them. Level 2. */
struct command_node_renew {
	uint32_t node;
	uint64_t server;
	uint64_t start;
	bool keeps;
};

/* @node listens at @address now. Whoever had that gets the old one, so that two may exchange theirs. Level 3. */
struct command_node_address {
	uint32_t node;
	char address[ADDRESS_BYTES_MAX];
};

/* Something needs an administrator, or does not any more (@over, then @text says what became of it). Level 2. */
struct command_alert {
	char key[ALERT_KEY_BYTES_MAX]; /* one alert each */
	uint32_t severity;             /* enum alert_severity */
	char object[NAME_BYTES_MAX];
	char text[REASON_BYTES_MAX];
	bool over;
	char object_kind[NAME_BYTES_MAX]; /* or ""; this and @uid are sent only from FEATURE_EVENT_IDS on */
	uint64_t uid;                     /* 0: the object was deleted */
};

/* Where the instance @gen of a VM answers, ", " between them. Level 2. */
struct command_vm_answers {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	char addresses[REASON_BYTES_MAX];
};

/* The fields of a VM or a volume that decide nothing here: a packed map, as resource/ makes it, or nothing. Behind what
 * changes the thing itself, in the same entry. Level 2. A network is nothing but its fields: without them it is gone.
 * Level 3. */
struct command_spec {
	char kind[16]; /* vm | volume | network */
	char name[NAME_BYTES_MAX];
	struct message_bin spec;
};

enum alert_severity { ALERT_WARNING = 1, ALERT_CRITICAL = 2 };

/* An administrator says that the node is off and stays off: its VMs are nobody's, as if it had confirmed their end
 * (L10, for the generations that are current when this is applied). */
struct command_node_fence {
	char name[NAME_BYTES_MAX];
};

/* ---- images, and other files that every node may need; a file is named by the SHA-256 of what is in it ---- */

/* @node holds it. A name is given once. */
struct command_image_add {
	char name[NAME_BYTES_MAX];
	char digest[DIGEST_BYTES_MAX];
	uint64_t bytes;  /* of the file */
	uint64_t size;   /* of the disk in it */
	char format[8];  /* raw | qcow2 */
	uint32_t copies; /* wanted */
	uint32_t node;
};

/* The numbers are in the log and the state. */
enum timing_state {
	TIMING_LAN,
	TIMING_WAN,
	TIMING_LEAVING_WAN, /* leases are short again, and takeovers still wait for the long ones (L42) */
};

/* Move to an enum timing_state. TIMING_LAN only follows TIMING_LEAVING_WAN at @version (L43). FEATURE_WITNESS. */
struct command_timing {
	uint32_t state;
	uint64_t version;
};

extern const struct message_type command_timing_type;

/* The time of the cluster was ahead: it is @wall. Level 3. */
struct command_clock {
	uint64_t wall;
};

#define COMMAND_CLOCK_STEP_LEVEL 5

/* The time of the cluster jumps @from one reading @to another, or stays. Tokens that have expired go for good; the
 * others, and sessions, keep their age. */
struct command_clock_step {
	uint64_t from, to;
};

/* Not while a volume is being filled from it. */
/* Follows COMMAND_IMAGE_ADD in its entry: the image boots only with UEFI (FEATURE_PLATFORM). */
struct command_image_uefi {
	char name[NAME_BYTES_MAX];
};
extern const struct message_type command_image_uefi_type;

struct command_image_rm {
	char name[NAME_BYTES_MAX];
};

/* @node has the file now, or not any more. @unused: only while nothing refers to it, so that a file never goes while it
 * is being taken into use. */
struct command_image_held {
	char digest[DIGEST_BYTES_MAX];
	uint32_t node;
	bool held;
	bool unused;
};

/* The files of a VM, all of them anew: behind its COMMAND_VM_PUT. "": none. */
struct command_vm_files {
	char vm[NAME_BYTES_MAX];
	char kernel[DIGEST_BYTES_MAX];
	char initrd[DIGEST_BYTES_MAX];
	struct message_bin user_data; /* for cloud-init; texts */
	struct message_bin meta_data;
};

/* Behind COMMAND_VOLUME_CREATE, in the same entry: nobody uses the volume until it is filled from @image. */
struct command_volume_image {
	char id[VOLUME_NAME_ID];
	char image[NAME_BYTES_MAX];
};

/* It is, by the node that leads it since epoch @primary_since: after a change of the primary it begins anew. */
struct command_volume_filled {
	char id[VOLUME_NAME_ID];
	uint32_t primary_since;
};

extern const struct message_type command_head_type, command_genesis_type, command_node_add_type, command_token_add_type,
	command_vm_put_type, command_vm_delete_type, command_vm_want_type, command_vm_restart_type, command_move_type,
	command_movable_type, command_want_movable_type, command_volume_create_type, command_volume_change_type,
	command_volume_report_type, command_volume_takeover_type, command_volume_member_type,
	command_volume_erased_type, command_volume_set_type, command_volume_delete_type, command_disk_type,
	command_export_type, command_node_fence_type, command_image_add_type, command_image_rm_type,
	command_image_held_type, command_vm_files_type, command_volume_image_type, command_volume_filled_type,
	command_volume_grow_type, command_vm_end_type, command_node_engine_type, command_node_event_type,
	command_node_remove_type, command_level_type, command_alert_type, command_spec_type, command_vm_answers_type,
	command_node_renew_type, command_node_address_type, command_clock_type, command_volume_seal_type,
	command_clock_step_type;

/* [any] Start an entry: encode @head (bodies must be right) into @ret; append the bodies by message_encode(). */
void command_begin(const struct command_head *head, struct buf *ret);

/* [any] The level that an entry needs. 0: it is none. */
uint32_t command_level(const void *entry, size_t n);

#endif
