/* SPDX-License-Identifier: Apache-2.0
 * The declarations of container images: their command and their queries. */
#include "store/volumes/declaration.h"

#include "base/container_names.h"
#include "base/derive.h"
#include "store/internal.h"
#include "store/history/interruptions.h"

#define F(kind, field) MESSAGE_FIELD(struct command_image_declaration, kind, field)
static const struct message_field fields[] = {F(STR, digest), F(BOOL, has_check), F(STR, volumes)};
const struct message_type command_image_declaration_type = {COMMAND_IMAGE_DECLARATION, "command_image_declaration",
							    sizeof(struct command_image_declaration), ARRAY_LEN(fields),
							    fields};

void store_apply_image_declaration(struct store *s, const struct command_image_declaration *c, struct store_result *)
{
	if (s->level < FEATURE_DOCKER_RULES || !c->digest[0])
		return;
	sql_write(&s->q, "INSERT OR REPLACE INTO declarations VALUES(?,?,?)", "sus", c->digest, (uint64_t)c->has_check,
		  c->volumes);
	sql_write(&s->q,
		  "DELETE FROM declarations WHERE digest NOT IN"
		  " (SELECT digest FROM images UNION SELECT digest FROM sources)",
		  "");
	sql_write(&s->q, "DELETE FROM declarations WHERE digest=? AND (SELECT count(*) FROM declarations) > ?", "su",
		  c->digest, (uint64_t)DECLARATIONS_MAX);
}

static bool find(struct store *s, const char *digest, struct command_image_declaration *ret)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT digest, has_check, volumes FROM declarations WHERE digest=?", "s", digest);
	bool found = false;

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret->digest, sizeof ret->digest);
		ret->has_check = sql_u64(st, 1);
		sql_str(st, 2, ret->volumes, sizeof ret->volumes);
		found = true;
	}
	return found;
}

bool store_image_declaration(struct store *s, const char *image, struct command_image_declaration *ret)
{
	struct store_image row;

	return store_image(s, image, &row) && find(s, row.digest, ret);
}

bool store_disk_declaration(struct store *s, const char *vm, const char *disk, struct command_image_declaration *ret)
{
	char name[NAME_BYTES_MAX];
	struct store_volume v;

	return name_of_disk(vm, disk, name) && store_volume(s, name, &v) && find(s, v.digest, ret);
}

static bool has_booted_since(struct store *s, const char *name, usec_t time)
{
	struct store_vm vm;
	struct guest_record guest;

	return store_vm(s, name, &vm) && store_guest(s, vm.spec.uuid, &guest) && guest.booted > time;
}

void store_container_disks(struct store *s, const char *vm, struct container_disks *ret)
{
	char ids[VM_DISKS_MAX][VOLUME_NAME_ID];
	size_t n = store_disks_of(s, vm, ids);
	struct store_resource root = {0}, data = {0};
	struct store_volume v;
	usec_t data_created = 0;

	*ret = (struct container_disks){0};
	for (size_t i = 0; i < n && store_volume_by_id(s, ids[i], &v) && v.disk < VM_DISKS_MAX; i++) {
		const char *name = strrchr(v.name, '.') ? strrchr(v.name, '.') + 1 : "";

		if (i == 0) {
			(void)store_resource(s, "volume", v.name, &root);
		} else if (strcmp(name, CONTAINER_DATA_DISK) == 0) {
			ret->has_data = store_resource(s, "volume", v.name, &data);
			data_created = v.created;
		} else if (container_is_root(name)) {
			text_fit(ret->former, sizeof ret->former, name);
		} else if (container_is_files(name, CONTAINER_FILES_DISK)) {
			text_fit(ret->files, sizeof ret->files, name);
			ret->are_files_original = v.image[0] != '\0';
		}
	}
	ret->is_root_older = n > 0 && (!ret->has_data || root.uid < data.uid);
	ret->is_former_needed = ret->former[0] && !has_booted_since(s, vm, data_created);
}
