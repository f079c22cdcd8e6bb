/* SPDX-License-Identifier: Apache-2.0
 * An import starts a job, which creates its VMs (import_methods.c), or leaves images from which they are created here.
 * A failed one starts again when its definition changes. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/objects/readiness.h"
#include "base/derive.h"

#include <stdio.h>
#include <string.h>

/* In the status's definition: the job refuses to put several source networks into lan, which `networks: [lan]` does. */
#define NETWORKS_OMITTED (1ULL << 32)

/* Stored. */
struct import_status {
	char job[NAME_BYTES_MAX];
	uint64_t definition; /* a checksum of the spec that the job has */
	uint64_t is_done;
	char error[ANSWER_BYTES_MAX];
};

#define F(kind, field) MESSAGE_FIELD(struct import_status, kind, field)
static const struct message_field fields[] = {F(STR, job), F(U64, definition), F(U64, is_done), F(STR, error)};
static const struct message_type status_type = {61, "import_status", sizeof(struct import_status), ARRAY_LEN(fields),
						fields};

static struct import_status status_of(struct api *api, const char *name)
{
	struct import_status status;

	store_status_load(api->store, import_kind.name, name, &status_type, &status);
	return status;
}

/* Returns a checksum of all that decides the result. */
static uint32_t describe(const struct import_spec *import, struct build_spec *ret)
{
	struct buf packed = {0};
	uint32_t sum;

	*ret = (struct build_spec){
		.copies = BUILD_COPIES, .networks = "lan", .encrypts = import->encrypt, .runs = import->run};
	text_fit(ret->name, sizeof ret->name, import->name);
	text_fit(ret->url, sizeof ret->url, import->url);
	text_fit(ret->digest, sizeof ret->digest, import->sha256);
	text_fit(ret->configuration, sizeof ret->configuration, import->configuration);
	for (size_t i = 0, used = 0; i < import->n_networks; i++)
		used += (size_t)snprintf(ret->networks + used, sizeof ret->networks - used, "%s%s", i ? "," : "",
					 import->networks[i].name);
	message_encode(&build_spec_type, ret, &packed);
	sum = crc32c(crc32c(0, packed.data, packed.len), import->vm_project, strlen(import->vm_project));
	buf_free(&packed);
	return sum;
}

static bool is_changed(const struct import_spec *import, const struct import_status *status)
{
	struct build_spec spec;

	return describe(import, &spec) != (uint32_t)status->definition ||
	       (!status->is_done && status->definition & NETWORKS_OMITTED && import->n_networks > 0);
}

bool imports_load(struct api *api, const struct store_job *job, struct import_spec *ret)
{
	return imports_need(api, job) && kind_load(api, &import_ops, job->object, ret) &&
	       !is_changed(ret, (struct import_status[]){status_of(api, job->object)});
}

/* ---- steps ---- */

bool imports_discard(struct api *api, const char *job, struct change *c)
{
	struct store_restoring rows[VM_DISKS_MAX];
	struct command_restore_end end = {0};

	if (store_restoring(api->store, job, rows) == 0)
		return false;
	text_fit(end.job, sizeof end.job, job);
	change_add(c, &command_restore_end_type, &end);
	return true;
}

void imports_add_done(struct api *api, const char *name, struct change *c)
{
	const struct resource_key key = resource_key(import_kind.name, name);
	struct import_status status = status_of(api, name);

	status.is_done = true;
	controller_add_status(api, c, &key, &status_type, &status);
}

static void release(struct api *api, const char *name, struct change *c)
{
	struct command_resource_delete plan = {.key.kind = BUILD_PLAN_KIND};
	struct command_job_update cancel = {.action = JOB_CANCEL};
	struct store_job job;

	text_fit(plan.key.name, sizeof plan.key.name, name);
	text_fit(cancel.id, sizeof cancel.id, status_of(api, name).job);
	if (store_job(api->store, cancel.id, &job) && job.state != JOB_SUCCEEDED && job.state != JOB_CANCELLED)
		change_add(c, &command_job_update_type, &cancel);
	if (store_resource(api->store, BUILD_PLAN_KIND, name, &(struct store_resource){0}))
		change_add(c, &command_resource_delete_type, &plan);
	(void)imports_discard(api, cancel.id, c);
}

static int check_absent(struct api *api, const char *vm, struct err *e)
{
	struct resource_key key = {.kind = "volume"};
	char prefix[2 * NAME_BYTES_MAX];

	(void)snprintf(prefix, sizeof prefix, "%s.disk", vm);
	text_fit(key.name, sizeof key.name, prefix);
	if (store_resource(api->store, "vm", vm, &(struct store_resource){0}))
		return err_set(e, PROTO_E_EXISTS, "VM '%s' already exists; give the import another name", vm);
	if (builds_next(api, &key) && strncmp(key.name, prefix, strlen(prefix)) == 0)
		return err_set(e, PROTO_E_EXISTS, "volume '%s' already exists; give the import another name", key.name);
	return 0;
}

