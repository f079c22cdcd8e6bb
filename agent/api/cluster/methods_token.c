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

struct token_row {
	char text[400];
	usec_t expires;
	struct buf effects; /* of a replacement, if the node has last replicas */
};

#define S struct token_row
static const struct result_key token_keys[] = {
	{"token", RESULT_STRING, FROM(text)},
	{"expires", RESULT_TIME, FROM(expires)},
	{"", RESULT_KEYS, FROM(effects), .of = &effects_result},
	{0},
};
#undef S
const struct result token_result = {"JoinToken", token_keys};

int method_token_created(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char id[40], name[NAME_BYTES_MAX];
	struct token_row row = {0};
	struct command_token_add token;
	struct store_node node = {0};

	token_id(params, id);
	if (!store_token(api->store, id, clock_cluster(), &token) || !store_node(api->store, api->self, &node))
		return err_set(e, PROTO_E_NOT_FOUND, "token: already used or expired");
	(void)snprintf(row.text, sizeof row.text, "kedge-join:%s:%s:%s:%s", node.address, id, token.secret,
		       api->ca_fingerprint);
	row.expires = token.expires;
	if (unpack_str(unpack_key(params, "replace"), name, sizeof name) && store_node_named(api->store, name, &node))
		dry_run_last_replicas(api, &node, &row.effects);
	result_pack(out, &token_result, &row);
	buf_free(&row.effects);
	return 0;
}
