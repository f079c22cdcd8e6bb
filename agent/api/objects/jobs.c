/* SPDX-License-Identifier: Apache-2.0
 * The methods of background jobs. */
#include "agent/api/objects/jobs.h"

#include "agent/api/apply/apply_platform.h"
#include "agent/api/feature.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/system_disk.h"
#include "agent/job/attempt.h"
#include "store/volumes/declaration.h"
#include "store/volumes/successor.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define COPIES_DEFAULT 2

const struct param params_download[] = {
	{"name", PARAM_STRING, "the name of the new image", .required = true},
	{"url", PARAM_STRING, "an HTTP or HTTPS URL", .required = true},
	{"sha256", PARAM_STRING, "the SHA-256 of the file as served, in lower-case hexadecimal", .required = true},
	{"copies", PARAM_INTEGER, .help = "the number of nodes that store the image"},
	{"project", PARAM_STRING, .help = "the project that owns the image"},
	{0},
};

static uint64_t number(const struct msgpack_object *params, const char *key, uint64_t fallback)
{
	(void)unpack_u64(unpack_key(params, key), &fallback);
	return fallback;
}

static int read_name(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e)
{
	if (unpack_str(unpack_key(params, "name"), ret, NAME_BYTES_MAX) && name_is_valid(ret))
		return 0;
	return err_set(e, PROTO_E_INVALID, "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
}

static int find_job(struct api *api, const struct msgpack_object *params, struct store_job *ret, struct err *e)
{
	char id[NAME_BYTES_MAX];

	if (read_name(params, id, e) < 0)
		return PROTO_E_INVALID;
	return store_job(api->store, id, ret) ? 0
					      : err_set(e, PROTO_E_NOT_FOUND, "job '%s' not found (kedge job ls)", id);
}

#define S struct job_reference
static const struct result_key job_id_keys[] = {
	{"id", RESULT_STRING, FROM(id), .help = "of the job"},
	{0},
};
#undef S
const struct result job_id_result = {"JobId", job_id_keys};

/* Adds a command about the job @id, which is also the method's result. */
static void add_command(struct change *c, const char *id, const struct message_type *type, const void *body)
{
	change_add(c, type, body);
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
}

bool jobs_summarize_url(const char *url, char ret[JOB_TEXT_BYTES_MAX])
{
	int scheme = strncasecmp(url, "https://", 8) == 0 ? 8 : strncasecmp(url, "http://", 7) == 0 ? 7 : 0;
	const char *host = url + scheme, *at = memrchr(host, '@', strcspn(host, "/?#"));
	char text[WORKER_URL_BYTES_MAX];

	for (const char *c = url; *c; c++)
		if ((unsigned char)*c <= ' ' || *c == 0x7f)
			return false;
	if (at)
		host = at + 1;
	(void)snprintf(text, sizeof text, "%.*s%.*s", scheme, url, (int)strcspn(host, "?#"), host);
	text_fit(ret, JOB_TEXT_BYTES_MAX, text);
	return scheme > 0 && strcspn(host, "/?#") > 0;
}

/* In "user:pass/word@host" the authority ends at the slash, so the password would be shown as a port and a path. */
static bool has_unescaped_password(const char *url)
{
	const char *authority = strstr(url, "://") + 3;
	size_t n = strcspn(authority, "/?#");

	return memchr(authority, ':', n) && strchr(authority + n, '@');
}

void jobs_derive_id(const struct msgpack_object *params, char ret[NAME_BYTES_MAX])
{
	const uint64_t request[] = {number(params, "session", 0), number(params, "num", 0)};
	struct net_digest *sum = net_digest_new();
	char digest[DIGEST_BYTES_MAX];

	net_digest_add(sum, request, sizeof request);
	net_digest_end(sum, digest);
	(void)net_digest_free(sum);
	(void)snprintf(ret, NAME_BYTES_MAX, "%.10s", digest);
}

int method_image_download(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	uint64_t copies = number(params, "copies", COPIES_DEFAULT);
	struct command_job_create job = {.kind = WORKER_IMAGE_DOWNLOAD};
	struct worker_download spec = {.copies = (uint32_t)copies};
	struct store_job repeated;
	struct store_image image;
	struct buf packed = {0};

	if (read_name(params, job.object, e) < 0)
		return PROTO_E_INVALID;
	if (!unpack_str(unpack_key(params, "url"), spec.url, sizeof spec.url) ||
	    !jobs_summarize_url(spec.url, job.summary))
		return err_set(e, PROTO_E_INVALID, "expected an HTTP or HTTPS URL without spaces, of at most %d bytes",
			       WORKER_URL_BYTES_MAX - 1);
	if (has_unescaped_password(spec.url))
		return err_set(e, PROTO_E_INVALID,
			       "ambiguous URL: percent-encode '/', '?' and '#' in a password, and '@' after the host");
	if (!unpack_str(unpack_key(params, "sha256"), spec.sha256, sizeof spec.sha256) || !image_is_digest(spec.sha256))
		return err_set(e, PROTO_E_INVALID, "sha256 must have 64 lower-case hexadecimal digits");
	if (copies < 1 || copies > NODES_MAX)
		return err_set(e, PROTO_E_INVALID, "copies must be from 1 to %d", NODES_MAX);
	jobs_derive_id(params, job.id);
	if (store_image(api->store, job.object, &image) && !store_job(api->store, job.id, &repeated))
		return err_set(e, PROTO_E_EXISTS, "image '%s' already exists: remove it first", job.object);
	message_encode(&worker_download_type, &spec, &packed);
	job.spec = (struct message_bin){packed.data, packed.len};
	scope_enter(scope_own_project(api->caller), c);
	add_command(c, job.id, &command_job_create_type, &job);
	buf_free(&packed);
	return 0;
}

struct job_row {
	const struct store_job *job;
	const struct job_progress *progress;
	const char *state, *error, *warning, *result;
	struct store_node node;
	char project[NAME_BYTES_MAX];
	usec_t next_attempt;
};

#define S struct job_row
static const struct result_key job_keys[] = {
	{"id", RESULT_STRING, VIA(job, id), COLUMN(1, "JOB")},
	{"kind", RESULT_STRING, VIA(job, kind), COLUMN(2, "KIND")},
	{"object", RESULT_STRING, VIA(job, object), COLUMN(3, "OBJECT")},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"summary", RESULT_STRING, VIA(job, summary)},
	{"state", RESULT_STRING, FROM(state), .values = "pending|running|succeeded|failed|cancelled",
	 COLUMN(4, "STATE")},
	{"node", RESULT_STRING | OR_NULL, FROM(node.name), COLUMN(5, "NODE")},
	{"attempt", RESULT_INTEGER, VIA(job, attempt), COLUMN(6, "ATTEMPT")},
	{"done_bytes", RESULT_INTEGER, VIA(progress, done), WHEN(progress)},
	{"total_bytes", RESULT_INTEGER | OR_ABSENT, VIA(progress, total)},
	{"point_time", RESULT_TIME | OR_ABSENT, VIA(progress, point_time), .help = "of a backup or snapshot"},
	{"waiting", RESULT_STRING | OR_ABSENT, VIA(progress, waiting), .help = "what it waits for"},
	{"error", RESULT_STRING | OR_NULL, FROM(error), COLUMN(7, "DETAIL", COLUMN_OWN)},
	{"warning", RESULT_STRING | OR_NULL, FROM(warning), .help = "of a backup job that has succeeded"},
	{"result", RESULT_STRING | OR_ABSENT, FROM(result), .help = "of another job that has succeeded"},
	{"actor", RESULT_STRING, VIA(job, actor)},
	{"created", RESULT_TIME | OR_NULL, VIA(job, created)},
	{"updated", RESULT_TIME | OR_NULL, VIA(job, updated)},
	{"next_attempt", RESULT_TIME | OR_NULL, FROM(next_attempt)},
	{0},
};
#undef S
static const struct result job_result = {"Job", job_keys};

