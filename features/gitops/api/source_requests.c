/* SPDX-License-Identifier: Apache-2.0
 * The method source.sync, and the live status of a source. */
#include "features/gitops/api/feature.h"
#include "features/gitops/api/source_inventory.h"
#include "features/gitops/api/source_state.h"
#include "features/gitops/api/sources.h"

#include <stdlib.h>
#include <string.h>

#define DRIFT_SHOWN 32

const struct param params_source_sync[] = {
	{"name", PARAM_STRING, .help = "the source's name", .required = true},
	{"force", PARAM_BOOLEAN, .help = "also correct drift"},
	{"dry_run", PARAM_BOOLEAN, .help = "only plan the newest commit, into `status.plan`"},
	{0},
};

int method_source_sync(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct store_resource row;
	struct source *s;
	bool force = false, dry_run = false;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_bool(unpack_key(params, "force"), &force);
	if (!store_resource(api->store, SOURCE_KIND, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "source '%s' not found (kedge source ls)", name);
	if (!node_leads(api->node))
		return err_set(e, PROTO_E_INVALID, "only the leader checks sources: omit 'stale'");
	s = source_find(api, name);
	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	if (dry_run && !s)
		return err_set(e, PROTO_E_NOT_YET, "source '%s' has not been checked yet: try again", name);
	if (dry_run) {
		s->wants_preview = true;
		s->previews_correction = force;
	} else if (s) { /* otherwise its first check is about to start */
		s->due = 0;
		s->must_correct |= force;
	}
	pack_map(out);
	pack_end(out);
	return 0;
}

bool sources_is_syncing(struct api *api, const char *name)
{
	const struct source *s = source_find(api, name);
	const struct check *k = s ? gitops_state(api)->sources->check : NULL;

	return node_leads(api->node) &&
	       (!s || source_due_at(s) == 0 || !source_is_current(api, s) || (k && k->source == s && k->is_requested));
}

struct status_row {
	const struct source *source; /* what only the leader knows */
	const struct inventory *inventory;
	struct gitops_status stored;
	const char *state, *error;
	bool is_syncing;
};

static void put_drift(const void *row, struct result_out *out)
{
	const struct buf *drift = &((const struct status_row *)row)->source->drift;

	for (size_t at = 0, n = 0; at < drift->len && n < DRIFT_SHOWN; at += strlen((char *)drift->data + at) + 1, n++)
		result_put_text(out, (char *)drift->data + at);
}

static void put_plan(const void *row, struct result_out *out)
{
	result_put_packed(out, &((const struct status_row *)row)->source->preview);
}

#define S struct status_row
static const struct result_key source_status_keys[] = {
	{"state", RESULT_STRING, FROM(state),
	 .values = "pending|synced|drifted|paused|unreachable|unsigned|rewritten|invalid|refused"},
	{"commit", RESULT_STRING | OR_NULL, VIA(inventory, commit), .help = "the one that is applied"},
	{"objects", RESULT_INTEGER, VIA(inventory, n)},
	{"drifted", RESULT_INTEGER, FROM(stored.drifted), .help = "the objects that differ from that commit"},
	{"drift", RESULT_STRING | AS_LIST, .put = put_drift, .help = "the first of those"},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{"head", RESULT_STRING | OR_NULL, VIA(source, head.id), .help = "the newest commit of the branch"},
	{"checked", RESULT_TIME | OR_NULL, VIA(source, checked)},
	{"syncing", RESULT_BOOLEAN, FROM(is_syncing), .help = "after `source.sync`, poll until it is false"},
	{"plan", RESULT_OBJECT | OR_ABSENT, .put = put_plan, .of = &source_plan_result,
	 .help = "from the last `source.sync` with `dry_run`"},
	{0},
};
#undef S
const struct result source_status_result = {"SourceStatus", source_status_keys};

void sources_pack_status(struct api *api, const char *name, struct pack *p)
{
	static const struct source unknown;
	const struct source *found = source_find(api, name);
	struct inventory *inventory = inventory_load(api, name);
	struct status_row row = {found ? found : &unknown, inventory, .is_syncing = sources_is_syncing(api, name)};

	gitops_status_load(api->store, name, &row.stored);
	row.state = gitops_state_name(row.stored.state);
	row.error = row.source->checked ? row.source->error.text : row.stored.error.text;
	result_pack(p, &source_status_result, &row);
	free(inventory);
}
