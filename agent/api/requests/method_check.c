/* SPDX-License-Identifier: Apache-2.0
 * What follows from a method's table row: who may call it, with which parameters, and its description. */
#include "agent/api/kinds.h"

#include "agent/api/requests/dry_run.h"
#include "agent/api/requests/scope.h"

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
			return err_set(e, PROTO_E_INVALID, "%s: expected the %s parameter '%s'", m->name,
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

static void describe_params(const struct param *table, struct pack *out)
{
	for (const struct param *p = table; p && p->name; p++) {
		pack_map(out);
		pack_kv_str(out, "name", p->name);
		pack_kv_str(out, "type", type_names[p->type]);
		pack_kv_bool(out, "required", p->required);
		pack_kv_str(out, "description", p->help);
		pack_end(out);
	}
}

int method_describe(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	(void)api;
	(void)params;
	(void)e;
	pack_map(out);
	pack_key(out, "methods");
	pack_array(out);
	for (size_t i = 0; method_at(i); i++) {
		const struct method *m = method_at(i);

		pack_map(out);
		pack_kv_str(out, "name", m->name);
		pack_kv_str(out, "verb", verb_name(m->verb));
		pack_kv_str(out, "kind", m->target);
		pack_kv_str(out, "role", role_name(authorize_weakest_role(m->verb, m->target)));
		pack_kv_bool(out, "projects", m->scope != SCOPE_CLUSTER);
		pack_kv_bool(out, "internal", m->is_internal);
		pack_kv_bool(out, "dry_run", has_dry_run(m));
		pack_kv_str(out, "summary", m->summary);
		pack_kv_str(out, "route", m->route);
		pack_kv_str(out, "result", m->result ? m->result->name : NULL);
		pack_key(out, "parameters");
		pack_array(out);
		describe_params(m->params, out);
		describe_params(m->scope == SCOPE_FILTERED ? params_project : NULL, out);
		describe_params(common_params(m), out);
		pack_end(out);
		pack_end(out);
	}
	pack_end(out);
	pack_end(out);
	return 0;
}
