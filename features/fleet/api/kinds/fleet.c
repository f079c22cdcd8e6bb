/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for fleet sites, rollouts and links. */
#include "features/fleet/api/fleet.h"
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/alerts/troubles.h"
#include "features/fleet/api/feature.h"
#include "base/mask.h"
#include "features/fleet/results.h"
#include "features/fleet/api/rollout_secrets.h"

#include <errno.h>
#include <string.h>

#define UNREACHABLE_AFTER (300 * USEC_PER_SEC)

static struct fleet_credential load_credential(struct api *api, const char *kind, const char *name)
{
	struct fleet_credential credential;
	struct buf secret = {0};

	(void)store_resource_part(api->store, kind, name, RESOURCE_SECRET, &secret);
	if (!fleet_decode(&fleet_credential_type, fleet_state_of(fleet_view(&secret)), &credential))
		credential = (struct fleet_credential){0};
	buf_free(&secret);
	return credential;
}

struct fleet_credential fleet_credential_load(struct api *api, const char *site)
{
	return load_credential(api, FLEET_SITE_KIND, site);
}

struct connection {
	const char *state, *error;
	struct fleet_credential credential;
	struct buf secrets; /* their names */
};

static void put_secrets(const void *row, struct result_out *out)
{
	const struct buf *names = &((const struct connection *)row)->secrets;

	for (size_t at = 0; at < names->len; at += NAME_BYTES_MAX)
		result_put_text(out, (const char *)names->data + at);
}

#define S struct connection
static const struct result_key site_status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "enrolled|unenrolled"},
	{"secrets", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_secrets, .help = "their names"},
	{"replaced", RESULT_BOOLEAN | OR_ABSENT, FROM(credential.is_replaced),
	 .help = "it gets no rollout until its data is restored"},
	{0},
};
static const struct result site_status_result = {"FleetSiteStatus", site_status_keys};

static const struct result_key link_status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "connected|connecting|unknown"},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{"hub_addresses", RESULT_STRING | OR_ABSENT, FROM(credential.told),
	 .help = "further ones that the hub has sent"},
	{0},
};
static const struct result link_status_result = {"FleetLinkStatus", link_status_keys};
#undef S

static void pack_site(struct api *api, const char *name, struct pack *p)
{
	struct connection row = {.credential = fleet_credential_load(api, name)};

	row.state = row.credential.key[0] ? "enrolled" : "unenrolled";
	fleet_list_site_secrets(api, name, &row.secrets);
	result_pack(p, &site_status_result, &row);
	buf_free(&row.secrets);
}

static void pack_link(struct api *api, const char *name, struct pack *p)
{
	struct fleet_summary s =
		fleet_state(api)->fleet ? fleet_state(api)->fleet->site.summary : (struct fleet_summary){0};
	const char *state = s.is_connected ? "connected" : node_leads(api->node) ? "connecting" : "unknown";

	result_pack(p, &link_status_result,
		    &(struct connection){state, s.problem, .credential = load_credential(api, FLEET_LINK_KIND, name)});
}

static void judge_link(struct api *api, const char *, struct readiness *r)
{
	const struct fleet *f = fleet_state(api)->fleet;

	if (f && f->site.summary.problem[0])
		readiness_fail(r, NEEDS_OTHERS, "%s", f->site.summary.problem);
	else if (!f || !f->site.summary.is_connected)
		readiness_wait(r, NEEDS_NOTHING, "connecting");
}

static void judge_site(struct api *api, const char *name, struct readiness *r)
{
	if (!fleet_credential_load(api, name).key[0])
		readiness_wait(r, NEEDS_OTHERS, "waiting for its enrolment");
}

static uint64_t number_in(const struct msgpack_object *status, const char *key)
{
	uint64_t number = 0;

	(void)unpack_u64(unpack_key(status, key), &number);
	return number;
}

static void note_cb(void *found, const struct resource_key *, const struct store_resource *, struct message_bin)
{
	*(bool *)found = true;
}

/* Has a site or a secret changed after the log entry @index? */
static bool has_news(struct api *api, uint64_t index)
{
	bool found = false;

	store_resources_since(api->store, FLEET_SITE_KIND, index, note_cb, &found);
	store_resources_since(api->store, secret_kind.name, index, note_cb, &found);
	return found;
}

