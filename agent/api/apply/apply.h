/* SPDX-License-Identifier: Apache-2.0
 * From documents to one log entry. Everything is [loop], and returns 0 or a PROTO_E_*. */
#ifndef KEDGE_API_APPLY_H
#define KEDGE_API_APPLY_H

#include "agent/api/apply/apply_volume.h"
#include "agent/api/requests/methods.h"

#define APPLY_PRIORITY_USUAL 100

/* Which defaults of policies a document gets. */
enum apply_defaults {
	DEFAULTS_USUAL, /* a new object gets all, and an existing one those that it has already */
	DEFAULTS_SENT,  /* those of the request's own policies that can change in an existing object */
	DEFAULTS_ALL,   /* the same of all policies */
};

/* Plans a request in place of apply. @step returns as a method does. */
struct apply_delegate {
	void *ctx;
	int (*step)(void *ctx, struct change *c, struct err *e);
	void (*free)(void *ctx);
};

/* The progress of one request. */
struct applying {
	const struct msgpack_object *params; /* NULL in a trial */
	size_t next;
	struct pack converted; /* into change.input */
	struct pack p;         /* the list of changes */
	unsigned position;     /* in the table of the result */
	struct apply_places places;
	struct vm_proposal *proposals; /* the VMs that it changes */
	size_t n_proposals;
	struct buf effects;
	uint32_t name_hashes[APPLY_DOCUMENTS_MAX]; /* of the documents, for finding duplicates */
	bool dry_run;
	bool has_lan;
	bool is_documented; /* no document is in the flat shape, which the command line sends */
	bool has_entered;   /* a body has left the default project */
	bool is_silent;     /* the current document creates a VM and omits `networks` */
	bool recreates;     /* the entry has deleted the object of the current document, which is thus new */
	enum apply_defaults defaults;
	/* Optional: pack a replacement for the flat @doc, whose project is known by then. */
	void (*amend)(void *ctx, const struct msgpack_object *doc, struct buf *ret);
	void *amend_ctx;
	struct apply_delegate delegate;
};

/* apply_request.c: the method apply, which accepts both shapes, and resource.apply, for the documented one only. */
int apply_documents(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int apply_resources(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* NULL is allowed; returns NULL. */
struct applying *applying_free(struct applying *a);
/* The number of @documents that define this object. */
size_t apply_count(const struct msgpack_object *documents, const char *kind, const char *name);

/* The first of them, or NULL. */
const struct msgpack_object *apply_find(const struct msgpack_object *documents, const char *kind, const char *name);
/* Does the entry of this request delete the object? */
bool apply_deletes(const struct apply_places *places, const char *kind, const char *name);

/* apply_trial.c: would the store refuse the planned @c? */
int apply_try(struct api *api, const struct change *c, struct err *e);
/* The same, but only for a quota, which costs less. */
int apply_check_quotas(struct api *api, const struct change *c, struct err *e);
void apply_add_lost_protections(struct api *api, const struct change *c, struct buf *effects);
/* Decode the next command of @type in @c, from the offset *@at, which starts at 0. False: there is none. */
bool apply_next_body(const struct change *c, const struct message_type *type, size_t *at, void *ret);

/* apply_read.c: pack the @i-th document of @params in the flat shape. */
int apply_read(const struct msgpack_object *params, size_t i, bool allow_flat, struct pack *out, struct err *e);

/* apply_project.c: plan a flat document in the project of its object, if the caller may write there. */
struct kind_ops;
int apply_in_project(struct api *api, const struct kind_ops *ops, const struct msgpack_object *doc, const char *where,
		     struct change *c, struct err *e);
/* Pack @doc with the defaults of policies. @ret stays empty if there are none. */
void apply_fill_defaults(struct api *api, struct change *c, enum apply_defaults which, const struct msgpack_object *doc,
			 struct buf *ret);
/* Its project as the request leaves it. */
struct project_spec;
void apply_load_project(struct api *api, const struct apply_places *places, struct project_spec *ret);
/* Refuse an address outside the ranges of that project. */
int apply_check_address(struct api *api, const struct apply_places *places, const char *address, struct err *e);
/* Does its project allow the NIC that a new VM gets by default? */
bool apply_gets_lan(struct api *api, const struct apply_places *places);

/* apply.c: add the commands for a flat document to @c, and its entry to the list of changes. */
int apply_vm_document(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
		      struct change *c, struct err *e);
int apply_volume_document(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
			  struct change *c, struct err *e);

#endif
