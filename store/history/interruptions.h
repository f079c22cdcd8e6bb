/* SPDX-License-Identifier: Apache-2.0
 * The record of every interruption of a guest, and its totals by month (FEATURE_INTERRUPTIONS). The rules are in
 * docs/internals/interruptions.md. Times are the cluster's. No decision depends on these tables. */
#ifndef KEDGE_STORE_INTERRUPTIONS_H
#define KEDGE_STORE_INTERRUPTIONS_H

#include "base/date.h"
#include "store/store.h"

enum { COMMAND_VM_OBSERVED = 250, COMMAND_INTERRUPTION_NOTE = 255 };

#define INTERRUPTIONS_MAX        4096 /* that have ended: as many planned as unplanned ones */
#define INTERRUPTIONS_PER_VM_MAX 128  /* likewise */
#define INTERRUPTIONS_TRIM_EVERY 64
#define DELETED_GUESTS_MAX       1024
#define GUEST_RECORDS_MAX        (VMS_MAX + DELETED_GUESTS_MAX + INTERRUPTIONS_TRIM_EVERY)
#define DOWNTIME_MONTHS          15 /* including the current one */
#define MONTH_DAYS_MAX           31
#define BOOT_TIME_MAX            (900 * USEC_PER_SEC)
#define DRAIN_TIME_MAX           (3600 * USEC_PER_SEC) /* that counts as planned */
#define BOOT_LOOP_BOOTS          4                     /* in a row, each of which ended within */
#define BOOT_LOOP_UPTIME         (300 * USEC_PER_SEC)

/* Stored. An incident has the highest cause of its interruptions. */
enum interruption_cause {
	CAUSE_STOP = 1,
	CAUSE_RESTART,
	CAUSE_PATCH,
	CAUSE_MIGRATION,
	CAUSE_DRAIN,
	CAUSE_SITE_SHUTDOWN,
	CAUSE_NO_NODE = 16, /* the first unplanned one */
	CAUSE_START_FAILED,
	CAUSE_EXIT,
	CAUSE_UNHEALTHY,
	CAUSE_RESET,
	CAUSE_EVICTED = 32, /* the first one that can hit several VMs at once */
	CAUSE_DISK,
	CAUSE_FROZEN,
	CAUSE_NODE_LOST,
	CAUSE_NODE_POWER,
	CAUSE_SITE_POWER,
};

/* Stored: what shows that an interruption is over. */
enum interruption_end {
	END_OPEN,
	END_RUNNING, /* QEMU runs, and nothing is known about the guest */
	END_NETWORK,
	END_CHECK,
	END_SUPERSEDED, /* by one with another cause */
};

/* Stored in the log. */
enum observation : uint32_t {
	OBSERVED_DOWN = 1,
	OBSERVED_BOOT,
	OBSERVED_UP,
	OBSERVED_STILL_UP, /* without a break since @at, or since before its node's kedged started if that is 0 */
};

/* What a node has seen of the instance @gen. It is never refused, because it can share an entry with a MOVE. */
struct command_vm_observed {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	enum observation type;
	usec_t at;
	uint32_t cause;     /* DOWN */
	usec_t uncertainty; /* DOWN: it happened at most this long after @at */
	usec_t start_time;  /* BOOT: from the request for QEMU until @at */
	uint32_t end;       /* UP and STILL_UP */
	char detail[REASON_BYTES_MAX];
};

/* Replaces the note of an interruption with an unplanned cause, if it still exists (I7, FEATURE_MAINTENANCE). */
struct command_interruption_note {
	uint64_t id;
	bool is_planned;
	char window[NAME_BYTES_MAX]; /* the maintenance window that is its author; "": the actor is */
	char text[REASON_BYTES_MAX];
};

extern const struct message_type command_vm_observed_type, command_interruption_note_type;

struct interruption_note {
	bool is_of_window;
	char author[NAME_BYTES_MAX], text[REASON_BYTES_MAX];
	usec_t written;
};

/* Stored: the kinds of response that a guest has given. */
enum { SIGN_NETWORK = 1, SIGN_CHECK = 2 };

