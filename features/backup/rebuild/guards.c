/* SPDX-License-Identifier: Apache-2.0
 * Saves and restores "guards": the protection of VMs and volumes, and the isolation of VMs. A VM's restore point has
 * only the `protect` setting of its own time, and no isolation. So the configuration's backup records both, as
 * `guards`: {vm: {NAME: protect}, volume: {NAME: protect}, isolated: {NAME: status}}. */
#include "features/backup/rebuild/rebuild.h"

#include <string.h>

/* ---- recording the guards in the configuration's backup ---- */

/* Packs a map from the name of each object of @kind to its `protect` setting. */
static void pack_protection(struct store *store, const char *kind, struct pack *p)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";

	pack_key(p, kind);
	pack_map(p);
	while (store_resource_names(store, kind, after, name, 1) > 0) {
		memcpy(after, name[0], sizeof after);
		pack_kv_bool(p, after, store_has_protect(store, kind, after));
	}
	pack_end(p);
}

void guards_pack(struct store *store, struct pack *p)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";

	pack_key(p, "guards");
	pack_map(p);
	pack_protection(store, "vm", p);
	pack_protection(store, "volume", p);
	pack_key(p, "isolated");
	pack_map(p);
	while (store_resource_names(store, ISOLATION_KIND, after, name, 1) > 0) {
		struct buf status = {0};

		memcpy(after, name[0], sizeof after);
		(void)store_resource_part(store, ISOLATION_KIND, after, RESOURCE_STATUS, &status);
		pack_key(p, after);
		pack_bin(p, status.data, status.len);
		buf_free(&status);
	}
	pack_end(p);
	pack_end(p);
}

/* ---- applying the guards to restored VMs and volumes ---- */

const struct msgpack_object *guards_find(const struct opened_point *configuration, const char *part, const char *name)
{
	return unpack_key(unpack_key(unpack_key(configuration->definition.root, "guards"), part), name);
}

int guards_open(struct rebuild *r)
{
	struct chosen_point newest;
	struct task *t = r->task;
	int rc;

	r->own_guards.point = &r->configuration;
	memcpy(r->own_guards.id, r->request.point, sizeof r->own_guards.id);
	t->query = (struct backup_query){.is_rebuild = true, .at = BACKUP_LATEST};
	memcpy(t->query.vm, r->request.source.vm, sizeof r->request.source.vm);
	rc = points_select(t, &r->request.source, &newest);
	t->spec = r->request;
	if (rc < 0 || strcmp(newest.id, r->request.point) == 0)
		return rc;
	memcpy(t->spec.point, newest.id, sizeof t->spec.point);
	memcpy(r->newest_guards.id, newest.id, sizeof r->newest_guards.id);
	rc = point_open(t, &r->newest);
	if (rc == -EAGAIN || rc == -ECANCELED)
		return rc;
	/* Continue without an unreadable newest configuration: its damage may be why the user has chosen an earlier
	 * one. */
	r->lacks_newest = rc < 0;
	r->newest_guards.point = rc < 0 ? NULL : &r->newest;
	t->error = (struct err){0};
	return 0;
}

/* Copies the UUID of a saved @object to @ret, or "". A VM without disks has its UUID only inside its definition. */
static void read_uuid(const struct msgpack_object *object, char ret[UUID_BYTES])
{
	struct message_bin definition;
	struct unpack u = {0};

	if (!unpack_key(object, "uuid") && unpack_bin(unpack_key(object, "definition"), &definition.p, &definition.n) &&
	    unpack_open(&u, definition.p, definition.n) == 0)
		object = u.root;
	if (!unpack_str(unpack_key(object, "uuid"), ret, UUID_BYTES))
		ret[0] = '\0';
	unpack_free(&u);
}

const struct rebuild_guards *guards_choose(const struct rebuild *r, const struct rebuild_item *item)
{
	const struct msgpack_object *objects = unpack_key(r->newest.definition.root, "objects");
	char own[UUID_BYTES], other[UUID_BYTES];

	if (item->stage != STAGE_DATA || !r->newest_guards.point ||
	    !guards_find(&r->newest, item->key.kind, item->key.name))
		return &r->own_guards;
	read_uuid(item->object, own);
	for (size_t i = 0; i < unpack_count(objects); i++) {
		const struct msgpack_object *object = unpack_at(objects, i);

		if (!definition_has_text(object, "name", item->key.name) ||
		    !definition_has_text(object, "kind", item->key.kind))
			continue;
		read_uuid(object, other);
		return strcmp(own, other) == 0 ? &r->newest_guards : &r->own_guards;
	}
	/* A volume that the newest configuration has guards for, but no entry, has since become a VM's disk. */
	return strcmp(item->key.kind, "volume") == 0 ? &r->newest_guards : &r->own_guards;
}

