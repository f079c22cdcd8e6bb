/* SPDX-License-Identifier: Apache-2.0
 * Schedules a node's rounds with its providers, reports their outcome, and takes the node's turn to convert.
 *
 *   PLAINTEXT --round succeeds--> READY --leader grants the turn--> CONVERTING --file written, restart--> ENCRYPTED
 *
 * Before the turn, the key and the file exist only in memory. */
#include "features/encryption/encryption.h"

#include "agent/service/service.h"
#include "base/backoff.h"
#include "base/storage/data_file.h"
#include "base/storage/storage.h"
#include "features/encryption/wrap.h"
#include "store/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define TICK_EVERY     (100 * USEC_PER_MS)
#define REPORT_EVERY   (500 * USEC_PER_MS)
#define DEFER_MAX      (90 * USEC_PER_SEC) /* the longest wait for other nodes to try a shared credential */
#define RETRY_MIN      (2 * USEC_PER_SEC)
#define RETRY_MAX      (300 * USEC_PER_SEC)
#define REJECTIONS_MAX 2 /* by other nodes, of the same credential */

constexpr usec_t SURVEY_EVERY = 300 * USEC_PER_SEC; /* of the plain files; more often while some are left */

struct encryption {
	struct encryption_config config;
	uint8_t key[STORAGE_KEY_BYTES];
	bool is_encrypted;
	bool was_recovered; /* this start needed the recovery key */
	struct buf file;    /* the last content of DIR/unlock; on a plaintext node, the future one */
	struct store_node self;
	char wanted[UNLOCK_DIGEST_BYTES]; /* the digest of the current plan; "": there is no policy */
	struct encryption_report report, logged;
	bool must_activate, has_turn;
	bool is_working, is_reporting, is_committing;
	uint32_t sent_state;
	uint64_t changes; /* store_changes() when the store was last read */
	usec_t next_tick, next_round, next_report, retry, defer_until;
	_Atomic bool is_closed;
	struct readable readable;
	struct survey {
		uv_work_t work;
		usec_t due; /* USEC_INFINITY: it is running */
		usec_t delay;
		struct readable found;
		struct buf digests;
	} survey;
};

/* While it runs, the loop touches neither the key nor the file. */
struct task {
	uv_work_t work;
	struct encryption *enc;
	struct encryption_plan *plan;
	struct wrap_round round;
	struct err error;
};

/* ---- the worker ---- */

/* True: the file on disk is intact. */
static bool load_content(struct encryption *enc, struct unlock_content *ret)
{
	struct buf file = {0};

	if (enc->is_encrypted && unlock_read(enc->config.dir, &file, NULL) == 0 &&
	    unlock_decode(&file, enc->key, ret)) {
		buf_free(&enc->file);
		enc->file = file;
		return true;
	}
	buf_free(&file);
	(void)unlock_decode(&enc->file, enc->key, ret);
	return false;
}

static int save_content(struct encryption *enc, const struct unlock_content *content, struct err *e)
{
	struct buf file = {0};
	int rc = unlock_encode(content, enc->key, &file, e);

	if (rc == 0)
		rc = enc->is_encrypted ? unlock_write(enc->config.dir, &file, e)
				       : enc->config.can_convert(enc->config.ctx, e);
	if (rc == 0) {
		buf_free(&enc->file);
		enc->file = file;
	} else {
		buf_free(&file);
	}
	return rc;
}

static void round_cb(uv_work_t *work)
{
	struct task *t = work->data;
	struct encryption *enc = t->enc;
	bool is_intact = load_content(enc, &t->round.content), had_slots = t->round.content.n_groups > 0;
	struct encryption_report *report = &t->round.report;
	char recovery_id[sizeof report->recovery_id];

	(void)snprintf(recovery_id, sizeof recovery_id, "%.*s", RECOVERY_ID_DIGITS, t->round.content.recovery);
	wrap_round_run(&t->round);
	if (!enc->is_closed && (t->round.has_changed || !is_intact) &&
	    save_content(enc, &t->round.content, &t->error) < 0) {
		report->follows_policy = false;
		report->cannot_unlock |= !is_intact || !had_slots;
		memcpy(report->recovery_id, recovery_id, sizeof recovery_id);
		text_fit(report->problem, sizeof report->problem, t->error.text);
	}
	if (report->follows_policy)
		report->n_retained = 0;
	unlock_content_free(&t->round.content);
}

