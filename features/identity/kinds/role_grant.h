/* SPDX-License-Identifier: Apache-2.0
 * The spec of a time-limited role. */
#ifndef KEDGE_RESOURCE_KINDS_ROLE_GRANT_H
#define KEDGE_RESOURCE_KINDS_ROLE_GRANT_H

#include "proto/resource/spec.h"

#define ROLE_CONSOLE                 "console"
#define ROLE_GRANTS_MAX              256
#define ROLE_GRANT_SUBJECT_BYTES_MAX 256
#define ROLE_GRANT_REASON_BYTES_MAX  201 /* fits into an audit entry */

struct role_grant_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char user[NAME_BYTES_MAX]; /* either this, or the provider with one of the next two */
	char provider[NAME_BYTES_MAX];
	char provider_user[ROLE_GRANT_SUBJECT_BYTES_MAX];
	char provider_group[ROLE_GRANT_SUBJECT_BYTES_MAX];
	char role[16];
	char in_project[NAME_BYTES_MAX];    /* "": the whole cluster */
	char vm[NAME_BYTES_MAX], vm_id[40]; /* of ROLE_CONSOLE: the name when it was granted, and the UUID */
	char expires[32];
	char reason[ROLE_GRANT_REASON_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

/* [any] The expiry as a wall time; 0 if it is not valid. */
usec_t role_grant_expiry(const struct role_grant_spec *grant);

extern const struct kind role_grant_kind;

#endif