static void judge_rollout(struct api *api, const char *name, struct readiness *r)
{
	char state[NAME_BYTES_MAX] = "", reason[ANSWER_BYTES_MAX] = "";
	const struct fleet *f = fleet_state(api)->fleet;
	struct fleet_rollout_spec spec;
	struct buf stored = {0};
	struct unpack u;

	CHECK(kind_load(api, &fleet_rollout_ops, name, &spec));
	(void)store_resource_part(api->store, FLEET_ROLLOUT_KIND, name, RESOURCE_STATUS, &stored);
	(void)unpack_str(unpack_key(kind_open(&u, &stored), "state"), state, sizeof state);
	(void)unpack_str(unpack_key(u.root, "reason"), reason, sizeof reason);
	if (!f || has_news(api, f->hub.summary.settled) || number_in(u.root, "revision") != r->revision)
		readiness_wait(r, NEEDS_NOTHING, "starting");
	else if (strcmp(state, "stopped") == 0)
		readiness_fail(r, NEEDS_REPAIR, "the rollout has stopped: %s", reason);
	else if (spec.paused)
		readiness_wait(r, NEEDS_RESUME, "paused");
	else if (unpack_key(u.root, "awaits_approval"))
		readiness_wait(r, NEEDS_RESUME, "ring %u awaits approval (kedge fleet approve)",
			       (unsigned)number_in(u.root, "ring"));
	else if (unpack_key(u.root, "blocked"))
		readiness_wait(r, NEEDS_OTHERS, "%s", reason);
	else if (unpack_key(u.root, "lacks_sites"))
		readiness_wait(r, NEEDS_OTHERS, "no enrolled site has its site-labels");
	else if (strcmp(state, "complete") != 0)
		readiness_wait(r, NEEDS_NOTHING, "in ring %u (kedge fleet status)",
			       (unsigned)number_in(u.root, "ring"));
	unpack_free(&u);
	buf_free(&stored);
}

static bool has_completed(const struct plan *plan, const char *documents)
{
	struct buf stored = {0};
	struct unpack u;
	uint64_t proven;

	(void)store_resource_part(plan->api->store, FLEET_ROLLOUT_KIND, plan->name, RESOURCE_STATUS, &stored);
	proven = number_in(kind_open(&u, &stored), "proven");
	unpack_free(&u);
	buf_free(&stored);
	return proven == fleet_documents_id(documents);
}

/* Keeps documents that have completed when they are replaced. The bytes are those that write_only_merge() produces from
 * them, so that applying the same rollout again changes nothing. */
static void keep_previous(struct plan *plan, const struct fleet_rollout_spec *old)
{
	struct buf stored = plan->secret, names = {0};
	struct pack p = {.out = &plan->secret};
	struct unpack u, opened_names;

	field_pack(kind_field(&fleet_rollout_kind, "secrets"), old, &(struct pack){.out = &names});
	plan->secret = (struct buf){0};
	pack_map(&p);
	fleet_copy_except(kind_open(&u, &stored), " " FLEET_PREVIOUS_KEY " " FLEET_PREVIOUS_SECRETS_KEY " ", &p);
	pack_kv_str(&p, FLEET_PREVIOUS_KEY, old->documents);
	pack_key(&p, FLEET_PREVIOUS_SECRETS_KEY);
	CHECK(unpack_open(&opened_names, names.data, names.len) == 0);
	pack_copy(&p, opened_names.root);
	pack_end(&p);
	unpack_free(&opened_names);
	unpack_free(&u);
	buf_free(&names);
	buf_free(&stored);
}

static bool has_previous(const struct plan *plan)
{
	struct unpack u;
	bool found = unpack_key(kind_open(&u, &plan->secret), FLEET_PREVIOUS_KEY) != NULL;

	unpack_free(&u);
	return found;
}

/* A document that omits `revert` ends a revert only if it has new documents. */
static void settle_revert(struct plan *plan, bool is_replaced)
{
	const struct msgpack_object *given = unpack_key(plan->doc, "revert");
	const struct fleet_rollout_spec *old = plan->old;
	struct fleet_rollout_spec *spec = plan->spec;

	if (!old || !old->revert || (given && !unpack_is_nil(given)))
		return;
	spec->revert = !is_replaced;
	plan_set(plan, "revert");
}

static int validate_rollout(struct plan *plan, struct mistake *m)
{
	const struct fleet_rollout_spec *old = plan->old, *spec = plan->spec;
	bool is_replaced;

	if (rollout_secrets_restore(plan, m) < 0)
		return -EINVAL;
	is_replaced = old && strcmp(old->documents, spec->documents) != 0;
	settle_revert(plan, is_replaced);
	if (!old || is_replaced)
		rollout_secrets_warn(plan);
	if (is_replaced && !old->revert && has_completed(plan, old->documents))
		keep_previous(plan, old);
	if (spec->revert && !has_previous(plan))
		return mistake_in(
			m, NULL, "revert",
			"cannot revert, because no earlier documents have completed: correct the documents instead");
	if (is_replaced && spec->revert)
		effect_add(plan->places->effects, EFFECT_BLOCKED, FLEET_ROLLOUT_KIND, plan->name,
			   "ignores its new documents while revert is set: remove that line, or set revert: false");
	return 0;
}

