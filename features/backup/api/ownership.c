/* SPDX-License-Identifier: Apache-2.0
 * Finds the owners of backups and their alerts by the ID of the VM or volume, because its name may have been reused. */
#include "features/backup/api/ownership.h"

#include "base/check.h"
#include "base/codec.h"
#include "features/backup/subject.h"

#include <string.h>

void backup_project_of(struct api *api, const struct repository_key *key, const char *name, char ret[NAME_BYTES_MAX])
{
	struct store_repository row;
	struct subject subject;

	if (subject_find(api->store, api->node, name, key->uuid, &subject) && (subject.vm || subject.disks) &&
	    store_project_of(api->store, subject.vm ? "vm" : "volume", subject.vm ? name : subject.disks->name, ret))
		return;
	(void)store_repository(api->store, key, &row);
	memcpy(ret, row.project, NAME_BYTES_MAX);
}

/* Sets the kind and the UID of the object that the alert @t concerns. The UID is 0 if the object no longer exists. */
static void set_alert_object(struct api *api, const struct repository_key *key, struct trouble *t)
{
	struct store_resource row = {0};
	struct subject subject;

	t->object_kind = subject_kind(key->uuid) == SUBJECT_VOLUME ? "volume" : "vm";
	if (subject_find(api->store, api->node, t->object, key->uuid, &subject) && (subject.vm || subject.disks))
		(void)store_resource(api->store, t->object_kind, subject.vm ? t->object : subject.disks->name, &row);
	t->uid = row.uid;
}

void backup_set_alert_owner(struct trouble_list *l, size_t first, const struct repository_key *key)
{
	struct trouble *last = &l->v[l->n - 1];
	char project[NAME_BYTES_MAX];

	CHECK(first < l->n); /* the caller has just added an alert */
	set_alert_object(l->api, key, last);
	backup_project_of(l->api, key, last->object, project);
	trouble_set_owner(l, last, fnv64(FNV64_START, key->uuid, strlen(key->uuid)), project);
	for (const struct trouble *t = l->v + first; t < last; t++)
		if (strcmp(t->key, last->key) == 0 && strcmp(t->project, project) == 0) {
			l->n--;
			return;
		}
}
