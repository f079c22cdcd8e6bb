/* SPDX-License-Identifier: Apache-2.0
 * The leader checks one source at a time:
 *
 *   fetch -> plan the head -> [if that fails: plan the applied commit, for drift] -> log the status if it changed
 *
 * If the head fails after missed commits, the newest of those that works is applied, and the check starts again.
 *
 * A check is abandoned when the term or the source changes, and its entries are never forwarded, so a deposed leader
 * applies nothing. Documents and the schedule are in memory: a new leader fetches every source. */
#include "base/derive.h"
#include "features/gitops/api/sources.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "base/backoff.h"
#include "features/gitops/api/feature.h"
#include "features/gitops/api/source_plan.h"
#include "features/gitops/api/source_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SCAN_EVERY    (100 * USEC_PER_MS)
#define RETRY_FIRST   (5 * USEC_PER_SEC)
#define DOUBLINGS_MAX 15
#define BACKOFF_MAX   (3600 * USEC_PER_SEC)
#define PLAN_SLICE    (2 * USEC_PER_MS) /* per event loop iteration */
#define RESTARTS_MAX  20

#define TRIES_MISSED "; a sync would then try the commits before it"
#define TOO_LARGE    "the change is too large: split it into several pushes"

/* 0: this node is not the leader. */
static uint64_t leading_term(struct api *api)
{
	struct consensus_view raft;

	if (!node_leads(api->node))
		return 0;
	consensus_view(api->consensus, &raft);
	return raft.term;
}

struct source *source_find(struct api *api, const char *name)
{
	for (size_t i = 0; gitops_state(api)->sources && i < SOURCES_MAX; i++)
		if (strcmp(gitops_state(api)->sources->all[i].name, name) == 0)
			return &gitops_state(api)->sources->all[i];
	return NULL;
}

bool source_is_current(struct api *api, const struct source *s)
{
	struct store_resource row;

	return leading_term(api) == gitops_state(api)->sources->term &&
	       store_resource(api->store, SOURCE_KIND, s->name, &row) && row.revision == s->revision;
}

static void forget_commit(struct source_commit *commit)
{
	buf_free(&commit->params);
	*commit = (struct source_commit){0};
}

static void forget(struct source *s)
{
	forget_commit(&s->head);
	forget_commit(&s->applied);
	buf_free(&s->drift);
	buf_free(&s->preview);
	*s = (struct source){0};
}

/* The check waits for @done, or ends if the log accepts nothing. */
static void propose(struct check *k, const struct change *c,
		    void (*done)(void *ctx, int status, const struct store_result *result))
{
	struct command_head head = {.level = c->level, .wall = clock_cluster(), .bodies = c->n_bodies + 1};
	struct command_resource_expect unchanged = {resource_key(SOURCE_KIND, k->source->name), k->source->revision};
	struct buf entry = {0};
	char name[41];

	(void)name_derive(name, sizeof name, "%s", k->source->name);
	(void)snprintf(head.actor, sizeof head.actor, "source:%s@%.12s", name,
		       k->plan.commit ? k->plan.commit->id : "");
	command_begin(&head, &entry);
	message_encode(&command_resource_expect_type, &unchanged, &entry);
	buf_append(&entry, c->bodies.data, c->bodies.len);
	k->phase = CHECK_WAITING;
	if ((c == &k->plan.change ? consensus_propose_derived : consensus_propose)(k->api->consensus, entry.data,
										   entry.len, done, k) != 0) {
		k->cancel = true;
		k->phase = CHECK_DONE;
	}
	buf_free(&entry);
}

/* ---- reporting ---- */

static void reported_cb(void *ctx, int, const struct store_result *)
{
	((struct check *)ctx)->phase = CHECK_DONE;
}

