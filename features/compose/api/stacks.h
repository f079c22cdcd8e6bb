/* SPDX-License-Identifier: Apache-2.0
 * Stacks in kedged (docs/internals/stacks.md). A stack is the objects of one project that have the same label, so
 * nothing else is stored. Everything is [loop], and errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_COMPOSE_API_STACKS_H
#define KEDGE_FEATURES_COMPOSE_API_STACKS_H

#include "agent/api/feature.h"
#include "features/compose/labels.h"

#define STACK_BALANCER_KIND "load-balancer"

#define STACK_JOB_STOP     "stack-stop"
#define STACK_JOB_ROLLBACK "stack-rollback"
#define STACK_JOB_REMOVE   "stack-remove"

/* clang-format off */
#define STACK_PARAM       {"name", PARAM_STRING, "the stack", .required = true}
#define STACK_GATED_PARAM {"name", PARAM_STRING, "the stack", .required = true, .level = FEATURE_STACK_JOBS}
/* clang-format on */

/* ---- members.c ---- */

struct stack_vm {
	char stack[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	const struct store_vm *vm;
	const char *name;
	struct buf stored;
	struct unpack spec;
	char after[3 * VM_AFTER_MAX][NAME_BYTES_MAX]; /* the VMs that it waits for */
	size_t n_after;
	bool is_ordered; /* private */
};

struct stack_vms {
	struct stack_vm *v;
	size_t n;
};

/* Finds the VMs of the stack @only, or of all if that is empty. They are sorted by stack, and each follows those that
 * it waits for. @who may be NULL. */
struct stack_vms stack_members_find(struct api *api, const struct principal *who, const char *only);
void stack_members_free(struct stack_vms *all);
/* Returns the members of the stack that begins at @first, which still belong to @all. */
struct stack_vms stack_members_at(const struct stack_vms *all, size_t first);
/* Finds the stack in the parameter `name`, on whose VMs the caller must be allowed @verb. Free @ret in any case. */
[[nodiscard]] int stack_members_open(struct api *api, const struct msgpack_object *params, enum verb verb,
				     struct stack_vms *ret, struct err *e);

bool stack_vm_has_completed(const struct stack_vm *m);
bool stack_vm_is_disabled(const struct stack_vm *m);
bool stack_vm_has_points(struct api *api, const struct stack_vm *m);
bool stack_vm_waits_for(const struct stack_vm *m, const char *other);

/* Reads the label @label of a stored object, or "". */
const char *stack_read_label(struct api *api, const char *kind, const char *name, const char *label,
			     char ret[NAME_BYTES_MAX]);
/* Appends a struct resource_key to @ret for each object of @kind that has the label of @stack, and that @who sees. */
void stack_list_objects(struct api *api, const struct principal *who, const char *stack, const char *kind,
			struct buf *ret);
/* Returns the newest job that stops, rolls back or removes @stack, or NULL. */
const struct store_job *stack_latest_job(struct api *api, const char *stack, const char *project);
/* Fails with @code while such a job is active. */
[[nodiscard]] int stack_check_idle(struct api *api, const char *stack, const char *project, int code, struct err *e);
/* Fails while the cluster replaces the system disk of one of the VMs. */
[[nodiscard]] int stack_check_disks(struct api *api, const struct stack_vms *s, struct err *e);

static inline bool stack_flag(const struct msgpack_object *map, const char *key)
{
	bool value = false;

	return unpack_bool(unpack_key(map, key), &value) && value;
}

/* Returns @ret, which is "" unless @map has a string at @key. */
static inline const char *stack_text(const struct msgpack_object *map, const char *key, char ret[NAME_BYTES_MAX])
{
	if (!unpack_str(unpack_key(map, key), ret, NAME_BYTES_MAX))
		ret[0] = '\0';
	return ret;
}

static inline bool stack_says(const struct msgpack_object *map, const char *key, const char *value)
{
	return strcmp(stack_text(map, key, (char[NAME_BYTES_MAX]){0}), value) == 0;
}

/* ---- list.c ---- */

extern const struct metric stack_metrics[];
extern const struct result stack_list_result, stack_inventory_result;
int method_stack_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_stack_inventory(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
void stack_collect_metrics(struct api *api, struct buf *out);

/* ---- amend.c, volumes.c and activate.c: the hooks of apply ---- */

/* Returns whether the flat @doc was converted from a Compose file, and then the name of its stack. */
bool stack_is_converted(struct api *api, const struct applying *a, const struct msgpack_object *doc,
			char ret[NAME_BYTES_MAX]);
int stack_amend(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret, struct err *e);
/* Refuses the converted VM @doc if data would no longer be mounted, unless the request consents. */
[[nodiscard]] int stack_check_volumes(struct api *api, struct applying *a, const char *stack,
				      const struct msgpack_object *doc, struct err *e);
int stack_activate(struct api *api, struct change *c, const struct msgpack_object *changes, struct err *e);

/* ---- control.c, rollback.c and remove.c ---- */

extern const struct result stack_start_result, stack_backup_result, stack_removal_result;
int method_stack_start(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_stack_stop(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_stack_backup(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_stack_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_stack_rollback(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void method_stack_find_points(struct api *api, struct request *r);
int method_stack_remove(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
