/* SPDX-License-Identifier: Apache-2.0
 * What a node has last logged about its encryption. */
#ifndef KEDGE_ENCRYPTION_REPORT_H
#define KEDGE_ENCRYPTION_REPORT_H

#include "features/encryption/readable.h"
#include "features/encryption/unlock_file.h"

#define ENCRYPTION_PROVIDERS_MAX (ENCRYPTION_GROUPS_MAX * ENCRYPTION_CHOICES_MAX)
#define ENCRYPTION_ERROR_BYTES   300

struct store;
struct store_node;

/* Stored. From ENCRYPTION_CONVERTING on, the node may depend on the policy, which then cannot be deleted. */
enum encryption_state {
	ENCRYPTION_PLAINTEXT,
	ENCRYPTION_READY,      /* it has wrapped a key, and waits for its turn */
	ENCRYPTION_CONVERTING, /* one node at a time */
	ENCRYPTION_JOINED,     /* encrypted from the start, but kedged has not reported yet */
	ENCRYPTION_ENCRYPTED,
	ENCRYPTION_STATES,
};

/* Stored. The outcome of the last attempt to use a provider with its current settings. */
enum provider_state { PROVIDER_OK, PROVIDER_UNREACHABLE, PROVIDER_REFUSED, PROVIDER_REJECTED, PROVIDER_STATES };

struct provider_report {
	char name[NAME_BYTES_MAX];
	char digest[UNLOCK_DIGEST_BYTES]; /* depends on the credential: never show it */
	uint32_t state;
	bool has_slot; /* the node has a slot for this provider, possibly with earlier settings */
	bool opens;    /* and that slot worked when it was last tried */
	char error[ENCRYPTION_ERROR_BYTES];
};

/* A provider that has left the policy, but whose slot the node keeps because it cannot apply that policy. */
struct retained_provider {
	char name[NAME_BYTES_MAX];
};

struct encryption_report {
	uint32_t number; /* of the node, whose name a replacement reuses */
	uint32_t state;
	char digest[UNLOCK_DIGEST_BYTES]; /* of the plan that the rest describes; "": none yet */
	bool follows_policy;              /* the node's slots form the groups of that plan */
	bool cannot_unlock;               /* it would stay locked after a reboot */
	char recovery_id[RECOVERY_ID_DIGITS + 1];
	char problem[ENCRYPTION_ERROR_BYTES];
	size_t n_providers;
	struct provider_report providers[ENCRYPTION_PROVIDERS_MAX];
	size_t n_retained;
	struct retained_provider retained[ENCRYPTION_PROVIDERS_MAX];
	struct readable readable; /* FEATURE_ENCRYPTED_FILES */
};

/* [any] */
void encryption_report_encode(const struct encryption_report *report, struct buf *ret);
bool encryption_report_decode(const uint8_t *p, size_t n, struct encryption_report *ret);
/* [any] NULL: the report does not mention the provider. */
const struct provider_report *encryption_report_find(const struct encryption_report *report, const char *provider);
/* [any] The name of provider number @i among those that have a slot in the node's file. NULL: there are no more. */
const char *encryption_report_dependency(const struct encryption_report *report, size_t i);
/* [any] Error texts are ignored, because they may differ in every attempt. */
bool encryption_report_differs(const struct encryption_report *a, const struct encryption_report *b);

/* [loop] A node that has not reported is in ENCRYPTION_PLAINTEXT. */
void encryption_report_load(struct store *store, const struct store_node *node, struct encryption_report *ret);
/* [loop] Are all nodes encrypted? @except, which may be 0, is not examined. */
bool encryption_is_complete(struct store *store, node_id_t except);

#endif
