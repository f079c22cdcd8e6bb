/* SPDX-License-Identifier: Apache-2.0
 * What the server does for each registered kind. Everything is [loop]. See docs/internals/adding-a-kind.md. */
#ifndef KEDGE_API_KINDS_H
#define KEDGE_API_KINDS_H

#include "agent/api/requests/methods.h"

#include "proto/resource/resource.h"

#define KIND_ANY "*" /* for kind_ops.deleted_with */

struct apply_places;
struct readiness;

/* One document on its way into the log. Write-only fields hold placeholders. */
struct plan {
	struct api *api;
	const struct kind *kind;
	const char *name;
	const struct msgpack_object *doc; /* in the flat shape */
	const struct applying *request;
	const void *old;             /* the current spec; NULL: the object is new */
	void *spec;                  /* the spec that will be stored */
	struct apply_places *places; /* what earlier documents of the request have allocated */
	uint32_t level;              /* that the document requires; a validator may raise it, */
	const char *feature;         /* and names the reason here */
	bool is_denied;              /* set by a validator that refuses it for rights or a policy */
	bool awaits_job;             /* or until a job has finished */

	struct buf packed, secret, refs; /* private */
};

/* When a label that matches a kind's `match-labels` gives a VM of its project clients, or has it rebooted. */
enum vm_selection { SELECTS_NEVER, SELECTS_ALWAYS, SELECTS_WITH_SCHEDULE };

/* When a site rebuild restores a kind. An object follows those that it refers to, whatever their stage. */
enum rebuild_stage {
	STAGE_SETTINGS,
	STAGE_ENCRYPTION, /* before the settings, so that no other secret reaches a disk in plain text */
	STAGE_IMAGES,
	STAGE_DATA,
	STAGE_CONTROLLERS, /* they would refuse the VMs, or create blank ones */
	STAGE_ON_DEMAND,   /* nodes erase a file that nothing refers to */
};

/* Only @kind, @access and @limit are required. */
struct kind_ops {
	const struct kind *kind;
	struct access access;
	uint32_t limit;           /* objects in a cluster */
	bool is_planned_last;     /* it depends on what other kinds allocate in the same request */
	const char *deleted_with; /* a kind: deleting one of its objects deletes those of this kind that refer to it */
	bool outlasts_grant;      /* its author could use it to keep a temporary role: only permanent admins write it */
	bool gives_access;        /* to the cluster or its networks: a site rebuild restores it only on request */
	bool is_one_time;         /* an operation that would run again in a site rebuild without @restore_status */
	bool keeps_status; /* a rebuild restores it for this kind, whose status does not describe the lost nodes */
	enum vm_selection selects_vms;
	enum rebuild_stage rebuild_stage;
	const char *rebuild_note; /* in the plan: what the administrator must know about a restored object */
	/* Check what the field table cannot express, and choose computed values. 0 or mistake_set(). */
	int (*validate)(struct plan *plan, struct mistake *m);
	/* Pack the references, which @validate has authorized, instead of those in the field table. */
	void (*references)(const struct plan *plan, struct pack *p);
	/* Add the commands that must be committed with a new or changed object. */
	void (*accompany)(const struct plan *plan, struct change *c);
	/* Refuse the deletion of an object for a reason other than references. */
	int (*check_delete)(struct api *api, const struct resource_key *key, struct err *e);
	/* Add the commands that must precede the deletion of an object. */
	void (*release)(struct api *api, const char *name, struct change *c);
	/* Add the effects of that deletion (agent/api/objects/effects.h). */
	void (*deletion_effects)(struct api *api, const char *name, struct buf *effects);
	/* Change @ret unless the object is in effect and healthy (agent/api/objects/readiness.h). */
	void (*readiness)(struct api *api, const char *name, struct readiness *ret);
	/* For ACCESS_SHOWN: does an object without a project concern this @project? */
	bool (*concerns)(struct api *api, const char *name, const char *project);
	/* Remove from a loaded spec what the caller may not see. */
	void (*redact)(struct api *api, void *spec);
	/* Pack the live status as one map. NULL: the stored status is shown. */
	void (*status)(struct api *api, const char *name, struct pack *p);
	const struct result *status_result; /* the table of the live or stored status, named KINDStatus */
	/* Append every input of @status that is not in the store, or nothing if unknown. Lets lists use a cache. */
	void (*live)(struct api *api, const char *name, struct buf *ret);
	/* [any] For a rebuild that keeps the status @old, which may be NULL: pack one with which nothing runs again,
	 * and that names no lost node. NULL: @old is such a status. */
	void (*restore_status)(const void *spec, const struct msgpack_object *old, struct buf *ret);

