/* SPDX-License-Identifier: Apache-2.0
 * The formats of blobs and of the messages of kedge-keys. */
#include "features/encryption/keys/protocol.h"

#include <errno.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct keys_provider
TYPE(keys_provider, 1, F(STR, name), F(STR, type), F(BOOL, is_on_node), F(STR, url), F(STR, key), F(STR, ca),
     F(STR, credential), F(STR, pcrs), F(STR, thumbprint), F(STR, module), F(STR, role_id), F(STR, mount),
     F(STR, auth_mount), F(STR, vault_namespace), F(STR, context), F(STR, token_url), F(STR, client_id));
#undef T

#define T struct keys_request
TYPE(keys_request, 2, F(U32, operation), F(BIN, input), F(STR, proxy), F(STR, no_proxy), F(STR, ca_file),
     F(STR, from.mount), F(STR, from.path), F(STR, from.key));
#undef T

#define T struct keys_response
TYPE(keys_response, 3, F(U32, outcome), F(STR, error), F(BIN, output));
#undef T

void keys_buf_wipe(struct buf *b)
{
	if (b->data)
		explicit_bzero(b->data, b->len);
	buf_free(b);
}

int keys_blob_provider(const uint8_t *blob, size_t n, struct keys_provider *ret)
{
	return message_decode(&keys_provider_type, blob, n, ret, NULL) < 0 ? -EINVAL : 0;
}

bool keys_blob_is_current(const uint8_t *blob, size_t n, const struct keys_provider *p)
{
	struct buf encoded = {0};
	bool is_current;

	(void)buf_reserve(&encoded, KEYS_BLOB_BYTES_MAX); /* growing would leave a copy of the credential behind */
	message_encode(&keys_provider_type, p, &encoded);
	is_current = n > encoded.len && memcmp(blob, encoded.data, encoded.len) == 0;
	keys_buf_wipe(&encoded);
	return is_current;
}
