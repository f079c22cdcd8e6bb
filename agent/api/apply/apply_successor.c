/* SPDX-License-Identifier: Apache-2.0
 * Checks that an object could be created after the deletion of its predecessor, so that a client deletes nothing that
 * it cannot replace.
 *
 * The predecessor still exists, so the proof consists of ordinary dry runs. A *twin* is the successor under a free
 * name. If the two conflict, as in an address, an update of the predecessor proves the definition instead. An update
 * creates no volumes, so it proves nothing about data. A VM nearly always conflicts with its twin: its definition is
 * tried as an update, and its new disks as volumes.
 *
 * The check errs toward refusal: the predecessor's disks still count for the space and the quota. */
#include "agent/api/apply/apply_successor.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_result.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "base/codec.h"

#include <stdio.h>
#include <string.h>

#define KEYS(...) ((const char *const[]){__VA_ARGS__, nullptr})

struct successor {
	struct api *api;
	const struct change *request;
	const struct msgpack_object *params, *replaces, *doc;
	const struct msgpack_object *stored; /* the predecessor's document */
	const struct kind_ops *ops;
	char old[NAME_BYTES_MAX], name[NAME_BYTES_MAX], twin[NAME_BYTES_MAX];
	bool reuses_disks;
};

/* ---- dry runs ---- */

static bool is_text(const struct msgpack_object *o, const char *text)
{
	char value[NAME_BYTES_MAX];

	return unpack_str(o, value, sizeof value) && strcmp(value, text) == 0;
}

/* Packs @map without the @dropped keys, and with @added. */
static void pack_edited(struct pack *p, const struct msgpack_object *map, const char *const *dropped,
			const struct arg *added)
{
	const struct msgpack_object *key, *value;

	pack_map(p);
	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		const char *const *match = dropped;

		while (*match && !is_text(key, *match))
			match++;
		if (*match)
			continue;
		pack_copy(p, key);
		pack_copy(p, value);
	}
	call_pack(p, added);
	pack_end(p);
}

static int try_documents(const struct successor *s, const struct buf *documents, struct err *e)
{
	struct change trial = {.until = UINT64_MAX};
	struct buf params = {0};
	struct unpack u;
	int rc;

	*e = (struct err){0};
	memcpy(trial.project, s->request->project, sizeof trial.project);
	pack_edited(&(struct pack){.out = &params}, s->params, KEYS("documents", "replaces", "directory"),
		    ARGS(ARG_PACKED("documents", documents)));
	rc = apply_resources(s->api, kind_open(&u, &params), &trial, e);
	CHECK(rc < 0 || (rc == 0 && trial.n_bodies == 0));
	change_free(&trial);
	unpack_free(&u);
	buf_free(&params);
	return rc;
}

static int try_edited(const struct successor *s, const char *const *dropped, const struct arg *added, struct err *e)
{
	struct buf documents = {0};
	struct pack p = {.out = &documents};
	int rc;

	pack_array(&p);
	pack_edited(&p, s->doc, dropped, added);
	pack_end(&p);
	rc = try_documents(s, &documents, e);
	buf_free(&documents);
	return rc;
}

/* Finds a free name. A repeated request gets the same one, and so waits for the same downloads. */
static void name_trial(struct api *api, const char *kind, const char *name, char ret[NAME_BYTES_MAX])
{
	uint32_t number = crc32c(0, name, strlen(name));

	do
		(void)snprintf(ret, NAME_BYTES_MAX, "trial-%08x", number++);
	while (store_resource(api->store, kind, ret, &(struct store_resource){0}));
}

static bool is_temporary(int code)
{
	return code == PROTO_E_NOT_YET || call_is_transient(code);
}

/* ---- VMs ---- */

static bool is_erased(const struct successor *s, const char *volume)
{
	const struct msgpack_object *item;

	for (size_t i = 0; (item = unpack_at(unpack_key(s->replaces, "erased_volumes"), i)); i++)
		if (is_text(item, volume))
			return true;
	return false;
}

