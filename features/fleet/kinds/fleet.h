/* SPDX-License-Identifier: Apache-2.0
 * The specs of a fleet: sites and rollouts at the hub, and the link at each site. */
#ifndef KEDGE_RESOURCE_KINDS_FLEET_H
#define KEDGE_RESOURCE_KINDS_FLEET_H

#include "proto/resource/kind.h"
#include "base/calendar.h"
#include "proto/resource/spec.h"

#define FLEET_SITE_KIND           "fleet-site"
#define FLEET_ROLLOUT_KIND        "fleet-rollout"
#define FLEET_LINK_KIND           "fleet-link"
#define FLEET_LINK_NAME           "hub"
#define FLEET_SITES_MAX           2500
#define FLEET_ROLLOUTS_MAX        64
#define FLEET_ROLLOUTS_MAX_10     16 /* below FEATURE_AUTOMATION */
#define FLEET_SECRETS_MAX         16
#define FLEET_RINGS_MAX           16
#define FLEET_VALUES_MAX          32
#define FLEET_ADDRESSES_MAX       8
#define FLEET_ADDRESSES_BYTES_MAX 640
#define FLEET_PROXY_BYTES_MAX     256
#define FLEET_KEY_BYTES           65 /* 64 hexadecimal digits */

struct fleet_site_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	uint32_t ring, n_values, n_labels;
	struct named_long_text values[FLEET_VALUES_MAX];
	struct named_text labels[LABELS_MAX];
	char window[CALENDAR_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_rollout_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char documents[FIELD_LINES_BYTES_MAX];
	uint32_t attempt, n_site_labels, n_secrets;
	char secrets[FLEET_SECRETS_MAX][NAME_BYTES_MAX];
	struct named_text site_labels[LABELS_MAX];
	usec_t soak;
	bool paused, restart, revert;
	char window[CALENDAR_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_link_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], site[NAME_BYTES_MAX], role[NAME_BYTES_MAX];
	char addresses[FLEET_ADDRESSES_BYTES_MAX];
	char token[FLEET_KEY_BYTES];
	char proxy[FLEET_PROXY_BYTES_MAX], proxy_login[FLEET_PROXY_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

struct fleet_address {
	char host[256], port[6];
};

/* [any] Parse "HOST:PORT,HOST:PORT". Returns the number of addresses; 0: the list is invalid. */
size_t fleet_addresses_parse(const char *text, struct fleet_address ret[FLEET_ADDRESSES_MAX]);

/* [any] Is @text 64 hexadecimal digits? */
bool fleet_is_key(const char *text);
/* [any] Does the rollout select a site with these @n labels? */
bool fleet_selects(const struct fleet_rollout_spec *r, const struct named_text *labels, size_t n);

extern const struct kind fleet_site_kind;

extern const struct kind fleet_rollout_kind;

extern const struct kind fleet_link_kind;

#endif
