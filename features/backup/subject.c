/* SPDX-License-Identifier: Apache-2.0
 * Names and finds the subjects of repositories: VMs, standalone volumes, images and the cluster's configuration. */
#include "features/backup/subject.h"

#include "features/backup/plan.h"
#include "base/derive.h"
#include "features/backup/drill.h"
#include "features/backup/kinds/backup_target.h"
#include "store/vms/condition.h"
#include "store/volumes/successor.h"

#include <stdio.h>
#include <string.h>

#define TAG_LENGTH 4

static const struct {
	const char *prefix, *tag;
} kinds[] = {
	[SUBJECT_VM] = {"", ""},
	[SUBJECT_VOLUME] = {"volume:", BACKUP_VOLUME_ID},
	[SUBJECT_IMAGE] = {"image:", "img-"},
	[SUBJECT_CONFIGURATION] = {"site:", "cfg-"},
};

static bool begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

enum subject_kind subject_kind(const char *uuid)
{
	enum subject_kind kind = SUBJECT_CONFIGURATION;

	while (kind > SUBJECT_VM && !begins_with(uuid, kinds[kind].tag))
		kind--;
	return kind;
}

static enum subject_kind kind_of_name(const char *name)
{
	enum subject_kind kind = SUBJECT_CONFIGURATION;

	while (kind > SUBJECT_VM && !begins_with(name, kinds[kind].prefix))
		kind--;
	return kind;
}

const char *subject_prefix(enum subject_kind kind)
{
	return kinds[kind].prefix;
}

const char *subject_bare_name(const char *name)
{
	return name + strlen(kinds[kind_of_name(name)].prefix);
}

bool subject_name_is_valid(const char *name, const char *uuid)
{
	return kind_of_name(name) == subject_kind(uuid) && strlen(name) < NAME_BYTES_MAX &&
	       name_is_valid(subject_bare_name(name));
}

const char *subject_noun(const char *name)
{
	return kind_of_name(name) == SUBJECT_VM ? "vm " : "";
}

/* Builds the subject name and the ID for a subject of @kind, by adding the kind's prefix to @name and its tag to
 * @id. */
static struct backup_source source_of(enum subject_kind kind, const char *name, const char *id)
{
	struct backup_source source = {0};

	(void)name_derive(source.vm, sizeof source.vm, "%s%.*s", kinds[kind].prefix,
			  kind == SUBJECT_IMAGE ? 12 : NAME_BYTES_MAX, name);
	(void)snprintf(source.key.uuid, sizeof source.key.uuid, "%.4s%.32s", kinds[kind].tag, id);
	return source;
}

/* Earlier releases truncated a long volume name without adding a hash. The name is part of the repository's path, so a
 * volume that already has a repository keeps the name that is recorded there. */
struct backup_source subject_of_volume(struct store *store, const struct store_volume *v)
{
	struct backup_source source = source_of(SUBJECT_VOLUME, v->name, "");
	size_t prefix = strlen(kinds[SUBJECT_VOLUME].prefix), n;
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	struct store_repository row;

	site_volume_uuid(store, v, source.key.uuid);
	if (prefix + strlen(v->name) < sizeof source.vm)
		return source;
	n = store_resource_names(store, BACKUP_TARGET_KIND, "", targets, ARRAY_LEN(targets));
	for (size_t i = 0; i < n; i++) {
		struct repository_key key = repository_key(targets[i], source.key.uuid);

		if (store_repository(store, &key, &row))
			memcpy(source.vm, row.vm, sizeof source.vm);
	}
	return source;
}

struct backup_source subject_of_image(const char *digest)
{
	return source_of(SUBJECT_IMAGE, digest, digest);
}

struct backup_source subject_of_configuration(void)
{
	return source_of(SUBJECT_CONFIGURATION, "configuration", "00000000000000000000000000000000");
}

