/* SPDX-License-Identifier: Apache-2.0
 * The result of fleet.status, and the figures for the metrics. */
#include "features/fleet/hub.h"

#include <string.h>

#define PAGE_BYTES (128u << 10)

static const char *health_of(const struct site *s)
{
	if (!site_is_online(s))
		return s->credential.key[0] ? "offline" : "unenrolled";
	return s->report.critical ? "critical" : s->report.warnings || site_outdated(s) ? "warning" : "ok";
}

static void pack_updates(const struct fleet_report *r, struct pack *p)
{
	pack_key(p, "updates");
	pack_map(p);
	if (r->knows_updates)
		pack_kv_u64(p, "pending", r->updates);
	else
		pack_kv_str(p, "pending", NULL);
	if (r->knows_security || r->security)
		pack_kv_u64(p, "security", r->security);
	else
		pack_kv_str(p, "security", NULL);
	pack_kv_u64(p, "reboots", r->reboots);
	pack_end(p);
}

static void pack_scan(const struct fleet_report *r, struct pack *p)
{
	pack_key(p, "scan");
	if (!r->clean && !r->vulnerable && !r->unknown) {
		pack_nil(p);
		return;
	}
	pack_map(p);
	pack_kv_u64(p, "clean", r->clean);
	pack_kv_u64(p, "vulnerable", r->vulnerable);
	pack_kv_u64(p, "unknown", r->unknown);
	pack_end(p);
}

static bool is_known(const struct fleet_month *m)
{
	return m->vms > 0 && m->lowest_ppm <= FLEET_PPM;
}

static void pack_availability(const struct fleet_report *r, struct pack *p)
{
	pack_key(p, "availability");
	pack_array(p);
	for (const struct fleet_month *m = r->months; m < r->months + FLEET_MONTHS; m++) {
		if (!is_known(m))
			continue;
		pack_map(p);
		pack_kv_str(p, "month", m->month);
		pack_key(p, "lowest");
		pack_double(p, 100.0 * m->lowest_ppm / FLEET_PPM);
		pack_kv_str(p, "vm", m->vm[0] ? m->vm : NULL);
		pack_kv_u64(p, "vms", m->vms);
		pack_kv_u64(p, "missed", m->missed);
		pack_kv_u64(p, "interruptions", m->interruptions);
		pack_kv_u64(p, "incidents", m->incidents);
		pack_end(p);
	}
	pack_end(p);
}

/* Returns NULL for a site that does not report it. */
static const char *failover_of(const struct fleet_report *r)
{
	if (!r->cluster_level || r->is_witness_host)
		return NULL;
	return r->risk[0] ? "at-risk" : r->is_unverified ? "unverified" : "ok";
}

/* A release that is too old counts as one more alert, and only a critical one precedes it. */
static void pack_report(const struct fleet_report *r, struct pack *p)
{
	const char *outdated = fleet_site_outdated(r), *alert = outdated && !r->critical ? outdated : r->alert;

	pack_map(p);
	pack_kv_str(p, "role", r->role);
	pack_kv_bool(p, "delegate_identity", r->delegates_identity);
	pack_kv_bool(p, "delegate_secrets", r->delegates_secrets);
	pack_kv_str(p, "versions", r->versions);
	pack_kv_u64(p, "nodes", r->nodes);
	pack_kv_u64(p, "nodes_up", r->nodes_up);
	pack_kv_u64(p, "nodes_asleep", r->nodes_asleep);
	pack_kv_u64(p, "vms", r->vms);
	pack_kv_u64(p, "vms_running", r->vms_running);
	pack_kv_u64(p, "vms_not_up", r->vms_not_up);
	pack_kv_u64(p, "alerts", (uint64_t)r->warnings + r->critical + (outdated != nullptr));
	pack_kv_str(p, "alert", alert[0] ? alert : NULL);
	pack_kv_str(p, "backups", r->backup_alerts ? "failing" : r->has_backups ? "ok" : "none");
	pack_kv_str(p, "failover", failover_of(r));
	pack_kv_str(p, "risk", r->risk[0] ? r->risk : NULL);
	pack_kv_u64(p, "level", r->cluster_level);
	if (r->is_witness_host)
		pack_kv_u64(p, "witnesses", r->witnesses);
	pack_updates(r, p);
	pack_scan(r, p);
	pack_availability(r, p);
	pack_key(p, "compliance");
	if (r->policies > 0) {
		pack_map(p);
		pack_kv_u64(p, "policies", r->policies);
		pack_kv_u64(p, "violations", r->violations);
		pack_kv_u64(p, "exempted", r->exempted);
		pack_end(p);
	} else {
		pack_nil(p);
	}
	pack_end(p);
}

static void pack_result(const struct rollout *r, const struct site *s, const struct progress *at, struct pack *p)
{
	static const char *const names[FLEET_OUTCOMES] = {"pending", "soaking", "passed", "refused", "alerted"};
	bool is_current = at->result.digest == at->wanted,
	     is_previous = !is_current && at->fallback && at->result.digest == at->fallback;
	const char *upgrade = hub_needs_upgrade(r, s, at), *text = is_current || is_previous ? at->result.text : "";
	const char *reason = upgrade ? upgrade : text;

	pack_map(p);
	pack_kv_str(p, "name", r->spec.name);
	pack_kv_str(p, "state", s->seen ? names[upgrade ? FLEET_PENDING : hub_outcome(at)] : "unknown");
	pack_kv_str(p, "reason", reason[0] ? reason : NULL);
	if (is_previous && !site_outdated(s))
		pack_kv_str(p, "previous", names[at->result.outcome]);
	if (at->result.drift[0])
		pack_kv_str(p, "drift", at->result.drift);
	pack_end(p);
}

