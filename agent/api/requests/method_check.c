/* SPDX-License-Identifier: Apache-2.0
 * What follows from a method's table row: who may call it, with which parameters, and its description. */
#include "agent/api/kinds.h"

#include "agent/api/requests/dry_run.h"
#include "agent/api/requests/scope.h"
#include "agent/api/requests/results.h"

#include <stdio.h>
#include <string.h>

static const char *const type_names[] = {[PARAM_STRING] = "string",   [PARAM_INTEGER] = "integer",
					 [PARAM_BOOLEAN] = "boolean", [PARAM_BINARY] = "binary",
					 [PARAM_ARRAY] = "array",     [PARAM_OBJECT] = "object"};

static const struct param *common_params(const struct method *m)
{
	if (m->kind == METHOD_CHANGE || m->kind == METHOD_DERIVED)
		return params_any_change;
	return m->kind == METHOD_READ || m->kind == METHOD_STATUS ? params_any_read : NULL;
}

static bool has_param(const struct param *table, const char *name)
{
	for (const struct param *p = table; p && p->name; p++)
		if (strcmp(p->name, name) == 0)
			return true;
	return false;
}

bool method_has_param(const struct method *m, const char *name)
{
	return has_param(m->params, name);
}

static bool has_dry_run(const struct method *m)
{
	char name[2 * NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, DRY_RUN "%s", m->name);
	return method_find(name) != NULL;
}

static bool has_type(const struct msgpack_object *value, enum param_type type)
{
	const uint8_t *bytes;
	uint64_t number;
	bool flag;
	size_t n;

	switch (type) {
	case PARAM_STRING:
		return unpack_is_str(value);
	case PARAM_INTEGER:
		return unpack_u64(value, &number);
	case PARAM_BOOLEAN:
		return unpack_bool(value, &flag);
	case PARAM_BINARY:
		return unpack_bin(value, &bytes, &n);
	case PARAM_ARRAY:
		return unpack_is_array(value);
	default:
		return unpack_is_map(value);
	}
}

static int check_values(struct api *api, const struct method *m, const struct msgpack_object *params, struct err *e)
{
	for (const struct param *p = m->params; p && p->name; p++) {
		const struct msgpack_object *value = unpack_key(params, p->name);

		if (!m->is_strict && !p->level)
			continue;
		if (value ? !has_type(value, p->type) : p->required)
			return err_set_in(e, PROTO_E_INVALID, p->name, "%s: expected the %s parameter '%s'", m->name,
					  type_names[p->type], p->name);
		if (value && store_level(api->store) < p->level)
			return err_set(
				e, PROTO_E_CONFLICT,
				"%s%s%s requires cluster feature level %u: upgrade all nodes, and wait until the "
				"rollback window has ended (kedge status)",
				m->name, p->required ? "" : " with ", p->required ? "" : p->name, p->level);
	}
	return 0;
}

static int check_keys(const struct method *m, const struct msgpack_object *params, struct err *e)
{
	const struct msgpack_object *key, *value;
	bool is_dry_run = false;

	(void)unpack_bool(unpack_key(params, "dry_run"), &is_dry_run);
	if (is_dry_run && !method_has_param(m, "dry_run")) /* ignoring it would make the change */
		return err_set(e, PROTO_E_INVALID, "%s: unknown parameter 'dry_run'%s%s", m->name,
			       has_dry_run(m) ? "; call the method " DRY_RUN : "", has_dry_run(m) ? m->name : "");
	for (size_t i = 0; m->is_strict && unpack_pair(params, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX] = "";

		(void)unpack_str(key, name, sizeof name);
		if (!has_param(m->params, name) && !has_param(params_any_read, name) &&
		    !has_param(params_any_change, name) && !has_param(params_project, name))
			return err_set(e, PROTO_E_INVALID, "%s: unknown parameter '%s'", m->name, name);
	}
	return 0;
}

int method_authorize(const struct method *m, const struct principal *who, const char *name, struct err *e)
{
	if (m->is_internal && !who->is_relayed && authorize_or_deny(who, VERB_REPORT, m->target, NULL, e) < 0)
		return PROTO_E_DENIED;
	if (m->scope == SCOPE_CLUSTER)
		return authorize_or_deny(who, m->verb, m->target, name, e);
	if (m->admits_console && who->n_consoles > 0)
		return 0;
	return authorize_in(who, m->verb, m->target, NULL) ? 0 : scope_deny(who, m->verb, m->target, name, e);
}

