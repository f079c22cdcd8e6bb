/* SPDX-License-Identifier: Apache-2.0
 * The fields of fleet sites, rollouts and links. */
#include "features/fleet/kinds/fleet.h"

#include "base/features.h"
#include "proto/resource/table.h"
#include "proto/resource/write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

size_t fleet_addresses_parse(const char *text, struct fleet_address ret[FLEET_ADDRESSES_MAX])
{
	for (size_t n = 0; n < FLEET_ADDRESSES_MAX; n++) {
		unsigned long port;
		int used = 0;

		if (sscanf(text, "[%255[0-9a-fA-F:.]]:%5[0-9]%n", ret[n].host, ret[n].port, &used) != 2 &&
		    sscanf(text, "%255[0-9a-zA-Z.-]:%5[0-9]%n", ret[n].host, ret[n].port, &used) != 2)
			break;
		port = strtoul(ret[n].port, NULL, 10);
		if (port == 0 || port > UINT16_MAX)
			break;
		if (text[used] != ',')
			return text[used] ? 0 : n + 1;
		text += used + 1;
	}
	return 0;
}

bool fleet_is_key(const char *text)
{
	return strlen(text) == FLEET_KEY_BYTES - 1 && !text[strspn(text, "0123456789abcdef")];
}

bool fleet_token_parse(const char *token, struct fleet_link_spec *ret)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX];
	int used = 0;

	return sscanf(token, "kedge-fleet:%63[^:]:%64[^:]:%639s%n", ret->site, ret->token, ret->addresses, &used) ==
		       3 &&
	       !token[used] && name_is_valid(ret->site) && fleet_is_key(ret->token) &&
	       fleet_addresses_parse(ret->addresses, addresses) > 0;
}

uint32_t fleet_ring_named(const char *text)
{
	char *end;
	unsigned long ring = strtoul(text, &end, 10);

	return !*end && ring <= FLEET_RINGS_MAX ? (uint32_t)ring : 0;
}

bool fleet_selects(const struct fleet_rollout_spec *r, const struct named_text *labels, size_t n)
{
	size_t matches = 0;

	for (size_t i = 0; i < r->n_site_labels; i++)
		for (size_t k = 0; k < n; k++)
			matches += strcmp(r->site_labels[i].name, labels[k].name) == 0 &&
				   strcmp(r->site_labels[i].text, labels[k].text) == 0;
	return matches == r->n_site_labels;
}

static int check_window(const char *text, const struct msgpack_object *root, struct mistake *m)
{
	struct calendar window;
	struct err e = {0};

	return calendar_parse_window(text, &window, &e) < 0 ? mistake_set(m, unpack_key(root, "window"), "%s", e.text)
							    : 0;
}

static int check_site(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX];
	const struct fleet_site_spec *s = spec;

	if (s->witness_address[0] && fleet_addresses_parse(s->witness_address, addresses) != 1)
		return mistake_set(m, unpack_key(root, "witness-address"), "witness-address must be HOST:PORT");
	if (s->hub_addresses[0] && fleet_addresses_parse(s->hub_addresses, addresses) == 0)
		return mistake_set(m, unpack_key(root, "hub-addresses"),
				   "hub-addresses must be 1 to %d times HOST:PORT, separated by commas",
				   FLEET_ADDRESSES_MAX);
	return check_window(s->window, root, m);
}

static int check_rollout(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct fleet_rollout_spec *r = spec;

	for (size_t i = 0; i < r->n_approve_rings; i++)
		if (!fleet_ring_named(r->approve_rings[i]))
			return mistake_set(m, unpack_key(root, "approve-rings"),
					   "approve-rings takes numbers from 1 to %d", FLEET_RINGS_MAX);
	if (r->window[0] && !r->restart)
		return mistake_set(m, unpack_key(root, "window"),
				   "window limits only restarts: set restart: true, or remove it");
	return check_window(r->window, root, m);
}

