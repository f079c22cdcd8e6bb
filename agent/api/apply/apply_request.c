/* SPDX-License-Identifier: Apache-2.0
 * An apply request as a whole: all of its documents become one log entry, or none does. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "agent/api/apply/apply_leftovers.h"
#include "agent/api/apply/apply_networks.h"
#include "agent/api/apply/apply_successor.h"
#include "agent/api/apply/changed_fields.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/objects/effects.h"
#include "agent/api/feature.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/placement.h"
#include "agent/api/apply/apply_result.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define CONVERTED_BYTES_MAX ((size_t)2 * FRAME_BYTES_MAX) /* many documents can name the same attached file */

/* Each pass visits every document. */
enum pass { PASS_READ, PASS_PLAN, PASS_PLAN_ATTACHED, PASS_PLAN_LAST, PASSES };

static bool defines(const struct msgpack_object *doc, const char *kind, const char *name)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(doc, "name"), text, sizeof text) && strcmp(text, name) == 0 &&
	       unpack_str(unpack_key(doc, "kind"), text, sizeof text) && strcasecmp(text, kind) == 0;
}

size_t apply_count(const struct msgpack_object *documents, const char *kind, const char *name)
{
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(documents); i++)
		n += defines(unpack_at(documents, i), kind, name);
	return n;
}

const struct msgpack_object *apply_find(const struct msgpack_object *documents, const char *kind, const char *name)
{
	for (size_t i = 0; i < unpack_count(documents); i++)
		if (defines(unpack_at(documents, i), kind, name))
			return unpack_at(documents, i);
	return NULL;
}

bool apply_deletes(const struct apply_places *places, const char *kind, const char *name)
{
	struct resource_key key;

	for (size_t at = 0; places->deleted && at < places->deleted->len; at += sizeof key) {
		memcpy(&key, places->deleted->data + at, sizeof key);
		if (strcmp(key.kind, kind) == 0 && strcmp(key.name, name) == 0)
			return true;
	}
	return false;
}

static bool is_duplicate(struct applying *a, size_t i, const char *kind, const char *name)
{
	a->name_hashes[i] = crc32c(0, name, strlen(name));
	for (size_t k = 0; k < i; k++)
		if (a->name_hashes[k] == a->name_hashes[i] && defines(unpack_at(a->places.documents, k), kind, name))
			return true;
	return false;
}

static int too_large(struct err *e)
{
	return err_set(e, PROTO_E_TOO_MANY, "apply: the change is too large: split the file");
}

static int read_options(const struct msgpack_object *params, struct applying *a, struct err *e)
{
	char word[NAME_BYTES_MAX] = "";

	(void)unpack_bool(unpack_key(params, "prefetch"), &a->places.downloads);
	a->places.downloads |= !a->dry_run;
	a->places.is_dry_run = a->dry_run;
	if (leftovers_read_choice(params, &a->places, e) < 0)
		return e->code;
	if (!unpack_str(unpack_key(params, "system_disks"), word, sizeof word))
		return 0;
	if (strcmp(word, "keep") != 0 && strcmp(word, "replace") != 0)
		return err_set(e, PROTO_E_INVALID, "apply: system_disks must be keep or replace");
	a->places.system_disks = strcmp(word, "keep") == 0 ? SYSTEM_DISKS_KEEP : SYSTEM_DISKS_REPLACE;
	return 0;
}

/* Preconditions come first in the entry, because its other commands advance revisions. */
static int begin(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct msgpack_object *conditions = unpack_key(params, "preconditions");
	struct applying *a = xcalloc(1, sizeof *a);
	int rc = unpack_count(conditions) > DOCUMENTS_MAX ? too_large(e) : 0;

	c->applying = a;
	a->params = params;
	if (conditions && !unpack_is_array(conditions))
		rc = err_set(e, PROTO_E_INVALID, "apply: expected the array parameter 'preconditions'");
	(void)unpack_bool(unpack_key(params, "dry_run"), &a->dry_run);
	a->has_lan = apply_has_lan(api);
	apply_places_begin(api, &a->places);
	a->places.effects = &a->effects;
	if (rc == 0)
		rc = read_options(params, a, e);
	a->p.out = &c->result;
	(void)result_pack_until(&a->p, &apply_result, &(struct apply_summary){0}, &a->position);
	a->converted.out = &c->input;
	pack_map(&a->converted);
	pack_key(&a->converted, "documents");
	pack_array(&a->converted);
	for (size_t i = 0; rc == 0 && i < unpack_count(conditions); i++)
		rc = resource_expect(api, unpack_at(conditions, i), a->dry_run, c, e);
	return rc;
}

