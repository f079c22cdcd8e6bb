/* SPDX-License-Identifier: Apache-2.0
 * The methods of the timing profile, and the checks for witnesses. */
#include "agent/api/cluster/witness.h"

#include "net/names.h"

#include <string.h>

const struct param params_timing[] = {
	{"profile", PARAM_STRING, .help = "lan or wan", .required = true},
	{0},
};

struct timing_row {
	const char *profile;
	bool is_changing;
	uint64_t round_trip_ms, election_ms, lease_ms, takeover_ms;
};

#define S struct timing_row
static const struct result_key timing_keys[] = {
	{"profile", RESULT_STRING, FROM(profile), .values = "lan|wan"},
	{"changing", RESULT_BOOLEAN, FROM(is_changing), .help = "from wan to lan"},
	{"round_trip_max_ms", RESULT_INTEGER, FROM(round_trip_ms)},
	{"election_ms", RESULT_INTEGER, FROM(election_ms)},
	{"lease_ms", RESULT_INTEGER, FROM(lease_ms)},
	{"takeover_ms", RESULT_INTEGER, FROM(takeover_ms)},
	{0},
};
#undef S
const struct result timing_result = {"Timing", timing_keys};

int method_timing_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint32_t state = store_timing(api->store).state;
	const struct timing *t = state == TIMING_WAN ? &timing_wan : &timing_lan;

	(void)params;
	(void)e;
	result_pack(out, &timing_result,
		    &(struct timing_row){t->profile, state == TIMING_LEAVING_WAN, t->round_trip / USEC_PER_MS,
					 t->election_ms, t->lease / USEC_PER_MS,
					 (state == TIMING_LAN ? t : &timing_wan)->takeover / USEC_PER_MS});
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
