/* SPDX-License-Identifier: Apache-2.0
 * What the parts of `kedge selftest` share. */
#ifndef KEDGE_FEATURES_SELFTEST_CLI_SELFTEST_H
#define KEDGE_FEATURES_SELFTEST_CLI_SELFTEST_H

#include "cli/command.h"

struct selftest {
	const struct args *args;
	char image[24];                     /* unique; its VMs are named after it. "": it is not stored */
	unsigned n_vms, n_failed, n_others; /* of the checks; others are warnings or unknown */
	usec_t listed_at;                   /* the nodes */
	bool has_stopped;                   /* by a signal or by --timeout */
	struct pack report;
};

/* @remedy may be NULL. */
void selftest_report(struct selftest *t, const char *node, const char *check, const char *result, const char *detail,
		     const char *remedy);

/* trial.c: run a throwaway VM on @node, and migrate it to @target unless that is NULL. */
void trial_run(struct selftest *t, const char *node, const char *target);
void trial_finish(struct selftest *t);

#endif