void place_repeat_if_awaiting(const struct apply_places *places, struct change *c)
{
	if (!places->awaits_node)
		return;
	if (!c->applying)
		c->applying = xcalloc(1, sizeof *c->applying);
	c->applying->places.awaits_node = true;
}

struct applying *applying_free(struct applying *a)
{
	if (!a)
		return NULL;
	if (a->delegate.free)
		a->delegate.free(a->delegate.ctx);
	nic_index_free(&a->places.existing);
	buf_free(&a->effects);
	free(a->proposals);
	free(a);
	return NULL;
}

static int read_document(const struct msgpack_object *params, size_t i, bool allow_flat, struct change *c,
			 struct err *e)
{
	struct applying *a = c->applying;
	int rc = apply_read(params, i, allow_flat, &a->converted, e);

	if (rc < 0)
		return rc;
	if (!c->is_split && c->input.len > CONVERTED_BYTES_MAX)
		return too_large(e);
	if (i + 1 == unpack_count(unpack_key(params, "documents"))) {
		pack_end(&a->converted);
		pack_end(&a->converted);
		a->places.documents = unpack_key(kind_open(&c->parsed, &c->input), "documents");
	}
	return 0;
}

/* Is @doc a new volume that a VM of the request attaches? */
static bool is_attached_volume(struct api *api, const struct msgpack_object *documents,
			       const struct msgpack_object *doc)
{
	char name[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	const struct msgpack_object *disk;
	struct store_volume stored;

	if (!unpack_str(unpack_key(doc, "name"), name, sizeof name) || store_volume(api->store, name, &stored))
		return false;
	for (size_t i = 0; i < unpack_count(documents); i++)
		for (size_t k = 0; (disk = unpack_at(unpack_key(unpack_at(documents, i), "disks"), k)); k++)
			if (unpack_str(unpack_key(disk, "volume"), other, sizeof other) && strcmp(other, name) == 0)
				return true;
	return false;
}

static bool awaits_image_source(const struct msgpack_object *documents, const struct msgpack_object *volume)
{
	char image[NAME_BYTES_MAX];

	return unpack_str(unpack_key(volume, "image"), image, sizeof image) &&
	       apply_count(documents, IMAGE_SOURCE_KIND, image) > 0;
}

static int plan_amended(struct api *api, const struct kind_ops *ops, const struct msgpack_object *doc,
			const char *where, struct change *c, struct err *e)
{
	const enum leftovers choice = c->applying->places.leftovers; /* a feature may change it for one document */
	struct buf amended = {0};
	struct unpack u = {0};
	int rc = 0;

	c->applying->recreates = false;
	FEATURES_WITH (objects.amend)
		if (rc == 0 && amended.len == 0)
			rc = (*f)->objects.amend(api, c, doc, &amended, e);
	if (amended.len > 0)
		doc = kind_open(&u, &amended);
	if (rc == 0)
		rc = ops == &vm_ops ? leftovers_plan_vm(api, doc, where, c, e)
				    : apply_in_project(api, ops, doc, where, c, e);
	c->applying->places.leftovers = choice;
	unpack_free(&u);
	buf_free(&amended);
	return rc;
}

static int plan_document(struct api *api, size_t i, enum pass pass, struct change *c, struct err *e)
{
	const struct msgpack_object *documents = c->applying->places.documents, *doc = unpack_at(documents, i);
	char where[PATH_BYTES_MAX + 40] = "", name[NAME_BYTES_MAX] = "";
	const struct kind_ops *ops = kind_ops_of(doc, e);
	enum pass own = ops->is_planned_last ? PASS_PLAN_LAST : PASS_PLAN;

	if (ops == &volume_ops &&
	    (awaits_image_source(documents, doc) || (pass != PASS_PLAN && is_attached_volume(api, documents, doc))))
		own = PASS_PLAN_ATTACHED;
	if (pass != own)
		return 0;
	(void)unpack_str(unpack_key(doc, "where"), where, sizeof where);
	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	if (!authorize_in(api->caller, VERB_WRITE, ops->kind->name, NULL))
		return authorize_or_deny(api->caller, VERB_WRITE, ops->kind->name, name, e);
	if (is_duplicate(c->applying, i, ops->kind->name, name))
		return err_set(e, PROTO_E_INVALID, "%s '%s' is defined twice in this request", ops->kind->name, name);
	c->applying->places.vm = (struct vm_proposal){0};
	return plan_amended(api, ops, doc, where, c, e);
}

/* The entry is dropped, so the store's refusal must come from here. */
static int end_dry_run(struct api *api, struct change *c, struct err *e)
{
	int rc = apply_try(api, c, e);

	c->n_bodies = 0;
	return rc;
}

/* The list of changes is still open, so the features read a copy. */
static int finish_features(struct api *api, struct change *c, struct err *e)
{
	struct pack p = c->applying->p;
	struct buf copy = {0};
	struct unpack u;
	int rc = 0;

	buf_append(&copy, c->result.data, c->result.len);
	for (p.out = &copy; p.depth > 0;)
		pack_end(&p);
	(void)kind_open(&u, &copy);
	FEATURES_WITH (objects.finish_apply)
		if (rc == 0)
			rc = (*f)->objects.finish_apply(api, c, unpack_key(u.root, "changes"), e);
	unpack_free(&u);
	buf_free(&copy);
	return rc < 0 ? rc : features_check_change(api, c->applying->params, c, e);
}

static int finish(struct api *api, struct change *c, struct err *e)
{
	struct applying *a = c->applying;
	struct buf warning = {0};
	int rc = placement_admit(api, a->proposals, a->n_proposals, a->places.documents, &warning, &a->effects, e);

	if (rc < 0)
		return rc;
	apply_add_lost_protections(api, c, a->places.effects);
	CHECK(result_pack_until(&a->p, &apply_result,
				&(struct apply_summary){.warning = (const char *)warning.data, .effects = &a->effects},
				&a->position));
	buf_free(&warning);
	if (!c->is_split && c->bodies.len > APPLY_BYTES_MAX)
		return too_large(e);
	if (!c->applying->dry_run)
		changed_fields_record(c, APPLY_BYTES_MAX / 2); /* a source adds further commands */
	/* The nodes' files include the CA key, which would outlast a role grant or a login. */
	rc = authorize(api->caller, VERB_ADMINISTER, "node", NULL) && authorize_is_permanent(api->caller)
		     ? 0
		     : ctl_files_check(api, c->parsed.root, e);
	/* A source adds its deletions first, and then tries the entry itself. */
	return rc == 0 && c->applying->dry_run && !c->is_split ? end_dry_run(api, c, e) : rc;
}

/* False: the request is an ordinary one. */
static bool begin_delegate(struct api *api, const struct msgpack_object *params, struct change *c)
{
	bool dry_run = false;

	if (!unpack_bool(unpack_key(params, "dry_run"), &dry_run) || !dry_run ||
	    !unpack_is_str(unpack_key(params, "directory")))
		return false;
	c->applying = xcalloc(1, sizeof *c->applying);
	FEATURES_WITH (objects.preview_directory)
		if ((*f)->objects.preview_directory(api, params, c->applying))
			return true;
	c->applying = applying_free(c->applying);
	return false;
}

static int run(struct api *api, const struct msgpack_object *params, bool allow_flat, struct change *c, struct err *e)
{
	const struct msgpack_object *documents = unpack_key(params, "documents");
	size_t n = unpack_count(documents);
	int rc = 0;

	if (!unpack_is_array(documents) || n == 0 || n > APPLY_DOCUMENTS_MAX)
		return err_set(e, PROTO_E_INVALID, "apply: expected 1 to %d documents", APPLY_DOCUMENTS_MAX);
	if (unpack_key(params, "replaces"))
		return apply_check_successor(api, params, c, e);
	if (!c->applying && !begin_delegate(api, params, c))
		rc = begin(api, params, c, e);
	if (c->applying->delegate.step)
		return c->applying->delegate.step(c->applying->delegate.ctx, c, e);
	c->applying->is_documented = !allow_flat;
	while (rc == 0) {
		size_t step = c->applying->next++, pass = step / n;

		if (pass == PASS_READ)
			rc = read_document(params, step, allow_flat, c, e);
		else
			rc = plan_document(api, step % n, (enum pass)pass, c, e);
		if (rc == 0 && step + 1 == PASSES * n)
			return finish_features(api, c, e) < 0 ? e->code : finish(api, c, e);
		if (rc == 0 && clock_boottime() >= c->until)
			return METHOD_GOES_ON;
	}
	return rc;
}

int apply_documents(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return run(api, params, true, c, e);
}

int apply_resources(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return run(api, params, false, c, e);
}
