/* SPDX-License-Identifier: Apache-2.0
 * Encodes and opens the file DIR/unlock. */
#include "features/encryption/unlock_file.h"

#include "features/encryption/seal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define VERSION        1
#define FILE_BYTES_MAX (2u << 20)

void unlock_slot_free(struct unlock_slot *slot)
{
	storage_wipe(&slot->blob);
	explicit_bzero(slot, sizeof *slot);
}

void unlock_group_free(struct unlock_group *group)
{
	for (size_t i = 0; i < ARRAY_LEN(group->slots); i++)
		unlock_slot_free(&group->slots[i]);
	group->n = 0;
}

void unlock_content_free(struct unlock_content *content)
{
	for (size_t i = 0; i < ARRAY_LEN(content->groups); i++)
		unlock_group_free(&content->groups[i]);
	*content = (struct unlock_content){0};
}

static void add_share(uint8_t sum[UNLOCK_KEY_BYTES], const uint8_t share[UNLOCK_KEY_BYTES])
{
	for (size_t i = 0; i < UNLOCK_KEY_BYTES; i++)
		sum[i] ^= share[i];
}

static struct message_bin bin_of(const struct msgpack_object *map, const char *key)
{
	struct message_bin bin = {0};

	(void)unpack_bin(unpack_key(map, key), &bin.p, &bin.n);
	return bin;
}

/* ---- reading without the storage key ---- */

static const struct msgpack_object *group_at(const struct unlock_reader *r, size_t i)
{
	return unpack_at(unpack_key(r->inner.root, "groups"), i);
}

int unlock_reader_open(struct unlock_reader *r, const struct buf *file, struct err *e)
{
	struct message_bin slots;
	uint64_t version = 0;

	*r = (struct unlock_reader){0};
	if (file->len > 0 && unpack_open(&r->outer, file->data, file->len) == 0)
		(void)unpack_u64(unpack_key(r->outer.root, "version"), &version);
	if (version > VERSION)
		return err_set(e, -EPROTONOSUPPORT, "the file 'unlock' was written by a newer release: upgrade Kedge");
	slots = bin_of(r->outer.root, "slots");
	if (version != VERSION || slots.n == 0 || unpack_open(&r->inner, slots.p, slots.n) < 0 ||
	    unpack_count(unpack_key(r->inner.root, "groups")) > ENCRYPTION_GROUPS_MAX ||
	    !unpack_str(unpack_key(r->inner.root, "recovery_public_key"), r->recovery, sizeof r->recovery))
		return err_set(e, -EBADMSG,
			       "the file 'unlock' is damaged: restore this node's copy of it, or replace the node "
			       "(kedge token --replace)");
	r->n_groups = unpack_count(unpack_key(r->inner.root, "groups"));
	return 0;
}

void unlock_reader_close(struct unlock_reader *r)
{
	unpack_free(&r->inner);
	unpack_free(&r->outer);
	explicit_bzero(r, sizeof *r);
}

void unlock_reader_slots(const struct unlock_reader *r, struct unlock_group *ret)
{
	const struct msgpack_object *group = group_at(r, r->group);

	*ret = (struct unlock_group){0};
	for (; ret->n < unpack_count(group) && ret->n < ARRAY_LEN(ret->slots); ret->n++) {
		const struct msgpack_object *item = unpack_at(group, ret->n);
		struct message_bin blob = bin_of(item, "blob");
		struct unlock_slot *slot = &ret->slots[ret->n];

		if (!unpack_str(unpack_key(item, "provider"), slot->provider, sizeof slot->provider) ||
		    !name_is_valid(slot->provider))
			text_fit(slot->provider, sizeof slot->provider, "?");
		(void)unseal(r->key, "blob", blob.p, blob.n, &slot->blob);
	}
}

bool unlock_reader_advance(struct unlock_reader *r, size_t i, const uint8_t slot_key[UNLOCK_KEY_BYTES])
{
	struct message_bin sealed = bin_of(unpack_at(group_at(r, r->group), i), "share");
	uint8_t share[UNLOCK_KEY_BYTES];

	if (!unseal_key(slot_key, "share", sealed.p, sealed.n, share))
		return false;
	add_share(r->key, share);
	r->group++;
	explicit_bzero(share, sizeof share);
	return true;
}

