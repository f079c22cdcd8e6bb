/* SPDX-License-Identifier: Apache-2.0
 * The methods of the timing profile, and the checks for witnesses. Everything is [loop]. */
#ifndef KEDGE_API_WITNESS_H
#define KEDGE_API_WITNESS_H

#include "agent/api/requests/methods.h"

extern const struct param params_timing[];

int method_timing_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_timing_set(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

extern const struct result timing_result;

/* The rows of the method table. */
/* clang-format off */
#define TIMING_METHODS \
	{"timing.show", METHOD_READ, VERB_READ, "cluster", .is_strict = true, .read = method_timing_show, \
	 .route = "GET /v1/timing", .result = &timing_result, .summary = "Read the timing profile"}, \
	{"timing.set", METHOD_CHANGE, VERB_ADMINISTER, "cluster", params_timing, .is_strict = true, \
	 .change = method_timing_set, .applied = method_timing_show, .route = "POST /v1/timing", \
	 .result = &timing_result, .summary = "Change the timing profile"}
/* clang-format on */

/* Read the parameter `role` of a join token into @ret, which holds the default. */
[[nodiscard]] int witness_token_role(const struct msgpack_object *params, char ret[16], struct err *e);

/* Is @node the cluster's witness? */
bool witness_is(struct api *api, node_id_t node);

/* Check the address of a member, which may be a DNS name if @is_witness. */
[[nodiscard]] int witness_check_member_address(const char *address, bool is_witness, struct err *e);

#endif
