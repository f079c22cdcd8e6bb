/* SPDX-License-Identifier: Apache-2.0
 * The tables of the result of an apply request. */
#include "agent/api/apply/apply_result.h"

#include "agent/api/objects/effects.h"
#include "proto/resource/resource.h"

#define TOLD_BYTES_MAX (256u << 10) /* of a result; later changes are applied, but lack their fields */

static void put_fields(const void *row, struct result_out *out)
{
	result_put_packed(out, &((const struct reported_change *)row)->fields);
}

static void put_taken(const void *row, struct result_out *out)
{
	const struct reported_change *change = row;

	apply_put_taken(change->api, change->doc, change->name, out);
}

static void put_networks(const void *row, struct result_out *out)
{
	const struct msgpack_object *nics = unpack_key(((const struct reported_change *)row)->doc, "networks");
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nics); i++)
		if (unpack_str(unpack_key(unpack_at(nics, i), "network"), name, sizeof name))
			result_put_text(out, name);
}

#define S struct reported_change
static const struct result_key change_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{"action", RESULT_STRING, FROM(action), .values = "create|update|none"},
	{"fields", RESULT_OBJECT | AS_LIST, .put = put_fields, WHEN(exists), .of = &changed_field_result,
	 .help = "the differences from the existing object"},
	{"restart", RESULT_BOOLEAN, FROM(needs_restart), WHEN(is_existing_vm),
	 .help = "a running VM needs a restart for some of them"},
	{"", RESULT_KEYS, .put = put_taken, WHEN(doc), .of = &apply_taken_result},
	{"networks", RESULT_STRING | AS_LIST, .put = put_networks, WHEN(has_chosen_networks),
	 .help = "chosen for a new VM whose document specifies none"},
	{0},
};
#undef S
static const struct result change_result = {"Change", change_keys};

void apply_report(struct applying *a, struct reported_change *change)
{
	change->exists &= a->p.out->len <= TOLD_BYTES_MAX;
	result_pack(&a->p, &change_result, change);
	buf_free(&change->fields);
}

static void put_prunes(const void *row, struct result_out *out)
{
	result_put_packed(out, ((const struct apply_summary *)row)->prunes);
}

#define S struct apply_summary
static const struct result_key apply_keys[] = {
	{"source", RESULT_STRING | OR_ABSENT, FROM(source),
	 .help = "the GitOps source as whose commit a dry run was planned"},
	{"changes", RESULT_OBJECT | AS_STREAM, .of = &change_result, .help = "one for each document"},
	{"prunes", RESULT_STRING | AS_LIST, .put = put_prunes, WHEN(prunes), .help = "what that source would delete"},
	{"partial", RESULT_BOOLEAN | OR_ABSENT, FROM(is_partial), .help = "`prunes` omits what the caller may not see"},
	{"warning", RESULT_STRING | OR_ABSENT, FROM(warning), .help = "from admission control"},
	{"", RESULT_KEYS, BEHIND(effects), .of = &effects_result},
	{0},
};
#undef S
const struct result apply_result = {"Changes", apply_keys};