/* The text of an error can differ each time, so it is not a reason for a log entry. */
static void report(struct check *k)
{
	struct command_resource_status body = {.key = resource_key(SOURCE_KIND, k->source->name),
					       .uid = k->source->uid};
	struct gitops_status stored;
	struct buf packed = {0};
	struct change c = {0};

	if (k->status.state == GITOPS_SYNCED && k->status.drifted > 0)
		k->status.state = GITOPS_DRIFTED;
	k->source->error = k->status.error;
	k->source->checked = clock_cluster();
	k->phase = CHECK_DONE;
	gitops_status_load(k->api->store, k->source->name, &stored);
	if (stored.state == k->status.state && stored.drifted == k->status.drifted)
		return;
	gitops_status_pack(&k->status, &packed);
	body.status = (struct message_bin){packed.data, packed.len};
	change_add(&c, &command_resource_status_type, &body);
	propose(k, &c, reported_cb);
	change_free(&c);
	buf_free(&packed);
}

/* ---- planning ---- */

static void begin_plan(struct check *k, struct source_commit *commit)
{
	source_plan_reset(&k->plan);
	k->plan.commit = commit;
	k->phase = commit->params.len > 0 ? CHECK_PLANNING : CHECK_REPORTING;
}

static void start_fetch(struct check *k);

static void end_preview(struct check *k, const char *error)
{
	source_plan_describe(&k->plan, error, &k->source->preview);
	k->phase = CHECK_DONE;
}

/* The head, or a missed commit, cannot be applied. */
static void fall_back(struct check *k)
{
	char text[sizeof k->status.error.text + sizeof TRIES_MISSED];

	if (k->is_preview) {
		(void)snprintf(text, sizeof text, "%s%s", k->status.error.text, k->source->missed ? TRIES_MISSED : "");
		end_preview(k, text);
	} else if (k->request.back < k->source->missed && k->request.back < GITOPS_MISSED_MAX && !k->cancel) {
		k->request.back++;
		start_fetch(k);
	} else {
		k->source->missed = 0;
		begin_plan(k, &k->source->applied);
	}
}

static void explain(struct check *k, const char *why)
{
	if (k->status.state != GITOPS_SYNCED)
		return;
	k->status.state = k->plan.commit->has_failed ? GITOPS_REFUSED : GITOPS_PENDING;
	(void)err_set(&k->status.error, PROTO_E_CONFLICT, "commit %.12s: %s", k->plan.commit->id, why);
}

/* The commit needs the result of a job. One that has failed before keeps its alert meanwhile. */
static void plan_waits(struct check *k, const char *why)
{
	explain(k, why);
	k->source->failures = 0;
	k->phase = CHECK_REPORTING;
}

static void plan_failed(struct check *k, const char *why)
{
	k->plan.commit->has_failed = true;
	explain(k, why);
	if (k->plan.commit != &k->source->applied)
		fall_back(k);
	else
		k->phase = CHECK_REPORTING;
}

static void plan_succeeded(struct check *k)
{
	struct source *s = k->source;

	if (k->plan.commit != &s->applied) {
		forget_commit(&s->applied);
		s->applied = *k->plan.commit;
		k->plan.commit->params = (struct buf){0};
		s->missed = 0;
		buf_free(&s->preview);
	}
	if (k->plan.commit == &k->earlier) {
		k->cancel = true;
		k->phase = CHECK_DONE;
		return;
	}
	buf_free(&s->drift);
	s->drift = k->plan.drift;
	k->plan.drift = (struct buf){0};
	k->status.drifted = k->plan.n_drifted;
	k->phase = CHECK_REPORTING;
}

/* The cause is often temporary, such as a VM that is still being deleted. */
static void back_off(struct source_commit *commit, const struct store_result *refusal)
{
	(void)err_set(&commit->refusal, refusal->code, "%s", refusal->text);
	commit->backoff = backoff_next(RETRY_FIRST, BACKOFF_MAX, commit->backoff);
	commit->retry_at = clock_boottime() + commit->backoff;
}

