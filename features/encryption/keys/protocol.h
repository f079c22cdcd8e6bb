/* SPDX-License-Identifier: Apache-2.0
 * The protocol of kedge-keys. Its standard input is a SOCK_SEQPACKET socket that carries one request and one response.
 *
 * A request is a keys_request followed by a keys_provider. A blob is a keys_provider followed by the provider's
 * ciphertext. Blobs are stored on disk, so the fields of keys_provider_type may only be appended to. */
#ifndef KEDGE_KEYS_PROTOCOL_H
#define KEDGE_KEYS_PROTOCOL_H

#include "features/encryption/keys/keys.h"

#define KEYS_PROGRAM           "kedge-keys"
#define KEYS_MESSAGE_BYTES_MAX (64u << 10)

enum keys_operation { KEYS_WRAP = 1, KEYS_UNWRAP, KEYS_LOGIN, KEYS_FETCH };

struct keys_request {
	uint32_t operation;
	struct message_bin input; /* the share or the ciphertext */
	char proxy[PATH_BYTES_MAX], no_proxy[PATH_BYTES_MAX], ca_file[PATH_BYTES_MAX];
	struct secret_vault from;
};

enum keys_outcome { KEYS_SUCCEEDED = 1, KEYS_UNREACHABLE, KEYS_REFUSED, KEYS_CREDENTIAL_REJECTED };

struct keys_response {
	uint32_t outcome;
	char error[384];
	struct message_bin output;
};

extern const struct message_type keys_provider_type, keys_request_type, keys_response_type;

#endif
