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

/* Send @method for the stack, with @more parameters. With --dry-run it prints the plan, and returns DRY_RUN_DONE. On a
 * terminal, a plan that loses data is confirmed first. */
[[nodiscard]] int stack_request(const struct args *args, const char *method, const struct arg *more,
				struct rpc_answer *ret, struct err *e);
/* The same, and wait for the job. @ret may be NULL. */
[[nodiscard]] int stack_run_job(const struct args *args, const char *method, const struct arg *more,
				struct rpc_answer *ret, struct err *e);
[[nodiscard]] int stack_await_vm(const struct args *args, const char *vm, struct err *e);
/* Unless @rc is an error, print one line, or with --json an object with the stack's name and @key. Returns @rc. */
int stack_report(const struct args *args, int rc, const char *key, const char *text);
int command_stack_rm(const struct args *args, struct err *e);
int command_stack_start(const struct args *args, struct err *e);
int command_stack_stop(const struct args *args, struct err *e);
int command_stack_logs(const struct args *args, struct err *e);
int command_stack_exec(const struct args *args, struct err *e);
int command_stack_run(const struct args *args, struct err *e);

/* ---- points.c and restore.c ---- */

int command_stack_snapshot(const struct args *args, struct err *e);
int command_stack_backup(const struct args *args, struct err *e);
int command_stack_drill(const struct args *args, struct err *e);
int command_stack_rollback(const struct args *args, struct err *e);
int command_stack_restore(const struct args *args, struct err *e);

#endif
