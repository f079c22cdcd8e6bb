/* SPDX-License-Identifier: Apache-2.0
 * What a node remembers about an OpenID Connect provider, also across restarts: its endpoints and signing keys, the ID
 * tokens that were used, and a floor for the time. Everything is [any]. */
#ifndef KEDGE_IDENTITY_CACHE_H
#define KEDGE_IDENTITY_CACHE_H

#include "agent/worker/worker.h"
#include "features/identity/worker/oidc.h"

#define IDENTITY_KEYS_SEC_MAX (30ULL * 86400) /* the provider may have withdrawn older keys */
#define IDENTITY_USED_MAX     64

struct identity_used {
	char digest[DIGEST_BYTES_MAX];
	uint64_t issued_sec;
};

/* Zero-initialize, and set the first two members. */
struct identity_cache {
	uint64_t uid; /* of the provider */
	char issuer[OIDC_TEXT_BYTES_MAX];
	struct buf metadata; /* an encoded struct oidc_metadata, or empty */
	uint64_t fetched_sec;
	uint64_t floor_sec;     /* a time that both this node and the provider have reached */
	uint64_t forgotten_sec; /* tokens issued until then may have been used */
	size_t n_used;
	struct identity_used used[IDENTITY_USED_MAX];
};

/* The time at which tokens are judged. A clock that was set back must not revive them. */
uint64_t identity_cache_now(const struct identity_cache *c, usec_t wall);

/* False: there is none, or it is too old. @ret points into @c. */
bool identity_cache_metadata(const struct identity_cache *c, usec_t wall, struct oidc_metadata *ret);
void identity_cache_set_metadata(struct identity_cache *c, usec_t wall, struct message_bin metadata);

/* Record a verified token by its header and payload, because a signature has several valid forms. False: it was used
 * before. */
bool identity_cache_use(struct identity_cache *c, usec_t wall, struct message_bin signed_part, uint64_t issued_sec);

void identity_cache_encode(const struct identity_cache *c, struct buf *ret);
/* Content that is invalid or belongs to another provider is ignored. */
void identity_cache_decode(struct identity_cache *c, const struct buf *content);
void identity_cache_free(struct identity_cache *c);

#endif
