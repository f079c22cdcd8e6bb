/* SPDX-License-Identifier: Apache-2.0
 * Kedge's nftables tables, protected from `flush ruleset` and restored when another program changes them.
 *
 * Each table exists twice. The plain copy outlives every process, but any program can delete it. The locked copy has
 * the `owner` flag: only one netlink socket can change it, and it lasts as long as that socket (net/lan/holder.h).
 * A packet must pass both. Every function may block on the kernel. */
#ifndef KEDGE_LAN_TABLES_H
#define KEDGE_LAN_TABLES_H

#include "net/lan/lan.h"

/* [loop] Start tracking tables for the node at @root. Outside open and close, only plain copies are written.
 * False: nftables is not available now. */
bool tables_open(const char *root);
/* [loop] Stop tracking. The tables stay in the kernel. */
void tables_close(void);

/* [any] Replace a table atomically, unless it already has this @body. The name of a netdev table is that of its
 * device, optionally followed by '_' and a suffix. */
[[nodiscard]] int tables_set(const char *family, const char *name, const char *body, struct err *e);
/* [any] The same, and free @body. */
[[nodiscard]] int tables_set_buf(const char *family, const char *name, struct buf *body, struct err *e);
/* [any] Delete a table if it exists. */
void tables_remove(const char *family, const char *name);
/* [any] Whether the table was set by this process or inherited from the previous one. */
bool tables_has(const char *family, const char *name);
/* [worker] Run @commands for a table that is not tracked. @ret_output may be NULL; otherwise free() it. */
int tables_run(const char *commands, char **ret_output, struct err *e);

/* [worker] A counter that every change of any table increments, also of another program's; 0 if unknown. */
uint32_t tables_generation(void);

/* [worker] Restore the tables that were changed. Returns their number, or a negative errno if any failed. */
[[nodiscard]] int tables_reconcile(struct err *e);
/* [worker] Keep the holder process running while there are tables, and stop it when there are none. */
[[nodiscard]] int tables_hold(struct err *e);

/* [worker] Run "@verb @family TABLE @set @elements" for both copies of the table @name, if it has that set.
 * @each may be NULL, and gets each output as JSON. Returns whether any succeeded. */
bool tables_run_on_set(const char *family, const char *name, const char *verb, const char *set, const char *elements,
		       void (*each)(void *ctx, const char *json), void *ctx);

/* Add the packets of the named @counter in a netdev table to @sum. False: there is no such counter. */
bool tables_add_packets(const char *name, const char *counter, uint64_t *sum);

#endif
