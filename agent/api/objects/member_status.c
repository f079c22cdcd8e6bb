/* SPDX-License-Identifier: Apache-2.0
 * Loads the status of a VM that another object owns. */
#include "agent/api/objects/member_status.h"

#include "agent/api/api.h"

#define F(field) MESSAGE_FIELD(struct member_status, U64, field)
static const struct message_field status_fields[] = {F(number), F(version), F(phase), F(drain_since)};
static const struct message_type member_status_type = {0, "member_status", sizeof(struct member_status),
						       ARRAY_LEN(status_fields), status_fields};

void member_status_pack(const struct member_status *status, struct buf *ret)
{
	struct message_type type = member_status_type;

	type.n_fields -= !status->drain_since; /* stored only during a drain */
	store_status_pack(&type, status, ret);
}

struct member_status member_status_of(struct api *api, const char *vm)
{
	struct member_status status;

	store_status_load(api->store, "vm", vm, &member_status_type, &status);
	return status;
}