bool unlock_reader_recover(struct unlock_reader *r, const struct recovery_key *key)
{
	struct message_bin sealed = bin_of(r->inner.root, "recovery");

	if (!recovery_unseal(key, sealed.p, sealed.n, r->key))
		return false;
	r->group = r->n_groups;
	return true;
}

/* ---- encoding ---- */

static void pack_kv_bin(struct pack *p, const char *key, const void *bytes, size_t n)
{
	pack_key(p, key);
	pack_bin(p, bytes, n);
}

static void pack_sealed(struct pack *p, const char *name, const uint8_t key[UNLOCK_KEY_BYTES], const void *plain,
			size_t n)
{
	struct buf sealed = {0};

	seal(key, name, plain, n, &sealed);
	pack_kv_bin(p, name, sealed.data, sealed.len);
	buf_free(&sealed);
}

static void pack_groups(struct pack *p, const struct unlock_content *content, const uint8_t key[UNLOCK_KEY_BYTES])
{
	uint8_t earlier[UNLOCK_KEY_BYTES] = {0}, share[UNLOCK_KEY_BYTES];

	pack_array(p);
	for (size_t i = 0; i < content->n_groups; i++) {
		const struct unlock_group *g = &content->groups[i];

		random_bytes(share, sizeof share);
		if (i + 1 == content->n_groups) {
			memcpy(share, key, sizeof share);
			add_share(share, earlier);
		}
		pack_array(p);
		for (const struct unlock_slot *slot = g->slots; slot < g->slots + g->n; slot++) {
			pack_map(p);
			pack_kv_str(p, "provider", slot->provider);
			pack_sealed(p, "blob", earlier, slot->blob.data, slot->blob.len);
			pack_sealed(p, "share", slot->key, share, sizeof share);
			pack_end(p);
		}
		pack_end(p);
		add_share(earlier, share);
	}
	pack_end(p);
	explicit_bzero(earlier, sizeof earlier);
	explicit_bzero(share, sizeof share);
}

/* For each slot, its key and its digest. They let the node reuse a slot while its provider is down. */
static void pack_inventory(struct pack *p, const struct unlock_content *content, const uint8_t key[UNLOCK_KEY_BYTES],
			   const struct buf *slots)
{
	uint8_t plain[ENCRYPTION_GROUPS_MAX * ENCRYPTION_CHOICES_MAX * (UNLOCK_KEY_BYTES + UNLOCK_DIGEST_BYTES)];
	uint8_t bound[UNLOCK_KEY_BYTES];
	size_t n = 0;

	for (const struct unlock_group *g = content->groups; g < content->groups + content->n_groups; g++) {
		for (size_t i = 0; i < g->n; i++, n += UNLOCK_KEY_BYTES + UNLOCK_DIGEST_BYTES) {
			memcpy(plain + n, g->slots[i].key, UNLOCK_KEY_BYTES);
			memcpy(plain + n + UNLOCK_KEY_BYTES, g->slots[i].digest, UNLOCK_DIGEST_BYTES);
		}
	}
	seal_derive(key, "inventory", slots->data, slots->len, bound);
	pack_sealed(p, "inventory", bound, plain, n);
	explicit_bzero(plain, sizeof plain);
	explicit_bzero(bound, sizeof bound);
}

int unlock_encode(const struct unlock_content *content, const uint8_t key[UNLOCK_KEY_BYTES], struct buf *ret,
		  struct err *e)
{
	struct buf recovery = {0}, slots = {0}, file = {0};
	struct pack p = {.out = &slots};
	struct unlock_content decoded;

	if (!recovery_seal(content->recovery, key, &recovery))
		return err_set(e, -EINVAL, "the public recovery key is unusable (kedge encryption recovery-key)");
	pack_map(&p);
	pack_kv_str(&p, "recovery_public_key", content->recovery);
	pack_kv_bin(&p, "recovery", recovery.data, recovery.len);
	pack_key(&p, "groups");
	pack_groups(&p, content, key);
	pack_end(&p);

