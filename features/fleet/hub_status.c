/* SPDX-License-Identifier: Apache-2.0
 * The result of fleet.status, and the figures for the metrics. */
#include "features/fleet/hub.h"
#include "features/fleet/results.h"

#include <string.h>

#define PAGE_BYTES (128u << 10)

static const char *health_of(const struct site *s)
{
	if (!site_is_online(s))
		return s->credential.key[0] ? "offline" : "unenrolled";
	return s->report.critical ? "critical" : s->report.warnings || site_outdated(s) ? "warning" : "ok";
}

/* Returns NULL for a site that does not report it. */
static const char *failover_of(const struct fleet_report *r)
{
	if (!r->cluster_level || r->is_witness_host)
		return NULL;
	return r->risk[0] ? "at-risk" : r->is_unverified ? "unverified" : "ok";
}

/* A release that is too old counts as one more alert, and only a critical one precedes it. */
static struct fleet_report_row describe_report(const struct fleet_report *r)
{
	const char *outdated = fleet_site_outdated(r), *backups = r->has_backups ? "ok" : "none";

	return (struct fleet_report_row){.report = r,
					 .alerts = (uint64_t)r->warnings + r->critical + (outdated != nullptr),
					 .alert = outdated && !r->critical ? outdated : r->alert,
					 .backups = r->backup_alerts ? "failing" : backups,
					 .failover = failover_of(r),
					 .is_witness_host = r->is_witness_host,
					 .knows_updates = r->knows_updates,
					 .knows_security = r->knows_security || r->security,
					 .has_scan = r->clean || r->vulnerable || r->unknown,
					 .has_policies = r->policies > 0};
}

static struct fleet_outcome_row describe_outcome(const struct rollout *r, const struct site *s,
						 const struct progress *at)
{
	static const char *const names[FLEET_OUTCOMES] = {"pending", "soaking", "passed", "refused", "alerted"};
	bool is_current = at->result.digest == at->wanted,
	     is_previous = !is_current && at->fallback && at->result.digest == at->fallback;
	const char *upgrade = s->credential.is_replaced ? FLEET_REPLACED_TEXT : hub_needs_upgrade(r, s, at);
	const char *text = is_current || is_previous ? at->result.text : "";

	return (struct fleet_outcome_row){
		.name = r->spec.name,
		.state = s->seen ? names[upgrade ? FLEET_PENDING : hub_outcome(at)] : "unknown",
		.reason = upgrade ? upgrade : text,
		.previous = is_previous && !site_outdated(s) ? names[at->result.outcome] : nullptr,
		.drift = at->result.drift};
}

static void pack_site(const struct hub *h, const struct site *s, struct pack *p)
{
	struct fleet_site_row row = {.name = s->spec.name,
				     .health = health_of(s),
				     .ring = s->spec.ring,
				     .n_labels = s->spec.n_labels,
				     .labels = s->spec.labels,
				     .seen = s->seen_wall,
				     .problems = s->problems,
				     .report = describe_report(&s->report)};

	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++) {
		const struct progress *at = s->progress[i];

		if (h->rollouts[i].uid && at && at->wanted && at->rollout_stamp == h->rollouts[i].stamp)
			row.rollouts[row.n_rollouts++] = describe_outcome(&h->rollouts[i], s, at);
	}
	result_pack(p, &fleet_site_result, &row);
}

static struct fleet_rollout_row describe_rollout(const struct rollout *r)
{
	bool is_paused = r->spec.paused && r->stored.state != FLEET_STOPPED;
	struct fleet_rollout_row row = {.spec = &r->spec,
					.status = &r->stored,
					.state = is_paused ? "paused" : hub_state_name(r->stored.state),
					.reason = r->reason,
					.revision = r->revision,
					.ring = r->stored.ring <= FLEET_RINGS_MAX ? r->stored.ring : 0};
	struct calendar window;

	row.next_run = r->spec.paused || r->spec.revert ? 0 : r->stored.runs.due;
	for (const struct fleet_ring *ring = r->rings; ring <= r->rings + FLEET_RINGS_MAX; ring++) {
		row.sites +=
			ring->passed + ring->failed + ring->busy + ring->offline + ring->incomplete + ring->excused;
		row.failed += ring->failed + ring->excused;
		row.passed += ring->passed;
	}
	if (r->spec.window[0] && calendar_parse_window(r->spec.window, &window, nullptr) == 0)
		row.next_window = calendar_next(&window, clock_wall());
	return row;
}

void hub_answer_status(struct hub *h, const struct fleet_call *call)
{
	char after[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "", problem[NAME_BYTES_MAX] = "";
	struct fleet_reply reply = {.id = call->id};
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct fleet_page page = {0};
	unsigned position = 0, problems;
	struct unpack u;
	size_t i;

	(void)unpack_str(unpack_key(fleet_open(&u, call->params), "after"), after, sizeof after);
	(void)unpack_str(unpack_key(u.root, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(u.root, "problem"), problem, sizeof problem);
	unpack_free(&u);
	problems = fleet_problems_named(problem);
	(void)result_pack_until(&p, &fleet_page_result, &page, &position);
	for (i = 0; i < h->n_sites && result.len < PAGE_BYTES; i++)
		if ((name[0] ? strcmp(h->sites[i]->spec.name, name) == 0 : strcmp(h->sites[i]->spec.name, after) > 0) &&
		    (!problems || h->sites[i]->problems & problems))
			pack_site(h, h->sites[i], &p);
	page.next = i < h->n_sites ? h->sites[i - 1]->spec.name : nullptr;
	for (i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (h->rollouts[i].uid)
			page.rollouts[page.n_rollouts++] = describe_rollout(&h->rollouts[i]);
	CHECK(result_pack_until(&p, &fleet_page_result, &page, &position));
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
			if (fleet_month_is_known(m))
				message_encode(&fleet_figure_type, &figure, &list);
		}
	if (list.len != h->figures.len || (list.len > 0 && memcmp(list.data, h->figures.data, list.len) != 0))
		web_pipe_put(&h->kedged, &fleet_figures_type, &(struct fleet_figures){fleet_view(&list)});
	buf_free(&h->figures);
	h->figures = list;
}