#define S struct fleet_site_spec
static const struct field site_fields[] = {
	{"kind", FLEET_SITE_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the sites of the hub", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "shop-12"},
	{"ring", "rollouts reach lower rings first", U32(ring), .min = 1, .max = FLEET_RINGS_MAX, .preset = "2",
	 .in_specs = true, .is_column = true},
	{"values", "what ${values.NAME} stands for in rollouts; visible to viewers", LONG_MAP(values), .in_specs = true,
	 .example = "{memory: 2GiB}"},
	{"window", "when any rollout may restart VMs or begin updates here; it replaces the rollout's window",
	 TEXT(window), .in_specs = true, .example = "02:00-04:00 America/Chicago"},
	{"secrets",
	 "write-only; lines of NAME: VALUE, for ${site.secrets.NAME} in rollouts; the other names stay, and NAME: none "
	 "removes one",
	 LINES(secrets), .is_secret = true, .stays = true, .by_key = true, .example = "'till-key: s3cret'"},
	{"hub-addresses", "HOST:PORT,... at which the site also tries to reach this hub, once it has received them",
	 TEXT(hub_addresses), .in_specs = true, .stays = true, .level = FEATURE_FLEET_RUNS,
	 .example = "hub2.example.com:7443"},
	{"witness-address", "makes it a host of witnesses: HOST:PORT of the first one, as the sites reach it",
	 TEXT(witness_address), .in_specs = true, .example = "witness.example.com:7500"},
	{"max-witnesses", "how many witnesses such a host runs, on consecutive ports", U32(max_witnesses), .min = 1,
	 .max = FLEET_SITES_MAX, .preset = "250", .in_specs = true},
	{"witness-host", "the host for the witness of this site; if omitted, the one with the fewest",
	 NAME(witness_host), .in_specs = true, .example = "witnesses-1"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "High Street"},
	{"labels", "for selecting sites in rollouts and lists", MAP(labels), .in_specs = true,
	 .example = "{region: north}"},
};
const struct kind fleet_site_kind = {FLEET_SITE_KIND, "a fleet site", "a cluster that this hub manages",
				     FIELDS(site_fields), .check = check_site};
#undef S

#define S struct fleet_rollout_spec
static const struct field rollout_fields[] = {
	{"kind", FLEET_ROLLOUT_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the rollouts of the hub", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "tills"},
	{"documents", "the YAML that each site applies; a change starts again at the first ring", LINES(documents),
	 .required = true, .in_specs = true, .example = "'{kind: project, name: shop}'"},
	{"site-labels", "only sites with all of these labels; if omitted, every site", MAP(site_labels),
	 .in_specs = true, .example = "{region: north}"},
	{"soak", "how long each site must stay healthy and free of new alerts", DURATION(soak), .min = USEC_PER_SEC,
	 .max = 7 * 86400 * USEC_PER_SEC, .preset = "10m", .in_specs = true, .is_column = true},
	{"restart", "restart the VMs that need it, one at a time at each site", BOOL(restart), .preset = "false",
	 .in_specs = true},
	{"window", "when VMs may be restarted and host updates may begin; at any time if omitted", TEXT(window),
	 .in_specs = true, .example = "Mon-Fri 02:00-04:00 Europe/Berlin"},
	{"secrets", "secrets of the hub; each supplies ${values.NAME} to all sites", NAMES(secrets),
	 .refers_to = "secret", .in_specs = true, .example = "[db-password]"},
	{"values", "what ${values.NAME} stands for at sites that do not set it", LONG_MAP(values), .in_specs = true,
	 .example = "{memory: 1GiB}"},
	{"tolerate", "how many sites may fail without stopping the rollout", U32(tolerate), .max = FLEET_SITES_MAX,
	 .preset = "0", .in_specs = true},
	{"max-in-progress", "how many sites may apply or soak a new version at a time; 0: a whole ring",
	 U32(max_in_progress), .max = FLEET_SITES_MAX, .preset = "0", .in_specs = true},
	{"approve-rings", "rings that get new documents only after `kedge fleet approve`", NAMES(approve_rings),
	 .in_specs = true, .example = "[3]"},
	{"correct-drift", "apply the documents again at a site that differs from them, instead of only reporting it",
	 BOOL(correct_drift), .preset = "false", .in_specs = true},
	{"prune", "delete the objects that a new version no longer has, except those that hold data", BOOL(prune),
	 .preset = "false", .in_specs = true},
	{"revert",
	 "roll out the last earlier documents that had completed, instead of these; if omitted, it stays until the "
	 "documents change",
	 BOOL(revert), .preset = "false", .in_specs = true, .is_computed = true},
	{"paused", "send the documents to no further site, and restart nothing", BOOL(paused), .shows_default = true,
	 .preset = "false", .in_specs = true},
	{"attempt", "raise it to start again with the same documents", U32(attempt), .min = 1, .max = 1000000,
	 .preset = "1", .in_specs = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "the till of every shop"},
};
const struct kind fleet_rollout_kind = {
	FLEET_ROLLOUT_KIND,     "a fleet rollout",      "documents that the sites of this hub apply, ring by ring",
	FIELDS(rollout_fields), .check = check_rollout, .writes_blocks = true};
#undef S

const char *fleet_delegation_mistake(const struct fleet_link_spec *link)
{
	bool is_admin = strcmp(link->role, "admin") == 0;

	if (link->delegate_identity && !is_admin)
		return "delegate-identity requires the role admin, because a provider's rules can give that role";
	if (link->delegate_secrets && !is_admin && strcmp(link->role, "operator") != 0)
		return "delegate-secrets requires the role operator or admin";
	return NULL;
}

static int check_link(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX];
	const struct fleet_link_spec *s = spec;

	if (strcmp(s->name, FLEET_LINK_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one fleet link: name it " FLEET_LINK_NAME);
	if (fleet_addresses_parse(s->addresses, addresses) == 0)
		return mistake_set(m, unpack_key(root, "addresses"),
				   "addresses must be 1 to %d times HOST:PORT, separated by commas",
				   FLEET_ADDRESSES_MAX);
	if (s->proxy[0] && fleet_addresses_parse(s->proxy, addresses) != 1)
		return mistake_set(m, unpack_key(root, "proxy"), "proxy must be HOST:PORT");
	if (!fleet_is_key(s->token) && strcmp(s->token, VALUE_KEPT) != 0)
		return mistake_set(m, unpack_key(root, "token"),
				   "token must be 64 hexadecimal digits: use kedge fleet enrol");
	if (fleet_delegation_mistake(s))
		return mistake_in(m, root, "role", "%s", fleet_delegation_mistake(s));
	return 0;
}

#define S struct fleet_link_spec
static const struct field link_fields[] = {
	{"kind", FLEET_LINK_KIND, .type = FIELD_KIND, .required = true},
	{"name", "always " FLEET_LINK_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = FLEET_LINK_NAME},
	{"site", "the name of this cluster at the hub", NAME(site), .required = true, .in_specs = true,
	 .is_column = true, .example = "shop-12"},
	{"addresses", "HOST:PORT of the hub's nodes, separated by commas", TEXT(addresses), .required = true,
	 .in_specs = true, .is_column = true, .example = "hub.example.com:7443"},
	{"role", "the most that the hub may do here", ROLE(role), .preset = "viewer", .in_specs = true,
	 .is_column = true},
	{"token", "write-only; the secret part of the enrolment token", TEXT(token), .required = true,
	 .is_secret = true, .example = "abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789"},
	{"proxy", "HOST:PORT of an HTTP proxy that allows CONNECT to the addresses", TEXT(proxy), .in_specs = true,
	 .example = "proxy.example.com:3128"},
	{"proxy-login", "write-only; USER:PASSWORD for the proxy's Basic authentication", TEXT(proxy_login),
	 .is_secret = true, .example = "shop-12:secret"},
	{"witness", "while the cluster has two nodes and no witness, take one from a host of the hub", BOOL(witness),
	 .preset = "false", .in_specs = true},
	{"delegate-identity", "every admin of the hub may define identity providers here; requires the role admin",
	 BOOL(delegate_identity), .preset = "false", .in_specs = true},
	{"delegate-secrets", "with the role operator, admins of the hub may define and use the secrets of containers",
	 BOOL(delegate_secrets), .preset = "false", .in_specs = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "head office"},
};
const struct kind fleet_link_kind = {FLEET_LINK_KIND, "a fleet link", "the connection of this cluster to its hub",
				     FIELDS(link_fields), .check = check_link};
