/* SPDX-License-Identifier: Apache-2.0
 * The messages of remote write, as tables. */
#include "features/metrics/worker/push.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct push_label
TYPE(push_label, 16, F(STR, name), F(STR, value));
#undef T

#define T struct push_sample
TYPE(push_sample, 17, F(STR, name), F(U64, bits), F(STR, labels[0].name), F(STR, labels[0].value),
     F(STR, labels[1].name), F(STR, labels[1].value), F(STR, labels[2].name), F(STR, labels[2].value));
#undef T

#define T struct push_input
TYPE(push_input, 18, F(STR, url), F(STR, token_url), F(STR, scope), F(STR, user), F(BIN, secret), F(BIN, token),
     F(U64, wall_ms), F(BIN, labels), F(BIN, samples), F(BIN, previous));
#undef T

#define T struct push_token
TYPE(push_token, 19, F(BIN, token), F(U64, lifetime_sec));
#undef T
