/* SPDX-License-Identifier: Apache-2.0
 * Registers builds with kedged, and serves the catalog. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply_spec.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"

#include <string.h>

static const struct param params_install[] = {
	{"name", PARAM_STRING, "an image of the catalog", .required = true},
	{"mirror", PARAM_STRING, .help = "for admins: the URL of a copy of the vendor's directory"},
	{"copies", PARAM_INTEGER, .help = "the number of nodes that store the image"},
	{"project", PARAM_STRING, .help = "the project that owns the image"},
	{0},
};

#define S struct catalog_entry
static const struct result_key image_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "NAME")},
	{"description", RESULT_STRING, FROM(description), COLUMN(2, "DESCRIPTION")},
	{"directory", RESULT_STRING, FROM(directory), .help = "the vendor's URL"},
	{"file", RESULT_STRING, FROM(file)},
	{"checksums", RESULT_STRING, FROM(checksums), .help = "the file that lists them"},
	{0},
};
#undef S
static const struct result image_result = {"CatalogImage", image_keys};

static void put_images(const void *, struct result_out *out)
{
	for (size_t i = 0; catalog_at(i); i++)
		result_put_row(out, catalog_at(i));
}

static const struct result_key catalog_keys[] = {
	{"images", RESULT_OBJECT | AS_LIST, .put = put_images, .of = &image_result},
	{0},
};
static const struct result catalog_result = {"Catalog", catalog_keys};

static int list_catalog(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &catalog_result, api);
	return 0;
}

static int read_source(struct api *api, const struct msgpack_object *params, struct build_spec *ret,
		       char ret_summary[JOB_TEXT_BYTES_MAX], struct err *e)
{
	const struct msgpack_object *mirror = unpack_key(params, "mirror");

	if (!unpack_str(unpack_key(params, "name"), ret->name, sizeof ret->name) || !catalog_find(ret->name))
		return err_set(e, PROTO_E_INVALID,
			       "the catalog has no such image; specify a file or a URL, or see kedge image catalog");
	text_fit(ret->url, sizeof ret->url, catalog_find(ret->name)->directory);
	if (mirror && authorize_or_deny(api->caller, VERB_ADMINISTER, "image", ret->name, e) < 0)
		return PROTO_E_DENIED;
	if ((mirror && !unpack_str(mirror, ret->url, sizeof ret->url)) || !jobs_summarize_url(ret->url, ret_summary))
		return err_set(e, PROTO_E_INVALID, "mirror must be an HTTP or HTTPS URL");
	if (ret->url[strlen(ret->url) - 1] == '/')
		ret->url[strlen(ret->url) - 1] = '\0';
	return 0;
}

static int install(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char summary[JOB_TEXT_BYTES_MAX];
	struct build_spec spec = {0};
	uint64_t copies = BUILD_COPIES;
	int rc = read_source(api, params, &spec, summary, e);

	if (rc < 0)
		return rc;
	(void)unpack_u64(unpack_key(params, "copies"), &copies);
	if (copies < 1 || copies > NODES_MAX)
		return err_set(e, PROTO_E_INVALID, "copies must be from 1 to %d", NODES_MAX);
	spec.copies = (uint32_t)copies;
	jobs_derive_id(params, spec.id);
	if (store_image(api->store, spec.name, &(struct store_image){0}) &&
	    !store_job(api->store, spec.id, &(struct store_job){0}))
		return err_suggest(e, err_set(e, PROTO_E_EXISTS, "image '%s' already exists", spec.name), "image.rm",
				   spec.name, ": remove it first");
	builds_add_job(JOB_CATALOG, summary, scope_own_project(api->caller), &spec, c);
	result_encode(&job_id_result, &(struct job_reference){spec.id}, &c->result);
	return 0;
}

static void release(struct api *api)
{
	struct builds_state *state = feature_state(api, builds_feature);

	change_free(&state->wanted);
	for (size_t i = 0; i < JOBS_PER_NODE; i++)
		pending_call_forget(&state->calls[i].pending);
}

static const struct kind_ops *const kinds[] = {&import_ops, &registry_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"image.catalog", METHOD_READ, VERB_READ, "image", .read = list_catalog, .scope = SCOPE_FILTERED,
	 .after = "image.download", .result = &catalog_result, .summary = "List the images that can be installed by name"},
	{"image.install", METHOD_CHANGE, VERB_WRITE, "image", params_install, .is_strict = true, .change = install,
	 .result = &job_id_result, .summary = "Make the cluster download an image of the catalog"},
	{"image.convert", METHOD_CHANGE, VERB_WRITE, "image", params_convert, .is_strict = true,
	 .change = method_image_convert, .scope = SCOPE_FILTERED, .result = &job_id_result,
	 .summary = "Convert an uploaded disk to an image"},
	{"import.begin", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_import_begin,
	 .result = &import_placement_result},
	{"import.end", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_import_end},
	{0},
};

const struct alert_type builds_alerts[] = {
	{.code = "import-failed", .severity = ALERT_WARNING,
	 .cause = "The VMs of an import were not created.",
	 .remedy = "see `kedge ova-import show NAME`; then correct the import, or delete it and apply it again"},
	{.code = "vm-unhealthy", .severity = ALERT_WARNING, .object_kind = "vm",
	 .cause = "A container's health check fails. Load balancers use only their own checks.",
	 .remedy = "read `kedge vm logs NAME`; then restart it, or set container.healthcheck to restart or none"},
	{0},
};
/* clang-format on */

static void find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_vm *vms = node_vms(l->api->node, &n);

	imports_find_alerts(l);
	for (const struct store_vm *vm = vms; n > 0; vm++, n--) {
		struct peer_wait report;

		if (!vm->owner || !vm->spec.run || !vm->spec.kernel[0])
			continue;
		report = node_report_of(l->api->node, vm->owner, vm->spec.name);
		if (report.gen == vm->gen && report.check == HEALTH_CRASHED)
			(void)trouble_add(l, &builds_alerts[1], vm->spec.name,
					  "vm %s: the HEALTHCHECK of its image fails", vm->spec.name);
	}
}

const struct feature builds_feature[] = {{
	.state_bytes = sizeof(struct builds_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = builds_alerts,
	.jobs = builds_jobs,
	.find_alerts = find_alerts,
	.step = builds_step,
	.free = release,
	.objects.complete_vm = builds_complete_vm,
}};