/* U5 */
static void commit_cb(uv_work_t *work)
{
	struct task *t = work->data;
	struct encryption *enc = t->enc;

	if (enc->config.can_convert(enc->config.ctx, &t->error) == 0 &&
	    storage_key_cache(enc->config.dir, enc->key, &t->error) == 0)
		(void)unlock_write(enc->config.dir, &enc->file, &t->error);
	enc->is_encrypted = storage_is_encrypted(enc->config.dir);
}

/* ---- results ---- */

static void log_changes(const struct encryption_report *before, const struct encryption_report *after)
{
	for (const struct provider_report *p = after->providers; p < after->providers + after->n_providers; p++) {
		const struct provider_report *old = encryption_report_find(before, p->name);

		if (p->state != PROVIDER_OK && (!old || old->state != p->state || strcmp(old->digest, p->digest) != 0))
			log_warning("encryption: %s", p->error);
		else if (p->state == PROVIDER_OK && old && old->state != PROVIDER_OK)
			log_info("encryption: key provider %s works again", p->name);
	}
	if (after->problem[0] && !before->problem[0])
		log_warning("encryption: cannot apply the policy: %s", after->problem);
}

static bool should_retry(const struct encryption_report *report)
{
	for (size_t i = 0; i < report->n_providers; i++)
		if (report->providers[i].state == PROVIDER_UNREACHABLE ||
		    report->providers[i].state == PROVIDER_REFUSED)
			return true;
	return !report->follows_policy;
}

static void schedule_round(struct encryption *enc, usec_t interval)
{
	if (!should_retry(&enc->report)) {
		enc->retry = RETRY_MIN;
	} else {
		interval = enc->retry < interval ? enc->retry : interval;
		enc->retry = backoff_delay(enc->retry, RETRY_MAX, 1);
	}
	enc->next_round = clock_boottime() + interval;
}

static void free_task(struct task *t)
{
	t->enc->is_working = false;
	t->enc->next_tick = 0;
	(void)encryption_plan_free(t->plan);
	free(t);
}

static void round_done_cb(uv_work_t *work, int status)
{
	struct task *t = work->data;
	struct encryption *enc = t->enc;
	struct encryption_report *report = &t->round.report;

	(void)status;
	if (!enc->is_closed && enc->wanted[0]) {
		if (!enc->is_encrypted)
			report->state = report->follows_policy && !report->cannot_unlock ? ENCRYPTION_READY
											 : ENCRYPTION_PLAINTEXT;
		log_changes(&enc->report, report);
		enc->report = *report;
		if (strcmp(enc->wanted, t->plan->digest) == 0)
			schedule_round(enc, t->plan->check_interval);
	}
	free_task(t);
}

static void commit_done_cb(uv_work_t *work, int status)
{
	struct task *t = work->data;
	struct encryption *enc = t->enc;

	(void)status;
	enc->is_committing = false;
	if (t->error.code < 0)
		log_warning("encryption: %s", t->error.text);
	if (enc->is_encrypted && !enc->is_closed) {
		log_info("encryption: restarting to encrypt this node's files");
		enc->config.restart(enc->config.ctx);
	}
	enc->report.state = ENCRYPTION_PLAINTEXT;
	text_fit(enc->report.problem, sizeof enc->report.problem, t->error.text);
	enc->next_round = clock_boottime() + 5 * RETRY_MIN;
	free_task(t);
}

/* ---- what stays readable ---- */

static void survey_cb(uv_work_t *work)
{
	struct encryption *enc = work->data;

	readable_find(enc->config.dir, &enc->survey.found, &enc->survey.digests);
}

static void survey_done_cb(uv_work_t *work, int)
{
	struct encryption *enc = work->data;
	struct survey *s = &enc->survey;

	if (!enc->is_closed)
		readable_add_images(enc->config.store, &s->digests, &s->found);
	buf_free(&s->digests);
	enc->readable = s->found;
	s->due = clock_boottime() + (s->found.images || s->found.audit_files ? s->delay : SURVEY_EVERY);
	s->delay = s->delay < SURVEY_EVERY / 10 ? s->delay + s->delay / 4 : s->delay;
}

static void survey(struct encryption *enc, usec_t now)
{
	if (now < enc->survey.due || enc->is_closed || !data_files_are_enabled())
		return;
	enc->survey.due = USEC_INFINITY;
	enc->survey.work.data = enc;
	CHECK(service_queue_work(enc->config.loop, &enc->survey.work, survey_cb, survey_done_cb) == 0);
}

/* ---- decisions ---- */

