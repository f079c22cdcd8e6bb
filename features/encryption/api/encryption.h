/* SPDX-License-Identifier: Apache-2.0
 * The methods, the view and the alerts of encryption at rest. Everything is [loop]. */
#ifndef KEDGE_API_ENCRYPTION_H
#define KEDGE_API_ENCRYPTION_H

#include "agent/api/requests/methods.h"
#include "features/encryption/encryption.h"

/* In the spec of the data key's row: when the last built-in repository with a public password was created. */
#define ENCRYPTION_READABLE_UNTIL "readable_until"

struct trouble_list;

extern const struct param params_recovery_key[];

int method_encryption_recovery_key(struct api *api, const struct msgpack_object *params, struct change *c,
				   struct err *e);
int method_encryption_status(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_encryption_rewrap(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_encryption_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* If there is a policy, record in @c that the joining node depends on it. */
void encryption_admit(struct api *api, const struct command_node_add *add, struct change *c);

/* On the leader: why must @node not restart to convert now? False: it may. */
bool encryption_must_wait(struct api *api, node_id_t node, char ret[REASON_BYTES_MAX]);

/* Whether the snapshots of @vm predate encryption. */
bool encryption_has_plain_snapshots(struct api *api, const char *vm);

void encryption_find_alerts(struct trouble_list *l);

/* Refuse to delete the policy or a key provider on which a node depends. */
int encryption_check_delete(struct api *api, const struct resource_key *key, struct err *e);

#endif
