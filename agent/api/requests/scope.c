/* SPDX-License-Identifier: Apache-2.0
 * Applies the access policy to objects, by their projects. */
#include "agent/api/requests/scope.h"
#include "agent/api/kinds.h"

#include <stdio.h>
#include <string.h>

/* ---- seeing ---- */

bool scope_is_member(const struct principal *who)
{
	return who && who->role == NET_ROLE_MEMBER;
}

static bool sees_all(const struct principal *who)
{
	return !who || (!scope_is_member(who) && !who->project[0]);
}

void scope_projects(const struct principal *who, struct project_set *ret)
{
	ret->is_all = sees_all(who);
	ret->n = 0;
	if (ret->is_all)
		return;
	if (who->project[0] && principal_role_in(who, who->project) != NET_ROLE_MEMBER)
		memcpy(ret->names[ret->n++], who->project, NAME_BYTES_MAX);
	for (size_t i = 0; i < who->n_grants && !who->project[0]; i++)
		memcpy(ret->names[ret->n++], who->grants[i].project, NAME_BYTES_MAX);
}

static bool concerns(struct api *api, const char *kind, const char *name, const char *project)
{
	const struct kind_ops *ops = kind_ops_named(kind);

	return ops && ops->concerns ? ops->concerns(api, name, project)
				    : store_project_may_use(api->store, project, kind, name);
}

bool scope_shows(struct api *api, const struct principal *who, const char *kind, const char *name)
{
	struct project_set projects;

	if (sees_all(who) || !authorize_has_projects(kind))
		return !who || authorize(who, VERB_READ, kind, name);
	if (!scope_is_member(who) && kind_ops_named(kind) && kind_ops_named(kind)->concerns)
		return true;
	scope_projects(who, &projects);
	if (strcmp(kind, PROJECT_KIND) == 0)
		return project_set_has(&projects, name);
	for (size_t i = 0; i < projects.n; i++)
		if (concerns(api, kind, name, projects.names[i]))
			return true;
	return false;
}

bool scope_has_console(struct api *api, const struct principal *who, const char *vm)
{
	struct store_vm row;

	return who && who->n_consoles > 0 && store_vm(api->store, vm, &row) && !row.is_export && !row.deleting &&
	       principal_has_console(who, row.spec.uuid);
}

bool scope_shows_variables(struct api *api, const struct principal *who, const char *kind, const char *name)
{
	char project[NAME_BYTES_MAX];

	return !who || authorize(who, VERB_WRITE, kind, name) ||
	       (who->n_grants > 0 && store_project_of(api->store, kind, name, project) &&
		authorize_in(who, VERB_WRITE, kind, project));
}

bool scope_shows_alert(struct api *api, const struct principal *who, const struct alert_type *code, const char *object,
		       const char *project)
{
	struct project_set projects;
	char owner[NAME_BYTES_MAX];

	if (sees_all(who) || code == &core_alerts[ALERT_NO_QUORUM])
		return true;
	if (!code || !code->object_kind)
		return false;
	scope_projects(who, &projects);
	if (project_set_has(&projects, project))
		return true;
	/* An object that its project shares, such as a network, unless the alert is about an earlier one. */
	return store_project_of(api->store, code->object_kind, object, owner) && strcmp(owner, project) == 0 &&
	       scope_shows(api, who, code->object_kind, object);
}

const char *scope_name_vm(struct api *api, const char *project, const char *vm, char ret[SCOPE_VM_TEXT_BYTES])
{
	char owner[NAME_BYTES_MAX];

	if (store_project_of(api->store, "vm", vm, owner) && strcmp(owner, project) != 0)
		return "a VM of another project";
	(void)snprintf(ret, SCOPE_VM_TEXT_BYTES, "VM '%.63s'", vm);
	return ret;
}

/* ---- acting ---- */

int scope_deny(const struct principal *who, enum verb verb, const char *kind, const char *name, struct err *e)
{
	if (who->n_grants == 0 || !authorize_grants_count(verb, kind))
		return authorize_or_deny(who, verb, kind, name, e);
	return err_set(e, PROTO_E_DENIED, "%s: '%s' on %s%s%s requires the role %s in its project",
		       proto_error_text(PROTO_E_DENIED), verb_name(verb), kind ? kind : "resources", name ? " " : "",
		       name ? name : "", role_name(authorize_weakest_role(verb, kind)));
}

int scope_check_in(const struct principal *who, enum verb verb, const char *kind, const char *project, struct err *e)
{
	if (authorize_in(who, verb, kind, project))
		return 0;
	if (!project || !authorize_grants_count(verb, kind) || who->delegation.is_hub)
		return scope_deny(who, verb, kind, NULL, e);
	return err_set(e, PROTO_E_DENIED, "%s: '%s' on %s requires the role %s in project '%s'",
		       proto_error_text(PROTO_E_DENIED), verb_name(verb), kind,
		       role_name(authorize_weakest_role(verb, kind)), project);
}

/* Such as the password of a backup target, or a network that other projects use. */
static bool is_used_by_cluster(struct api *api, const char *kind, const char *name)
{
	struct buf kinds = {0};
	bool is_used = store_is_used_beyond(api->store, authorize_owned_kinds(&kinds), kind, name);

	buf_free(&kinds);
	return is_used;
}

int scope_check(struct api *api, const struct principal *who, enum verb verb, const char *kind, const char *name,
		struct err *e)
{
	bool is_cluster_wide = authorize(who, verb, kind, name);
	char owner[NAME_BYTES_MAX];

	if (!authorize_has_projects(kind) || !authorize_in(who, verb, kind, NULL))
		return scope_deny(who, verb, kind, name, e);
	if (!scope_shows(api, who, kind, name))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", kind, name, kind);
	if (is_cluster_wide || verb == VERB_READ)
		return 0;
	if (!store_project_of(api->store, kind, name, owner))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", kind, name, kind);
	if (strcmp(kind, "vm") != 0 && is_used_by_cluster(api, kind, name))
		return authorize_or_deny(who, verb, kind, name, e);
	return scope_check_in(who, verb, kind, owner, e);
}

/* ---- creating ---- */

const char *scope_own_project(const struct principal *who)
{
	const char *found = NULL;

	if (who->project[0])
		return who->project;
	if (who->role <= NET_ROLE_OPERATOR)
		return PROJECT_DEFAULT;
	for (size_t i = 0; i < who->n_grants; i++) {
		if (who->grants[i].role > NET_ROLE_OPERATOR)
			continue;
		if (found)
			return NULL;
		found = who->grants[i].project;
	}
	return found;
}

int scope_choose_project(const struct principal *who, const char *kind, const char *named, char ret[NAME_BYTES_MAX],
			 struct err *e)
{
	const char *project = named[0] ? named : scope_own_project(who);

	if (scope_check_in(who, VERB_WRITE, kind, project, e) < 0)
		return PROTO_E_DENIED;
	if (!project)
		return err_set(e, PROTO_E_INVALID,
			       "you can create objects in several projects: choose one with --project");
	text_fit(ret, NAME_BYTES_MAX, project);
	return 0;
}

void scope_enter(const char *project, struct change *c)
{
	struct command_project_enter body = {0};

	if (!project[0])
		return;
	text_fit(body.project, sizeof body.project, project);
	change_add(c, &command_project_enter_type, &body);
}
