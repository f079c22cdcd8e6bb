/* SPDX-License-Identifier: Apache-2.0
 * The method source.sync, and the live status of a source. */
#include "features/gitops/api/feature.h"
#include "features/gitops/api/source_state.h"
#include "features/gitops/api/sources.h"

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

void sources_pack_live(struct api *api, const char *name, const char *error, struct pack *p)
{
	static const struct source unknown;
	const struct source *found = source_find(api, name), *s = found ? found : &unknown;
	char checked[32];

	pack_key(p, "drift");
	pack_array(p);
	for (size_t at = 0, n = 0; at < s->drift.len && n < DRIFT_SHOWN;
	     at += strlen((char *)s->drift.data + at) + 1, n++)
		pack_str(p, (char *)s->drift.data + at);
	pack_end(p);
	error = s->checked ? s->error.text : error;
	clock_format(s->checked, checked, sizeof checked);
	pack_kv_str(p, "error", error[0] ? error : NULL);
	pack_kv_str(p, "head", s->head.id[0] ? s->head.id : NULL);
	pack_kv_str(p, "checked", s->checked ? checked : NULL);
	pack_kv_bool(p, "syncing", sources_is_syncing(api, name));
	if (s->preview.len > 0) {
		pack_key(p, "plan");
		pack_raw(p, s->preview.data, s->preview.len);
	}
}
