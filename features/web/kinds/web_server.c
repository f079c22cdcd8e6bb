/* SPDX-License-Identifier: Apache-2.0
 * The fields of a web server. */
#include "proto/resource/table.h"
#include "features/web/kinds/web_server.h"

#include <string.h>

#define S struct web_server_acme
static const struct field acme_fields[] = {
	{"directory", "the ACME server's URL; by setting it, you accept that server's terms of service",
	 URL(directory, "https"), .required = true, .example = "https://acme.example.com/directory"},
	{"email", "the contact of the ACME account", TEXT(email), .required = true, .example = "it@example.com"},
	{"dns-provider", "publishes the DNS challenge; one of `lego dnshelp`", NAME(dns_provider), .required = true,
	 .example = "rfc2136"},
	{"secret", "holds the provider's settings as lines of NAME=VALUE", NAME(secret), .refers_to = "secret",
	 .example = "dns-credentials"},
	{"resolver", "HOST:PORT of the DNS server to query instead of the node's and the authoritative ones",
	 TEXT(resolver), .example = "10.0.0.53:53"},
};
static const struct kind acme_kind = {"acme", "an ACME account", "automatic certificates", FIELDS(acme_fields)};
#undef S

#define S struct web_server_spec
static const struct field fields[] = {
	{"kind", "web-server", .type = FIELD_KIND, .required = true},
	{"name", "the node that it applies to, or \"" WEB_SERVER_DEFAULT "\" for all nodes without their own",
	 NAME(name), .required = true, .counts = COUNTS_NEVER, .example = WEB_SERVER_DEFAULT},
	{"enabled", "whether the cluster port serves HTTP", BOOL(enabled), .shows_default = true, .preset = "true",
	 .in_specs = true, .is_column = true},
	{"names", "further DNS names and IPv4 addresses for the certificate that the cluster issues", NAMES(names),
	 .in_specs = true, .is_column = true, .example = "[kedge.example.com]"},
	{"certificate", "your own PEM certificate, followed by its intermediates", LINES(certificate), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----"},
	{"private-key", "the certificate's PEM key; write-only", LINES(private_key), .is_secret = true,
	 .example = "(kept)"},
	{"acme", "obtain and renew a certificate for the DNS names in names", GROUP(acme, acme_kind), .in_specs = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "renewed by certbot"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};

static int check_acme(const S *s, const struct msgpack_object *acme, struct mistake *m)
{
	bool has_name = false;

	for (size_t i = 0; i < s->n_names; i++)
		has_name |= web_server_is_dns_name(s->names[i]);
	if (s->certificate[0])
		return mistake_set(m, acme, "acme and certificate exclude each other: remove one");
	if (!has_name)
		return mistake_set(m, acme, "acme requires a DNS name in names");
	if (!strchr(s->acme.email, '@') || strpbrk(s->acme.email, "/ "))
		return mistake_set(m, unpack_key(acme, "email"), "invalid email address");
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *s = spec;

	if (!s->certificate[0] != !s->private_key[0])
		return mistake_in(m, root, s->certificate[0] ? "private-key" : "certificate",
				  "specify both certificate and private-key, or neither");
	if (strstr(s->certificate, "PRIVATE KEY"))
		return mistake_set(
			m, unpack_key(root, "certificate"),
			"certificate contains a private key, which viewers could read: move it to private-key");
	return s->acme.directory[0] ? check_acme(s, unpack_key(root, "acme"), m) : 0;
}

const struct kind web_server_kind = {"web-server", "a web server", "the settings for the web UI and the REST API",
				     FIELDS(fields), .check = check};
