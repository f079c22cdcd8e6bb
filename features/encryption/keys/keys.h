/* SPDX-License-Identifier: Apache-2.0
 * Wrapping keys with a key provider, and reading secrets from Vault. Each call runs kedge-keys and blocks.
 *
 * The calls that reach a provider fail with one of these, and a text that names the provider:
 *   -EAGAIN        It is unreachable, absent, sealed or too slow. Retry.
 *   -EKEYREJECTED  It rejected the credential. Never retry automatically, not even after a restart: PKCS#11 tokens and
 *                  Vault roles lock after a few attempts.
 *   -EINVAL        It refused for another reason, such as a changed PCR or a deleted key, or the node lacks a package.
 *                  An operator must act. Another attempt is harmless.
 *   -ECANCELED */
#ifndef KEDGE_KEYS_KEYS_H
#define KEDGE_KEYS_KEYS_H

#include "proto/resource/resource.h"
#include "features/encryption/kinds/key_provider.h"

#include <stdatomic.h>

#define KEYS_SHARE_BYTES          32
#define KEYS_CREDENTIAL_BYTES_MAX 4096
#define KEYS_BLOB_BYTES_MAX       (32u << 10)
#define KEYS_TIMEOUT              (20 * USEC_PER_SEC)

struct store;

/* A provider as one node uses it. It holds the credential: wipe it after use. */
struct keys_provider {
	char name[NAME_BYTES_MAX], type[NAME_BYTES_MAX];
	bool is_on_node; /* it is stolen together with the node */
	char url[KEY_PROVIDER_TEXT_BYTES_MAX], key[KEY_PROVIDER_TEXT_BYTES_MAX], ca[KEY_PROVIDER_CA_BYTES_MAX];
	char credential[KEYS_CREDENTIAL_BYTES_MAX];
	char pcrs[NAME_BYTES_MAX], thumbprint[NAME_BYTES_MAX], module[NAME_BYTES_MAX];
	char role_id[2 * NAME_BYTES_MAX], mount[2 * NAME_BYTES_MAX], auth_mount[2 * NAME_BYTES_MAX];
	char vault_namespace[2 * NAME_BYTES_MAX], context[2 * NAME_BYTES_MAX];
	char token_url[KEY_PROVIDER_TEXT_BYTES_MAX], client_id[2 * NAME_BYTES_MAX];
};

/* Every member is optional. */
struct keys_options {
	usec_t timeout; /* 0: KEYS_TIMEOUT */
	const _Atomic bool *cancel;
	const char *proxy, *no_proxy, *ca_file; /* [jobs] in kedge.conf */
};

/* [loop] The provider @name with the credential of the node called @node. -ENOENT: it does not exist. -EINVAL: the
 * node has no role, or the secret is empty or too long. */
[[nodiscard]] int keys_provider_load(struct store *store, const char *name, const char *node, struct keys_provider *ret,
				     struct err *e);

/* [worker] Wrap @share with the provider's current key, and append a blob to @ret. The blob contains the settings and,
 * unencrypted, the credential. */
[[nodiscard]] int keys_wrap(const struct keys_provider *p, const uint8_t share[KEYS_SHARE_BYTES],
			    const struct keys_options *o, struct buf *ret, struct err *e);

/* [worker] Needs neither the store nor the provider's definition. */
[[nodiscard]] int keys_unwrap(const uint8_t *blob, size_t n, const struct keys_options *o,
			      uint8_t ret[KEYS_SHARE_BYTES], struct err *e);

/* [worker] Wrap and unwrap a random share, or only log in if the provider has no key. */
[[nodiscard]] int keys_test(const struct keys_provider *p, const struct keys_options *o, struct err *e);

/* [worker] Append the value that @from names in Vault's KV engine, and a zero byte, to @ret. */
[[nodiscard]] int keys_fetch(const struct keys_provider *p, const struct secret_vault *from,
			     const struct keys_options *o, struct buf *ret, struct err *e);

/* [any] The provider that @blob was wrapped with. -EINVAL: the blob is damaged. */
[[nodiscard]] int keys_blob_provider(const uint8_t *blob, size_t n, struct keys_provider *ret);

/* [any] Whether @blob has the settings and the credential of @p. If not, wrap the share again. */
bool keys_blob_is_current(const uint8_t *blob, size_t n, const struct keys_provider *p);

/* [any] Wipe and free a buffer. */
void keys_buf_wipe(struct buf *b);

#endif
