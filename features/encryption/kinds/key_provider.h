/* SPDX-License-Identifier: Apache-2.0
 * The spec of a key provider. */
#ifndef KEDGE_RESOURCE_KINDS_KEY_PROVIDER_H
#define KEDGE_RESOURCE_KINDS_KEY_PROVIDER_H

#include "proto/resource/kind.h"
#include "proto/resource/kinds/secret.h"
#include "proto/resource/spec.h"

#define KEY_PROVIDER_KIND           "key-provider"
#define KEY_PROVIDERS_MAX           16
#define KEY_PROVIDER_TEXT_BYTES_MAX 512
#define KEY_PROVIDER_CA_BYTES_MAX   (8u << 10)

#define KEY_PROVIDER_TPM2   "tpm2"
#define KEY_PROVIDER_TANG   "tang"
#define KEY_PROVIDER_PKCS11 "pkcs11"
#define KEY_PROVIDER_VAULT  "vault"
#define KEY_PROVIDER_AZURE  "azure-key-vault"

struct key_provider_role {
	uint64_t said;
	char node[NAME_BYTES_MAX];
	char role_id[2 * NAME_BYTES_MAX];
	char secret[NAME_BYTES_MAX];
};

struct key_provider_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], type[NAME_BYTES_MAX];
	char url[KEY_PROVIDER_TEXT_BYTES_MAX], key[KEY_PROVIDER_TEXT_BYTES_MAX];
	char secret[NAME_BYTES_MAX];
	char ca[KEY_PROVIDER_CA_BYTES_MAX];
	char pcrs[NAME_BYTES_MAX], thumbprint[NAME_BYTES_MAX], module[NAME_BYTES_MAX];
	bool network_hsm;
	char role_id[2 * NAME_BYTES_MAX];
	uint32_t n_node_roles;
	struct key_provider_role node_roles[NODES_MAX];
	char mount[2 * NAME_BYTES_MAX], auth_mount[2 * NAME_BYTES_MAX], vault_namespace[2 * NAME_BYTES_MAX];
	char context[2 * NAME_BYTES_MAX];
	char token_url[KEY_PROVIDER_TEXT_BYTES_MAX], client_id[2 * NAME_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] Whether the provider leaves the site together with a stolen node. */
bool key_provider_is_on_node(const struct key_provider_spec *p);

/* [any] False for a connection to Vault that only reads secrets. */
bool key_provider_can_wrap(const struct key_provider_spec *p);

extern const struct kind key_provider_kind;

#endif
