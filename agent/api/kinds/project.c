/* SPDX-License-Identifier: Apache-2.0
 * Server operations for projects, and the list of their usage. */
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/objects/effects.h"

#include <stdlib.h>
#include <string.h>

#define S struct store_project
static const struct result_key usage_keys[] = {
	{"vms", RESULT_INTEGER, FROM(used[QUOTA_VMS])},
	{"vcpus", RESULT_INTEGER, FROM(used[QUOTA_VCPUS])},
	{"memory", RESULT_INTEGER, FROM(used[QUOTA_MEMORY]), .help = "in bytes"},
	{"disk", RESULT_INTEGER, FROM(used[QUOTA_DISK]), .help = "in bytes"},
	{0},
};
#undef S
static const struct result usage_result = {"ProjectAmounts", usage_keys};

#define S struct store_project
static const struct result_key quota_keys[] = {
	{"vms", RESULT_INTEGER | OR_NULL, FROM(quota[QUOTA_VMS])},
	{"vcpus", RESULT_INTEGER | OR_NULL, FROM(quota[QUOTA_VCPUS])},
	{"memory", RESULT_INTEGER | OR_NULL, FROM(quota[QUOTA_MEMORY]), .help = "in bytes"},
	{"disk", RESULT_INTEGER | OR_NULL, FROM(quota[QUOTA_DISK]), .help = "in bytes"},
	{0},
};
#undef S
static const struct result quota_result = {"ProjectLimits", quota_keys};

static const struct result_key status_keys[] = {
	{"used", RESULT_OBJECT, .of = &usage_result},
	{0},
};
static const struct result status_result = {"ProjectStatus", status_keys};

struct project_row {
	const struct store_project *stored;
	bool is_defined;
	struct project_spec spec;
};

static void put_addresses(const void *row, struct result_out *out)
{
	const struct project_row *r = row;
	struct buf packed = {0};
	struct unpack u;

	field_pack(kind_field(&project_kind, "addresses"), &r->spec, &(struct pack){.out = &packed});
	result_put_copy(out, kind_open(&u, &packed));
	unpack_free(&u);
	buf_free(&packed);
}

static void put_labels(const void *row, struct result_out *out)
{
	const struct project_row *r = row;

	field_pack(kind_field(&project_kind, "labels"), &r->spec, result_put_value(out));
}

#define S struct project_row
static const struct result_key overview_keys[] = {
	{"name", RESULT_STRING, VIA(stored, name)},
	{"defined", RESULT_BOOLEAN, FROM(is_defined), .help = "it has a document"},
	{"used", RESULT_OBJECT, BEHIND(stored), .of = &usage_result},
	{"quota", RESULT_OBJECT, BEHIND(stored), .of = &quota_result, .help = "null is no limit"},
	{"networks", RESULT_STRING | AS_LIST, EACH(spec.networks, spec.n_networks)},
	{"devices", RESULT_STRING | AS_LIST, EACH(spec.devices, spec.n_devices)},
	{"images", RESULT_STRING | AS_LIST, EACH(spec.images, spec.n_images)},
	{"addresses", RESULT_OBJECT | AS_LIST, .put = put_addresses},
	{"description", RESULT_STRING, FROM(spec.description)},
	{"labels", RESULT_MAP, .put = put_labels},
	{0},
};
#undef S
static const struct result overview_result = {"ProjectOverview", overview_keys};

static void put_projects(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	struct store_project *all;

	for (size_t i = 0, n = store_projects(api->store, &all); i < n; i++) {
		struct project_row project = {.stored = &all[i]};

		project.is_defined = kind_load(api, &project_ops, all[i].name, &project.spec);
		if (scope_shows(api, api->caller, PROJECT_KIND, all[i].name))
			result_put_row(out, &project);
	}
	free(all);
}

static const struct result_key project_list_keys[] = {
	{"projects", RESULT_OBJECT | AS_LIST, .put = put_projects, .of = &overview_result, .help = "default is first"},
	{0},
};
const struct result project_list_result = {"ProjectOverviewList", project_list_keys};

int method_project_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &project_list_result, api);
	return 0;
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct store_project *all;
	size_t n = store_projects(api->store, &all);

	pack_map(p);
	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].name, name) == 0)
			result_pack_keys(p, &status_result, &all[i]);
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
	.status_result = &status_result,
};