static bool has_own_backups(enum volume_condition condition)
{
	switch (condition) {
	case VOLUME_IS_FREE:
	case VOLUME_IS_EXPORTED:
	case VOLUME_IS_ATTACHED:
	case VOLUME_IS_DETACHING:
		return true;
	case VOLUME_IS_DISK:
	case VOLUME_IS_REMOVED_DISK:
	case VOLUME_IS_AWAITING_ERASURE:
	case VOLUME_IS_DELETING:
		break;
	}
	return false;
}

/* The disks of a drill's VM, and of a VM set's member, outlive their VM for a moment. They are excluded here, so that
 * they are not backed up as standalone volumes. */
bool subject_is_volume(struct store *store, const struct store_volume *v)
{
	struct store_resource row;

	if (!has_own_backups(store_volume_condition(store, v)) || store_volume_is_pending_successor(store, v))
		return false;
	if (begins_with(v->name, BACKUP_DRILL_PREFIX) && strchr(v->name, '.') &&
	    strcmp(v->format, BACKUP_SOURCE_FORMAT) == 0)
		return false;
	return store_resource(store, "volume", v->name, &row) && !row.owner.kind[0];
}

static bool find_volume(struct store *store, const struct node *node, const char *uuid, struct subject *ret)
{
	char id[VOLUME_NAME_ID];
	size_t n;
	const struct store_volume *all = node_volumes(node, &n);

	site_volume_id(store, uuid, id);
	for (size_t i = 0; i < n && !ret->disks; i++)
		if (strcmp(all[i].id, id) == 0 && !all[i].deleting)
			ret->disks = &all[i];
	ret->n_disks = ret->disks != NULL;
	return ret->disks != NULL;
}

bool subject_find(struct store *store, const struct node *node, const char *name, const char *uuid, struct subject *ret)
{
	*ret = (struct subject){.kind = subject_kind(uuid)};
	if (ret->kind == SUBJECT_VOLUME)
		return find_volume(store, node, uuid, ret);
	if (ret->kind != SUBJECT_VM)
		return ret->kind == SUBJECT_CONFIGURATION || store_find_file(store, uuid + TAG_LENGTH, ret->digest);
	ret->vm = node_find_vm(node, name);
	if (!ret->vm || strcmp(ret->vm->spec.uuid, uuid) != 0)
		return false;
	ret->disks = node_disks(node, ret->vm, &ret->n_disks);
	return true;
}

bool subject_exists(struct store *store, const struct node *node, const struct store_repository *row)
{
	struct subject subject;

	return subject_find(store, node, row->vm, row->key.uuid, &subject);
}

/* Looks up the volume, the image or the configuration with the subject name @name. Returns false if there is none. */
static bool find_named(struct store *store, const struct node *node, const char *name, struct backup_source *ret)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(node, &n);
	char digest[DIGEST_BYTES_MAX];

	for (size_t i = 0; i < n && kind_of_name(name) == SUBJECT_VOLUME; i++)
		if (!volumes[i].deleting && strcmp(source_of(SUBJECT_VOLUME, volumes[i].name, "").vm, name) == 0) {
			*ret = subject_of_volume(store, &volumes[i]);
			return true;
		}
	*ret = subject_of_configuration();
	if (kind_of_name(name) == SUBJECT_IMAGE && store_find_file(store, subject_bare_name(name), digest))
		*ret = subject_of_image(digest);
	return strcmp(ret->vm, name) == 0;
}

bool subject_named(struct store *store, const struct node *node, const char *name, struct backup_source *ret)
{
	const struct store_vm *vm = node_find_vm(node, name);
	struct backup_source found;

	if (!vm && !find_named(store, node, name, &found))
		return false;
	text_fit(ret->vm, sizeof ret->vm, vm ? vm->spec.name : found.vm);
	text_fit(ret->key.uuid, sizeof ret->key.uuid, vm ? vm->spec.uuid : found.key.uuid);
	return true;
}
