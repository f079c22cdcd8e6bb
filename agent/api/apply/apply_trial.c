/* SPDX-License-Identifier: Apache-2.0
 * What the commands of a planned apply would do: whether the store accepts them, and whose protection they end. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/kinds.h"
#include "store/database/trial.h"

#include <string.h>
#include <strings.h>

bool apply_next_body(const struct change *c, const struct message_type *type, size_t *at, void *ret)
{
	while (*at < c->bodies.len) {
		const uint8_t *body = c->bodies.data + *at;
		uint32_t id;
		size_t n;

		CHECK(unpack_scan(body, c->bodies.len - *at, &n) == 0);
		*at += n;
		if (message_id(body, n, &id) == 0 && id == type->id && message_decode(type, body, n, ret, NULL) == 0)
			return true;
	}
	return false;
}

/* Fields with their default are not stored. */
static bool has_protect(const void *spec, size_t n)
{
	struct unpack u = {0};
	bool found = n > 0 && unpack_open(&u, spec, n) == 0 && unpack_key(u.root, "protect");

	unpack_free(&u);
	return found;
}

void apply_add_lost_protections(struct api *api, const struct change *c, struct buf *effects)
{
	struct command_spec body;

	for (size_t at = 0; apply_next_body(c, &command_spec_type, &at, &body);) {
		struct buf old = {0};

		if (store_spec(api->store, body.kind, body.name, &old) && has_protect(old.data, old.len) &&
		    !has_protect(body.spec.p, body.spec.n))
			effect_add(effects, EFFECT_UNPROTECT, body.kind, body.name,
				   "loses its protection, and can then be deleted");
		buf_free(&old);
	}
}

static bool defines_project(const struct msgpack_object *documents)
{
	char kind[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(documents); i++)
		if (unpack_str(unpack_key(unpack_at(documents, i), "kind"), kind, sizeof kind) &&
		    strcasecmp(kind, PROJECT_KIND) == 0)
			return true;
	return false;
}

int apply_check_quotas(struct api *api, const struct change *c, struct err *e)
{
	struct store_result r = {0};

	if (c->n_bodies > 0 && (store_has_projects(api->store) || defines_project(c->applying->places.documents)))
		store_try_quotas(api->store, c->n_bodies, &c->bodies, &r);
	return store_result_error(&r, e);
}

int apply_try(struct api *api, const struct change *c, struct err *e)
{
	struct store_result r = {0};

	if (c->n_bodies > 0)
		store_try(api->store, c->n_bodies, &c->bodies, &r);
	return store_result_error(&r, e);
}