int method_check_object(struct api *api, const struct method *m, const struct principal *who,
			const struct msgpack_object *params, struct err *e)
{
	bool may_lag = m->kind == METHOD_LOCAL || m->kind == METHOD_GUEST;
	char name[NAME_BYTES_MAX] = "";

	if (who->project[0] && !may_lag && !store_project_exists(api->store, who->project))
		return err_set(e, PROTO_E_NOT_FOUND, "project '%s' not found (kedge project ls)", who->project);
	if (m->scope != SCOPE_NAMED)
		return 0;
	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (m->admits_console && scope_has_console(api, who, name))
		return 0;
	return scope_check(api, who, m->verb, m->target, name, e);
}

static int check_project(const struct principal *who, const struct msgpack_object *params, struct err *e)
{
	bool is_given = unpack_key(params, "project") != NULL;

	if (is_given && !name_is_valid(who->project))
		return err_set(e, PROTO_E_INVALID, "invalid project name (kedge project ls)");
	if (is_given && principal_role_in(who, who->project) == NET_ROLE_MEMBER)
		return err_set(e, PROTO_E_DENIED, "you have no role in project '%s' (kedge project ls)", who->project);
	return 0;
}

int method_check(struct api *api, const struct method *m, const struct principal *who,
		 const struct msgpack_object *params, struct err *e)
{
	const char *key = method_real(m)->kind == METHOD_NODE ? "node" : "name";
	char name[NAME_BYTES_MAX];
	bool is_named = m->target && unpack_str(unpack_key(params, key), name, sizeof name);

	if (method_authorize(m, who, is_named ? name : NULL, e) < 0)
		return PROTO_E_DENIED;
	if (check_project(who, params, e) < 0)
		return e->code;
	return check_keys(m, params, e) < 0 ? PROTO_E_INVALID : check_values(api, method_real(m), params, e);
}

static void put_type(const void *row, struct result_out *out)
{
	const struct param *p = row;

	result_put_text(out, type_names[p->type]);
}

#define S struct param
static const struct result_key param_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"type", RESULT_STRING, .put = put_type, .values = "string|integer|boolean|binary|array|object"},
	{"required", RESULT_BOOLEAN, FROM(required)},
	{"description", RESULT_STRING | OR_NULL, FROM(help)},
	{0},
};
#undef S
static const struct result param_result = {"MethodParameter", param_keys};

struct method_row {
	const struct method *m;
	const char *verb, *role, *result;
	bool has_projects, has_dry_run;
};

static void put_params(const void *row, struct result_out *out)
{
	const struct method_row *r = row;
	const struct param *tables[] = {r->m->params, r->m->scope == SCOPE_FILTERED ? params_project : nullptr,
					common_params(r->m)};

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		for (const struct param *p = tables[i]; p && p->name; p++)
			result_put_row(out, p);
}

#define S struct method_row
static const struct result_key method_keys[] = {
	{"name", RESULT_STRING, VIA(m, name)},
	{"verb", RESULT_STRING, FROM(verb)},
	{"kind", RESULT_STRING | OR_NULL, VIA(m, target)},
	{"role", RESULT_STRING, FROM(role), .help = "the weakest that may call it"},
	{"projects", RESULT_BOOLEAN, FROM(has_projects), .help = "a role in a project suffices"},
	{"internal", RESULT_BOOLEAN, VIA(m, is_internal)},
	{"dry_run", RESULT_BOOLEAN, FROM(has_dry_run), .help = "the method `dry_run.NAME` exists"},
	{"summary", RESULT_STRING | OR_NULL, VIA(m, summary)},
	{"route", RESULT_STRING | OR_NULL, VIA(m, route)},
	{"result", RESULT_STRING | OR_NULL | MAY_LACK, FROM(result), .help = "its name; null for the empty result"},
	{"parameters", RESULT_OBJECT | AS_LIST, .put = put_params, .of = &param_result},
	{0},
};
#undef S
static const struct result method_result = {"Method", method_keys};

static void put_methods(const void *, struct result_out *out)
{
	const struct method *m;

	for (size_t i = 0; (m = method_at(i)); i++)
		result_put_row(out, &(struct method_row){m, verb_name(m->verb),
							 role_name(authorize_weakest_role(m->verb, m->target)),
							 m->result ? m->result->name : nullptr,
							 m->scope != SCOPE_CLUSTER, has_dry_run(m)});
}

static const struct result_key method_list_keys[] = {
	{"methods", RESULT_OBJECT | AS_LIST, .put = put_methods, .of = &method_result},
	{0},
};
const struct result method_list_result = {"MethodList", method_list_keys};

int method_describe(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &method_list_result, api);
	return 0;
}