static void start_task(struct encryption *enc, struct task *t, uv_work_cb work, uv_after_work_cb done)
{
	t->enc = enc;
	t->work.data = t;
	enc->is_working = true;
	CHECK(service_queue_work(enc->config.loop, &t->work, work, done) == 0);
}

static size_t count_rejections(struct encryption *enc, const struct plan_provider *provider)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(enc->config.store, nodes, NODES_MAX), count = 0;
	struct encryption_report report;

	for (size_t i = 0; i < n; i++) {
		const struct provider_report *p;

		encryption_report_load(enc->config.store, &nodes[i], &report);
		p = encryption_report_find(&report, provider->name);
		count += p && p->state == PROVIDER_REJECTED && strcmp(p->digest, provider->digest) == 0;
	}
	return count;
}

/* U4, across nodes that share a credential. */
static void adopt_rejections(struct encryption *enc, struct wrap_round *round)
{
	const struct encryption_plan *plan = round->plan;

	round->report = enc->report;
	round->report.n_providers = plan->n_providers;
	for (size_t i = 0; i < plan->n_providers; i++) {
		const struct plan_provider *provider = &plan->providers[i];
		const struct provider_report *old = encryption_report_find(&enc->report, provider->name);
		struct provider_report *p = &round->report.providers[i];

		*p = old ? *old : (struct provider_report){0};
		memcpy(p->name, provider->name, sizeof p->name);
		if (strcmp(p->digest, provider->digest) == 0 || provider->settings.is_on_node ||
		    count_rejections(enc, provider) < REJECTIONS_MAX)
			continue;
		p->state = PROVIDER_REJECTED;
		memcpy(p->digest, provider->digest, sizeof p->digest);
		(void)snprintf(p->error, sizeof p->error,
			       "key provider %s: not tried, because it rejected the credential of other nodes",
			       provider->name);
	}
}

static bool shares_settings(struct encryption *enc, const struct plan_provider *provider, const char *node)
{
	struct keys_provider *theirs = xcalloc(1, sizeof *theirs);
	bool is_shared = keys_provider_load(enc->config.store, provider->name, node, theirs, &(struct err){0}) == 0 &&
			 strcmp(theirs->credential, provider->settings.credential) == 0 &&
			 strcmp(theirs->role_id, provider->settings.role_id) == 0;

	explicit_bzero(theirs, sizeof *theirs);
	free(theirs);
	return is_shared;
}

/* U4: nodes try a new shared credential in the order of their IDs, until it has worked for one. */
static bool must_defer(struct encryption *enc, const struct plan_provider *provider)
{
	const struct provider_report *own = encryption_report_find(&enc->report, provider->name);
	struct store_node nodes[NODES_MAX];
	struct encryption_report report;
	bool is_pending = false;
	size_t n;

	if (!provider->settings.credential[0] || provider->settings.is_on_node ||
	    (own && strcmp(own->digest, provider->digest) == 0))
		return false;
	n = store_hosts(enc->config.store, nodes, NODES_MAX);
	for (const struct store_node *node = nodes; node < nodes + n; node++) {
		const struct provider_report *p;

		encryption_report_load(enc->config.store, node, &report);
		p = encryption_report_find(&report, provider->name);
		if (p && strcmp(p->digest, provider->digest) == 0 && p->state == PROVIDER_OK)
			return false;
		is_pending |= !(p && strcmp(p->digest, provider->digest) == 0) && node->node < enc->config.self &&
			      enc->config.is_up(enc->config.ctx, node->node) &&
			      shares_settings(enc, provider, node->name);
	}
	return is_pending;
}

static void start_round(struct encryption *enc, usec_t now)
{
	struct encryption_plan *plan = encryption_plan_load(enc->config.store, enc->self.name);
	struct task *t;

	CHECK(plan != NULL);
	for (size_t i = 0; i < plan->n_providers && now < enc->defer_until; i++) {
		if (must_defer(enc, &plan->providers[i])) {
			enc->next_round = now + 3 * TICK_EVERY;
			(void)encryption_plan_free(plan);
			return;
		}
	}
	t = xcalloc(1, sizeof *t);
	t->round.plan = t->plan = plan;
	t->round.dir = enc->config.dir;
	t->round.options = enc->config.options;
	t->round.options.cancel = &enc->is_closed;
	adopt_rejections(enc, &t->round);
	start_task(enc, t, round_cb, round_done_cb);
}

