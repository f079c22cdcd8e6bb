/* SPDX-License-Identifier: Apache-2.0
 * Image sources: the leader downloads each missing image, one at a time, and repeats a download that has failed.
 *
 * A request that defines a source and also uses its image is refused with `not-yet` until the image exists, as for the
 * pull of a container. Its download therefore begins before the source is stored, and a job is recognized by its
 * summary. The checksum is that of the served file, so the status records which image a compressed one has yielded. */
#include "features/downloads/api/feature.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/controller.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "agent/job/hub_download.h"

#include <stdio.h>
#include <string.h>

#define STEP_EVERY    USEC_PER_SEC
#define FAILURE_LASTS (3600 * USEC_PER_SEC) /* unless the job is cancelled, or the source changes */

struct downloads_state {
	struct change wanted; /* by a refused request */
	char wanted_by[NAME_BYTES_MAX];
	bool is_proposing;
	usec_t next_step;
};

/* Stored. */
struct source_status {
	char sha256[DIGEST_BYTES_MAX], digest[DIGEST_BYTES_MAX];
};

#define F(field) MESSAGE_FIELD(struct source_status, STR, field)
static const struct message_field fields[] = {F(sha256), F(digest)};
static const struct message_type status_type = {0, "source_status", sizeof(struct source_status), ARRAY_LEN(fields),
						fields};

enum source_state { SOURCE_READY, SOURCE_PENDING, SOURCE_DOWNLOADING, SOURCE_FAILED };

struct finding {
	enum source_state state;
	char text[ANSWER_BYTES_MAX];
	struct store_image image;
	const struct store_job *job;
};

static const struct kind_ops source_ops;

static void summarize(const struct image_source_spec *source, char ret[JOB_TEXT_BYTES_MAX])
{
	char url[JOB_TEXT_BYTES_MAX];

	(void)jobs_summarize_url(source->url, url);
	(void)snprintf(ret, JOB_TEXT_BYTES_MAX, "%.180s (%.64s)", url, source->sha256);
}

static const struct store_job *find_job(struct api *api, const struct image_source_spec *source)
{
	char summary[JOB_TEXT_BYTES_MAX];
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	summarize(source, summary);
	while (n-- > 0)
		if (strcmp(jobs[n].kind, WORKER_IMAGE_DOWNLOAD) == 0 && strcmp(jobs[n].object, source->name) == 0 &&
		    (jobs[n].state <= JOB_RUNNING || strcmp(jobs[n].summary, summary) == 0))
			return &jobs[n];
	return NULL;
}

static bool is_verified(struct api *api, const struct image_source_spec *source, const struct finding *f)
{
	struct source_status status;

	store_status_load(api->store, IMAGE_SOURCE_KIND, source->name, &status_type, &status);
	return strcmp(f->image.digest, source->sha256) == 0 ||
	       (strcmp(f->image.digest, status.digest) == 0 && strcmp(source->sha256, status.sha256) == 0) ||
	       (f->job && f->job->state == JOB_SUCCEEDED && f->job->updated == f->image.created);
}

static struct finding examine(struct api *api, const struct image_source_spec *source)
{
	struct finding f = {.state = SOURCE_PENDING, .job = find_job(api, source)};

	if (store_image(api->store, source->name, &f.image)) {
		f.state = is_verified(api, source, &f) ? SOURCE_READY : SOURCE_FAILED;
		if (f.state == SOURCE_FAILED)
			text_fit(f.text, sizeof f.text,
				 "an image of this name has other content: choose another name, or run kedge image rm");
	} else if (f.job && f.job->state <= JOB_RUNNING) {
		f.state = SOURCE_DOWNLOADING;
		(void)snprintf(f.text, sizeof f.text, "a node is downloading it (job %s)%s%s", f.job->id,
			       f.job->error[0] ? "; the last attempt has failed: " : "", f.job->error);
	} else if (f.job && f.job->state == JOB_FAILED && clock_cluster() < f.job->updated + FAILURE_LASTS) {
		f.state = SOURCE_FAILED;
		(void)snprintf(f.text, sizeof f.text, "%s; to try again now, run kedge job cancel %s", f.job->error,
			       f.job->id);
	}
	return f;
}

static bool is_any_active(struct api *api)
{
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	while (n-- > 0)
		if (strcmp(jobs[n].kind, WORKER_IMAGE_DOWNLOAD) == 0 && jobs[n].state <= JOB_RUNNING)
			return true;
	return false;
}

