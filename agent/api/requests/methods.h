/* SPDX-License-Identifier: Apache-2.0
 * The table of what the control port can do: name, role, and how each request is answered or becomes an entry. */
#ifndef KEDGE_API_METHODS_H
#define KEDGE_API_METHODS_H

#include "agent/api/api.h"
#include "agent/api/requests/params.h"
#include "proto/result.h"

struct msgpack_object;

enum method_kind {
	METHOD_READ,    /* answered from the applied state */
	METHOD_STATUS,  /* a read that is answered locally when there is no leader in time */
	METHOD_CHANGE,  /* becomes an entry of the log, whatever the state is */
	METHOD_DERIVED, /* an entry that is made of the present state: it waits until no other can come between */
	METHOD_GUEST,   /* answered by the node that runs the VM: console_request(), guests_ask_agent() */
	METHOD_NODE,    /* answered by the node that the request names, whoever leads; without a name by this one */
	METHOD_LOCAL,   /* answered by the node that was asked, whoever leads: images_request() */
};

/* What a change becomes: bodies of one entry. None: there is nothing to do. */
struct change {
	struct buf bodies;
	uint32_t n_bodies;
	uint32_t level;      /* of the cluster that they need; 0: 1 */
	struct buf result;   /* one packed value; empty: {} */
	struct buf *effects; /* for effect_add() in a dry run (agent/api/requests/dry_run.h); NULL in a real one */
	struct buf values;   /* for the audit trail (agent/api/apply/changed_values.h) */

	char project[NAME_BYTES_MAX]; /* of what apply creates, whatever the documents say; or "" */
	struct applying *applying;    /* how far apply is; free() it */
	struct buf input;             /* the documents of apply, converted */
	struct unpack parsed;         /* @input */
	usec_t until;                 /* a method may return METHOD_GOES_ON from then on */
	const char *owner;            /* the name of the VM set whose member it creates; may be NULL */
	bool is_split;                /* the caller spreads the bodies over entries, so apply accepts more */
	bool skips_policies;          /* it defines a standby or the VM of a drill */
	uint64_t preferred_nodes;     /* for new replicas, as a node_set_t */
	struct revived_vm {           /* if apply creates a VM of this name, it gets this identity */
		char name[NAME_BYTES_MAX], uuid[UUID_BYTES], machine[32];
	} revived;
};

/* The entry requires at least the cluster feature level @level. Use this instead of assigning to c->level. */
static inline void change_require_level(struct change *c, uint32_t level)
{
	if (level > c->level)
		c->level = level;
}

static inline void change_add(struct change *c, const struct message_type *type, const void *body)
{
	message_encode(type, body, &c->bodies);
	c->n_bodies++;
}

/* Free all that @c holds, and zero it. */
void change_free(struct change *c);

/* A long answer, and how far it is: zero-initialised, with @p.out set. */
struct listing {
	struct pack p;
	unsigned part, position; /* the latter for result_pack_until() */
	size_t next;
	char after[NAME_BYTES_MAX]; /* the last name that was visited */
	usec_t until;               /* METHOD_GOES_ON may be returned from then on */
};

/* It has worked long enough for one turn of the loop, and is called again in the next: with the same @c or @l if the
 * state is still the same, else from its beginning. */
#define METHOD_GOES_ON 1

/* All return 0 or a PROTO_E_*, with the text in @e; a list and a derived change also METHOD_GOES_ON. */
typedef int (*method_read)(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
typedef int (*method_list)(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);
typedef int (*method_change)(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* How a method keeps a caller inside its projects (agent/api/requests/scope.h). */
enum method_scope {
	SCOPE_CLUSTER,  /* it does not, so it requires a cluster-wide role */
	SCOPE_NAMED,    /* it acts only on the object of the kind @target in the parameter `name` */
	SCOPE_FILTERED, /* the handler authorizes every object that it shows or changes */
};

struct method {
	const char *name;
	enum method_kind kind;
	enum verb verb;
	const char
		*target; /* the kind that it acts on; NULL: the request names kinds, and the handler authorizes each */
	const struct param *params;
	bool is_internal; /* only a node can compose it; @params is not documented */
	bool is_strict;   /* @params is enforced; earlier methods ignore unknown parameters */
	enum method_scope scope;
	bool admits_console; /* the role console may call it; with SCOPE_NAMED, only for its VMs */
	/* Its handler runs on the core loop: guests depend on it, or it uses the core's modules. It must be short. */
	bool on_core;
	bool is_urgent;  /* a guest waits for it, so it does not yield to derived changes */
	bool catches_up; /* METHOD_LOCAL: it must see the change that its client has just made */
	method_read read;
	method_change change;
	/* METHOD_CHANGE: must it wait like METHOD_DERIVED at present? May be NULL. */
	bool (*is_derived)(struct api *api);
	method_read applied; /* after a change was applied: its result. NULL: change->result */
	method_list list;    /* in place of @read, where the answer can be long */
	/* METHOD_LOCAL, METHOD_GUEST or METHOD_NODE: runs on the node that answers, and calls ctl_answer() now or later
	 */
	void (*local)(struct api *api, struct request *r);
	const struct result *result; /* NULL: the empty map */
	const char *summary;         /* one line for the OpenAPI document */
	const char *route;           /* such as "GET /v1/capacity", besides those derived from @name; may be NULL */
	const char *after;           /* see registry_add() */
};

extern const struct method core_methods[];

/* NULL when there is none. */
const struct method *method_find(const char *name);

/* NULL past the last. */
const struct method *method_at(size_t i);

/* method_check.c: authorize a call and check its parameters; the method api.describe. */
[[nodiscard]] int method_check(struct api *api, const struct method *m, const struct principal *who,
			       const struct msgpack_object *params, struct err *e);
bool method_has_param(const struct method *m, const char *name);
/* The part of method_check() that needs no parameters. @name is only for the message, and may be NULL. */
[[nodiscard]] int method_authorize(const struct method *m, const struct principal *who, const char *name,
				   struct err *e);
/* The part that depends on the state, for the node that serves the call. */
[[nodiscard]] int method_check_object(struct api *api, const struct method *m, const struct principal *who,
				      const struct msgpack_object *params, struct err *e);
int method_describe(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* methods_node.c: what an administrator says of a node. */
int method_node_drain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* @ret_seconds: 0 if none is given. */
[[nodiscard]] int method_drain_deadline(const struct msgpack_object *params, uint64_t *ret_seconds, struct err *e);
int method_node_undrain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_node_fence_ack(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_remove(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_moved(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_event(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_address(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* A join can be said again: whoever has the name or the address of @add, and never came, is removed before it. */
void method_node_make_way(struct api *api, const struct command_node_add *add, struct change *c);

/* methods_token.c */
int method_token_create(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_token_created(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* methods_force.c */
int method_volume_force(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* 0: there is no such node. */
node_id_t method_find_node(struct api *api, const char *name);
/* The node that the request names; 0: none, or there is no such node. */
node_id_t method_node(struct api *api, const struct msgpack_object *params);

/* Session and number that a change carries. */
bool method_session(const struct msgpack_object *params, uint64_t *ret_session, uint64_t *ret_num);

#endif
