/* SPDX-License-Identifier: Apache-2.0
 * The commands that treat a stack as one application. Errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_COMPOSE_CLI_STACK_H
#define KEDGE_FEATURES_COMPOSE_CLI_STACK_H

#include "cli/feature.h"

/* ---- commands.c ---- */

extern const struct cli_group stack_groups[];
extern const struct cli_section stack_sections[];

/* ---- show.c ---- */

/* The stack that the first word names, from stack.list. Call stack_close() in any case. */
struct stack {
	const char *name;
	struct rpc_answer answer;
	const struct msgpack_object *row;
	const struct msgpack_object *vms; /* each after those that it depends on */
	size_t n_vms;
};

[[nodiscard]] int stack_open(const struct args *args, struct stack *ret, struct err *e);
void stack_close(struct stack *s);
const char *stack_vm(const struct stack *s, size_t i, char ret[NAME_BYTES_MAX]);
int command_stack_ls(const struct args *args, struct err *e);
int command_stack_show(const struct args *args, struct err *e);

/* ---- control.c ---- */

/* Start the VMs that @chosen marks, in order, and wait until they are ready. */
[[nodiscard]] int stack_start(const struct args *args, const struct stack *s, const bool *chosen, struct err *e);
[[nodiscard]] int stack_stop(const struct args *args, const struct stack *s, struct err *e);
/* One line, or with --json an object with the stack's name and @key. */
void stack_report(const struct args *args, const char *key, const char *text);
int command_stack_start(const struct args *args, struct err *e);
int command_stack_stop(const struct args *args, struct err *e);
int command_stack_logs(const struct args *args, struct err *e);
int command_stack_exec(const struct args *args, struct err *e);
int command_stack_run(const struct args *args, struct err *e);

/* ---- points.c, restore.c, remove.c ---- */

int command_stack_snapshot(const struct args *args, struct err *e);
int command_stack_backup(const struct args *args, struct err *e);
int command_stack_drill(const struct args *args, struct err *e);
int command_stack_rollback(const struct args *args, struct err *e);
int command_stack_restore(const struct args *args, struct err *e);
int command_stack_rm(const struct args *args, struct err *e);

#endif
