/* SPDX-License-Identifier: Apache-2.0
 * Turns the query, headers and body of a request into the parameters of a method. Errors are PROTO_E_INVALID. */
#ifndef KEDGE_WEB_INPUT_H
#define KEDGE_WEB_INPUT_H

#include "features/web/routes.h"

/* Add one decoded NAME=VALUE of the query to @params. */
[[nodiscard]] int input_query(const struct route *route, const char *pair, json_t *params, struct err *e);

/* Add @body, which may be empty, and the @name in the path. */
[[nodiscard]] int input_body(const struct route *route, const char *name, const struct buf *body, bool is_yaml,
			     json_t *params, struct err *e);

/* Add the revision that the headers If-Match and If-None-Match require; "" for a missing header. */
[[nodiscard]] int input_conditions(const struct route *route, const char *if_match, const char *if_none_match,
				   json_t *params, struct err *e);

/* Check @params against @method, which may be NULL, and pack them. */
[[nodiscard]] int input_pack(const json_t *method, json_t *params, struct buf *ret, struct err *e);

/* Append the value of the cookie @name in a Cookie header. False: it has none. */
bool input_cookie(const char *header, const char *name, struct buf *ret);

/* A decimal number below 2^63 and nothing else. */
bool input_number(const char *text, uint64_t *ret);

/* NULL if @o is not valid as JSON. */
json_t *input_from_msgpack(const struct msgpack_object *o);

#endif