/* A VM that has run, even if it was deleted since. */
struct guest_record {
	char uuid[UUID_BYTES], vm[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	usec_t since;        /* the beginning of its records */
	usec_t deleted;      /* or 0 */
	usec_t booted;       /* 0: unknown */
	uint32_t boot_cause; /* 0: its first boot, or unknown */
	uint32_t last_cause;
	uint32_t short_boots; /* in a row */
	uint64_t open;        /* the ID of its current interruption, or 0 */
	usec_t up_since;
	bool uses_network;     /* so a boot ends when it is heard */
	bool has_passed_check; /* at some time (FEATURE_SILENT_GUESTS) */
};

struct interruption {
	uint64_t id, incident;
	uint64_t entry; /* of the log */
	char uuid[UUID_BYTES];
	uint32_t cause, end;
	char detail[REASON_BYTES_MAX];
	char from[NAME_BYTES_MAX], to[NAME_BYTES_MAX];    /* nodes, or "" */
	usec_t began, uncertainty;                        /* the earliest possible time, and how much later it may be */
	usec_t recorded, placed, starting, booted, ended; /* each 0 if it has not happened */
	bool is_failover;
	bool has_note, is_marked; /* its note declares it planned, in spite of its cause */
};

/* One VM's time in one month. */
struct downtime {
	usec_t expected; /* in which it should have been up; it includes @unplanned, but not the next two */
	usec_t stopped, planned, unplanned;
	uint64_t interruptions;          /* unplanned ones that began in it */
	uint32_t day_ms[MONTH_DAYS_MAX]; /* @unplanned by day */
};

/* ---- [any] ---- */

static inline bool cause_is_planned(uint32_t cause)
{
	return cause < CAUSE_NO_NODE;
}

static inline bool interruption_is_planned(const struct interruption *i)
{
	return i->is_marked || cause_is_planned(i->cause);
}

static inline usec_t time_between(usec_t from, usec_t to)
{
	return to > from ? to - from : 0;
}

static inline usec_t time_overlap(usec_t from, usec_t to, usec_t first, usec_t end)
{
	return time_between(from > first ? from : first, to < end ? to : end);
}

/* Such as "node-lost"; NULL if @cause is none. */
const char *cause_code(uint32_t cause);
/* A clause about a VM, such as "its node failed or was cut off". */
const char *cause_text(uint32_t cause);
/* Months are in UTC, and count from January 1970. */
uint32_t month_of(usec_t wall);
usec_t month_start(uint32_t month);

/* ---- [loop] ---- */

bool store_guest(struct store *s, const char *uuid, struct guest_record *ret);
/* All, by name. The caller frees *@ret. */
size_t store_guests(struct store *s, struct guest_record **ret);
/* Those whose guest keeps resetting itself at @now; likewise. */
size_t store_guests_in_boot_loop(struct store *s, usec_t now, struct guest_record **ret);
/* Those of VMs that should run, and have an open interruption; likewise. */
size_t store_guests_interrupted(struct store *s, struct guest_record **ret);
/* Cheaper than store_guest(): its SIGN_* bits, and the ID of its open interruption or 0. */
unsigned store_guest_signs(struct store *s, const char *uuid, uint64_t *ret_open);
/* The value that the label @name has now, or had at the deletion. */
bool store_guest_label(struct store *s, const struct guest_record *guest, const char *name, char ret[NAME_BYTES_MAX]);
/* Not an export, nor the copy in a drill, nor anything below FEATURE_INTERRUPTIONS. */
bool store_guest_is_recorded(struct store *s, const struct store_vm *vm);

bool store_interruption(struct store *s, uint64_t id, struct interruption *ret);
/* Oldest first. The caller frees *@ret. */
size_t store_interruptions_of_incident(struct store *s, uint64_t incident, struct interruption **ret);
size_t store_interruptions_of_guest(struct store *s, const char *uuid, struct interruption **ret);
size_t store_last_failovers(struct store *s, size_t max, struct interruption **ret);
/* Those with an unplanned cause that are open, or have ended after @since. */
size_t store_recent_interruptions(struct store *s, usec_t since, struct interruption **ret);
/* Those that have a note. */
size_t store_noted_interruptions(struct store *s, struct interruption **ret);
bool store_interruption_note(struct store *s, uint64_t id, struct interruption_note *ret);
uint64_t store_failover_count(struct store *s);

struct incident_filter {
	const char *uuid;    /* "": any VM */
	usec_t since, until; /* it overlaps them; @until is excluded */
	bool includes_planned;
};

/* The highest number below @before, or 0. */
uint64_t store_incident_before(struct store *s, uint64_t before, const struct incident_filter *filter);
/* The lowest number of one with an unplanned cause above @after that has a record later than the log's @entry, or 0. */
uint64_t store_incident_after(struct store *s, uint64_t after, uint64_t entry);

/* It includes the open interruption up to @now. */
struct downtime store_downtime(struct store *s, const struct guest_record *guest, uint32_t month, usec_t now);
/* Its @expected and @unplanned time since its records began. */
struct downtime store_downtime_total(struct store *s, const struct guest_record *guest, usec_t now);

/* ---- for store_apply() only; none of them does anything below FEATURE_INTERRUPTIONS ---- */

void store_apply_vm_observed(struct store *s, const struct command_vm_observed *c, struct store_result *r);
void store_apply_interruption_note(struct store *s, const struct command_interruption_note *c, struct store_result *r);
/* The entry asks the guest of @vm to end. Without @detail, the record names the actor. */
void store_guest_ends(struct store *s, const struct store_vm *vm, uint32_t cause, const char *detail);
/* Before the MOVE @c changes @vm. */
void store_guest_moves(struct store *s, const struct store_vm *vm, const struct command_move *c);
void store_guest_heard(struct store *s, const struct store_vm *vm);
void store_guest_migrated(struct store *s, const struct store_vm *vm, usec_t pause);
/* While its rows still exist. */
void store_guest_deleted(struct store *s, const struct store_vm *vm);
void store_guest_keep_labels(struct store *s, const struct store_vm *vm);
/* The cluster's time jumps. */
void store_guests_follow_clock(struct store *s, usec_t from, usec_t to);
/* Add one that has ended to the totals. */
void store_downtime_add(struct store *s, const struct interruption *i);
/* Correct the totals for one that has ended, and whose mark has just changed. */
void store_downtime_reclassify(struct store *s, const struct interruption *i);

#endif
