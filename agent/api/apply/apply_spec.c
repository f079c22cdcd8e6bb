/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about the table `specs`. */
#include "agent/api/apply/apply_spec.h"

#include "agent/api/apply/spec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int apply_check_level(struct api *api, uint32_t level, const char *kind, const char *name, const char *field,
		      const char *where, struct err *e)
{
	usec_t rises = api->level_rises_at(api->ctx);
	char when[80], time[32];

	if (store_level(api->store) >= level)
		return 0;
	clock_format(rises, time, sizeof time);
	if (rises)
		(void)snprintf(when, sizeof when, "available from %s", time);
	else
		(void)snprintf(when, sizeof when, "available %llu s after all nodes have been upgraded",
			       (unsigned long long)(api->way_back / USEC_PER_SEC));
	return err_set(e, PROTO_E_CONFLICT,
		       "%s%s%s '%s': %s cannot be set during the rollback window because the previous release does not "
		       "support it; %s",
		       where, where[0] ? ": " : "", kind, name, field, when);
}

/* The level that the `specs` fields of @doc require, and a field that requires it. */
static uint32_t required_level(const struct kind *k, const struct msgpack_object *doc, const char **ret_field)
{
	void *spec = xcalloc(1, k->size);
	struct mistake m;
	uint32_t level;

	CHECK(kind_read_specs(k, doc, true, spec, &m) == 0);
	level = kind_level(k, spec, ret_field);
	free(spec);
	return level;
}

int apply_spec(struct api *api, const struct kind *k, const char *name, const struct msgpack_object *doc,
	       const char *where, struct change *c, bool *ret_changed, struct err *e)
{
	const char *kind = k == &vm_kind ? "vm" : "volume";
	struct buf old = {0}, new = {0};
	struct command_spec body = {0};
	struct mistake m;
	int rc;

	(void)store_spec(api->store, kind, name, &old);
	rc = spec_note(k, &old, doc, &new, &m);
	*ret_changed = rc == 0 && (old.len != new.len || (new.len > 0 && memcmp(old.data, new.data, new.len) != 0));
	if (rc < 0) {
		rc = err_wrap(e, mistake_report(&m, doc, PROTO_E_INVALID, e), "%s%s%s '%s'", where,
			      where[0] ? ": " : "", kind, name);
	} else if (*ret_changed) {
		const char *field = "";
		uint32_t level = required_level(k, doc, &field);

		rc = apply_check_level(api, level, kind, name, field, where, e);
		change_require_level(c, level);
	}
	if (rc == 0 && *ret_changed) {
		(void)snprintf(body.kind, sizeof body.kind, "%s", kind);
		(void)snprintf(body.name, sizeof body.name, "%s", name);
		body.spec = (struct message_bin){new.data, new.len};
		message_encode(&command_spec_type, &body, &c->bodies);
		c->n_bodies++;
	}
	buf_free(&old);
	buf_free(&new);
	return rc;
}