/* The logged report carries rejections across restarts. */
static void resume_report(struct encryption *enc)
{
	enc->report = enc->logged;
	enc->report.state = enc->is_encrypted ? ENCRYPTION_ENCRYPTED : ENCRYPTION_PLAINTEXT;
	enc->report.cannot_unlock |= enc->was_recovered; /* until the first round shows otherwise */
	if (!enc->is_encrypted)
		enc->report.digest[0] = '\0';
}

static void follow_store(struct encryption *enc, usec_t now)
{
	struct store *store = enc->config.store;
	struct encryption_plan *plan = NULL;

	enc->changes = store_changes(store);
	if (store_node(store, enc->config.self, &enc->self))
		plan = encryption_plan_load(store, enc->self.name);
	if (!plan) {
		enc->wanted[0] = '\0';
		return;
	}
	encryption_report_load(store, &enc->self, &enc->logged);
	if (!enc->wanted[0])
		resume_report(enc);
	if (strcmp(enc->wanted, plan->digest) != 0) {
		enc->retry = RETRY_MIN;
		enc->next_round = now;
		enc->defer_until = now + DEFER_MAX;
		enc->survey.delay = RETRY_MIN;
		enc->survey.due = enc->survey.due == USEC_INFINITY ? USEC_INFINITY : now;
	}
	memcpy(enc->wanted, plan->digest, sizeof enc->wanted);
	enc->must_activate = !store_encryption_is_active(store) && encryption_is_complete(store, 0);
	(void)encryption_plan_free(plan);
}

static bool is_ready(const struct encryption *enc)
{
	return enc->report.state == ENCRYPTION_READY && strcmp(enc->report.digest, enc->wanted) == 0;
}

static void report(struct encryption *enc, usec_t now)
{
	struct encryption_report next = enc->report;
	struct buf encoded = {0};

	next.readable = enc->readable.is_known ? enc->readable : enc->logged.readable;
	if (!encryption_report_differs(&next, &enc->logged) && !enc->must_activate) {
		if (!is_ready(enc) || enc->is_working)
			return;
		next.state = ENCRYPTION_CONVERTING;
	}
	enc->is_reporting = true;
	enc->sent_state = next.state;
	enc->next_report = now + REPORT_EVERY;
	encryption_report_encode(&next, &encoded);
	enc->config.report(enc->config.ctx, &encoded);
	buf_free(&encoded);
}

void encryption_reported(struct encryption *enc, bool is_accepted)
{
	enc->is_reporting = false;
	enc->has_turn = is_accepted && enc->sent_state == ENCRYPTION_CONVERTING;
	enc->next_tick = 0;
}

void encryption_step(struct encryption *enc)
{
	usec_t now = clock_boottime();

	if (now < enc->next_tick)
		return;
	enc->next_tick = now + TICK_EVERY;
	if (enc->changes != store_changes(enc->config.store))
		follow_store(enc, now);
	if (!enc->wanted[0] || enc->is_reporting || enc->is_committing)
		return;
	survey(enc, now);
	if (enc->has_turn && is_ready(enc) && !enc->is_working) {
		enc->is_committing = true;
		start_task(enc, xcalloc(1, sizeof(struct task)), commit_cb, commit_done_cb);
	} else if (!enc->is_working && now >= enc->next_round) {
		start_round(enc, now);
	} else if (now >= enc->next_report) {
		report(enc, now);
	}
	enc->has_turn = false;
}

/* ---- life ---- */

static bool was_recovered(const char *dir)
{
	char private_dir[PATH_BYTES_MAX], path[PATH_BYTES_MAX + 32];

	if (storage_private_dir(dir, private_dir, NULL) < 0)
		return false;
	(void)snprintf(path, sizeof path, "%s/" ENCRYPTION_RECOVERED_FILE, private_dir);
	return access(path, F_OK) == 0;
}

struct encryption *encryption_open(const struct encryption_config *config)
{
	struct encryption *enc = xcalloc(1, sizeof *enc);

	enc->config = *config;
	enc->changes = UINT64_MAX;
	enc->is_encrypted = storage_is_encrypted(config->dir);
	enc->was_recovered = enc->is_encrypted && was_recovered(config->dir);
	if (enc->is_encrypted)
		CHECK(storage_key_cached(config->dir, enc->key));
	else
		random_bytes(enc->key, sizeof enc->key);
	return enc;
}

void encryption_close(struct encryption *enc)
{
	enc->is_closed = true;
}

struct encryption *encryption_free(struct encryption *enc)
{
	if (!enc)
		return NULL;
	buf_free(&enc->file);
	explicit_bzero(enc->key, sizeof enc->key);
	free(enc);
	return NULL;
}