/* Returns 1 if @disk gets a new volume, 0 if it gets an existing one, or an error. */
static int judge_disk(const struct successor *s, const struct msgpack_object *disk, struct err *e)
{
	bool is_named = unpack_is_str(unpack_key(disk, "volume")), is_reused = is_named || s->reuses_disks;
	bool exists, is_shown;
	char name[NAME_BYTES_MAX];
	struct store_volume v;

	apply_disk_volume(s->name, disk, name);
	exists = store_volume(s->api->store, name, &v) && !is_erased(s, name);
	is_shown = exists && scope_shows(s->api, s->api->caller, "volume", name);
	if (is_named && !is_shown)
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' would not exist", name);
	if (!exists)
		return 1;
	if (is_shown && v.vm[0] && strcmp(v.vm, s->old) != 0)
		return err_set(e, PROTO_E_CONFLICT, "volume '%s' is attached to VM '%s'", name, v.vm);
	/* Only the disks of a deleted namesake can be set aside. */
	if (!is_shown || (!is_reused && strcmp(v.vm, s->name) != 0))
		return err_set(e, PROTO_E_EXISTS,
			       "volume '%s' already exists; name it in the disk's field volume to use its data, or "
			       "choose another name",
			       name);
	return !is_reused;
}

static void pack_as_volume(const struct successor *s, const struct msgpack_object *disk, size_t i, struct pack *p)
{
	char name[NAME_BYTES_MAX] = "", trial[NAME_BYTES_MAX], text[NAME_BYTES_MAX + 32];

	(void)snprintf(text, sizeof text, "%s.%zu", s->name, i);
	name_trial(s->api, "volume", text, trial);
	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)snprintf(text, sizeof text, "disk '%s'", text_line(name));
	pack_edited(p, disk, KEYS("kind", "name", "where", "project"),
		    ARGS(ARG_STR("kind", "volume"), ARG_STR("name", trial), ARG_STR("where", text),
			 ARG_COPY("project", unpack_key(s->doc, "project"))));
}

static int check_new_disks(const struct successor *s, struct err *e)
{
	const struct msgpack_object *disk;
	struct buf volumes = {0};
	struct pack p = {.out = &volumes};
	bool has_any = false;
	int rc = 0;

	pack_array(&p);
	for (size_t i = 0; rc >= 0 && (disk = unpack_at(unpack_key(s->doc, "disks"), i)); i++) {
		rc = judge_disk(s, disk, e);
		if (rc > 0)
			pack_as_volume(s, disk, i, &p);
		has_any |= rc > 0;
	}
	pack_end(&p);
	if (rc >= 0)
		rc = has_any ? try_documents(s, &volumes, e) : 0;
	buf_free(&volumes);
	return rc;
}

/* Tries a twin without what only one VM can have. */
static int try_stopped_twin(const struct successor *s, struct err *e)
{
	const struct msgpack_object *networks = unpack_key(s->doc, "networks"), *item;
	struct buf nics = {0}, disks = {0};
	struct pack p = {.out = &nics};
	int rc;

	pack_array(&p);
	for (size_t i = 0; (item = unpack_at(networks, i)); i++)
		if (unpack_is_str(item))
			pack_copy(&p, item);
		else
			pack_edited(&p, item,
				    KEYS("mac", "address", "prefix", "gateway", "dns", "search", "aliases",
					 "extra-addresses"),
				    nullptr);
	pack_end(&p);
	p = (struct pack){.out = &disks};
	pack_array(&p);
	for (size_t i = 0; (item = unpack_at(unpack_key(s->doc, "disks"), i)); i++)
		if (!unpack_is_str(unpack_key(item, "volume")))
			pack_copy(&p, item);
	pack_end(&p);
	rc = try_edited(s, KEYS("name", "run", "passthrough", "networks", "disks"),
			ARGS(ARG_STR("name", s->twin), ARG_BOOL("run", false), ARG_PACKED("disks", &disks),
			     ARG_IF(networks, ARG_PACKED("networks", &nics))),
			e);
	buf_free(&disks);
	buf_free(&nics);
	return rc;
}

#define STORED(key) ARG_COPY(key, unpack_key(s->stored, key))

