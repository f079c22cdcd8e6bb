/* SPDX-License-Identifier: Apache-2.0
 * The fields of a key provider. */
#include "features/encryption/kinds/key_provider.h"

#include "proto/resource/internal.h"
#include "proto/resource/kinds.h"
#include "proto/resource/table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ALPHANUMERIC     "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define THUMBPRINT_CHARS 43 /* SHA-256 in base64url */
#define PCR_MAX          23

bool key_provider_is_on_node(const struct key_provider_spec *p)
{
	return strcmp(p->type, KEY_PROVIDER_TPM2) == 0 ||
	       (strcmp(p->type, KEY_PROVIDER_PKCS11) == 0 && !p->network_hsm);
}

bool key_provider_can_wrap(const struct key_provider_spec *p)
{
	return strcmp(p->type, KEY_PROVIDER_VAULT) != 0 || p->key[0];
}

static bool is_https(const char *url)
{
	return strncasecmp(url, "https:", strlen("https:")) == 0;
}

static int check_tpm2(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	for (const char *at = p->pcrs; *at;) {
		size_t n = strspn(at, "0123456789");

		if (n == 0 || n > 2 || (n == 2 && at[0] == '0') || strtoul(at, NULL, 10) > PCR_MAX ||
		    (at[n] && (at[n] != ',' || !at[n + 1])))
			return mistake_set(m, unpack_key(root, "pcrs"),
					   "pcrs must be numbers from 0 to %d, separated by commas: 0,7", PCR_MAX);
		at += n + (at[n] != '\0');
	}
	return 0;
}

static int check_tang(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	if (strlen(p->thumbprint) != THUMBPRINT_CHARS || strspn(p->thumbprint, ALPHANUMERIC "_-") != THUMBPRINT_CHARS)
		return mistake_set(m, unpack_key(root, "thumbprint"),
				   "thumbprint must be the %d characters that tang-show-keys prints on the tang server",
				   THUMBPRINT_CHARS);
	return 0;
}

/* A query could hold the PIN, which viewers would see. */
static int check_pkcs11(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	if (strncmp(p->key, "pkcs11:", strlen("pkcs11:")) != 0 || strchr(p->key, '?') || strstr(p->key, "pin-") ||
	    (!strstr(p->key, "token=") && !strstr(p->key, "serial=")))
		return mistake_set(m, unpack_key(root, "key"),
				   "key must be a PKCS#11 URI that names a token, without a PIN or a query: "
				   "pkcs11:token=shop;object=kedge");
	return 0;
}

static int check_vault(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	const char *const paths[][2] = {
		{"key", p->key}, {"mount", p->mount}, {"auth-mount", p->auth_mount}, {"namespace", p->vault_namespace}};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		if (paths[i][1][0] && !secret_is_path(paths[i][1]))
			return mistake_set(m, unpack_key(root, paths[i][0]),
					   "invalid %s: use letters, digits and ._-@+=, without a '/' at either end",
					   paths[i][0]);
	if (!p->secret[0] && (p->role_id[0] || p->n_node_roles == 0))
		return mistake_in(m, root, "secret",
				  "the type vault needs a secret that holds the secret ID or a token");
	return 0;
}

static int check_azure(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	if (p->key[strspn(p->key, ALPHANUMERIC "-")])
		return mistake_set(m, unpack_key(root, "key"), "key must be the name of a key, without a version");
	return 0;
}

/* Each field name in the lists is between spaces. */
static const struct type {
	const char *name, *required, *optional;
	int (*check)(const struct key_provider_spec *p, const struct msgpack_object *root, struct mistake *m);
} types[] = {
	{KEY_PROVIDER_TPM2, "", " pcrs ", check_tpm2},
	{KEY_PROVIDER_TANG, " url thumbprint ", " ca ", check_tang},
	{KEY_PROVIDER_PKCS11, " module key secret ", " network-hsm ", check_pkcs11},
	{KEY_PROVIDER_VAULT, " url ", " key secret ca role-id node-roles mount auth-mount namespace context ",
	 check_vault},
	{KEY_PROVIDER_AZURE, " url key token-url client-id secret ", " ca ", check_azure},
};

static bool is_listed(const char *list, const char *name)
{
	for (const char *at = list; (at = strstr(at, name)); at++)
		if (at[-1] == ' ' && at[strlen(name)] == ' ')
			return true;
	return false;
}