/* Always PROTO_E_NOT_YET, with what it waits for. @c may be NULL. */
static int begin_download(struct api *api, const struct apply_places *places, const struct image_source_spec *source,
			  struct change *c, struct err *e)
{
	struct command_job_create job = {.kind = WORKER_IMAGE_DOWNLOAD};
	struct worker_download spec = {.copies = source->copies};
	struct buf packed = {0};

	if (downloads_pace(api, places, &spec.pace, e) < 0)
		return e->code;
	if (is_any_active(api))
		return err_set(e, PROTO_E_NOT_YET, "its download waits for that of another image (kedge job ls)");
	if (c) {
		(void)snprintf(job.id, sizeof job.id, "%010llx", (unsigned long long)random_u64() >> 24);
		text_fit(job.object, sizeof job.object, source->name);
		summarize(source, job.summary);
		text_fit(spec.url, sizeof spec.url, source->url);
		text_fit(spec.sha256, sizeof spec.sha256, source->sha256);
		message_encode(&worker_download_type, &spec, &packed);
		job.spec = (struct message_bin){packed.data, packed.len};
		scope_enter(PROJECT_DEFAULT, c);
		change_add(c, &command_job_create_type, &job);
	}
	buf_free(&packed);
	return err_set(e, PROTO_E_NOT_YET, "its download is starting");
}

/* ---- the kind ---- */

/* Does a field `image` or `cdrom` in @o name the image? */
static bool uses(const struct msgpack_object *o, const char *image, bool is_such_field)
{
	char text[NAME_BYTES_MAX];

	if (is_such_field && unpack_str(o, text, sizeof text))
		return strcmp(text, image) == 0;
	for (size_t i = 0; i < unpack_count(o); i++) {
		const struct msgpack_object *key, *value = unpack_at(o, i);

		if (unpack_pair(o, i, &key, &value))
			is_such_field = value == unpack_key(o, "image") || value == unpack_key(o, "cdrom");
		if (uses(value, image, is_such_field))
			return true;
	}
	return false;
}

/* A stored source whose image has been removed holds up no request: the volumes that have it need it no more. */
static int validate(struct plan *plan, struct mistake *m)
{
	struct downloads_state *state = feature_state(plan->api, downloads_feature);
	const struct image_source_spec *source = plan->spec, *old = plan->old;
	struct finding f = examine(plan->api, source);
	struct err e = {0};

	if (f.state == SOURCE_READY ||
	    (old && strcmp(old->sha256, source->sha256) == 0 && strcmp(old->url, source->url) == 0))
		return 0;
	if (f.image.name[0])
		return mistake_in(m, NULL, "sha256", "%s", f.text);
	if (!plan->places->downloads || !uses(plan->places->documents, source->name, false))
		return 0;
	plan->awaits_job = f.state != SOURCE_FAILED;
	if (f.state != SOURCE_PENDING)
		return mistake_set(m, NULL, "%s", f.text);
	change_free(&state->wanted);
	text_fit(state->wanted_by, sizeof state->wanted_by, source->name);
	(void)begin_download(plan->api, plan->places, source, &state->wanted, &e);
	return mistake_set(m, NULL, "%s", e.text);
}

static struct finding examine_stored(struct api *api, const char *name)
{
	struct image_source_spec source;
	struct err e = {0};
	struct finding f;

	CHECK(kind_load(api, &source_ops, name, &source));
	f = examine(api, &source);
	if (f.state == SOURCE_PENDING && begin_download(api, NULL, &source, NULL, &e) < 0)
		text_fit(f.text, sizeof f.text, e.text);
	return f;
}

struct status_row {
	const struct store_job *job;
	const char *state, *text;
	bool has_error, has_reason;
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "ready|pending|downloading|failed"},
	{"job", RESULT_STRING | OR_NULL, VIA(job, id)},
	{"error", RESULT_STRING | OR_NULL, FROM(text), WHEN(has_error), .help = "if it has failed"},
	{"reason", RESULT_STRING | OR_NULL, FROM(text), WHEN(has_reason), .help = "in the other states"},
	{0},
};
#undef S
static const struct result status_result = {"ImageSourceStatus", status_keys};

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	static const char *const states[] = {"ready", "pending", "downloading", "failed"};
	struct finding f = examine_stored(api, name);

	result_pack(p, &status_result,
		    &(struct status_row){f.job, states[f.state], f.text, f.state == SOURCE_FAILED,
					 f.state != SOURCE_FAILED});
}

