/* SPDX-License-Identifier: Apache-2.0
 * Server operations for projects, and the list of their usage. */
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/objects/effects.h"
#include "store/cluster/pki.h"

#include <stdlib.h>
#include <string.h>

static void pack_amounts(const char *key, const uint64_t amounts[QUOTAS], bool is_limit, struct pack *p)
{
	pack_key(p, key);
	pack_map(p);
	for (enum quota q = 0; q < QUOTAS; q++) {
		pack_key(p, quota_name(q));
		if (is_limit && amounts[q] == 0)
			pack_nil(p);
		else
			pack_u64(p, amounts[q]);
	}
	pack_end(p);
}

static void pack_project(struct api *api, const struct store_project *project, struct pack *p)
{
	static const char *const fields[] = {"networks", "devices", "images", "addresses", "description", "labels"};
	struct project_spec *spec = xcalloc(1, sizeof *spec);

	pack_map(p);
	pack_kv_str(p, "name", project->name);
	pack_kv_bool(p, "defined", kind_load(api, &project_ops, project->name, spec));
	pack_amounts("used", project->used, false, p);
	pack_amounts("quota", project->quota, true, p);
	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		pack_key(p, fields[i]);
		field_pack(kind_field(&project_kind, fields[i]), spec, p);
	}
	pack_end(p);
	free(spec);
}

int method_project_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct store_project *all;
	size_t n = store_projects(api->store, &all);

	pack_map(out);
	pack_key(out, "projects");
	pack_array(out);
	for (size_t i = 0; i < n; i++)
		if (scope_shows(api, api->caller, PROJECT_KIND, all[i].name))
			pack_project(api, &all[i], out);
	pack_end(out);
	pack_end(out);
	free(all);
	return 0;
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct store_project *all;
	size_t n = store_projects(api->store, &all);

	pack_map(p);
	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].name, name) == 0)
			pack_amounts("used", all[i].used, false, p);
	pack_end(p);
	free(all);
}

/* Add an effect for each valid certificate with a role in @project, and unless @c is NULL, its revocation. The project
 * default outlives its definition. */
static void visit_certificates(struct api *api, const char *project, enum effect effect, const char *verb,
			       struct buf *effects, struct change *c)
{
	size_t n;
	struct store_certificate *rows = store_certificates(api->store, &n);

	for (const struct store_certificate *row = rows; row < rows + n; row++) {
		if (row->revoked || row->cert.expires < clock_cluster() || strcmp(row->cert.project, project) != 0 ||
		    strcmp(project, PROJECT_DEFAULT) == 0)
			continue;
		effect_add(effects, effect, PROJECT_KIND, project, "%s the %s certificate %.16s of %s", verb,
			   row->cert.role, row->cert.id, row->cert.name);
		if (c)
			change_add(c, &command_cert_revoke_type, &(struct command_cert_revoke){row->cert});
	}
	free(rows);
}

/* A certificate states only the project's name, so it would be valid in the next project that has it. */
static void revoke_certificates(struct api *api, const char *name, struct change *c)
{
	visit_certificates(api, name, EFFECT_REMOVE, "", nullptr, c);
}

static void add_deletion_effects(struct api *api, const char *name, struct buf *effects)
{
	visit_certificates(api, name, EFFECT_REMOVE, "revokes", effects, nullptr);
}

/* Such a certificate was issued in advance, or for a namesake that an earlier release deleted. */
static void warn_of_certificates(const struct plan *plan, struct change *)
{
	if (!plan->old)
		visit_certificates(plan->api, plan->name, EFFECT_WARNING, "admits, unless you revoke it,",
				   plan->places->effects, nullptr);
}

const struct kind_ops project_ops = {
	.kind = &project_kind,
	.access = {.read = NET_ROLE_VIEWER, .grants = ACCESS_SHOWN},
	.limit = PROJECTS_MAX,
	.accompany = warn_of_certificates,
	.release = revoke_certificates,
	.deletion_effects = add_deletion_effects,
	.status = pack_status,
};
