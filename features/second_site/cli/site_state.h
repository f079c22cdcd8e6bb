/* SPDX-License-Identifier: Apache-2.0
 * Requests, reads and prints the result of the method site.vms. A *row* is its entry for one VM or volume. */
#ifndef KEDGE_CLI_SITE_STATE_H
#define KEDGE_CLI_SITE_STATE_H

#include "cli/command.h"

/* Calls site.vms. The caller frees @ret with rpc_free(), also after a failure. */
int site_ask_vms(const struct args *args, struct rpc_answer *ret, struct err *e);
/* Returns true if the string under @key in @map equals @wanted. */
bool row_has(const struct msgpack_object *map, const char *key, const char *wanted);
/* Returns true if @row belongs to the plan named on the command line, or if no plan is named. */
bool row_is_listed(const struct args *args, const struct msgpack_object *row);
/* Returns the row number @i, or NULL after the last. The volumes come before the VMs, as in a failover. */
const struct msgpack_object *row_at(const struct rpc_answer *site, size_t i);
/* Returns the name under which the member of @row is backed up: NAME for a VM, or volume:NAME. */
const char *row_subject(const struct msgpack_object *row, char ret[NAME_BYTES_MAX]);
/* Returns true if @row describes a volume, and false for a VM. */
bool row_is_volume(const struct msgpack_object *row);
/* Returns "volume" or "vm". */
const char *row_kind(const struct msgpack_object *row);
/* Prints the tables of members and objects in @site, followed by its warnings. */
void site_print_table(const struct args *args, const struct rpc_answer *site);

#endif
