/* SPDX-License-Identifier: Apache-2.0
 * The fields of an audit target. */
#include "features/audit/kinds/audit_target.h"
#include "proto/resource/table.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct audit_target_spec *t = spec;
	const char *separator = strstr(t->url, "://");

	if (separator && strpbrk(separator + strlen("://"), "/?#"))
		return mistake_set(m, unpack_key(root, "url"),
				   "url must be tcp://HOST:PORT or tls://HOST:PORT, without a path");
	if (strstr(t->ca, "PRIVATE KEY"))
		return mistake_set(m, unpack_key(root, "ca"), "ca contains a private key: specify only certificates");
	if (t->ca[0] && strncmp(t->url, "tls:", strlen("tls:")) != 0)
		return mistake_set(m, unpack_key(root, "ca"), "ca requires a tls:// url");
	return 0;
}

#define S struct audit_target_spec
static const struct field fields[] = {
	{"kind", "audit-target", .type = FIELD_KIND, .required = true},
	{"name", "unique among the audit targets of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "head-office"},
	{"url", "the syslog server; the default port is 514 for tcp and 6514 for tls", URL(url, "tls", "tcp"),
	 .required = true, .in_specs = true, .is_column = true, .example = "tls://127.0.0.1:6514"},
	{"framing", "newline for a server that expects plain lines; octet-counting if omitted",
	 ENUM(framing, "octet-counting", "newline"), .in_specs = true, .level = FEATURE_NAMED_SITES,
	 .example = "newline"},
	{"ca", "PEM certificates to trust in addition to the system's", LINES(ca), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "central log server"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind audit_target_kind = {"audit-target", "an audit target",
				       "a syslog server that receives the audit trail", FIELDS(fields), .check = check};
