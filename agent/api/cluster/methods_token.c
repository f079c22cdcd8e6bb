/* SPDX-License-Identifier: Apache-2.0
 * The method token.create. */
#include "agent/api/requests/methods.h"

#include "agent/api/requests/dry_run.h"
#include "agent/api/cluster/members.h"
#include "agent/api/cluster/witness.h"
#include "base/codec.h"

#include <stdio.h>

#define TOKEN_SECONDS_MAX   (7 * 24 * 3600)
#define TOKEN_SECONDS_USUAL 3600

static void token_id(const struct msgpack_object *params, char ret[40])
{
	uint64_t session = 0, num = 0;

	(void)method_session(params, &session, &num);
	(void)snprintf(ret, 40, "%016llx%llx", (unsigned long long)session, (unsigned long long)num);
}

int method_token_create(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_token_add body = {.role = "node"};
	uint64_t seconds = TOKEN_SECONDS_USUAL;
	uint8_t secret[32];

	(void)unpack_u64(unpack_key(params, "expires_sec"), &seconds);
	if (witness_token_role(params, body.role, e) < 0)
		return e->code;
	if (seconds < 1 || seconds > TOKEN_SECONDS_MAX)
		return err_set(e, PROTO_E_INVALID, "token: the lifetime must be from 1 s to %d days",
			       TOKEN_SECONDS_MAX / (24 * 3600));
	token_id(params, body.id); /* a request that is sent again finds the secret of the first */
	random_bytes(secret, sizeof secret);
	hex_encode(secret, sizeof secret, body.secret);
	body.expires = clock_cluster() + seconds * USEC_PER_SEC;
	return method_token_add(api, params, &body, c, e);
}

static void pack_warnings(struct api *api, const struct msgpack_object *params, struct pack *out)
{
	char name[NAME_BYTES_MAX];
	struct buf effects = {0};
	struct store_node old;

	if (unpack_str(unpack_key(params, "replace"), name, sizeof name) && store_node_named(api->store, name, &old))
		dry_run_last_replicas(api, &old, &effects);
	effects_pack(&effects, out);
	buf_free(&effects);
}

int method_token_created(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char id[40], text[400], expires[32];
	struct command_token_add token;
	struct store_node node = {0};

	token_id(params, id);
	if (!store_token(api->store, id, clock_cluster(), &token) || !store_node(api->store, api->self, &node))
		return err_set(e, PROTO_E_NOT_FOUND, "token: already used or expired");
	(void)snprintf(text, sizeof text, "kedge-join:%s:%s:%s:%s", node.address, id, token.secret,
		       api->ca_fingerprint);
	clock_format(token.expires, expires, sizeof expires);
	pack_map(out);
	pack_kv_str(out, "token", text);
	pack_kv_str(out, "expires", expires);
	pack_warnings(api, params, out);
	pack_end(out);
	return 0;
}
