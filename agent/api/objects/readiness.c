/* SPDX-License-Identifier: Apache-2.0
 * The health of objects. A kind without its own rule is in effect once it is stored, unless its status has an error. */
#include "agent/api/objects/readiness.h"

#include "agent/api/requests/scope.h"

#include <stdarg.h>
#include <stdio.h>

#define OBJECTS_MAX 1024

const struct param params_health[] = {
	{"objects", PARAM_ARRAY, .help = "at most 1024 times {kind, name}", .required = true},
	{0},
};

KEDGE_PRINTF(4, 0)
static void set(struct readiness *r, enum readiness_state state, enum readiness_need need, const char *fmt, va_list ap)
{
	char text[2 * sizeof r->reason];

	(void)vsnprintf(text, sizeof text, fmt, ap);
	*r = (struct readiness){.state = state, .need = need, .revision = r->revision};
	text_fit(r->reason, sizeof r->reason, text);
}

void readiness_wait(struct readiness *r, enum readiness_need need, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	set(r, READINESS_PROGRESSING, need, fmt, ap);
	va_end(ap);
}

void readiness_fail(struct readiness *r, enum readiness_need need, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	set(r, READINESS_FAILED, need, fmt, ap);
	va_end(ap);
}

static void judge_status(struct api *api, const struct kind_ops *ops, const char *name, struct readiness *r)
{
	char error[RESOURCE_STATUS_BYTES_MAX];
	struct buf status = {0};
	struct unpack u;

	resource_pack_status(api, ops, name, &(struct pack){.out = &status});
	if (unpack_str(unpack_key(kind_open(&u, &status), "error"), error, sizeof error) && error[0])
		readiness_fail(r, NEEDS_OTHERS, "%s", error);
	unpack_free(&u);
	buf_free(&status);
}

struct readiness readiness_of(struct api *api, const struct kind_ops *ops, const char *name)
{
	struct readiness r = {0};
	struct store_resource row;

	(void)store_resource(api->store, ops->kind->name, name, &row);
	r.in_effect = r.revision = row.revision;
	if (!ops->readiness)
		judge_status(api, ops, name, &r);
	else if (node_leads(api->node))
		ops->readiness(api, name, &r);
	else
		readiness_wait(&r, NEEDS_NOTHING, "unknown: only the leader has the current state");
	return r;
}

/* What is under way outranks what waits for someone, so that a client waits for it first. */
static int severity(const struct readiness *r)
{
	if (r->state == READINESS_READY)
		return 0;
	return r->need == NEEDS_REPAIR ? 5 : (r->need == NEEDS_NOTHING ? 2 : 0) + (int)r->state;
}

void readiness_include(struct readiness *whole, struct api *api, const struct kind_ops *ops, const char *name)
{
	const struct readiness part = readiness_of(api, ops, name);

	if (severity(&part) <= severity(whole))
		return;
	readiness_wait(whole, part.need, "%s %s: %s", ops->kind->name, name, part.reason);
	whole->state = part.state;
	whole->awaits_turn = part.awaits_turn;
}

static void put_state(const void *row, struct result_out *out)
{
	static const char *const states[] = {"ready", "progressing", "failed"};

	result_put_text(out, states[((const struct readiness *)row)->state]);
}

static void put_need(const void *row, struct result_out *out)
{
	static const char *const needs[] = {nullptr, "restart", "resume", "others", "repair"};

	result_put_text(out, needs[((const struct readiness *)row)->need]);
}

#define S struct readiness
static const struct result_key readiness_keys[] = {
	{"state", RESULT_STRING, .put = put_state, .values = "ready|progressing|failed",
	 .help = "whether the definition is in effect"},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), .help = "why it is not ready"},
	{"needs", RESULT_STRING | OR_NULL, .put = put_need, .values = "restart|resume|others|repair",
	 .help = "set if waiting does not help"},
	{"revision", RESULT_INTEGER | OR_NULL, FROM(in_effect), .help = "the revision that is in effect"},
	{"awaits_turn", RESULT_BOOLEAN | OR_ABSENT, FROM(awaits_turn), .help = "it waits as its start order asks"},
	{0},
};
#undef S
const struct result readiness_result = {"Health", readiness_keys};

void readiness_pack(struct api *api, const struct kind_ops *ops, const char *name, struct pack *p)
{
	const struct readiness r = readiness_of(api, ops, name);

	pack_key(p, "health");
	result_pack(p, &readiness_result, &r);
}

struct object_health {
	const char *kind;
	char name[NAME_BYTES_MAX];
	struct readiness health;
};

#define S struct object_health
static const struct result_key object_health_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{"revision", RESULT_INTEGER, FROM(health.revision), .help = "of the spec"},
	{"health", RESULT_OBJECT, FROM(health), .of = &readiness_result},
	{0},
};
#undef S
static const struct result object_health_result = {"ObjectHealth", object_health_keys};

static const struct result_key health_list_keys[] = {
	{"objects", RESULT_OBJECT | AS_STREAM, .of = &object_health_result},
	{0},
};
const struct result health_list_result = {"HealthList", health_list_keys};

static void pack_object(struct api *api, const struct kind_ops *ops, const struct msgpack_object *key, struct pack *p)
{
	struct object_health o = {.kind = ops->kind->name};
	struct store_resource row;

	(void)unpack_str(unpack_key(key, "name"), o.name, sizeof o.name);
	if (scope_check(api, api->caller, VERB_READ, o.kind, o.name, &(struct err){0}) == 0 &&
	    store_resource(api->store, o.kind, o.name, &row))
		o.health = readiness_of(api, ops, o.name);
	else
		readiness_fail(&o.health, NEEDS_REPAIR, "not found");
	result_pack(p, &object_health_result, &o);
}

int resource_health(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct msgpack_object *objects = unpack_key(params, "objects");
	unsigned position = 0;

	if (unpack_count(objects) > OBJECTS_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "more than %d objects: split the request", OBJECTS_MAX);
	(void)result_pack_until(out, &health_list_result, nullptr, &position);
	for (size_t i = 0; i < unpack_count(objects); i++) {
		const struct kind_ops *ops = kind_ops_of(unpack_at(objects, i), e);

		if (!ops)
			return e->code;
		pack_object(api, ops, unpack_at(objects, i), out);
	}
	(void)result_pack_until(out, &health_list_result, nullptr, &position);
	return 0;
}
