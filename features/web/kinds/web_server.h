/* SPDX-License-Identifier: Apache-2.0
 * The spec of a web server. */
#ifndef KEDGE_RESOURCE_KINDS_WEB_SERVER_H
#define KEDGE_RESOURCE_KINDS_WEB_SERVER_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#include <string.h>

#define WEB_SERVER_DEFAULT   "default"
#define WEB_SERVER_NAMES_MAX 16

#define WEB_SERVER_TEXT_BYTES_MAX 512

struct web_server_acme {
	uint64_t said;
	char directory[WEB_SERVER_TEXT_BYTES_MAX]; /* "": ACME is not used */
	char email[WEB_SERVER_TEXT_BYTES_MAX];
	char dns_provider[NAME_BYTES_MAX];
	char secret[NAME_BYTES_MAX];
	char resolver[WEB_SERVER_TEXT_BYTES_MAX];
};

struct web_server_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	bool enabled;
	uint32_t n_names;
	char names[WEB_SERVER_NAMES_MAX][NAME_BYTES_MAX];
	char certificate[(16U << 10) + 1];
	char private_key[(8U << 10) + 1];
	struct web_server_acme acme;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* The other entries of `names` are IPv4 addresses. */
static inline bool web_server_is_dns_name(const char *name)
{
	return name[strspn(name, "0123456789.")] != '\0';
}

extern const struct kind web_server_kind;

#endif
