/* SPDX-License-Identifier: Apache-2.0
 * The specs of a fleet: sites and rollouts at the hub, and the link at each site. */
#ifndef KEDGE_RESOURCE_KINDS_FLEET_H
#define KEDGE_RESOURCE_KINDS_FLEET_H

#include "proto/resource/kind.h"
#include "base/calendar.h"
#include "proto/resource/spec.h"

#define FLEET_SITE_KIND              "fleet-site"
#define FLEET_ROLLOUT_KIND           "fleet-rollout"
#define FLEET_LINK_KIND              "fleet-link"
#define FLEET_LINK_NAME              "hub"
#define FLEET_HOST_DIR               "/var/lib/kedge-witness-host"
#define FLEET_HOST_TOKEN_FILE        "token"
#define FLEET_HOST_LISTEN_FILE       "listen"
#define FLEET_SITES_MAX              2500
#define FLEET_ROLLOUTS_MAX           64
#define FLEET_SECRETS_MAX            48
#define FLEET_DOCUMENTS_BYTES_MAX    (128u << 10)
#define FLEET_SITE_SECRETS_BYTES_MAX (16u << 10)
#define FLEET_RINGS_MAX              16
#define FLEET_VALUES_MAX             32
#define FLEET_ADDRESSES_MAX          8
#define FLEET_ADDRESSES_BYTES_MAX    640
#define FLEET_PROXY_BYTES_MAX        256
#define FLEET_KEY_BYTES              65 /* 64 hexadecimal digits */

struct fleet_site_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	uint32_t ring, n_values, n_labels;
	struct named_long_text values[FLEET_VALUES_MAX];
	struct named_text labels[LABELS_MAX];
	char window[CALENDAR_BYTES_MAX];
	char secrets[FLEET_SITE_SECRETS_BYTES_MAX];
	char witness_address[ADDRESS_BYTES_MAX], witness_host[NAME_BYTES_MAX];
	uint32_t max_witnesses;
	char hub_addresses[FLEET_ADDRESSES_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_rollout_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char documents[FLEET_DOCUMENTS_BYTES_MAX];
	uint32_t attempt, tolerate, max_in_progress, n_site_labels, n_secrets, n_values, n_approve_rings;
	char approve_rings[FLEET_RINGS_MAX][NAME_BYTES_MAX];
	struct named_long_text values[FLEET_VALUES_MAX];
	char secrets[FLEET_SECRETS_MAX][NAME_BYTES_MAX];
	struct named_text site_labels[LABELS_MAX];
	usec_t soak;
	bool paused, restart, revert, correct_drift, prune;
	char window[CALENDAR_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_link_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], site[NAME_BYTES_MAX], role[NAME_BYTES_MAX];
	char addresses[FLEET_ADDRESSES_BYTES_MAX];
	char token[FLEET_KEY_BYTES];
	char proxy[FLEET_PROXY_BYTES_MAX], proxy_login[FLEET_PROXY_BYTES_MAX];
	bool witness, delegate_identity, delegate_secrets;
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_address {
	char host[256], port[6];
};

/* [any] Parse "HOST:PORT,HOST:PORT". Returns the number of addresses; 0: the list is invalid. */
size_t fleet_addresses_parse(const char *text, struct fleet_address ret[FLEET_ADDRESSES_MAX]);

/* [any] Is @text 64 hexadecimal digits? */
bool fleet_is_key(const char *text);
/* [any] Read the site, the secret and the addresses from the output of `kedge fleet token`. */
bool fleet_token_parse(const char *token, struct fleet_link_spec *ret);
/* [any] Why the role of @link does not go with what it delegates; NULL: it does. */
const char *fleet_delegation_mistake(const struct fleet_link_spec *link);
/* [any] The number of a ring; 0: @text is none. */
uint32_t fleet_ring_named(const char *text);
/* [any] Does the rollout select a site with these @n labels? */
bool fleet_selects(const struct fleet_rollout_spec *r, const struct named_text *labels, size_t n);

extern const struct kind fleet_site_kind;

extern const struct kind fleet_rollout_kind;

extern const struct kind fleet_link_kind;

#endif
