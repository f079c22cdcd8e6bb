/* SPDX-License-Identifier: Apache-2.0
 * Finds or starts the pull that a container's document needs. The request is refused until then, so the registry, the
 * secret and the project that it defines are not in the store yet. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply.h"
#include "features/downloads/api/feature.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define FAILURE_LASTS (60 * USEC_PER_SEC) /* then the pull is repeated */

const struct kind_ops registry_ops = {.kind = &registry_kind, .access.read = NET_ROLE_AUDITOR, .limit = REGISTRIES_MAX};

static bool is_admin(struct api *api)
{
	return authorize(api->caller, VERB_ADMINISTER, "image", NULL);
}

static bool serves(const struct registry_spec *r, const char *host, const char *project)
{
	bool is_allowed = r->n_projects == 0;

	for (size_t i = 0; i < r->n_projects; i++)
		is_allowed |= strcmp(r->projects[i], project) == 0;
	return is_allowed && strcasecmp(r->host, host) == 0;
}

static bool find_registry(struct api *api, const struct apply_places *places, const char *host,
			  struct registry_spec *ret)
{
	for (size_t i = 0; i < unpack_count(places->documents) && is_admin(api); i++) {
		const struct msgpack_object *doc = unpack_at(places->documents, i);

		if (kind_ops_of(doc, NULL) != &registry_ops)
			continue;
		kind_defaults(&registry_kind, ret);
		note_read(&registry_kind, doc, ret);
		if (serves(ret, host, places->project))
			return true;
	}
	for (struct resource_key key = resource_key(registry_kind.name, ""); builds_next(api, &key);)
		if (kind_load(api, &registry_ops, key.name, ret) && serves(ret, host, places->project))
			return true;
	return false;
}

/* The first line, or all of a JSON key such as Google's. */
static int read_password(struct api *api, const struct apply_places *places, const char *secret, struct build_spec *ret,
			 struct err *e)
{
	const struct msgpack_object *value =
		unpack_key(apply_find(places->documents, secret_kind.name, secret), "value");
	char text[FIELD_LINES_BYTES_MAX + 1] = "";
	size_t n;

	if (!is_admin(api) || !unpack_str(value, text, sizeof text) || !text[0] || strcmp(text, VALUE_KEPT) == 0)
		kind_load_secret(api, secret_kind.name, secret, "value", text, sizeof text);
	n = strcspn(text, "\r\n");
	if (n == 1 && text[0] == '{')
		n = strlen(text);
	if (n < sizeof ret->password)
		memcpy(ret->password, text, n);
	explicit_bzero(text, sizeof text);
	if (n >= sizeof ret->password)
		return err_set(e, PROTO_E_INVALID,
			       "secret '%s' is too long: a registry's password has at most %zu bytes", secret,
			       sizeof ret->password - 1);
	return 0;
}

static int describe(struct api *api, const struct apply_places *places, const char *host, struct build_spec *ret,
		    struct err *e)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	struct registry_spec registry;
	bool is_defined = find_registry(api, places, host, &registry);

	for (size_t i = 0, used = 0; i < n && used < sizeof ret->nodes; i++)
		used += (size_t)snprintf(ret->nodes + used, sizeof ret->nodes - used, "%s ", nodes[i].address);
	ret->is_trusted = is_defined || is_admin(api);
	if (!is_defined)
		return 0;
	ret->is_insecure = registry.insecure;
	memcpy(ret->user, registry.user, sizeof ret->user);
	return read_password(api, places, registry.secret, ret, e);
}

static bool has_images(struct api *api, const struct store_job *job)
{
	static const char *const outputs[] = {"root", "volume", "kernel", "initrd"};
	struct store_image image;

	for (size_t i = 0; i < ARRAY_LEN(outputs); i++)
		if (!pulls_output(api, job, outputs[i], &image))
			return false;
	return container_digest_is_valid(job->error);
}

static bool is_relevant(struct api *api, const struct store_job *job, const char *summary, const char *digest)
{
	bool is_same = strcmp(job->summary, summary) == 0;
	usec_t age = clock_cluster() > job->updated ? clock_cluster() - job->updated : 0;

	if (job->state == JOB_SUCCEEDED)
		return (digest[0] ? strcmp(job->error, digest) == 0 : is_same) && age < BUILD_KEPT &&
		       has_images(api, job);
	return is_same && (job->state <= JOB_RUNNING || (job->state == JOB_FAILED && age < FAILURE_LASTS));
}