/* The plan comes from untrusted input, so it has only the rights of an operator in the project. */
int imports_apply(struct api *api, const struct import_spec *import, const struct msgpack_object *plan,
		  struct change *c, struct err *e)
{
	struct principal author = {.role = NET_ROLE_MEMBER, .name = "ova-import"};
	const struct principal *caller = api->caller;
	const struct msgpack_object *doc;
	int rc = 0;

	(void)principal_grant(&author, import->vm_project, NET_ROLE_OPERATOR);
	for (size_t i = 0; rc == 0 && (doc = unpack_at(unpack_key(plan, "documents"), i)); i++) {
		char name[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
		rc = check_absent(api, name, e);
	}
	c->until = USEC_INFINITY;
	memcpy(c->project, import->vm_project, sizeof c->project);
	api->caller = &author;
	rc = rc < 0 ? rc : apply_resources(api, plan, c, e);
	api->caller = caller;
	return rc;
}

static int create_from_images(struct api *api, const struct import_spec *import, struct change *c, struct err *e)
{
	struct buf stored = {0};
	struct unpack u;
	int rc;

	(void)store_resource_part(api->store, BUILD_PLAN_KIND, import->name, RESOURCE_SPEC, &stored);
	rc = imports_apply(api, import, kind_open(&u, &stored), c, e);
	if (rc < 0)
		change_free(c);
	unpack_free(&u);
	buf_free(&stored);
	return rc;
}

static int add_job(struct api *api, const struct import_spec *import, struct build_spec *spec, struct change *c,
		   struct err *e)
{
	char summary[JOB_TEXT_BYTES_MAX];

	if (import->uploaded)
		return uploads_add_job(api, JOB_IMPORT, import->vm_project, spec, c, e);
	builds_add_job(JOB_IMPORT, jobs_summarize_url(spec->url, summary) ? summary : "", import->vm_project, spec, c);
	return 0;
}

static int follow_job(struct api *api, const struct import_spec *import, struct import_status *status, struct change *c,
		      struct err *e)
{
	struct store_job job;

	if (!store_job(api->store, status->job, &job) || job.state == JOB_CANCELLED)
		return err_set(e, PROTO_E_CONFLICT, "its job was cancelled");
	if (job.state != JOB_SUCCEEDED)
		return job.state == JOB_FAILED ? err_set(e, PROTO_E_INVALID, "%s", job.error) : 0;
	status->is_done = create_from_images(api, import, c, e) == 0;
	return status->is_done ? 0 : PROTO_E_INVALID;
}

static void start(struct api *api, const struct import_spec *import, struct import_status *ret, struct change *c)
{
	struct build_spec spec;
	struct err e = {0};

	*ret = (struct import_status){.definition = describe(import, &spec)};
	if (import->n_networks == 0) {
		ret->definition |= NETWORKS_OMITTED;
		spec.networks[0] = '\0';
	}
	if (check_absent(api, import->name, &e) == 0)
		(void)add_job(api, import, &spec, c, &e);
	memcpy(ret->job, spec.id, sizeof ret->job);
	text_fit(ret->error, sizeof ret->error, e.text);
}

void imports_plan(struct api *api, const char *name, struct change *c)
{
	const struct builds_state *state = feature_state(api, builds_feature);
	struct import_status status = status_of(api, name);
	const struct resource_key key = resource_key(import_kind.name, name);
	struct store_restoring rows[VM_DISKS_MAX];
	struct import_spec import;
	struct build_spec spec;
	struct err e = {0};

	if (status.is_done || !kind_load(api, &import_ops, name, &import))
		return;
	if (state->refusal[0] && strcmp(state->importing, name) == 0) {
		memcpy(status.error, state->refusal, sizeof status.error);
		status.definition = describe(&import, &spec);
	} else if (is_changed(&import, &status)) {
		release(api, name, c);
		if (store_restoring(api->store, status.job, rows) == 0) /* else the next step finds the names free */
			start(api, &import, &status, c);
	} else if (!status.error[0] && follow_job(api, &import, &status, c, &e) < 0) {
		text_fit(status.error, sizeof status.error, e.text);
		(void)imports_discard(api, status.job, c);
	}
	controller_add_status(api, c, &key, &status_type, &status);
}

bool imports_need(struct api *api, const struct store_job *job)
{
	struct import_status status = status_of(api, job->object);

	return strcmp(status.job, job->id) == 0 && !status.is_done && !status.error[0];
}

/* ---- the kind ---- */

static int validate(struct plan *plan, struct mistake *m)
{
	const struct import_spec *import = plan->spec;
	struct import_status status = status_of(plan->api, plan->name);

	if (!status.is_done && strlen(plan->name) > UEFI_VM_NAME_MAX)
		return mistake_in(m, NULL, "name",
				  "the name is too long for the VM's volumes; use at most %zu characters",
				  UEFI_VM_NAME_MAX);
	if (status.is_done && is_changed(import, &status))
		return mistake_set(m, NULL,
				   "the import is complete; change its VM instead, or import under another name");
	if (!store_project_exists(plan->api->store, import->vm_project) &&
	    apply_count(plan->places->documents, PROJECT_KIND, import->vm_project) == 0)
		return mistake_reference(
			m, mistake_set(m, NULL, "project '%s' not found (kedge project ls)", import->vm_project),
			"vm-project");
	return 0;
}

struct status_row {
	struct import_status status;
	struct store_job job; /* zero until the import is done */
	const char *state;
	const struct msgpack_object *left_out;
};

static void put_left_out(const void *row, struct result_out *out)
{
	const struct status_row *r = row;

	for (size_t i = 0; i < unpack_count(r->left_out); i++)
		pack_copy(result_put_value(out), unpack_at(r->left_out, i));
}

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "importing|imported|failed"},
	{"job", RESULT_STRING | OR_NULL, FROM(status.job)},
	{"error", RESULT_STRING | OR_NULL, FROM(status.error)},
	{"warning", RESULT_STRING | OR_ABSENT, FROM(job.error)},
	{"left_out", RESULT_STRING | AS_LIST, WHEN(left_out), .put = put_left_out,
	 .help = "what the source has, and the VMs lack"},
	{0},
};
#undef S
static const struct result status_result = {"OvaImportStatus", status_keys};

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct status_row row = {.status = status_of(api, name)};
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource_part(api->store, BUILD_PLAN_KIND, name, RESOURCE_SPEC, &stored);
	row.left_out = unpack_key(kind_open(&u, &stored), "left_out");
	row.state = row.status.is_done ? "imported" : row.status.error[0] ? "failed" : "importing";
	if (row.status.is_done)
		(void)store_job(api->store, row.status.job, &row.job);
	result_pack(p, &status_result, &row);
	unpack_free(&u);
	buf_free(&stored);
}