static void find_rollout_alerts(struct trouble_list *l, const char *name)
{
	char state[NAME_BYTES_MAX], reason[RESOURCE_STATUS_BYTES_MAX];
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource_part(l->api->store, FLEET_ROLLOUT_KIND, name, RESOURCE_STATUS, &stored);
	if (unpack_str(unpack_key(kind_open(&u, &stored), "state"), state, sizeof state) &&
	    strcmp(state, "stopped") == 0 && unpack_str(unpack_key(u.root, "reason"), reason, sizeof reason))
		mask_text(trouble_add(l, &fleet_alerts[ALERT_FLEET_ROLLOUT_STOPPED], name, "rollout %s has stopped: %s",
				      name, reason)
				  ->text,
			  "");
	else if (unpack_key(u.root, "blocked") && unpack_str(unpack_key(u.root, "reason"), reason, sizeof reason))
		mask_text(trouble_add(l, &fleet_alerts[ALERT_FLEET_ROLLOUT_BLOCKED], name, "rollout %s is blocked: %s",
				      name, reason)
				  ->text,
			  "");
	else if (unpack_key(u.root, "lacks_values"))
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_VALUES_MISSING], name,
				  "rollout %s skips sites that lack a value or an upgrade", name);
	unpack_free(&u);
	buf_free(&stored);
}

static void find_site_alerts(struct trouble_list *l, const struct buf *list)
{
	struct fleet_trouble t;

	for (size_t at = 0, used; at < list->len; at += used) {
		if (message_decode(&fleet_trouble_type, list->data + at, list->len - at, &t, &used) < 0 ||
		    t.type >= FLEET_TROUBLE_TYPES || (t.site[0] && !name_is_valid(t.site)))
			return;
		mask_text(t.text, "");
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_SITES_OFFLINE + t.type], t.site, "%s", t.text);
	}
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
	find_site_alerts(l, &f->hub.troubles);
	if (f->site.is_wanted && clock_boottime() > f->site.connected + UNREACHABLE_AFTER)
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_HUB_UNREACHABLE], "", "no connection to the hub: %s",
				  f->site.summary.problem);
	else if (f->site.summary.is_connected && f->site.summary.problem[0])
		(void)trouble_add(l, &fleet_alerts[ALERT_FLEET_HUB_UNREACHABLE], "", "%s", f->site.summary.problem);
}

static void add_site_effects(struct api *api, const char *name, struct buf *effects)
{
	if (fleet_credential_load(api, name).key[0])
		effect_add(effects, EFFECT_REMOVE, FLEET_SITE_KIND, name,
			   "loses its key, and can only be enrolled again at the site");
}

/* The hub takes it from there: see read_rebuilt(). */
static void restore_rollout(const void *, const struct msgpack_object *old, struct buf *ret)
{
	fleet_restore_status(old, ret);
}

/* Using a site means calling it, with no more than the caller's own role. */
const struct kind_ops fleet_site_ops = {
	.kind = &fleet_site_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.rebuild_note = "the site may have to join again",
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_VIEWER},
	.limit = FLEET_SITES_MAX,
	.gives_access = true,
	.validate = fleet_merge_site_secrets,
	.status = pack_site,
	.status_result = &site_status_result,
	.readiness = judge_site,
	.deletion_effects = add_site_effects,
};

/* Its documents may contain secrets, and are applied with the whole role that a site has granted. */
const struct kind_ops fleet_rollout_ops = {
	.kind = &fleet_rollout_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_ADMIN, .write = NET_ROLE_ADMIN},
	.limit = FLEET_ROLLOUTS_MAX,
	.gives_access = true,
	.is_one_time = true,
	.validate = validate_rollout,
	.redact = rollout_secrets_hide,
	.status_result = &fleet_saved_result,
	.restore_status = restore_rollout,
	.readiness = judge_rollout,
};

const struct kind_ops fleet_link_ops = {
	.kind = &fleet_link_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.rebuild_note = "the site may have to join its hub again",
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = 1,
	.outlasts_grant = true,
	.gives_access = true,
	.status = pack_link,
	.status_result = &link_status_result,
	.readiness = judge_link,
};