static void find_readiness(struct api *api, const char *name, struct readiness *ret)
{
	struct finding f = examine_stored(api, name);

	if (f.state == SOURCE_FAILED)
		readiness_fail(ret, NEEDS_REPAIR, "%s", f.text);
	else if (f.state != SOURCE_READY)
		readiness_wait(ret, f.state == SOURCE_DOWNLOADING && f.job->error[0] ? NEEDS_OTHERS : NEEDS_NOTHING,
			       "%s", f.text);
}

static void release(struct api *api, const char *name, struct change *c)
{
	struct command_job_update cancel = {.action = JOB_CANCEL};
	struct command_image_rm rm;
	struct finding f;

	if (!store_resource(api->store, IMAGE_SOURCE_KIND, name, &(struct store_resource){0}))
		return;
	f = examine_stored(api, name);
	text_fit(rm.name, sizeof rm.name, name);
	if (f.state == SOURCE_READY)
		change_add(c, &command_image_rm_type, &rm);
	if (f.job && f.job->state != JOB_SUCCEEDED && f.job->state != JOB_CANCELLED) {
		memcpy(cancel.id, f.job->id, sizeof cancel.id);
		change_add(c, &command_job_update_type, &cancel);
	}
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	if (examine_stored(api, name).state == SOURCE_READY)
		effect_add(effects, EFFECT_REMOVE, "image", name, "is removed; volumes keep their data");
}

/* Only for admins: the URL makes a node connect somewhere, and its query may be a credential. */
static const struct kind_ops source_ops = {.kind = &image_source_kind,
					   .limit = IMAGE_SOURCES_MAX,
					   .rebuild_stage = STAGE_CONTROLLERS,
					   .keeps_status = true,
					   .validate = validate,
					   .release = release,
					   .deletion_effects = add_effects,
					   .readiness = find_readiness,
					   .status = pack_status,
					   .status_result = &status_result};

/* ---- the controller ---- */

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct downloads_state *)ctx)->is_proposing = false;
}

static bool propose(struct api *api, const char *name, struct change *c)
{
	struct downloads_state *state = feature_state(api, downloads_feature);
	const struct resource_key key = resource_key(IMAGE_SOURCE_KIND, name);

	state->is_proposing = controller_propose(api, &key, c, proposed_cb, state);
	return state->is_proposing;
}

static bool advance(struct api *api, const char *name)
{
	const struct resource_key key = resource_key(IMAGE_SOURCE_KIND, name);
	struct image_source_spec source;
	struct source_status status;
	struct change c = {0};
	struct finding f;

	CHECK(kind_load(api, &source_ops, name, &source));
	f = examine(api, &source);
	memcpy(status.sha256, source.sha256, sizeof status.sha256);
	memcpy(status.digest, f.image.digest, sizeof status.digest);
	if (f.state == SOURCE_READY)
		controller_add_status(api, &c, &key, &status_type, &status);
	else if (f.state == SOURCE_PENDING)
		(void)begin_download(api, NULL, &source, &c, &(struct err){0});
	return propose(api, name, &c);
}

static bool step(struct api *api)
{
	struct downloads_state *state = feature_state(api, downloads_feature);
	char names[IMAGE_SOURCES_MAX][NAME_BYTES_MAX];
	size_t n;

	if (!node_leads(api->node))
		change_free(&state->wanted);
	if (state->is_proposing || !node_is_settled(api->node))
		return false;
	if ((state->wanted.n_bodies > 0 && propose(api, state->wanted_by, &state->wanted)) ||
	    clock_boottime() < state->next_step)
		return false;
	state->next_step = clock_boottime() + STEP_EVERY;
	n = store_resource_names(api->store, IMAGE_SOURCE_KIND, "", names, IMAGE_SOURCES_MAX);
	for (size_t i = 0; i < n; i++)
		if (advance(api, names[i]))
			break;
	return false;
}

static void free_state(struct api *api)
{
	change_free(&((struct downloads_state *)feature_state(api, downloads_feature))->wanted);
}

static const struct kind_ops *const kinds[] = {&source_ops, &download_policy_ops, NULL};

const struct feature downloads_feature[] = {
	{.state_bytes = sizeof(struct downloads_state), .kinds = kinds, .step = step, .free = free_state}};
