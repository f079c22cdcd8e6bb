/* SPDX-License-Identifier: Apache-2.0
 * Where VMs have failed, and the nodes that cannot run a VM that others can (FEATURE_FAILURES, L66 to L68). */
#ifndef KEDGE_STORE_FAILURES_H
#define KEDGE_STORE_FAILURES_H

#include "store/store.h"

enum { COMMAND_VM_FAILED = 153, COMMAND_VM_RUNS };

#define FAILURE_CAUSE_BYTES (NAME_BYTES_MAX + REASON_BYTES_MAX + 8)

/* Stored. Why a guest has ended. */
enum failure_code : uint32_t {
	FAILURE_UNCODED, /* below FEATURE_FAILURE_CODES */
	FAILURE_OTHER,   /* it may be the node's fault */
	FAILURE_POWERED_OFF,
	FAILURE_UNHEALTHY,
	FAILURE_PROGRAM, /* of a container */
};

/* The VM has failed on its owner. Precedes the MOVE in its entry. */
struct command_vm_failed {
	char vm[NAME_BYTES_MAX];
	bool is_repeated;
	usec_t ran_for;
	char reason[REASON_BYTES_MAX];
	enum failure_code code;
};

/* This generation has outlasted those that failed. */
struct command_vm_runs {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	bool is_stable; /* it has run for STORE_STABLE */
};

extern const struct message_type command_vm_failed_type, command_vm_runs_type;

/* [loop] The VM that failed on @node, and the reason. False: the node is not failing. */
bool store_failure_cause(struct store *s, uint32_t node, char ret[FAILURE_CAUSE_BYTES]);

/* For store_apply() only. */
void store_apply_vm_failed(struct store *s, const struct command_vm_failed *c, struct store_result *r);
void store_apply_vm_runs(struct store *s, const struct command_vm_runs *c, struct store_result *r);
void store_failures_forget_vm(struct store *s, const char *vm);
void store_failures_forget_node(struct store *s, uint32_t node);

#endif
