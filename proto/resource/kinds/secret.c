/* SPDX-License-Identifier: Apache-2.0
 * The fields of a secret. */
#include "proto/resource/kinds/secret.h"

#include "base/date.h"
#include "proto/resource/table.h"
#include "proto/resource/write.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct secret_spec *s = spec;

	if (s->expires[0] && date_parse(s->expires, DATE_DAY) == 0)
		return mistake_set(m, unpack_key(root, "expires"), "expires must be a date such as 2040-01-31");
	if (!s->vault.provider[0])
		return 0;
	if (s->value[0] && strcmp(s->value, VALUE_KEPT) != 0)
		return mistake_set(m, unpack_key(root, "vault"), "value and vault exclude each other: remove one");
	if (!secret_is_path(s->vault.mount) || !secret_is_path(s->vault.path))
		return mistake_set(
			m, unpack_key(root, "vault"),
			"invalid mount or path: use letters, digits and ._-@+=, without a '/' at either end");
	return 0;
}

#define S struct secret_vault
static const struct field vault_fields[] = {
	{"provider", "a key provider of the type vault, for its server and login", NAME(provider), .required = true,
	 .refers_to = "key-provider", .example = "head-office"},
	{"mount", "the path of the KV version 2 engine", TEXT(mount), .preset = "secret"},
	{"path", "as in `vault kv get -mount=MOUNT PATH`, without data/", TEXT(path), .required = true,
	 .example = "shop-12/database"},
	{"key", "the key whose value is used", TEXT(key), .required = true, .example = "password"},
	{"refresh", "time between reads", DURATION(refresh), .min = USEC_PER_SEC, .max = 86400 * USEC_PER_SEC,
	 .preset = "5m"},
};
static const struct kind vault_kind = {"vault", "a value in Vault", "a value in Vault's KV engine",
				       FIELDS(vault_fields)};
#undef S

#define S struct secret_spec
static const struct field fields[] = {
	{"kind", "secret", .type = FIELD_KIND, .required = true},
	{"name", "unique among the secrets of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "backup-password"},
	PROJECT_FIELD,
	{"value", "write-only; (kept) leaves the stored value unchanged", LINES(value), .required = true,
	 .instead = "vault", .is_secret = true, .example = "correct horse battery staple"},
	{"vault", "read the value from Vault; only for administrators of the cluster", GROUP(vault, vault_kind),
	 .in_specs = true},
	{"expires", "the date on which the value stops working, for an alert three weeks before", TEXT(expires),
	 .in_specs = true, .example = "2040-01-31"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "rotated every year"},
	{"labels", "for filtering lists: kedge secret ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind secret_kind = {"secret", "a secret", "a write-only password, token or key", FIELDS(fields),
				 .check = check};

bool secret_is_path(const char *text)
{
	for (;;) {
		size_t n = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@+=");

		if (strspn(text, ".") == n)
			return false;
		if (text[n] != '/')
			return text[n] == '\0';
		text += n + 1;
	}
}
