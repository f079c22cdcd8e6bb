/* SPDX-License-Identifier: Apache-2.0
 * Describes the plan of a commit, for the status of its source. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"

#include <stdio.h>
#include <string.h>

#define OBJECTS_SHOWN     64
#define CHANGES_BYTES_MAX (32U << 10)

void source_plan_name_objects(const struct buf *keys, struct buf *ret)
{
	const struct resource_key *all = (const void *)keys->data;
	size_t n = keys->len / sizeof *all;
	char text[sizeof *all];

	for (size_t i = 0; i < n && i <= OBJECTS_SHOWN; i++) {
		if (i < OBJECTS_SHOWN)
			(void)snprintf(text, sizeof text, "%s %s", all[i].kind, all[i].name);
		else
			(void)snprintf(text, sizeof text, "%zu more", n - i);
		pack_str(&(struct pack){.out = ret}, text);
	}
}

/* The rows of changes and fields are those maps in the result of the apply request. */
#define PUT_COPY(key)                                                  \
	static void put_##key(const void *row, struct result_out *out) \
	{                                                              \
		result_put_copy(out, unpack_key(row, #key));           \
	}
PUT_COPY(field)
PUT_COPY(counts)
PUT_COPY(kind)
PUT_COPY(name)
PUT_COPY(action)

/* Like the drift, it has no values. */
static const struct result_key field_keys[] = {
	{"field", RESULT_STRING, .put = put_field},
	{"counts", RESULT_STRING, .put = put_counts, .values = "at once|next start|never|first boot",
	 .help = "when it takes effect"},
	{0},
};
static const struct result field_result = {"SourceChangedField", field_keys};

static void put_fields(const void *row, struct result_out *out)
{
	const struct msgpack_object *fields = unpack_key(row, "fields");

	for (size_t i = 0; i < unpack_count(fields); i++)
		result_put_row(out, unpack_at(fields, i));
}

static const struct result_key change_keys[] = {
	{"kind", RESULT_STRING, .put = put_kind},
	{"name", RESULT_STRING, .put = put_name},
	{"action", RESULT_STRING, .put = put_action, .values = "create|update"},
	{"fields", RESULT_OBJECT | AS_LIST, .put = put_fields, .of = &field_result},
	{0},
};
static const struct result change_result = {"SourceChange", change_keys};

struct plan_row {
	const char *error, *commit;
	bool is_planned;
	struct buf applies, prunes;
	const struct buf *effects;
};

static void put_applies(const void *row, struct result_out *out)
{
	result_put_packed(out, &((const struct plan_row *)row)->applies);
}

static void put_prunes(const void *row, struct result_out *out)
{
	result_put_packed(out, &((const struct plan_row *)row)->prunes);
}

#define S struct plan_row
static const struct result_key source_plan_keys[] = {
	{"error", RESULT_STRING | OR_NULL, FROM(error), .help = "with it, the other keys are absent"},
	{"commit", RESULT_STRING, FROM(commit), WHEN(is_planned)},
	{"applies", RESULT_STRING | AS_LIST, .put = put_applies, WHEN(is_planned), .help = "each as KIND NAME"},
	{"changes", RESULT_OBJECT | AS_STREAM, WHEN(is_planned), .of = &change_result,
	 .help = "of the first items of `applies`, in the same order"},
	{"prunes", RESULT_STRING | AS_LIST, .put = put_prunes, WHEN(is_planned), .help = "each as KIND NAME"},
	{"", RESULT_KEYS, BEHIND(effects), .of = &effects_result},
	{0},
};
#undef S
const struct result source_plan_result = {"SourcePlan", source_plan_keys};

static void pack_changes(const struct source_plan *plan, struct pack *p)
{
	struct unpack u;
	const struct msgpack_object *changes = unpack_key(kind_open(&u, &plan->change.result), "changes");
	size_t end = p->out->len + CHANGES_BYTES_MAX, n = plan->applied.len > 0 ? OBJECTS_SHOWN : 0;

	for (size_t i = 0; i < unpack_count(changes) && n > 0 && p->out->len < end; i++) {
		char action[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(changes, i), "action"), action, sizeof action);
		if (strcmp(action, "none") == 0)
			continue;
		result_pack(p, &change_result, unpack_at(changes, i));
		n--;
	}
	unpack_free(&u);
}

void source_plan_describe(const struct source_plan *plan, const char *error, struct buf *ret)
{
	struct plan_row row = {.error = error, .is_planned = !error};
	struct pack p = {.out = ret};

	if (!error) {
		row.commit = plan->commit->id;
		row.effects = plan->change.n_bodies > 0 ? &plan->change.applying->effects : nullptr;
		source_plan_name_objects(&plan->applied, &row.applies);
		source_plan_name_objects(&plan->pruned, &row.prunes);
	}
	ret->len = 0;
	for (unsigned position = 0; !result_pack_until(&p, &source_plan_result, &row, &position);)
		pack_changes(plan, &p);
	buf_free(&row.applies);
	buf_free(&row.prunes);
}
