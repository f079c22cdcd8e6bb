/* SPDX-License-Identifier: Apache-2.0
 * The methods of the timing profile, and the checks for witnesses. */
#include "agent/api/cluster/witness.h"

#include "net/names.h"

#include <string.h>

const struct param params_timing[] = {
	{"profile", PARAM_STRING, .help = "lan or wan", .required = true},
	{0},
};

int method_timing_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint32_t state = store_timing(api->store).state;
	const struct timing *t = state == TIMING_WAN ? &timing_wan : &timing_lan;

	(void)params;
	(void)e;
	pack_map(out);
	pack_kv_str(out, "profile", t->profile);
	pack_kv_bool(out, "changing", state == TIMING_LEAVING_WAN);
	pack_kv_u64(out, "round_trip_max_ms", t->round_trip / USEC_PER_MS);
	pack_kv_u64(out, "election_ms", t->election_ms);
	pack_kv_u64(out, "lease_ms", t->lease / USEC_PER_MS);
	pack_kv_u64(out, "takeover_ms", (state == TIMING_LAN ? t : &timing_wan)->takeover / USEC_PER_MS);
	pack_end(out);
	return 0;
}

int method_timing_set(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct timing *t;
	char name[16] = "";

	(void)unpack_str(unpack_key(params, "profile"), name, sizeof name);
	t = timing_by_name(name);
	if (!t)
		return err_set(e, PROTO_E_INVALID, "unknown timing profile: use lan or wan");
	change_add(c, &command_timing_type,
		   &(struct command_timing){.state = t == &timing_wan ? TIMING_WAN : TIMING_LEAVING_WAN});
	return 0;
}

int witness_token_role(const struct msgpack_object *params, char ret[16], struct err *e)
{
	const struct msgpack_object *role = unpack_key(params, "role");

	if (role && (!unpack_str(role, ret, 16) || (strcmp(ret, "node") != 0 && strcmp(ret, "witness") != 0)))
		return err_set(e, PROTO_E_INVALID, "token: the role must be node or witness");
	return 0;
}

bool witness_is(struct api *api, node_id_t node)
{
	struct store_node row;

	return store_node(api->store, node, &row) && store_node_is_witness(&row);
}

int witness_check_member_address(const char *address, bool is_witness, struct err *e)
{
	if (net_address_check(address, NULL) == 0)
		return 0;
	if (!is_witness || !net_address_is_name(address))
		return err_set(e, PROTO_E_INVALID, "the address must be IP:PORT%s", is_witness ? " or NAME:PORT" : "");
	return 0;
}
