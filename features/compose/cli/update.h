/* SPDX-License-Identifier: Apache-2.0
 * Fits a converted stack to what the cluster already has. Errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_COMPOSE_CLI_UPDATE_H
#define KEDGE_FEATURES_COMPOSE_CLI_UPDATE_H

#include "cli/command.h"
#include "features/compose/compose.h"

/* The values belong to @c. */
struct stack_update {
	struct compose *c;
	const struct args *args;
	json_t *existing;    /* the specs with the stack's label, by kind and name */
	bool is_new;         /* there are none */
	bool drops_balancer; /* the file publishes no port any more */
	bool moves_balancer; /* it gets another address, which needs a new one */
	json_t *held;        /* the VMs that stack_restart() starts */
	struct buf restarts; /* as in struct args; the caller frees it */
};

/* Before compose_convert(). A stack keeps its address, unless one is given. */
[[nodiscard]] int stack_update_begin(struct stack_update *u, struct err *e);
/* After it: amend the documents and the notes, or refuse to take over what is not the stack's. */
[[nodiscard]] int stack_update_finish(struct stack_update *u, struct err *e);

/* restart.c: keep the apply from starting services out of order. */
void stack_hold_starts(struct stack_update *u);
/* After the apply. Without --restart, it asks on a terminal, and otherwise only names the services. */
[[nodiscard]] int stack_restart(const struct stack_update *u, struct err *e);

#endif
