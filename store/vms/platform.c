/* SPDX-License-Identifier: Apache-2.0
 * What the hardware of VMs adds to images: which of them need UEFI, and which are in CD-ROM drives. */
#include "store/internal.h"
#include "store/vms/boot_once.h"

#include <string.h>

void store_apply_image_uefi(struct store *s, const struct command_image_uefi *c, struct store_result *r)
{
	struct store_image image;

	if (s->level < FEATURE_PLATFORM || !store_image(s, c->name, &image))
		store_refuse(r, PROTO_E_NOT_FOUND, "image '%s' not found", c->name);
	else
		sql_write(&s->q, "INSERT OR IGNORE INTO uefi_images VALUES(?)", "s", c->name);
}

bool store_image_needs_uefi(struct store *s, const char *name)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT 1 FROM uefi_images WHERE name=?", "s", name);
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found;
}

void store_refer_to_cdroms(struct store *s, const char *vm, const struct message_bin *spec)
{
	struct resource_key from = resource_key("vm", vm), to = {.kind = "image"};
	const struct msgpack_object *drives = NULL;
	struct unpack u = {0};

	if (s->level < FEATURE_PLATFORM)
		return;
	sql_write(&s->q, "DELETE FROM refs WHERE kind='vm' AND name=? AND to_kind='image'", "s", vm);
	if (spec->n > 0 && unpack_open(&u, spec->p, spec->n) == 0)
		drives = unpack_key(u.root, "cdrom");
	for (size_t i = 0; i < unpack_count(drives); i++)
		if (unpack_str(unpack_at(drives, i), to.name, sizeof to.name) && strcmp(to.name, "none") != 0)
			store_resource_refer(s, &from, &to);
	text_fit(to.name, sizeof to.name, store_boot_once(s, vm).image);
	if (to.name[0])
		store_resource_refer(s, &from, &to);
	unpack_free(&u);
}

size_t store_vm_cdroms(struct store *s, const char *vm, char ret[VM_CDROMS_MAX][DIGEST_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT digest FROM refs JOIN images ON tenant='default' AND images.name=to_name"
				     " WHERE kind='vm' AND refs.name=?1 AND to_kind='image'"
				     " ORDER BY to_name IS NOT (SELECT image FROM boots WHERE vm=?1), to_name",
				     "s", vm);
	size_t n = 0;

	while (sql_row(&s->q, st))
		if (n < VM_CDROMS_MAX)
			sql_str(st, 0, ret[n++], DIGEST_BYTES_MAX);
	return n;
}

static void suggest_ejecting(struct store_result *r, const char *vm)
{
	store_suggest(r, "resource.get", vm, "; run `kedge vm eject %s` first", vm);
	text_fit(r->keys.remedy.param, sizeof r->keys.remedy.param, "kind");
	text_fit(r->keys.remedy.value, sizeof r->keys.remedy.value, "vm");
}

void store_image_release(struct store *s, const char *image, struct store_result *r)
{
	sqlite3_stmt *st = sql_query(
		&s->q, "SELECT name FROM refs WHERE to_kind='image' AND to_name=? AND kind='vm' ORDER BY 1 LIMIT 1",
		"s", image);
	char vm[NAME_BYTES_MAX];

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, vm, sizeof vm);
		store_refuse(r, PROTO_E_CONFLICT, "image '%s' is in a CD-ROM drive of VM '%s'", image, vm);
		if (strcmp(store_boot_once(s, vm).image, image) == 0)
			store_suggest(r, "vm.restart", vm, "; run `kedge vm restart %s` first", vm);
		else
			suggest_ejecting(r, vm);
	}
	if (r->code == 0)
		sql_write(&s->q, "DELETE FROM uefi_images WHERE name=?", "s", image);
}
