/* SPDX-License-Identifier: Apache-2.0
 * Encodes and reads the silences of alerts. */
#include "store/history/silences.h"

#include "base/codec.h"
#include "store/internal.h"

#include <stdio.h>
#include <string.h>

struct resource_key store_silence_key(const struct silence *silence)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "s%016llx",
		       (unsigned long long)fnv64(FNV64_START, silence->key, strlen(silence->key)));
	return resource_key(SILENCE_KIND, name);
}

void store_silence_encode(const struct silence *silence, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	pack_kv_str(&p, "key", silence->key);
	pack_kv_str(&p, "code", silence->code);
	pack_kv_str(&p, "object", silence->object);
	pack_kv_str(&p, "reason", silence->reason);
	pack_kv_str(&p, "by", silence->by);
	pack_kv_u64(&p, "severity", silence->severity);
	pack_kv_u64(&p, "until", silence->until);
	pack_kv_u64(&p, "began_by", silence->began_by);
	pack_end(&p);
}

static struct silence decode(struct message_bin spec)
{
	struct silence silence = {0};
	struct unpack u = {0};

	if (spec.n > 0 && unpack_open(&u, spec.p, spec.n) == 0) {
		(void)unpack_str(unpack_key(u.root, "key"), silence.key, sizeof silence.key);
		(void)unpack_str(unpack_key(u.root, "code"), silence.code, sizeof silence.code);
		(void)unpack_str(unpack_key(u.root, "object"), silence.object, sizeof silence.object);
		(void)unpack_str(unpack_key(u.root, "reason"), silence.reason, sizeof silence.reason);
		(void)unpack_str(unpack_key(u.root, "by"), silence.by, sizeof silence.by);
		(void)unpack_u64(unpack_key(u.root, "severity"), &silence.severity);
		(void)unpack_u64(unpack_key(u.root, "until"), &silence.until);
		(void)unpack_u64(unpack_key(u.root, "began_by"), &silence.began_by);
	}
	unpack_free(&u);
	return silence;
}

void store_silences_add(struct silences *all, const struct silence *silence)
{
	if ((all->n & (all->n - 1)) == 0) /* the capacity doubles */
		all->v = xrealloc(all->v, (all->n ? 2 * all->n : 1) * sizeof *all->v);
	all->v[all->n++] = *silence;
}

static void row_cb(void *ctx, const struct resource_key *, const struct store_resource *row, struct message_bin spec)
{
	struct silence silence = decode(spec);

	silence.revision = row->revision;
	store_silences_add(ctx, &silence);
}

struct silences store_silences(struct store *s, usec_t now)
{
	struct silences all = {.now = now};

	store_resources_since(s, SILENCE_KIND, 0, row_cb, &all);
	return all;
}

const struct silence *store_silence_of(const struct silences *all, const char *key, uint64_t severity)
{
	for (size_t i = 0; i < all->n; i++)
		if (all->v[i].until > all->now && severity <= all->v[i].severity && strcmp(all->v[i].key, key) == 0)
			return &all->v[i];
	return NULL;
}

void store_silence_event(struct store *s, struct message_bin spec)
{
	struct silence silence = decode(spec);
	char until[32];

	clock_format(silence.until, until, sizeof until);
	if (silence.until)
		store_event_add(s, "alert", silence.object, "%s silenced until %s by %s: %s", silence.code, until,
				s->actor, silence.reason);
	else
		store_event_add(s, "alert", silence.object, "%s unsilenced by %s", silence.code, s->actor);
	store_event_assign_to_alert(s, silence.key);
}
