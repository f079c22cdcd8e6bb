/* SPDX-License-Identifier: Apache-2.0
 * Starts the runs of a rollout whose host updates or patch plans have a schedule.
 *
 * The sites do not follow that schedule. At each of its times, the hub raises a count in the rollout's status. The
 * count is part of each site's digest, so the run goes through the rings like a new value, and a site raises the
 * attempt of those objects by it. The first site that passes names its release of Kedge, which the later rings then
 * install, whatever was published meanwhile. */
#include "features/fleet/hub.h"

#include "agent/scheduler/holds.h"
#include "base/features.h"

#include <string.h>

/* Documents that had completed before the hub's upgrade keep working as they did, until every site can follow. */
const struct site *hub_find_unscheduled(const struct hub *h, const struct rollout *r)
{
	if (!r->current.schedule[0] || r->stored.runs.count || r->current.id != r->stored.proven)
		return nullptr;
	for (size_t i = 0; i < h->n_sites; i++) {
		const struct site *s = h->sites[i];

		if (s->seen_wall && site_is_selected(r, s) && s->report.cluster_level < FEATURE_FLEET_RUNS)
			return s;
	}
	return nullptr;
}

static void note_version(const struct hub *h, const struct rollout *r, struct rollout_runs *runs)
{
	for (size_t i = 0; i < h->n_sites; i++) {
		const struct progress *p = h->sites[i]->progress[r - h->rollouts];
		uint32_t ring = h->sites[i]->spec.ring;

		if (p && p->wanted && hub_outcome(p) == FLEET_PASSED && p->result.version[0] &&
		    (!runs->version[0] || ring < runs->ring)) {
			memcpy(runs->version, p->result.version, sizeof runs->version);
			runs->ring = ring;
		}
	}
}

static void begin_run(struct rollout_runs *runs)
{
	runs->count++;
	runs->version[0] = '\0';
	runs->ring = 0;
}

/* Note what the run has proven, and begin the next if that is due. A late one needs a window to protect the guests. */
static void end_run(const struct rollout *r, enum schedule_event event, struct rollout_runs *runs)
{
	runs->proven = runs->count;
	if (runs->version[0])
		memcpy(runs->proven_version, runs->version, sizeof runs->version);
	if (!r->spec.paused && !r->spec.revert &&
	    (event == SCHEDULE_DUE || (event == SCHEDULE_MISSED && r->spec.window[0])))
		begin_run(runs);
}

void hub_follow_schedule(const struct hub *h, const struct rollout *r, struct rollout_status *ret)
{
	struct rollout_runs *runs = &ret->runs;
	bool is_new_version = !r->stored.revision && r->revision != r->created;
	enum schedule_event event;

	*runs = r->stored.runs;
	if (h->level < FEATURE_FLEET_RUNS || (!runs->count && !r->current.schedule[0]) || hub_find_unscheduled(h, r))
		return;
	event = schedule_step(r->current.schedule, clock_wall(), &runs->schedule, &runs->due);
	/* New documents repeat an unfinished run, or the first rings would not try what the later ones install. */
	if (!runs->count || (is_new_version && runs->count > 1 && runs->count != runs->proven)) {
		begin_run(runs);
		return;
	}
	if (!runs->version[0])
		note_version(h, r, runs);
	if (ret->state == FLEET_COMPLETE)
		end_run(r, event, runs);
	CHECK(runs->proven <= runs->count);
}