	/* The rest is for the kinds that have their own tables in the store. */
	int (*plan)(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
		    struct change *c, struct err *e);
	bool (*load)(struct api *api, const char *name, void *ret);
	void (*remove)(const char *name, struct change *c);
	bool (*is_embedded)(struct api *api, const char *name); /* in another object's document */
	void (*amend_yaml)(struct api *api, const void *spec, struct buf *text);
};

extern const struct kind_ops vm_ops, volume_ops, network_ops, secret_ops, project_ops, device_ops, node_profile_ops,
	placement_policy_ops;

/* ---- kinds.c ---- */

/* NULL: there is none. */
const struct kind_ops *kind_ops_at(size_t i);
const struct kind_ops *kind_ops_named(const char *name);
/* Does an object exist that creates VMs? */
bool kinds_own_vms(struct api *api);
/* The `match-labels` of a stored @spec, if they take effect without a request (kind_ops.selects_vms); else NULL. */
const struct msgpack_object *kind_vm_selector(const struct kind_ops *ops, const struct msgpack_object *spec);
/* For the `kind` key of @map. NULL: @e says why. */
const struct kind_ops *kind_ops_of(const struct msgpack_object *map, struct err *e);

/* Read an object's spec, with placeholders for write-only fields. False: it does not exist. */
bool kind_load(struct api *api, const struct kind_ops *ops, const char *name, void *ret);

/* The value of a write-only field; empty if there is none or it does not fit. */
void kind_load_secret(struct api *api, const char *kind, const char *name, const char *field, char *ret, size_t size);

/* Open a stored value, which may be empty; then the result is NULL. unpack_free() @u afterwards. */
const struct msgpack_object *kind_open(struct unpack *u, const struct buf *stored);

/* ---- resource_change.c ---- */

/* Add the commands for a validated flat document to @c, and its entry to the list of changes. */
int resource_plan(struct api *api, const struct kind_ops *ops, const struct msgpack_object *doc, const char *where,
		  struct change *c, struct err *e);

/* Does the top-level @field have a value, from the document or kept from before? */
bool plan_has(const struct plan *plan, const char *field);
/* Store the value that a validator has put into the top-level @field of plan->spec. */
void plan_set(struct plan *plan, const char *field);
/* For kind_ops.references. An empty @name is skipped. A "file" is named by the first 63 digits of its digest. */
void plan_pack_reference(struct pack *p, const char *kind, const char *name);

/* Make @c conditional on @condition, which is {kind, name, revision}. */
int resource_expect(struct api *api, const struct msgpack_object *condition, bool dry_run, struct change *c,
		    struct err *e);

int resource_delete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* The method resource.impact: the plan of a deletion. */
int resource_impact(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* ---- resource_read.c: the methods resource.get, resource.list and get ---- */

extern const struct result resource_result, resource_list_result, document_list_result;
/* {kind, name}. The row is a struct resource_key. */
extern const struct result resource_key_result;

void resource_pack_status(struct api *api, const struct kind_ops *ops, const char *name, struct pack *p);
int resource_get(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int resource_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);
int resource_get_yaml(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);

#endif
