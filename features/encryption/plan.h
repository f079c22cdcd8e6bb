/* SPDX-License-Identifier: Apache-2.0
 * The encryption policy as it applies to one node: a copy that a worker thread can use. */
#ifndef KEDGE_ENCRYPTION_PLAN_H
#define KEDGE_ENCRYPTION_PLAN_H

#include "features/encryption/report.h"
#include "features/encryption/keys/keys.h"

struct plan_provider {
	char name[NAME_BYTES_MAX];
	char digest[UNLOCK_DIGEST_BYTES]; /* changes with the settings, the credential and each request to rewrap */
	size_t group;
	struct keys_provider settings;
	struct err error; /* if set, @settings is unusable */
};

struct encryption_plan {
	char digest[UNLOCK_DIGEST_BYTES];
	char recovery[RECOVERY_PUBLIC_TEXT_BYTES];
	usec_t check_interval;
	size_t n_groups; /* in the order in which they are opened */
	size_t n_providers;
	struct plan_provider providers[];
};

/* [loop] False: the cluster has no policy. */
bool encryption_policy_load(struct store *store, struct encryption_policy_spec *ret);

/* [loop] The plan of the node called @node. NULL: the cluster has no policy. */
struct encryption_plan *encryption_plan_load(struct store *store, const char *node);
/* [any] Wipes it. Accepts and returns NULL. */
struct encryption_plan *encryption_plan_free(struct encryption_plan *plan);

#endif