/* A pull for a new project runs in the default one, and only for its own VM, which takes the images along. */
static const struct store_job *find_job(struct api *api, const char *project, const char *vm, const char *summary,
					const char *digest)
{
	bool exists = store_project_exists(api->store, project);
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	while (n-- > 0) {
		char owner[NAME_BYTES_MAX], root[NAME_BYTES_MAX];

		if (strcmp(jobs[n].kind, JOB_PULL) != 0 || !is_relevant(api, &jobs[n], summary, digest))
			continue;
		build_image_name(jobs[n].id, "root", root);
		if ((store_project_of(api->store, "image", root, owner) ||
		     store_project_of(api->store, "job", jobs[n].id, owner)) &&
		    strcmp(owner, exists ? project : PROJECT_DEFAULT) == 0 &&
		    (exists || strcmp(jobs[n].object, vm) == 0))
			return &jobs[n];
	}
	return NULL;
}

static int start(struct api *api, const struct apply_places *places, const char *host, const char *summary,
		 struct build_spec *spec, struct err *e)
{
	struct builds_state *state = feature_state(api, builds_feature);

	if (describe(api, places, host, spec, e) < 0)
		return e->code;
	change_free(&state->wanted);
	state->wanted_by = resource_key("vm", spec->name);
	builds_add_job(JOB_PULL, summary,
		       store_project_exists(api->store, places->project) ? places->project : PROJECT_DEFAULT, spec,
		       &state->wanted);
	explicit_bzero(spec->password, sizeof spec->password);
	return 0;
}

static void summarize(const struct vm_container *container, char ret[JOB_TEXT_BYTES_MAX])
{
	if (container->digest[0])
		(void)snprintf(ret, JOB_TEXT_BYTES_MAX, "%.180s (%s)", container->image, container->digest);
	else
		text_fit(ret, JOB_TEXT_BYTES_MAX, container->image);
}

static int start_when_due(struct api *api, const struct apply_places *places, const char *host, const char *summary,
			  struct build_spec *spec, struct err *e)
{
	if (downloads_pace(api, places, &spec->pace, e) < 0)
		return e->code;
	return places->downloads ? start(api, places, host, summary, spec, e) : 0;
}

static int find_or_start(struct api *api, const struct applying *a, const char *vm,
			 const struct vm_container *container, struct store_job *ret, struct err *e)
{
	const struct apply_places *places = &a->places;
	struct build_spec spec = {.copies = BUILD_COPIES, .records_declaration = true};
	char summary[JOB_TEXT_BYTES_MAX];
	struct image_reference image;
	const struct store_job *job;

	if (!image_reference_parse(container->image, &image))
		return err_set_in(e, PROTO_E_INVALID, "container.image",
				  "container.image: expected docker://HOST/NAME:TAG");
	if (!store_project_exists(api->store, places->project) && !is_admin(api))
		return err_set_in(e, PROTO_E_DENIED, "project", "only an admin can create a project");
	summarize(container, summary);
	job = find_job(api, places->project, vm, summary, container->digest);
	if (job && job->state == JOB_SUCCEEDED) {
		*ret = *job;
		return 0;
	}
	if (job && job->state == JOB_FAILED)
		return err_set_in(e, PROTO_E_INVALID, "container.image", "cannot pull %.100s: %s (job %s)", summary,
				  job->error, job->id);
	text_fit(spec.name, sizeof spec.name, vm);
	text_fit(spec.url, sizeof spec.url, container->image);
	text_fit(spec.digest, sizeof spec.digest, container->digest);
	if (!job && start_when_due(api, places, image.host, summary, &spec, e) < 0)
		return e->code;
	return err_set(e, PROTO_E_NOT_YET, "a node is pulling %.100s (job %s), so nothing has changed yet%s%s", summary,
		       job ? job->id : spec.id, job && job->error[0] ? ". The last attempt has failed: " : "",
		       job ? job->error : "");
}

int pulls_resolve(struct api *api, const struct applying *a, const char *vm, struct vm_container *container,
		  struct store_job *ret, struct err *e)
{
	int rc = find_or_start(api, a, vm, container, ret, e);

	if (rc < 0 && (rc != PROTO_E_NOT_YET || a->places.downloads))
		return rc;
	if (rc == 0)
		text_fit(container->digest, sizeof container->digest, ret->error);
	else if (!container->digest[0])
		(void)snprintf(container->digest, sizeof container->digest, CONTAINER_DIGEST_PREFIX "%064d", 0);
	return 0;
}

bool pulls_output(struct api *api, const struct store_job *pull, const char *output, struct store_image *ret)
{
	char name[NAME_BYTES_MAX];

	build_image_name(pull->id, output, name);
	return pull->id[0] && store_image(api->store, name, ret);
}

int pulls_check_digest(const struct applying *a, const struct vm_container *c, const struct vm_container *old,
		       struct err *e)
{
	if (!a->is_documented || !c->digest[0] || strcmp(c->image, old->image) == 0 ||
	    strcmp(c->digest, old->digest) != 0)
		return 0;
	return err_set_in(e, PROTO_E_INVALID, "container.digest",
			  "container.digest is still that of the previous image; remove or change it");
}
