/* SPDX-License-Identifier: Apache-2.0
 * Starts vulnerability scans, and registers them with kedged. */
#include "features/scans/api/scans.h"

#include "agent/api/objects/controller.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/objects/readiness.h"
#include "base/codec.h"
#include "store/objects/owners.h"

#include <string.h>

#define DECIDE_EVERY USEC_PER_SEC
#define JOB_ID_BYTES 5

/* Of the last job that was created. */
struct scan_status {
	uint64_t revision, started;
};

static const struct message_field status_fields[] = {MESSAGE_FIELD(struct scan_status, U64, revision),
						     MESSAGE_FIELD(struct scan_status, U64, started)};
static const struct message_type status_type = {0, "scan_status", sizeof(struct scan_status), ARRAY_LEN(status_fields),
						status_fields};

static const struct store_job *last_job(struct api *api)
{
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	while (n-- > 0)
		if (strcmp(jobs[n].kind, SCAN_KIND) == 0)
			return &jobs[n];
	return NULL;
}

static bool is_active(const struct store_job *job)
{
	return job && job->state <= JOB_RUNNING;
}

static void add_job(struct api *api, const char *id, struct change *c)
{
	const struct resource_key key = resource_key(SCAN_KIND, SCAN_NAME);
	const struct scan_view *v = scans_view(api);
	struct command_job_create create = {.kind = SCAN_KIND, .object = SCAN_NAME, .summary = "nodes and guests"};
	struct scan_job job = {.uid = v->row.uid, .rates_unfixed = true};
	struct buf spec = {0};

	text_fit(create.id, sizeof create.id, id);
	memcpy(job.source, v->spec.feed, sizeof job.source);
	message_encode(&scan_job_type, &job, &spec);
	create.spec = (struct message_bin){spec.data, spec.len};
	change_add(c, &command_job_create_type, &create);
	controller_add_status(api, c, &key, &status_type, &(struct scan_status){v->row.revision, clock_cluster()});
	buf_free(&spec);
}

static int method_scan(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_job *last = last_job(api);
	char id[NAME_BYTES_MAX];

	if (!scans_view(api)->is_defined)
		return err_set(e, PROTO_E_NOT_FOUND, "scans are not configured (kedge explain " SCAN_KIND ")");
	jobs_derive_id(params, id);
	if (!is_active(last))
		add_job(api, id, c);
	result_encode(&job_id_result, &(struct job_reference){is_active(last) ? last->id : id}, &c->result);
	return 0;
}

/* Without its time zone, a schedule gives only an interval. */
static usec_t run_after(const char *text, usec_t last)
{
	struct calendar schedule;

	return calendar_parse_schedule(text, &schedule, NULL) < 0 ? last + calendar_longest_gap(&schedule)
								  : calendar_next(&schedule, last);
}

/* A clock that was set back must not postpone the scans. */
static bool is_due(struct api *api)
{
	const struct scan_view *v = scans_view(api);
	usec_t wall = clock_cluster();
	struct scan_status status;

	store_status_load(api->store, SCAN_KIND, SCAN_NAME, &status_type, &status);
	return status.revision != v->row.revision || run_after(v->spec.schedule, status.started) <= wall ||
	       wall + CLOCK_DIFFERS < status.started;
}

static void clean_up(struct api *api, struct change *c)
{
	const struct store_job *last = last_job(api);
	struct command_job_update cancel = {.action = JOB_CANCEL};

	if (last && (is_active(last) || last->state == JOB_FAILED)) {
		memcpy(cancel.id, last->id, sizeof cancel.id);
		change_add(c, &command_job_update_type, &cancel);
	}
	if (store_resource(api->store, SCAN_RESULTS_KIND, SCAN_NAME, &(struct store_resource){0}))
		change_add(c, &command_resource_delete_type,
			   &(struct command_resource_delete){resource_key(SCAN_RESULTS_KIND, SCAN_NAME)});
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct scans *)ctx)->is_proposing = false;
}

static void lead(struct api *api, struct scans *s)
{
	const struct resource_key key = resource_key(SCAN_KIND, SCAN_NAME);
	char id[NAME_BYTES_MAX];
	struct change c = {0};

	if (!scans_view(api)->is_defined) {
		clean_up(api, &c);
	} else if (!is_active(last_job(api)) && is_due(api)) {
		hex_encode(&(uint64_t){random_u64()}, JOB_ID_BYTES, id);
		add_job(api, id, &c);
	}
	s->is_proposing = controller_propose(api, &key, &c, proposed_cb, s);
}

static bool step(struct api *api)
{
	struct scans *s = scans_of(api);
	usec_t now = clock_boottime();

	if (!s->is_proposing && now >= s->next_decision && controller_is_informed(api)) {
		s->next_decision = now + DECIDE_EVERY;
		lead(api, s);
	}
	return false;
}

static void release(struct api *api)
{
	struct scans *s = scans_of(api);

	scans_free_view(&s->view);
	pending_call_forget(&s->call);
}

static void readiness(struct api *api, const char *, struct readiness *ret)
{
	const struct store_job *last = last_job(api);
	const struct scan_view *v = scans_view(api);

	if (is_active(last) || is_due(api))
		readiness_wait(ret, NEEDS_OTHERS, "scanning");
	else if (last && last->state == JOB_FAILED)
		readiness_wait(ret, NEEDS_OTHERS, "the last scan has failed: %s", last->error);
	else if (scans_are_stale(v))
		readiness_wait(ret, NEEDS_OTHERS, "there are no current results (kedge compliance scan)");
	else if (v->spec.n_match_labels > 0 && strcmp(v->systems[v->n - 1].kind, "vm") != 0)
		readiness_wait(ret, NEEDS_OTHERS, "match-labels selects no VM");
}

static const struct kind_ops scan_ops = {.kind = &scan_kind,
					 .access.read = NET_ROLE_VIEWER,
					 .limit = 1,
					 .readiness = readiness,
					 .status = scans_pack_status,
					 .status_result = &scans_status_result};
static const struct kind_ops *const kinds[] = {&scan_ops, NULL};
static const struct job_kind *const jobs[] = {&scan_job_kind, NULL};

static const struct method methods[] = {
	{"compliance.vulnerabilities", METHOD_READ, VERB_READ, "vm", .is_strict = true, .read = scans_list,
	 .result = &scans_list_result, .scope = SCOPE_FILTERED, .route = "GET /v1/compliance/vulnerabilities",
	 .summary = "Read the results of the last scan"},
	{"compliance.scan", METHOD_DERIVED, VERB_OPERATE, SCAN_KIND, .is_strict = true, .change = method_scan,
	 .result = &job_id_result, .route = "POST /v1/compliance/scan", .summary = "Scan for vulnerabilities"},
	{0},
};

const struct feature scans_feature[] = {{
	.state_bytes = sizeof(struct scans),
	.kinds = kinds,
	.methods = methods,
	.alerts = scans_alerts,
	.metrics = scans_metrics,
	.jobs = jobs,
	.find_alerts = scans_find_alerts,
	.collect = scans_collect,
	.step = step,
	.free = release,
}};