static void pack_progress(const struct hub *h, const struct site *s, struct pack *p)
{
	pack_array(p);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++) {
		const struct progress *at = s->progress[i];

		if (h->rollouts[i].uid && at && at->wanted && at->rollout_stamp == h->rollouts[i].stamp)
			pack_result(&h->rollouts[i], s, at, p);
	}
	pack_end(p);
}

static void pack_site(const struct hub *h, const struct site *s, struct pack *p)
{
	char seen[32];

	clock_format(s->seen_wall, seen, sizeof seen);
	pack_map(p);
	pack_kv_str(p, "name", s->spec.name);
	pack_kv_u64(p, "ring", s->spec.ring);
	pack_kv_str(p, "health", health_of(s));
	pack_kv_str(p, "seen", s->seen_wall ? seen : NULL);
	pack_key(p, "labels");
	pack_map(p);
	for (size_t i = 0; i < s->spec.n_labels; i++)
		pack_kv_str(p, s->spec.labels[i].name, s->spec.labels[i].text);
	pack_end(p);
	pack_key(p, "report");
	if (s->seen_wall)
		pack_report(&s->report, p);
	else
		pack_nil(p);
	pack_key(p, "rollouts");
	pack_progress(h, s, p);
	pack_end(p);
}

static void pack_window(const char *text, struct pack *p)
{
	struct calendar window;
	char time[32] = "";

	if (text[0] && calendar_parse_window(text, &window, NULL) == 0)
		clock_format(calendar_next(&window, clock_wall()), time, sizeof time);
	pack_kv_str(p, "next_window", time[0] ? time : NULL);
}

static void pack_rollout(const struct rollout *r, struct pack *p)
{
	uint32_t sites = 0, passed = 0, failed = 0;

	for (const struct fleet_ring *ring = r->rings; ring <= r->rings + FLEET_RINGS_MAX; ring++) {
		sites += ring->passed + ring->failed + ring->busy + ring->offline + ring->incomplete + ring->excused;
		failed += ring->failed + ring->excused;
		passed += ring->passed;
	}
	pack_map(p);
	pack_kv_str(p, "name", r->spec.name);
	pack_kv_u64(p, "revision", r->revision);
	pack_kv_str(p, "state",
		    r->spec.paused && r->stored.state != FLEET_STOPPED ? "paused" : hub_state_name(r->stored.state));
	if (r->stored.ring > 0 && r->stored.ring <= FLEET_RINGS_MAX)
		pack_kv_u64(p, "ring", r->stored.ring);
	else
		pack_kv_str(p, "ring", NULL);
	pack_kv_bool(p, "revert", r->spec.revert);
	pack_window(r->spec.window, p);
	pack_kv_u64(p, "sites", sites);
	pack_kv_u64(p, "passed", passed);
	pack_kv_u64(p, "failed", failed);
	pack_kv_bool(p, "awaits_approval", r->stored.awaits_approval);
	pack_kv_bool(p, "blocked", r->stored.is_blocked);
	pack_kv_str(p, "reason", r->reason[0] ? r->reason : NULL);
	pack_end(p);
}

void hub_answer_status(struct hub *h, const struct fleet_call *call)
{
	char after[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "";
	struct fleet_reply reply = {.id = call->id};
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct unpack u;
	size_t i;

	(void)unpack_str(unpack_key(fleet_open(&u, call->params), "after"), after, sizeof after);
	(void)unpack_str(unpack_key(u.root, "name"), name, sizeof name);
	unpack_free(&u);
	pack_map(&p);
	pack_key(&p, "sites");
	pack_array(&p);
	for (i = 0; i < h->n_sites && result.len < PAGE_BYTES; i++)
		if (name[0] ? strcmp(h->sites[i]->spec.name, name) == 0 : strcmp(h->sites[i]->spec.name, after) > 0)
			pack_site(h, h->sites[i], &p);
	pack_end(&p);
	pack_kv_str(&p, "next", i < h->n_sites ? h->sites[i - 1]->spec.name : NULL);
	pack_key(&p, "rollouts");
	pack_array(&p);
	for (i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (h->rollouts[i].uid)
			pack_rollout(&h->rollouts[i], &p);
	pack_end(&p);
	pack_end(&p);
	reply.result = fleet_view(&result);
	if (h->listing == 0)
		reply = fleet_failure(call->id, PROTO_E_UNREACHABLE, "the hub is starting: retry");
	web_pipe_put(&h->kedged, &fleet_reply_type, &reply);
	buf_free(&result);
}

/* An offline site is left out: its last report would hide the outage. */
void hub_send_figures(struct hub *h)
{
	struct buf list = {0};

	for (size_t i = 0; i < h->n_sites; i++)
		for (size_t k = 0; k < FLEET_MONTHS && site_is_online(h->sites[i]); k++) {
			const struct fleet_month *m = &h->sites[i]->report.months[k];
			struct fleet_figure figure = {
				.is_previous = k > 0, .lowest_ppm = m->lowest_ppm, .incidents = m->incidents};

			memcpy(figure.site, h->sites[i]->spec.name, sizeof figure.site);
			if (is_known(m))
				message_encode(&fleet_figure_type, &figure, &list);
		}
	if (list.len != h->figures.len || (list.len > 0 && memcmp(list.data, h->figures.data, list.len) != 0))
		web_pipe_put(&h->kedged, &fleet_figures_type, &(struct fleet_figures){fleet_view(&list)});
	buf_free(&h->figures);
	h->figures = list;
}