static void restart_plan(struct check *k)
{
	begin_plan(k, k->plan.commit);
	if (++k->restarts > RESTARTS_MAX)
		plan_failed(k, "too large to plan while the cluster is busy: wait, or split the directory");
	else
		bridge_claim_log(k->api->core->bridge, BRIDGE_SERVICE, true);
}

static void applied_cb(void *ctx, int status, const struct store_result *result)
{
	struct check *k = ctx;

	if (status == PROTO_E_NO_LEADER) { /* it was not logged */
		restart_plan(k);
		return;
	}
	source_plan_audit(&k->plan, status ? status : result->code);
	if (status != 0) {
		forget_commit(&k->source->applied); /* it may have been replaced */
		k->cancel = true;
		k->phase = CHECK_DONE;
	} else if (result->code != 0) {
		back_off(k->plan.commit, result);
		plan_failed(k, result->text);
	} else if (k->plan.is_partial) {
		k->restarts = 0;
		begin_plan(k, k->plan.commit);
	} else {
		k->plan.commit->backoff = k->plan.commit->retry_at = 0;
		plan_succeeded(k);
	}
}

static void plan_refused(struct check *k, const char *why)
{
	const struct applying *a = k->plan.change.applying;

	if (a && a->places.awaits_node && place_awaits_node(k->api, &k->refuse_at)) {
		k->plan_at = clock_boottime() + SCAN_EVERY;
		begin_plan(k, k->plan.commit);
	} else {
		plan_failed(k, why);
	}
}

/* A split leaves only the first part of the plan. */
static void conclude_preview(struct check *k)
{
	end_preview(k, NULL);
	if (k->plan.change.bodies.len > APPLY_BYTES_MAX && !source_plan_split(&k->plan))
		plan_failed(k, TOO_LARGE);
}

/* Any other change of the store takes precedence, and restarts the plan. */
static void continue_plan(struct check *k)
{
	const struct change *c = &k->plan.change;
	struct err e = {0};
	int rc;

	if (c->applying && k->changes != store_changes(k->api->store)) {
		restart_plan(k);
		return;
	}
	k->changes = store_changes(k->api->store);
	rc = source_plan_step(&k->plan, clock_boottime() + PLAN_SLICE, &e);
	if (rc == METHOD_GOES_ON)
		return;
	if (rc == PROTO_E_NOT_YET && !k->is_preview)
		plan_waits(k, e.text);
	else if (rc < 0)
		plan_refused(k, e.text);
	else if (k->is_preview)
		conclude_preview(k);
	else if (c->n_bodies == 0)
		plan_succeeded(k);
	else if (c->bodies.len > APPLY_BYTES_MAX && !source_plan_split(&k->plan))
		plan_failed(k, TOO_LARGE);
	else if (!k->is_requested && clock_boottime() < k->plan.commit->retry_at)
		plan_failed(k, k->plan.commit->refusal.text);
	else
		propose(k, c, applied_cb);
}

/* ---- fetching ---- */

static void fetch_work(uv_work_t *work)
{
	struct check *k = work->data;

	gitops_fetch(&k->request, &k->cancel, &k->response);
}

static void remember(struct check *k, struct source_commit *commit)
{
	struct pack p = {.out = &commit->params};

	source_plan_reset(&k->plan);
	forget_commit(commit);
	memcpy(commit->id, k->response.head, sizeof commit->id);
	memcpy(commit->directory, k->request.spec.directory, sizeof commit->directory);
	if (k->response.bundle.len == 0)
		return;
	pack_map(&p);
	pack_key(&p, "documents");
	pack_raw(&p, k->response.bundle.data, k->response.bundle.len);
	pack_end(&p);
}