/* Returns when @point was taken, or 0 if that is unknown. */
static usec_t time_of(const struct opened_point *point)
{
	return point->show.n_points > 0 ? point->show.points[0].time : 0;
}

/* The state of guards_apply() while it packs the amended definition. */
struct adoption {
	const struct opened_point *configuration;
	bool is_point_newer; /* the point is newer than the configuration, so its `protect: true` stays */
	struct pack p;
};

/* Packs `protect: true` if the VM or disk @object must be protected. The configuration decides, but cannot remove the
 * protection that a newer restore point has. @key is the field of @object that has its name. */
static void pack_protect(struct adoption *a, const struct msgpack_object *object, const char *kind, const char *key)
{
	char name[NAME_BYTES_MAX] = "";
	bool own = false, configured;

	(void)unpack_str(unpack_key(object, key), name, sizeof name);
	(void)unpack_bool(unpack_key(object, "protect"), &own);
	if (unpack_bool(guards_find(a->configuration, kind, name), &configured))
		own = configured || (own && a->is_point_newer);
	if (own)
		pack_kv_bool(&a->p, "protect", true);
}

/* Packs a copy of @disks in which each disk has the protection that the configuration records. */
static void pack_disks(struct adoption *a, const struct msgpack_object *disks)
{
	pack_key(&a->p, "disks");
	pack_array(&a->p);
	for (size_t i = 0; i < unpack_count(disks); i++) {
		pack_map(&a->p);
		definition_copy(unpack_at(disks, i), " protect ", &a->p);
		pack_protect(a, unpack_at(disks, i), "volume", "volume");
		pack_end(&a->p);
	}
	pack_end(&a->p);
}

/* Packs a copy of the @definition of @name with its protection and isolation. An isolated VM gets `run: false`, because
 * booting would change the evidence on its disks. */
static void pack_definition(struct adoption *a, const struct msgpack_object *definition, const char *name)
{
	const struct msgpack_object *document = definition_document(definition);
	bool is_vm = !unpack_key(definition, "volume");
	const struct msgpack_object *isolation = is_vm ? guards_find(a->configuration, "isolated", name) : NULL;

	pack_map(&a->p);
	definition_copy(definition, " vm volume isolation ", &a->p);
	if (isolation) {
		pack_key(&a->p, "isolation");
		pack_copy(&a->p, isolation);
	}
	pack_key(&a->p, is_vm ? "vm" : "volume");
	pack_map(&a->p);
	definition_copy(document, isolation ? " disks protect run " : " disks protect ", &a->p);
	if (isolation)
		pack_kv_bool(&a->p, "run", false);
	if (is_vm)
		pack_protect(a, document, "vm", "name");
	pack_disks(a, unpack_key(document, "disks"));
	pack_end(&a->p);
	pack_end(&a->p);
}

int guards_apply(struct task *t, const struct opened_point *configuration, struct opened_point *point)
{
	struct buf encoded = {0};
	struct adoption a = {configuration, time_of(point) > time_of(configuration), {.out = &encoded}};

	pack_definition(&a, point->definition.root, t->spec.source.vm);
	return merge_replace(t, &encoded, point);
}

/* Opens the backup @id of the configuration, on the target that the task's job names. Leaves t->spec unchanged. */
static int open_configuration(struct task *t, const char *id, struct opened_point *ret)
{
	const struct backup_job job = t->spec;
	int rc;

	t->spec.source = subject_of_configuration();
	memcpy(t->spec.source.cluster, job.source.cluster, sizeof job.source.cluster);
	memcpy(t->spec.source.key.target, job.configuration_target, sizeof job.configuration_target);
	text_fit(t->spec.point, sizeof t->spec.point, id);
	rc = point_open(t, ret);
	t->spec = job;
	return rc;
}

int guards_apply_for_job(struct task *t, struct opened_point *point)
{
	const struct backup_job job = t->spec;
	struct opened_point configuration = {0};
	int rc;

	if (!job.configuration[0])
		return 0;
	rc = job.definitions[0] ? open_configuration(t, job.definitions, &configuration) : 0;
	if (rc == 0 && job.definitions[0])
		rc = merge_definition(t, &configuration, point);
	if (rc == 0 && strcmp(job.definitions, job.configuration) != 0) {
		point_close(&configuration);
		rc = open_configuration(t, job.configuration, &configuration);
	}
	if (rc == 0)
		rc = guards_apply(t, &configuration, point);
	point_close(&configuration);
	return rc;
}
