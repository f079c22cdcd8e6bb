/* SPDX-License-Identifier: Apache-2.0
 * The health of the objects in a result of apply. An unchanged object may still wait for an earlier change. */
#include "cli/objects/apply_outcome.h"

#include <string.h>

#define OBJECTS_AT_ONCE 256 /* their reasons must fit into one response */

static bool is_action(const struct msgpack_object *change, const char *action)
{
	char text[16];

	return strcmp(text_of(change, "action", text, sizeof text), action) == 0;
}

/* Only existing VMs cause warnings. A changed object would have the health of its old definition after a dry run, and a
 * passing one in JSON that precedes a wait. */
static bool is_wanted(const struct args *args, const struct msgpack_object *change)
{
	char kind[NAME_BYTES_MAX];

	if (!args->json &&
	    (is_action(change, "create") || strcmp(text_of(change, "kind", kind, sizeof kind), "vm") != 0))
		return false;
	return is_action(change, "none") || !(args->dry_run || (args->json && args->wait));
}

/* Pack the health of the next changes from *@at. An object that the caller may not read has no revision. */
static int add_health(const struct args *args, const struct msgpack_object *changes, size_t *at, struct pack *out)
{
	const struct msgpack_object *o;
	struct rpc_answer answer = {0};
	char text[NAME_BYTES_MAX];
	struct buf params = {0};
	struct pack p;
	size_t n = 0;
	int rc = 0;

	ask_begin(&p, &params);
	pack_key(&p, "objects");
	pack_array(&p);
	for (; n < OBJECTS_AT_ONCE && (o = unpack_at(changes, *at)); ++*at) {
		if (!is_wanted(args, o))
			continue;
		pack_map(&p);
		pack_kv_str(&p, "kind", text_of(o, "kind", text, sizeof text));
		pack_kv_str(&p, "name", text_of(o, "name", text, sizeof text));
		pack_end(&p);
		n++;
	}
	pack_end(&p);
	if (n > 0)
		rc = ask_read(args, "resource.health", &p, &answer, &(struct err){0});
	buf_free(&params);
	for (size_t i = 0; (o = unpack_at(unpack_key(answer.result, "objects"), i)); i++)
		if (number_of(o, "revision"))
			pack_copy(out, o);
	rpc_free(&answer);
	return rc;
}

/* @result with `objects`. NULL: the cluster did not report them. */
static const struct msgpack_object *with_health(const struct args *args, const struct msgpack_object *result,
						struct rpc_answer *ret)
{
	const struct msgpack_object *key, *value, *changes = unpack_key(result, "changes");
	struct pack p = {.out = &ret->bytes};
	int rc = 0;

	pack_map(&p);
	for (size_t i = 0; unpack_pair(result, i, &key, &value); i++) {
		pack_copy(&p, key);
		pack_copy(&p, value);
	}
	pack_key(&p, "objects");
	pack_array(&p);
	for (size_t at = 0; rc == 0 && at < unpack_count(changes);)
		rc = add_health(args, changes, &at, &p);
	pack_end(&p);
	pack_end(&p);
	return rc == 0 && unpack_open(&ret->unpacked, ret->bytes.data, ret->bytes.len) == 0 ? ret->unpacked.root : NULL;
}

void print_json_with_health(const struct args *args, const struct msgpack_object *result)
{
	struct rpc_answer all = {0};
	const struct msgpack_object *complete = with_health(args, result, &all);

	print_json(complete ? complete : result, 0);
	rpc_free(&all);
}

static bool has_shown_restart(const struct msgpack_object *changes, const char *name)
{
	const struct msgpack_object *change;
	char text[NAME_BYTES_MAX];

	for (size_t i = 0; (change = unpack_at(changes, i)); i++)
		if (flag_of(change, "restart") && strcmp(text_of(change, "name", text, sizeof text), name) == 0)
			return true;
	return false;
}

void warn_of_health(const struct args *args, const struct msgpack_object *result, bool has_waited)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], needs[16], reason[ANSWER_BYTES_MAX];
	struct rpc_answer all = {0};
	const struct msgpack_object *o, *objects = unpack_key(with_health(args, result, &all), "objects");

	for (size_t i = 0; (o = unpack_at(objects, i)); i++) {
		const struct msgpack_object *health = unpack_key(o, "health");
		bool is_restart = strcmp(text_of(health, "needs", needs, sizeof needs), "restart") == 0;

		(void)text_of(o, "name", name, sizeof name);
		if (is_restart ? !has_shown_restart(unpack_key(result, "changes"), name) : needs[0] && !has_waited)
			print_warning("%s %s: %s", text_of(o, "kind", kind, sizeof kind), name,
				      text_of(health, "reason", reason, sizeof reason));
	}
	rpc_free(&all);
}