static const struct result_key job_details_keys[] = {{"job", RESULT_OBJECT, .of = &job_result}, {0}};
const struct result job_details_result = {"JobDetails", job_details_keys};

static struct job_row describe_job(struct api *api, const struct store_job *job)
{
	struct job_row row = {.job = job,
			      .progress = jobs_progress(api->jobs, job),
			      .state = store_job_state_name(job->state),
			      .next_attempt = job->state == JOB_PENDING ? job_due(job) : 0};

	if (job->state != JOB_SUCCEEDED)
		row.error = job->error;
	else if (job_lane_of(features_job_kind(job->kind)) == JOB_LANE_PLACED)
		row.warning = job->error;
	else
		row.result = job->error;
	if (!store_node(api->store, job->node, &row.node))
		row.node.name[0] = '\0';
	(void)store_project_of(api->store, "job", job->id, row.project);
	return row;
}

static void put_jobs(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	for (size_t i = 0; i < n; i++)
		if (scope_shows(api, api->caller, "job", jobs[i].id)) {
			struct job_row job = describe_job(api, &jobs[i]);

			result_put_row(out, &job);
		}
}

static const struct result_key job_list_keys[] = {
	{"jobs", RESULT_OBJECT | AS_LIST, .put = put_jobs, .of = &job_result, .help = "oldest first"},
	{0},
};
const struct result job_list_result = {"JobList", job_list_keys};

