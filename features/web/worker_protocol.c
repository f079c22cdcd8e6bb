/* SPDX-License-Identifier: Apache-2.0
 * The spec of an ACME order, as a table. */
#include "features/web/worker/acme.h"

#define F(kind, field) MESSAGE_FIELD(struct worker_acme, kind, field)
static const struct message_field fields[] = {F(STR, directory),  F(STR, email), F(STR, resolver),
					      F(STR, provider),   F(STR, names), F(STR, environment),
					      F(BIN, account_key)};
const struct message_type worker_acme_type = {20, "worker_acme", sizeof(struct worker_acme), ARRAY_LEN(fields), fields};
