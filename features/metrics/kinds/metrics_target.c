/* SPDX-License-Identifier: Apache-2.0
 * The fields of a metrics target. */
#include "features/metrics/kinds/metrics_target.h"
#include "proto/resource/table.h"

#include <ctype.h>
#include <string.h>

#define S struct metrics_target_oauth2
static const struct field oauth2_fields[] = {
	{"token-url", "the token endpoint", URL(token_url, "https", "http"), .required = true,
	 .example = "https://login.example.com/oauth2/token"},
	{"client-id", "the ID of the client", TEXT(client_id), .required = true, .example = "kedge"},
	{"scope", "the scope to request", TEXT(scope), .example = "https://monitor.azure.com//.default"},
};
static const struct kind oauth2_kind = {"oauth2", "an OAuth 2.0 client", "OAuth 2.0 client credentials",
					FIELDS(oauth2_fields)};
#undef S

static bool is_label_name(const char *name)
{
	return !isdigit((unsigned char)name[0]) && strncmp(name, "__", 2) != 0 && !strpbrk(name, ".-");
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct metrics_target_spec *t = spec;
	const char *method = t->user[0] ? "user" : "oauth2";

	if (t->user[0] && t->oauth2.token_url[0])
		return mistake_set(m, unpack_key(root, "user"), "user and oauth2 exclude each other: remove one");
	if ((t->user[0] || t->oauth2.token_url[0]) && !t->secret[0])
		return mistake_set(m, unpack_key(root, method), "%s requires the field secret", method);
	for (size_t i = 0; i < t->n_external_labels; i++)
		if (!is_label_name(t->external_labels[i].name))
			return mistake_set(
				m, unpack_key(root, "external-labels"),
				"invalid label name '%s': use letters, digits and '_', starting with a letter",
				t->external_labels[i].name);
	return 0;
}

#define S struct metrics_target_spec
static const struct field fields[] = {
	{"kind", "metrics-target", .type = FIELD_KIND, .required = true},
	{"name", "unique among the metrics targets of the cluster", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "head-office"},
	{"url", "the remote write endpoint", URL(url, "https", "http"), .required = true, .in_specs = true,
	 .is_column = true, .example = "https://prometheus.example.com/api/v1/write"},
	{"interval", "time between pushes", DURATION(interval), .min = USEC_PER_SEC, .max = 240 * USEC_PER_SEC,
	 .preset = "30s", .in_specs = true, .is_column = true},
	{"secret", "holds the client secret for oauth2, the password for user, or otherwise a bearer token",
	 NAME(secret), .refers_to = "secret", .in_specs = true, .example = "metrics-key"},
	{"user", "the user for basic authentication", TEXT(user), .in_specs = true, .example = "shop12"},
	{"oauth2", "obtain access tokens with OAuth 2.0 client credentials", GROUP(oauth2, oauth2_kind),
	 .in_specs = true},
	{"external-labels", "added to every series; may replace cluster, instance and job", MAP(external_labels),
	 .in_specs = true, .example = "{region: north}"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "central monitoring"},
	{"labels", "for filtering lists: kedge metrics-target ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind metrics_target_kind = {"metrics-target", "a metrics target", "a receiver of Prometheus remote write",
					 FIELDS(fields), .check = check};