	p = (struct pack){.out = &file};
	pack_map(&p);
	pack_kv_u64(&p, "version", VERSION);
	pack_kv_bin(&p, "slots", slots.data, slots.len);
	pack_inventory(&p, content, key, &slots);
	pack_end(&p);

	CHECK(unlock_decode(&file, key, &decoded));
	unlock_content_free(&decoded);
	buf_append(ret, file.data, file.len);
	buf_free(&file);
	buf_free(&slots);
	buf_free(&recovery);
	return 0;
}

/* ---- reading with the storage key ---- */

/* Consumes the group's part of @inventory, and checks that all its slots open the same share. */
static bool decode_group(struct unlock_reader *r, struct message_bin *inventory, struct unlock_group *ret)
{
	const size_t step = UNLOCK_KEY_BYTES + UNLOCK_DIGEST_BYTES;
	struct unlock_reader first = {0}, other;
	bool ok;

	unlock_reader_slots(r, ret);
	ok = ret->n > 0 && inventory->n >= ret->n * step;
	for (size_t i = 0; ok && i < ret->n; i++, inventory->p += step, inventory->n -= step) {
		memcpy(ret->slots[i].key, inventory->p, UNLOCK_KEY_BYTES);
		memcpy(ret->slots[i].digest, inventory->p + UNLOCK_KEY_BYTES, UNLOCK_DIGEST_BYTES - 1);
		other = *r;
		ok = ret->slots[i].blob.len > 0 && unlock_reader_advance(&other, i, ret->slots[i].key) &&
		     (i == 0 || memcmp(other.key, first.key, sizeof first.key) == 0);
		if (i == 0)
			first = other;
	}
	if (ok)
		*r = first;
	explicit_bzero(&first, sizeof first);
	explicit_bzero(&other, sizeof other);
	return ok;
}

bool unlock_decode(const struct buf *file, const uint8_t key[UNLOCK_KEY_BYTES], struct unlock_content *ret)
{
	struct unlock_reader r;
	bool ok = unlock_reader_open(&r, file, NULL) == 0;
	struct message_bin slots = bin_of(r.outer.root, "slots"), sealed = bin_of(r.outer.root, "inventory"), rest;
	uint8_t bound[UNLOCK_KEY_BYTES];
	struct buf inventory = {0};

	*ret = (struct unlock_content){.n_groups = r.n_groups};
	memcpy(ret->recovery, r.recovery, sizeof ret->recovery);
	seal_derive(key, "inventory", slots.p, slots.n, bound);
	ok = ok && unseal(bound, "inventory", sealed.p, sealed.n, &inventory);
	rest = (struct message_bin){inventory.data, inventory.len};
	for (size_t i = 0; ok && i < ret->n_groups; i++)
		ok = decode_group(&r, &rest, &ret->groups[i]);
	ok = ok && (ret->n_groups == 0 || memcmp(r.key, key, sizeof r.key) == 0);
	if (!ok)
		unlock_content_free(ret);
	storage_wipe(&inventory);
	explicit_bzero(bound, sizeof bound);
	unlock_reader_close(&r);
	return ok;
}

/* ---- the file ---- */

static void path_of(const char *dir, char ret[PATH_BYTES_MAX + 32])
{
	(void)snprintf(ret, PATH_BYTES_MAX + 32, "%.1024s/" STORAGE_UNLOCK_FILE, dir);
}

int unlock_read(const char *dir, struct buf *ret, struct err *e)
{
	char path[PATH_BYTES_MAX + 32];

	path_of(dir, path);
	return file_read(path, FILE_BYTES_MAX, ret, e);
}

int unlock_write(const char *dir, const struct buf *file, struct err *e)
{
	char path[PATH_BYTES_MAX + 32];

	path_of(dir, path);
	return file_replace(path, file->data, file->len, 0600, e);
}
