/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for fleet sites, rollouts and links. */
#include "features/fleet/api/fleet.h"
#include "agent/api/troubles.h"
#include "features/fleet/api/feature.h"

#include <string.h>

#define UNREACHABLE_AFTER (300 * USEC_PER_SEC)

struct fleet_credential fleet_credential_load(struct api *api, const char *site)
{
	struct fleet_credential credential;
	struct buf secret = {0};

	(void)store_resource_part(api->store, FLEET_SITE_KIND, site, RESOURCE_SECRET, &secret);
	if (!fleet_decode(&fleet_credential_type, fleet_state_of(fleet_view(&secret)), &credential))
		credential = (struct fleet_credential){0};
	buf_free(&secret);
	return credential;
}

static void pack_site(struct api *api, const char *name, struct pack *p)
{
	struct fleet_credential credential = fleet_credential_load(api, name);

	pack_map(p);
	pack_kv_str(p, "state", credential.key[0] ? "enrolled" : "unenrolled");
	pack_end(p);
}

static void pack_link(struct api *api, const char *name KEDGE_UNUSED, struct pack *p)
{
	struct fleet_summary s =
		fleet_state(api)->fleet ? fleet_state(api)->fleet->site.summary : (struct fleet_summary){0};

	pack_map(p);
	pack_kv_str(p, "state", s.is_connected ? "connected" : node_leads(api->node) ? "connecting" : "unknown");
	pack_kv_str(p, "error", s.problem[0] ? s.problem : NULL);
	pack_end(p);
}

static void find_rollout_alerts(struct trouble_list *l, const char *name)
{
	char state[NAME_BYTES_MAX], reason[RESOURCE_STATUS_BYTES_MAX];
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource_part(l->api->store, FLEET_ROLLOUT_KIND, name, RESOURCE_STATUS, &stored);
	if (unpack_str(unpack_key(kind_open(&u, &stored), "state"), state, sizeof state) &&
	    strcmp(state, "stopped") == 0 && unpack_str(unpack_key(u.root, "reason"), reason, sizeof reason))
		fleet_mask(trouble_add(l, &fleet_alerts[ALERT_FLEET_ROLLOUT_STOPPED], name,
				       "rollout %s has stopped: %s", name, reason)
				   ->text,
			   "");
	else if (unpack_key(u.root, "lacks_values"))
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_VALUES_MISSING], name,
				  "rollout %s skips sites that lack a value", name);
	unpack_free(&u);
	buf_free(&stored);
}

void fleet_find_alerts(struct trouble_list *l)
{
	char names[FLEET_ROLLOUTS_MAX][NAME_BYTES_MAX];
	const struct fleet *f = fleet_state(l->api)->fleet;
	size_t n;

	if (!f)
		return;
	n = store_resource_names(l->api->store, FLEET_ROLLOUT_KIND, "", names, FLEET_ROLLOUTS_MAX);
	for (size_t i = 0; i < n; i++)
		find_rollout_alerts(l, names[i]);
	if (f->hub.summary.offline > 0)
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_SITES_OFFLINE], "", "sites that are offline: %u",
				  f->hub.summary.offline);
	if (f->hub.summary.critical > 0)
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_SITES_CRITICAL], "", "sites with a critical alert: %u",
				  f->hub.summary.critical);
	if (f->site.is_wanted && clock_boottime() > f->site.connected + UNREACHABLE_AFTER)
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_HUB_UNREACHABLE], "", "no connection to the hub: %s",
				  f->site.summary.problem);
}

/* Using a site means calling it, with no more than the caller's own role. */
const struct kind_ops fleet_site_ops = {
	.kind = &fleet_site_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_VIEWER},
	.limit = FLEET_SITES_MAX,
	.status = pack_site,
};

/* Its documents may contain secrets, and are applied with the whole role that a site has granted. */
const struct kind_ops fleet_rollout_ops = {
	.kind = &fleet_rollout_kind,
	.access = {.read = NET_ROLE_ADMIN, .write = NET_ROLE_ADMIN},
	.limit = FLEET_ROLLOUTS_MAX,
};

const struct kind_ops fleet_link_ops = {
	.kind = &fleet_link_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = 1,
	.status = pack_link,
};
