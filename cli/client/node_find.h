/* SPDX-License-Identifier: Apache-2.0
 * What a command knows without being told: the node's folder, its name and its address. */
#ifndef KEDGE_CLI_NODE_FIND_H
#define KEDGE_CLI_NODE_FIND_H

#include "cli/command.h"

#include <net/if.h>

#define NODE_PORT 7443

/* Where the name and the address are that no option gave. */
struct node_found {
	char name[NAME_BYTES_MAX];
	char listen[ADDRESS_BYTES_MAX];
	char card[IFNAMSIZ]; /* "": the address was given */
};

/* [any] For `init` and `join`: in @ret the options of @args, and @found in place of those that are missing. Where the
 * machine has several addresses it asks, on a terminal. PROTO_E_INVALID: an option is needed, and named. */
[[nodiscard]] int node_find(const struct args *args, struct args *ret, struct node_found *found, struct err *e);

/* Refuses a path that is too long for any node, and warns of one that is too long for some VMs. */
int node_check_dir(const char *dir, struct err *e);

#endif