static int check_vm(const struct successor *s, struct err *e)
{
	const struct arg *update =
		ARGS(ARG_STR("name", s->old), ARG_IF(!unpack_key(s->doc, "run"), ARG_BOOL("run", true)));
	int rc;

	if (s->reuses_disks && strcmp(s->name, s->old) == 0 &&
	    unpack_count(unpack_key(s->replaces, "erased_volumes")) == 0)
		return try_edited(s, KEYS("name"), update, e);
	if (check_new_disks(s, e) < 0)
		return e->code;
	rc = try_edited(s, KEYS("name"), update, e);
	if (rc == 0 || is_temporary(rc))
		return rc;
	/* An update cannot make every change to the disks and the firmware that a creation can. */
	if (try_stopped_twin(s, e) < 0)
		return e->code;
	return try_edited(
		s, KEYS("name", "disks", "firmware", "secure-boot", "tpm"),
		ARGS(ARG_ALL(update), STORED("disks"), STORED("firmware"), STORED("secure-boot"), STORED("tpm")), e);
}

/* ---- other kinds ---- */

/* An update could keep a secret that a creation lacks. */
static bool relies_on_stored_secret(const struct successor *s)
{
	const struct kind *k = s->ops->kind;

	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->is_secret && is_text(unpack_key(s->stored, f->name), VALUE_KEPT) &&
		    (!unpack_key(s->doc, f->name) || is_text(unpack_key(s->doc, f->name), VALUE_KEPT)))
			return true;
	return false;
}

static int check_other(const struct successor *s, struct err *e)
{
	int rc = try_edited(s, KEYS("name"), ARGS(ARG_STR("name", s->twin)), e);
	bool holds_data = s->ops == &volume_ops || s->ops->kind->sample_vm;

	if (rc == 0 || is_temporary(rc) || holds_data || relies_on_stored_secret(s) ||
	    (strcmp(s->name, s->old) != 0 && strcmp(e->keys.field, "name") == 0))
		return rc;
	return try_edited(s, KEYS("name"), ARGS(ARG_STR("name", s->old)), &(struct err){0}) == 0 ? 0 : rc;
}

/* ---- the request ---- */

static int read_request(struct successor *s, struct err *e)
{
	const struct msgpack_object *documents = unpack_key(s->params, "documents");
	bool is_dry_run = false;

	(void)unpack_bool(unpack_key(s->params, "dry_run"), &is_dry_run);
	(void)unpack_bool(unpack_key(s->replaces, "reuse_disks"), &s->reuses_disks);
	s->doc = unpack_at(documents, 0);
	if (!is_dry_run || unpack_count(documents) != 1 ||
	    !unpack_str(unpack_key(s->replaces, "name"), s->old, sizeof s->old))
		return err_set(e, PROTO_E_INVALID, "apply: replaces needs a name, dry_run, and exactly one document");
	s->ops = kind_ops_of(s->doc, e);
	if (!s->ops)
		return e->code;
	if (!unpack_str(unpack_key(s->doc, "name"), s->name, sizeof s->name) || !name_is_valid(s->name))
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
	memcpy(s->twin, s->name, sizeof s->twin);
	if (strcmp(s->name, s->old) == 0)
		name_trial(s->api, s->ops->kind->name, s->name, s->twin);
	return 0;
}

static int read_predecessor(const struct successor *s, struct buf *ret, struct err *e)
{
	struct buf params = {0};
	struct unpack u;
	int rc;

	call_params(ARGS(ARG_STR("kind", s->ops->kind->name), ARG_STR("name", s->old)), &params);
	rc = resource_get(s->api, kind_open(&u, &params), &(struct pack){.out = ret}, e);
	unpack_free(&u);
	buf_free(&params);
	return rc;
}

int apply_check_successor(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct successor s = {api, c, params, .replaces = unpack_key(params, "replaces")};
	struct buf predecessor = {0}, no_effects = {0};
	struct pack result = {.out = &c->result};
	struct unpack u = {0};
	unsigned position = 0;
	int rc = read_request(&s, e) < 0 ? e->code : read_predecessor(&s, &predecessor, e);

	if (rc == 0 && store_resource(api->store, s.ops->kind->name, s.twin, &(struct store_resource){0}))
		rc = err_set_in(e, PROTO_E_EXISTS, "name", "the name '%s' is in use", s.twin);
	if (rc == 0) {
		s.stored = unpack_key(kind_open(&u, &predecessor), "spec");
		rc = s.ops == &vm_ops ? check_vm(&s, e) : check_other(&s, e);
	}
	while (rc == 0 &&
	       !result_pack_until(&result, &apply_result, &(struct apply_summary){.effects = &no_effects}, &position))
		; /* the list of changes stays empty */
	unpack_free(&u);
	buf_free(&predecessor);
	return rc;
}
