/* SPDX-License-Identifier: Apache-2.0
 * The rules and the file format of a provider's cache. */
#include "features/identity/cache.h"

#include "net/net.h"

#include <string.h>

/* The file is this message, followed by one message for each used token. */
struct head {
	uint64_t uid;
	char issuer[OIDC_TEXT_BYTES_MAX];
	struct message_bin metadata;
	uint64_t fetched_sec, floor_sec, forgotten_sec;
};

#define F(kind, field) MESSAGE_FIELD(struct head, kind, field)
static const struct message_field head_fields[] = {F(U64, uid),         F(STR, issuer),    F(BIN, metadata),
						   F(U64, fetched_sec), F(U64, floor_sec), F(U64, forgotten_sec)};
static const struct message_type head_type = {2, "head", sizeof(struct head), ARRAY_LEN(head_fields), head_fields};

static const struct message_field used_fields[] = {MESSAGE_FIELD(struct identity_used, STR, digest),
						   MESSAGE_FIELD(struct identity_used, U64, issued_sec)};
static const struct message_type used_type = {3, "used", sizeof(struct identity_used), ARRAY_LEN(used_fields),
					      used_fields};

static uint64_t later(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

uint64_t identity_cache_now(const struct identity_cache *c, usec_t wall)
{
	return later(wall / USEC_PER_SEC, c->floor_sec);
}

bool identity_cache_metadata(const struct identity_cache *c, usec_t wall, struct oidc_metadata *ret)
{
	return c->metadata.len > 0 && identity_cache_now(c, wall) < c->fetched_sec + IDENTITY_KEYS_SEC_MAX &&
	       message_decode(&oidc_metadata_type, c->metadata.data, c->metadata.len, ret, NULL) == 0;
}

void identity_cache_set_metadata(struct identity_cache *c, usec_t wall, struct message_bin metadata)
{
	c->metadata.len = 0;
	buf_append(&c->metadata, metadata.p, metadata.n);
	c->fetched_sec = identity_cache_now(c, wall);
}

static void forget_oldest(struct identity_cache *c)
{
	size_t oldest = 0;

	for (size_t i = 1; i < c->n_used; i++)
		if (c->used[i].issued_sec < c->used[oldest].issued_sec)
			oldest = i;
	c->forgotten_sec = later(c->forgotten_sec, c->used[oldest].issued_sec);
	c->used[oldest] = c->used[--c->n_used];
}

bool identity_cache_use(struct identity_cache *c, usec_t wall, struct message_bin signed_part, uint64_t issued_sec)
{
	struct identity_used token = {.issued_sec = issued_sec};
	struct net_digest *d = net_digest_new();
	uint64_t now = identity_cache_now(c, wall);

	net_digest_add(d, signed_part.p, signed_part.n);
	net_digest_end(d, token.digest);
	(void)net_digest_free(d);
	if (issued_sec <= c->forgotten_sec)
		return false;
	for (size_t i = 0; i < c->n_used; i++)
		if (strcmp(c->used[i].digest, token.digest) == 0)
			return false;
	if (c->n_used == IDENTITY_USED_MAX)
		forget_oldest(c);
	c->used[c->n_used++] = token;
	c->floor_sec = later(c->floor_sec, issued_sec < now ? issued_sec : now);
	return true;
}

void identity_cache_encode(const struct identity_cache *c, struct buf *ret)
{
	struct head head = {.uid = c->uid,
			    .metadata = {c->metadata.data, c->metadata.len},
			    .fetched_sec = c->fetched_sec,
			    .floor_sec = c->floor_sec,
			    .forgotten_sec = c->forgotten_sec};

	memcpy(head.issuer, c->issuer, sizeof head.issuer);
	message_encode(&head_type, &head, ret);
	for (size_t i = 0; i < c->n_used; i++)
		message_encode(&used_type, &c->used[i], ret);
}

void identity_cache_decode(struct identity_cache *c, const struct buf *content)
{
	struct head head;
	size_t at, used;

	if (content->len == 0 || message_decode(&head_type, content->data, content->len, &head, &at) < 0 ||
	    head.uid != c->uid || strcmp(head.issuer, c->issuer) != 0)
		return;
	if (head.metadata.n > 0)
		buf_append(&c->metadata, head.metadata.p, head.metadata.n);
	c->fetched_sec = head.fetched_sec;
	c->floor_sec = head.floor_sec;
	c->forgotten_sec = head.forgotten_sec;
	for (; at < content->len && c->n_used < IDENTITY_USED_MAX; at += used, c->n_used++)
		if (message_decode(&used_type, content->data + at, content->len - at, &c->used[c->n_used], &used) < 0)
			break;
}

void identity_cache_free(struct identity_cache *c)
{
	buf_free(&c->metadata);
}