static void find_readiness(struct api *api, const char *name, struct readiness *ret)
{
	struct import_status status = status_of(api, name);
	struct store_job job = {0};
	struct import_spec import;

	(void)store_job(api->store, status.job, &job);
	if (status.is_done && store_resource(api->store, "vm", name, &(struct store_resource){0}))
		readiness_include(ret, api, &vm_ops, name);
	if (status.is_done)
		return;
	if (!kind_load(api, &import_ops, name, &import) || is_changed(&import, &status))
		readiness_wait(ret, NEEDS_NOTHING, "the import has not started yet");
	else if (status.error[0])
		readiness_fail(ret, NEEDS_REPAIR, "%s", status.error);
	else if (job.error[0])
		readiness_wait(ret, NEEDS_OTHERS, "job %s is retried: %s", status.job, job.error);
	else
		readiness_wait(ret, NEEDS_NOTHING, "job %s is converting it", status.job);
}

/* A failed job has an alert of its own. */
void imports_find_alerts(struct trouble_list *l)
{
	struct api *api = l->api;

	for (struct resource_key key = resource_key(import_kind.name, ""); builds_next(api, &key);) {
		struct import_status status = status_of(api, key.name);
		struct store_job job;

		if (status.error[0] && !(store_job(api->store, status.job, &job) && job.state == JOB_FAILED))
			(void)trouble_add(l, &builds_alerts[0], key.name, "import %s has failed: %s", key.name,
					  status.error);
	}
}

/* The job of an unfinished import was lost with its site. */
static void restore_status(const void *spec, const struct msgpack_object *old, struct buf *ret)
{
	struct import_status status = {0};
	struct build_spec build;

	(void)unpack_u64(unpack_key(old, "is_done"), &status.is_done);
	(void)unpack_u64(unpack_key(old, "definition"), &status.definition);
	if (!status.is_done)
		status = (struct import_status){
			.definition = describe(spec, &build),
			.error =
				"not complete at the lost site's last backup; delete it, and apply it again to run it"};
	store_status_pack(&status_type, &status, ret);
}

/* Only for admins: the URL makes a node connect somewhere. */
const struct kind_ops import_ops = {.kind = &import_kind,
				    .limit = IMPORTS_MAX,
				    .is_one_time = true,
				    .restore_status = restore_status,
				    .validate = validate,
				    .release = release,
				    .readiness = find_readiness,
				    .status = pack_status,
				    .status_result = &status_result};
