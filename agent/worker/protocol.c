/* SPDX-License-Identifier: Apache-2.0
 * The formats of the worker's messages. */
#include "agent/worker/worker.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct worker_request
TYPE(worker_request, 1, F(STR, kind), F(BIN, spec), F(STR, settings.proxy), F(STR, settings.no_proxy),
     F(STR, settings.ca_file), F(U64, offset));
#undef T

#define T struct worker_report
TYPE(worker_report, 2, F(U32, outcome), F(U64, done), F(U64, total), F(STR, error));
#undef T

#define T struct worker_download
TYPE(worker_download, 3, F(STR, url), F(STR, sha256), F(U32, copies), F(U64, pace.rate), F(STR, pace.window));
#undef T
