/* SPDX-License-Identifier: Apache-2.0
 * The usage ledger (docs/internals/disk-format.md): one file of totals per day. Everything is [worker], on one thread
 * at a time. */
#ifndef KEDGE_METRICS_PLANNING_LEDGER_H
#define KEDGE_METRICS_PLANNING_LEDGER_H

#include "features/planning/planning.h"

#define DAY_SEC               86400u
#define LEDGER_LABEL_ROWS_MAX 1024
#define LEDGER_GAP_SEC        30 /* a longer time between two samples counts no VM hours */

/* Each is integrated over seconds. Memory and disk are in MiB, and power is in mW. */
enum usage_counter {
	USAGE_VMS,
	USAGE_VCPUS,
	USAGE_MEMORY,
	USAGE_DISK,
	USAGE_WANTED,
	USAGE_DOWN, /* only in stored days that predate the record of interruptions */
	USAGE_POWER,
	USAGE_COUNTERS
};

/* The total of a project if @label is empty; otherwise its part with that label. The row without a project has the
 * energy of nodes without VMs. */
struct ledger_row {
	char project[NAME_BYTES_MAX], label[NAME_BYTES_MAX], value[NAME_BYTES_MAX];
	uint64_t counters[USAGE_COUNTERS];
};

/* Sorted. Zero-initialize, and free() @rows. */
struct ledger_table {
	struct ledger_row *rows;
	size_t n;
};

struct ledger_day {
	uint32_t day;          /* since 1970 */
	uint32_t measured_sec; /* excludes outages */
	uint64_t until_sec;
	bool is_shut_down; /* at that time, so no VM is wanted in a following gap */
	struct ledger_table table;
	struct message_bin encoded_rows; /* only while encoding */
};

/* What each file holds, by day modulo USAGE_DAYS_MAX. */
struct ledger_index {
	struct {
		uint32_t day, measured_sec;
	} slots[USAGE_DAYS_MAX];
};

struct ledger {
	const char *dir;
	struct ledger_index index;
	struct ledger_day open;
	bool is_dirty;
};

/* Add @factor times @row. A new row with a label is dropped if @t has @max rows. */
void ledger_table_add(struct ledger_table *t, const struct ledger_row *row, uint64_t factor, size_t max);

/* @dir must outlive the ledger. */
void ledger_open(struct ledger *l, const char *dir, uint64_t now_sec);
/* Account for the time since the last call, at the @rates per second. */
void ledger_advance(struct ledger *l, uint64_t now_sec, const struct ledger_table *rates, bool is_shut_down);
[[nodiscard]] int ledger_save(struct ledger *l, bool syncs, struct err *e);
/* A missing or damaged day is empty. free() its rows. */
void ledger_read(struct ledger *l, uint32_t day, struct ledger_day *ret);

/* The frames between nodes. A node sends its index, and gets the newest day of which the peer has measured more. */
void ledger_request(const struct ledger *l, struct buf *ret);
/* Append the response to either frame, if there is one. */
void ledger_receive(struct ledger *l, const struct buf *frame, uint64_t now_sec, struct buf *ret);

#endif