static void take_head(struct check *k)
{
	struct source *s = k->source;
	bool is_reachable = k->response.state != GITOPS_UNREACHABLE;

	if (is_reachable && strcmp(k->response.head, k->request.known) != 0) {
		remember(k, &s->head);
		s->verdict = (struct gitops_status){.state = (enum gitops_state)k->response.state,
						    .error = k->response.error};
		s->missed = k->response.missed;
	}
	k->status.state = is_reachable ? s->verdict.state : GITOPS_UNREACHABLE;
	k->status.error = is_reachable ? s->verdict.error : k->response.error;
	if (k->status.state == GITOPS_SYNCED)
		begin_plan(k, s->head.params.len > 0 ? &s->head : &s->applied);
	else
		fall_back(k);
}

static void fetched_cb(uv_work_t *work, int)
{
	struct check *k = work->data;

	if (k->response.state == GITOPS_UNREACHABLE && k->source->missed) { /* the next check searches again */
		k->source->missed = 0;
		forget_commit(&k->source->head);
	}
	if (k->request.back == 0) {
		take_head(k);
	} else if (k->response.state == GITOPS_SYNCED) {
		remember(k, &k->earlier);
		begin_plan(k, &k->earlier);
	} else {
		fall_back(k);
	}
}

static void start_fetch(struct check *k)
{
	const struct worker_settings *settings = jobs_settings(k->api->jobs);
	struct inventory *inventory = inventory_load(k->api, k->source->name);
	struct gitops_request *r = &k->request;

	memcpy(r->applied, inventory->commit, sizeof r->applied);
	if (strcmp(inventory->accepted, r->spec.accept_rewrite) == 0) /* or the branch could be reset to it later */
		r->spec.accept_rewrite[0] = '\0';
	free(inventory);
	text_fit(r->known, sizeof r->known, k->is_requested || r->back ? "" : k->source->head.id);
	buf_free(&k->response.bundle);
	k->phase = CHECK_WAITING;
	if (r->spec.secret[0])
		kind_load_secret(k->api, secret_kind.name, r->spec.secret, "value", r->token, sizeof r->token);
	memcpy(r->proxy, settings->proxy, sizeof r->proxy);
	memcpy(r->no_proxy, settings->no_proxy, sizeof r->no_proxy);
	memcpy(r->ca_file, settings->ca_file, sizeof r->ca_file);
	k->work.data = k;
	CHECK(service_queue_work(k->api->loop, &k->work, fetch_work, fetched_cb) == 0);
}

/* ---- the schedule ---- */

static void start_check(struct api *api, struct source *s)
{
	struct check *k = gitops_state(api)->sources->check = xcalloc(1, sizeof *k);
	struct source_spec *spec = &k->request.spec;

	CHECK(kind_load(api, &source_ops, s->name, spec));
	k->api = api;
	k->source = s;
	k->is_preview = s->wants_preview;
	k->is_requested = s->due == 0 || k->is_preview;
	k->plan = (struct source_plan){.api = api,
				       .spec = spec,
				       .corrects_drift = spec->correct_drift || s->must_correct ||
							 (k->is_preview && s->previews_correction),
				       .is_preview = k->is_preview};
	if (k->is_preview) {
		s->wants_preview = false;
		start_fetch(k);
		return;
	}
	s->due = USEC_INFINITY;
	s->must_correct = false;
	if (spec->paused) {
		buf_free(&s->drift);
		k->status.state = GITOPS_PAUSED;
		k->phase = CHECK_REPORTING;
	} else {
		gitops_status_load(api->store, s->name, &k->status); /* without documents, the drift stays as it was */
		start_fetch(k);
	}
}

static void end_check(struct sources *sources)
{
	struct check *k = sources->check;
	struct source *s = k->source;
	usec_t pause = k->request.spec.interval, retry = RETRY_FIRST << s->failures;

	if (k->status.state == GITOPS_UNREACHABLE || k->status.state == GITOPS_REFUSED ||
	    k->status.state == GITOPS_PENDING) {
		s->failures += s->failures < DOUBLINGS_MAX;
		pause = retry < pause ? retry : pause;
	} else {
		s->failures = 0;
	}
	if (k->is_preview)
		s->wants_preview |= k->cancel;
	else
		s->due = s->due == 0 || k->cancel ? 0 : clock_boottime() + pause;
	source_plan_reset(&k->plan);
	buf_free(&k->response.bundle);
	forget_commit(&k->earlier);
	explicit_bzero(k->request.token, sizeof k->request.token);
	free(k);
	sources->check = NULL;
}

