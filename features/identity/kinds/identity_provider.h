/* SPDX-License-Identifier: Apache-2.0
 * The spec of an identity provider. */
#ifndef KEDGE_RESOURCE_KINDS_IDENTITY_PROVIDER_H
#define KEDGE_RESOURCE_KINDS_IDENTITY_PROVIDER_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define IDENTITY_PROVIDERS_MAX  8
#define IDENTITY_RULES_MAX      64
#define IDENTITY_NETWORKS_MAX   8
#define IDENTITY_LDAP_URLS_MAX  4
#define IDENTITY_TEXT_BYTES_MAX 256
#define IDENTITY_CA_BYTES_MAX   (16u << 10)

struct identity_network {
	uint64_t said;
	char cidr[52];
};

struct identity_conditions {
	uint64_t said;
	uint32_t n_networks;
	struct identity_network networks[IDENTITY_NETWORKS_MAX];
	bool mfa;
};

struct identity_rule {
	uint64_t said;
	char group[IDENTITY_TEXT_BYTES_MAX];
	char app_role[IDENTITY_TEXT_BYTES_MAX];
	char role[16];
	char project[NAME_BYTES_MAX]; /* "": the whole cluster */
	struct identity_conditions conditions;
};

struct identity_oidc {
	uint64_t said;
	char issuer[IDENTITY_TEXT_BYTES_MAX]; /* "": the provider has another type */
	char client_id[IDENTITY_TEXT_BYTES_MAX];
	char secret[NAME_BYTES_MAX];
	char scopes[IDENTITY_TEXT_BYTES_MAX];
	char user_claim[IDENTITY_TEXT_BYTES_MAX];
	char groups_claim[IDENTITY_TEXT_BYTES_MAX];
	char roles_claim[IDENTITY_TEXT_BYTES_MAX];
	char mfa_claim[IDENTITY_TEXT_BYTES_MAX];
	char mfa_values[IDENTITY_TEXT_BYTES_MAX];
};

struct identity_ldap_url {
	uint64_t said;
	char url[IDENTITY_TEXT_BYTES_MAX];
};

struct identity_ldap {
	uint64_t said;
	uint32_t n_urls; /* 0: the provider has another type */
	struct identity_ldap_url urls[IDENTITY_LDAP_URLS_MAX];
	char domain[IDENTITY_TEXT_BYTES_MAX];
	char search_base[IDENTITY_TEXT_BYTES_MAX];
};

struct identity_provider_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char display_name[NAME_BYTES_MAX];
	struct identity_oidc oidc;
	struct identity_ldap ldap;
	char ca[IDENTITY_CA_BYTES_MAX];
	uint32_t n_rules;
	struct identity_rule rules[IDENTITY_RULES_MAX];
	struct identity_conditions conditions;
	usec_t session_lifetime, check_interval;
	bool disabled;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] False also if @address is not an IP address. */
bool identity_network_contains(const struct identity_network *network, const char *address);

/* [any] Is @word one of the @words, which spaces separate? */
bool identity_has_word(const char *words, const char *word);

extern const struct kind identity_provider_kind;

#endif
