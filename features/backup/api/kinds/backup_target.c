/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup targets, and the life of their keys. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/kinds.h"
#include "base/codec.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/kinds/backup_target.h"
#include "store/backups/backup_watch.h"
#include "store/volumes/fetch.h"

#include <stdio.h>
#include <string.h>

#define KEY_RANDOM_BYTES 32

static void generate_key(struct buf *ret)
{
	char key[2 * KEY_RANDOM_BYTES + 1];
	uint8_t bytes[KEY_RANDOM_BYTES];
	struct pack p = {.out = ret};

	random_bytes(bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, key);
	pack_map(&p);
	pack_kv_str(&p, "key", key);
	pack_kv_bool(&p, BACKUP_KEY_GENERATED, true);
	pack_end(&p);
}

static int replace_key(const struct plan *plan, const char *key, struct buf *ret, struct mistake *m)
{
	struct pack p = {.out = ret};

	if (strlen(key) < BACKUP_KEY_BYTES_MIN)
		return mistake_in(m, NULL, "key",
				  "key must have at least %d random characters; omit it to have one generated",
				  BACKUP_KEY_BYTES_MIN);
	if (store_target_is_used(plan->api->store, plan->name))
		return mistake_in(m, NULL, "key",
				  "the key of a target that is in use cannot change; define another target");
	pack_map(&p);
	pack_kv_str(&p, "key", key);
	pack_end(&p);
	return 0;
}

/* Unlike other write-only fields, an omitted key is kept: without it the backups are lost. */
static int validate(struct plan *plan, struct mistake *m)
{
	char old[BACKUP_KEY_BYTES_MAX], given[BACKUP_KEY_BYTES_MAX] = "";
	struct backup_target_spec *spec = plan->spec;
	struct unpack u;

	kind_load_secret(plan->api, BACKUP_TARGET_KIND, plan->name, "key", old, sizeof old);
	(void)unpack_str(unpack_key(kind_open(&u, &plan->secret), "key"), given, sizeof given);
	unpack_free(&u);
	buf_free(&plan->secret);
	if (given[0] && strcmp(given, old) != 0)
		return replace_key(plan, given, &plan->secret, m);
	text_fit(spec->key, sizeof spec->key, VALUE_KEPT);
	if (!store_resource_part(plan->api->store, BACKUP_TARGET_KIND, plan->name, RESOURCE_SECRET, &plan->secret))
		generate_key(&plan->secret);
	return 0;
}

/* It is no refusal, because this is also the remedy for a target that has moved. */
static void warn_of_restores(const struct plan *plan, struct change *c KEDGE_UNUSED)
{
	if (store_target_is_fetched_from(plan->api->store, plan->name))
		effect_add(plan->places->effects, EFFECT_WARNING, BACKUP_TARGET_KIND, plan->name,
			   "has data that a restored VM still lacks; it must keep leading to the same files, or that "
			   "VM stalls (kedge job ls)");
}

static void status(struct api *api, const char *name, struct pack *p)
{
	pack_map(p);
	pack_kv_bool(p, "key_saved", !store_target_key_is_unsaved(api->store, name));
	pack_kv_str(p, "problem", backups_target_error(backup_state(api)->backups, name));
	target_usage_pack(api, name, p);
	pack_end(p);
}

static void readiness(struct api *api, const char *name, struct readiness *ret)
{
	const char *error = backups_target_error(backup_state(api)->backups, name);

	if (error)
		readiness_fail(ret, NEEDS_OTHERS, "%s", error);
}

/* The store refuses these too, but a dry run does not reach it. */
static int check_delete(struct api *api, const struct resource_key *key, struct err *e)
{
	for (struct store_watch w = {0}; store_next_hold(api->store, &w);)
		if (strcmp(w.key.target, key->name) == 0)
			return err_set(e, PROTO_E_CONFLICT, TARGET_ON_HOLD, key->name);
	if (store_target_is_fetched_from(api->store, key->name))
		return err_set(e, PROTO_E_CONFLICT, TARGET_IS_FETCHED_FROM, key->name);
	return 0;
}

/* A target makes the nodes write to any directory or connect to any address, so only administrators may define one. */
const struct kind_ops backup_target_ops = {
	.kind = &backup_target_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_TARGETS_MAX,
	.keeps_status = true,
	.validate = validate,
	.accompany = warn_of_restores,
	.check_delete = check_delete,
	.status = status,
	.readiness = readiness,
};
