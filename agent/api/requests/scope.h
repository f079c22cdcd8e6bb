/* SPDX-License-Identifier: Apache-2.0
 * Keeps a caller inside its projects: what it sees, what it may do with an object, and who owns what it creates.
 * Everything is [loop]. See docs/internals/projects.md. */
#ifndef KEDGE_API_SCOPE_H
#define KEDGE_API_SCOPE_H

#include "agent/api/alerts/alert_codes.h"
#include "agent/api/requests/methods.h"

/* The projects that @who sees in this request. Here and in the next five, NULL is the node itself. */
void scope_projects(const struct principal *who, struct project_set *ret);
/* Is it kept from the nodes' details, and from all else that belongs to no project? */
bool scope_is_member(const struct principal *who);
bool scope_shows(struct api *api, const struct principal *who, const char *kind, const char *name);
/* Has it the role console for the VM that has this name? That alone does not make scope_shows() true. */
bool scope_has_console(struct api *api, const struct principal *who, const char *vm);
/* Does it read the values of a container's variables in this object? Only those who may change them do. */
bool scope_shows_variables(struct api *api, const struct principal *who, const char *kind, const char *name);
/* @project is that of the alert, which may outlive its object. */
bool scope_shows_alert(struct api *api, const struct principal *who, const struct alert_type *code, const char *object,
		       const char *project);

/* May @who apply @verb to this object? PROTO_E_DENIED, or PROTO_E_NOT_FOUND for one that it does not see. */
[[nodiscard]] int scope_check(struct api *api, const struct principal *who, enum verb verb, const char *kind,
			      const char *name, struct err *e);

/* The error for a request that no role of @who allows. It names the smallest role that does, which may be a project's.
 */
int scope_deny(const struct principal *who, enum verb verb, const char *kind, const char *name, struct err *e);

/* authorize_in() as 0 or PROTO_E_DENIED. */
[[nodiscard]] int scope_check_in(const struct principal *who, enum verb verb, const char *kind, const char *project,
				 struct err *e);

/* The project of an object that @who creates without naming one; NULL if several are possible. */
const char *scope_own_project(const struct principal *who);
/* The project of a new object of @kind, which @who must be allowed to create there. @named may be empty. */
[[nodiscard]] int scope_choose_project(const struct principal *who, const char *kind, const char *named,
				       char ret[NAME_BYTES_MAX], struct err *e);

/* What the following bodies of @c create belongs to @project. Does nothing for "". */
void scope_enter(const char *project, struct change *c);

/* For a message about an object of @project: "VM 'NAME'", unless that VM belongs to another project. */
#define SCOPE_VM_TEXT_BYTES (NAME_BYTES_MAX + 8)
const char *scope_name_vm(struct api *api, const char *project, const char *vm, char ret[SCOPE_VM_TEXT_BYTES]);

/* kinds/project.c */
extern const struct result project_list_result;
int method_project_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

#endif