static bool continue_check(struct check *k)
{
	if (!source_is_current(k->api, k->source))
		k->cancel = true;
	if (k->phase == CHECK_WAITING)
		return false;
	if (k->cancel || k->phase == CHECK_DONE)
		end_check(gitops_state(k->api)->sources);
	else if (k->phase == CHECK_REPORTING)
		report(k);
	else if (node_is_settled(k->api->node) && clock_boottime() >= k->plan_at)
		continue_plan(k);
	else
		return false;
	return true;
}

static struct source *track(struct api *api, const char *name)
{
	struct source *s = source_find(api, name);
	struct store_resource row;

	s = s ? s : source_find(api, "");
	CHECK(s && store_resource(api->store, SOURCE_KIND, name, &row));
	text_fit(s->name, sizeof s->name, name);
	if (s->revision != row.revision) {
		forget_commit(&s->head); /* it was verified for other signers */
		s->due = 0;
	}
	s->uid = row.uid;
	s->revision = row.revision;
	return s;
}

usec_t source_due_at(const struct source *s)
{
	return s->wants_preview ? 0 : s->due;
}

static void scan(struct api *api, uint64_t term)
{
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	size_t n = term ? store_resource_names(api->store, SOURCE_KIND, "", names, SOURCES_MAX) : 0;
	struct source *first = NULL;
	struct store_resource row;

	for (struct source *s = gitops_state(api)->sources->all; s < gitops_state(api)->sources->all + SOURCES_MAX; s++)
		if (s->name[0] && (term != gitops_state(api)->sources->term ||
				   !store_resource(api->store, SOURCE_KIND, s->name, &row) || row.uid != s->uid))
			forget(s);
	gitops_state(api)->sources->term = term;
	for (size_t i = 0; i < n; i++) {
		struct source *s = track(api, names[i]);

		if (!first || source_due_at(s) < source_due_at(first))
			first = s;
	}
	/* Only a settled leader knows the last commit that its predecessor applied. */
	if (first && source_due_at(first) <= clock_boottime() && node_is_settled(api->node))
		start_check(api, first);
}

/* Without sources, the store is queried only after it has changed. */
static bool is_used(struct api *api)
{
	char name[1][NAME_BYTES_MAX];

	if (!gitops_state(api)->sources && gitops_state(api)->sources_sought != store_changes(api->store) &&
	    node_leads(api->node)) {
		gitops_state(api)->sources_sought = store_changes(api->store);
		if (store_resource_names(api->store, SOURCE_KIND, "", name, 1) > 0)
			gitops_state(api)->sources = xcalloc(1, sizeof *gitops_state(api)->sources);
	}
	return gitops_state(api)->sources != NULL;
}

bool sources_step(struct api *api)
{
	if (!is_used(api))
		return false;
	if (gitops_state(api)->sources->check)
		return continue_check(gitops_state(api)->sources->check);
	if (clock_boottime() >= gitops_state(api)->sources->next_scan) {
		gitops_state(api)->sources->next_scan = clock_boottime() + SCAN_EVERY;
		scan(api, leading_term(api));
	}
	return false;
}

void sources_close(struct api *api)
{
	if (gitops_state(api)->sources && gitops_state(api)->sources->check)
		gitops_state(api)->sources->check->cancel = true;
}

void sources_free(struct api *api)
{
	if (!gitops_state(api)->sources)
		return;
	if (gitops_state(api)->sources->check)
		end_check(gitops_state(api)->sources);
	for (size_t i = 0; i < SOURCES_MAX; i++)
		forget(&gitops_state(api)->sources->all[i]);
	free(gitops_state(api)->sources);
	gitops_state(api)->sources = NULL;
}