int method_job_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &job_list_result, api);
	return 0;
}

int method_job_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct store_job job;
	struct job_row row;
	int rc = find_job(api, params, &job, e);

	if (rc < 0)
		return rc;
	row = describe_job(api, &job);
	result_pack(out, &job_details_result, &row);
	return 0;
}

int method_job_cancel(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_job_update update = {.action = JOB_CANCEL};
	struct store_job job;
	int rc = find_job(api, params, &job, e);

	if (rc < 0)
		return rc;
	memcpy(update.id, job.id, sizeof update.id);
	add_command(c, job.id, &command_job_update_type, &update);
	system_disk_add_resumption(api, &job, c);
	return 0;
}

int method_job_progress(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct job_progress progress = {.attempt = number(params, "attempt", 0),
					.done = number(params, "done", 0),
					.total = number(params, "total", 0),
					.point_time = number(params, "point_time", 0)};

	if (read_name(params, progress.id, e) < 0)
		return PROTO_E_INVALID;
	(void)unpack_str(unpack_key(params, "waiting"), progress.waiting, sizeof progress.waiting);
	jobs_set_progress(api->jobs, &progress);
	pack_map(out);
	pack_end(out);
	return 0;
}

/* The effect is encoded again, because a command that nodes cannot decode would stop them. */
static int add_effect(const struct message_bin *effect, struct change *c, struct err *e)
{
	struct command_image_declaration declaration;
	struct command_image_uefi uefi;
	struct command_image_add add = {0}, next;
	struct command_resource_put put;
	struct command_successor_end successor;
	size_t used = 0;

	for (const uint8_t *p = effect->p, *end = p + effect->n; p < end; p += used) {
		size_t n = (size_t)(end - p);

		if (message_decode(&command_image_add_type, p, n, &next, &used) == 0) {
			add = next;
			change_add(c, &command_image_add_type, &add);
		} else if (message_decode(&command_image_uefi_type, p, n, &uefi, &used) == 0) {
			apply_image_needs_uefi(add.name, c);
		} else if (message_decode(&command_image_declaration_type, p, n, &declaration, &used) == 0) {
			memcpy(declaration.digest, add.digest, sizeof add.digest);
			change_add(c, &command_image_declaration_type, &declaration);
		} else if (message_decode(&command_resource_put_type, p, n, &put, &used) == 0) {
			change_add(c, &command_resource_put_type, &put);
		} else if (message_decode(&command_successor_end_type, p, n, &successor, &used) == 0) {
			change_add(c, &command_successor_end_type, &successor);
		} else {
			return err_set(e, PROTO_E_INVALID, "the leader does not support the result of this job");
		}
	}
	return 0;
}

int method_job_finish(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_job_update update = {.action = JOB_SUCCEED, .attempt = (uint32_t)number(params, "attempt", 0)};
	struct message_bin effect = {0};
	char project[NAME_BYTES_MAX];
	bool is_permanent = false;
	struct store_job job;
	int rc = find_job(api, params, &job, e);

	if (rc < 0)
		return rc;
	memcpy(update.id, job.id, sizeof update.id);
	(void)unpack_bool(unpack_key(params, "permanent"), &is_permanent);
	(void)unpack_str(unpack_key(params, "error"), update.error, sizeof update.error);
	if (!unpack_bin(unpack_key(params, "effect"), &effect.p, &effect.n))
		update.action = is_permanent ? JOB_FAIL : JOB_RETRY;
	add_command(c, job.id, &command_job_update_type, &update);
	if (effect.n > 0 && store_project_of(api->store, "job", job.id, project))
		scope_enter(project, c);
	return effect.n > 0 ? add_effect(&effect, c, e) : 0;
}