static int check_fields(const struct type *t, const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	for (size_t i = 0; i < key_provider_kind.n; i++) {
		const struct field *f = &key_provider_kind.fields[i];
		bool is_set = value_is_set(f, spec);

		if (is_listed(t->required, f->name)) {
			if (!is_set)
				return mistake_in(m, root, f->name, "the type %s needs the key '%s'", t->name, f->name);
		} else if (is_set && !is_listed(t->optional, f->name) &&
			   !is_listed(" kind name type description labels ", f->name)) {
			return mistake_set(m, unpack_key(root, f->name), "%s does not apply to the type %s: remove it",
					   f->name, t->name);
		}
	}
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct key_provider_spec *p = spec;
	const struct type *t = types;

	while (t < types + ARRAY_LEN(types) - 1 && strcmp(t->name, p->type) != 0)
		t++;
	if (check_fields(t, p, root, m) < 0)
		return -EINVAL;
	if (p->url[0] && !is_https(p->url) && t->check != check_tang)
		return mistake_set(m, unpack_key(root, "url"),
				   "url must be https: keys and credentials are sent to it");
	if (strpbrk(p->url, "?#"))
		return mistake_set(m, unpack_key(root, "url"), "url must not have a query or a fragment");
	if (p->ca[0] && (!strstr(p->ca, "-----BEGIN CERTIFICATE-----") || strstr(p->ca, "PRIVATE KEY")))
		return mistake_set(m, unpack_key(root, "ca"), "ca must hold certificates in PEM format, and no key");
	return t->check(p, root, m);
}

#define S struct key_provider_role
static const struct field role_fields[] = {
	{"node", "the name of the node", NAME(node), .required = true, .example = "n1"},
	{"role-id", "the role ID of its AppRole", TEXT(role_id), .required = true, .example = "shop-12-n1"},
	{"secret", "holds the secret ID", NAME(secret), .required = true, .refers_to = "secret", .example = "vault-n1"},
};
static const struct kind role_kind = {"role", "a node's role", "the AppRole of one node", FIELDS(role_fields)};
#undef S

#define S struct key_provider_spec
static const struct field fields[] = {
	{"kind", KEY_PROVIDER_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the key providers of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "tpm"},
	{"type", "what holds the key",
	 ENUM(type, KEY_PROVIDER_TPM2, KEY_PROVIDER_TANG, KEY_PROVIDER_PKCS11, KEY_PROVIDER_VAULT, KEY_PROVIDER_AZURE),
	 .required = true, .in_specs = true, .counts = COUNTS_NEVER, .is_column = true, .example = KEY_PROVIDER_TPM2},
	{"url", "tang, vault, azure-key-vault: the server", URL(url, "https", "http"), .in_specs = true,
	 .is_column = true, .example = "https://vault.example.com:8200"},
	{"key", "pkcs11: the URI of a key; vault, azure-key-vault: its name", TEXT(key), .in_specs = true,
	 .is_column = true, .example = "shop-12"},
	{"secret", "holds the PIN (pkcs11), the secret ID or token (vault), or the client secret (azure-key-vault)",
	 NAME(secret), .refers_to = "secret", .in_specs = true, .example = "vault-login"},
	{"ca", "certificates in PEM format that are trusted instead of the system's", LINES(ca), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----"},
	{"pcrs", "tpm2: the SHA-256 PCRs that must be unchanged, separated by commas", TEXT(pcrs), .in_specs = true,
	 .example = "7"},
	{"thumbprint", "tang: the output of tang-show-keys on the server", TEXT(thumbprint), .in_specs = true,
	 .example = "x100_1k6GPiDOaMlL3WbpCjHOy9ul1bSfdhI3M08wO0"},
	{"module", "pkcs11: the name of the module in `p11-kit list-modules`", TEXT(module), .in_specs = true,
	 .example = "opensc-pkcs11"},
	{"network-hsm", "pkcs11: the key is in another machine, which is not stolen with a node", BOOL(network_hsm),
	 .in_specs = true, .counts = COUNTS_NEVER, .example = "true"},
	{"role-id", "vault: the role ID of an AppRole; without it, secret holds a token", TEXT(role_id),
	 .in_specs = true, .example = "shop-12"},
	{"node-roles", "vault: AppRoles for individual nodes, instead of role-id and secret",
	 LIST(node_roles, role_kind), .in_specs = true, .by_key = true,
	 .example = "{n1: {role-id: shop-12-n1, secret: vault-n1}}"},
	{"mount", "vault: the path of the transit engine; transit if omitted", TEXT(mount), .in_specs = true,
	 .example = "transit"},
	{"auth-mount", "vault: the path of the AppRole method; approle if omitted", TEXT(auth_mount), .in_specs = true,
	 .example = "approle"},
	{"namespace", "vault: the namespace", TEXT(vault_namespace), .in_specs = true, .example = "retail"},
	{"context", "vault: the context for a derived key", TEXT(context), .in_specs = true, .example = "shop-12"},
	{"token-url", "azure-key-vault: the token endpoint of the tenant", URL(token_url, "https"), .in_specs = true,
	 .example = "https://login.microsoftonline.com/TENANT/oauth2/v2.0/token"},
	{"client-id", "azure-key-vault: the ID of the application", TEXT(client_id), .in_specs = true,
	 .example = "00001111-aaaa-2222-bbbb-3333cccc4444"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "in the back office"},
	{"labels", "for filtering lists: kedge key-provider ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind key_provider_kind = {KEY_PROVIDER_KIND, "a key provider",
				       "a TPM, token or server that protects the nodes' keys", FIELDS(fields),
				       .check = check};
