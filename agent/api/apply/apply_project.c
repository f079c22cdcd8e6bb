/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about projects: it authorizes a document, finds the owner of its object, and plans it
 * there.
 *
 * The store checks the references of a VM again. They are checked here for dry runs, and so that no planner describes
 * an object of another project. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_leftovers.h"
#include "agent/api/apply/apply_files.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/apply/changed_values.h"
#include "agent/api/feature.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/networks.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/apply_result.h"

#include <stdlib.h>
#include <string.h>

struct subject {
	const struct kind_ops *ops;
	const struct msgpack_object *doc;
	const char *kind;
	char name[NAME_BYTES_MAX];
	char from[NAME_BYTES_MAX]; /* its project so far; "": it is new */
};

/* ---- the owner ---- */

static int read_project(struct api *api, const struct subject *s, char ret[NAME_BYTES_MAX], struct err *e)
{
	const struct msgpack_object *value = unpack_key(s->doc, "project");
	const char *limit = api->caller->project;

	if (!value || unpack_is_nil(value))
		return 0;
	if (!unpack_str(value, ret, NAME_BYTES_MAX) || !name_is_valid(ret))
		return err_set_in(e, PROTO_E_INVALID, "project", "invalid project name (kedge project ls)");
	if (limit[0] && strcmp(limit, ret) != 0)
		return err_set_in(e, PROTO_E_INVALID, "project", "its project '%s' differs from --project %s", ret,
				  limit);
	return 0;
}

/* A restore or a standby names the project that the VM had when its point was taken. That moves nothing, unless
 * the change itself names the project. */
static int keep_or_move(struct api *api, const struct subject *s, const char *said, const struct change *c,
			char ret[NAME_BYTES_MAX], struct err *e)
{
	const struct principal *who = api->caller;
	const char *named = who->role == NET_ROLE_NODE ? c->project : said;
	bool moves = named[0] && strcmp(named, s->from) != 0;
	int rc = scope_check(api, who, VERB_WRITE, s->kind, s->name, e);

	if (rc == PROTO_E_NOT_FOUND)
		return err_set_in(e, PROTO_E_EXISTS, "name", "another project uses this name; choose another");
	if (rc == 0 && moves && !authorize(who, VERB_ADMINISTER, s->kind, s->name))
		return err_set_in(e, PROTO_E_DENIED, "project",
				  "only an admin of the whole cluster can move it out of project '%s'", s->from);
	text_fit(ret, NAME_BYTES_MAX, moves ? named : s->from);
	return rc;
}

static int find_owner(struct api *api, struct subject *s, struct change *c, struct err *e)
{
	struct apply_places *places = &c->applying->places;
	char named[NAME_BYTES_MAX] = "";
	int rc = read_project(api, s, named, e);

	if (!store_project_of(api->store, s->kind, s->name, s->from))
		s->from[0] = '\0';
	if (rc == 0 && s->from[0])
		rc = keep_or_move(api, s, named, c, places->project, e);
	else if (rc == 0)
		rc = err_field(e,
			       scope_choose_project(api->caller, s->kind, c->project[0] ? c->project : named,
						    places->project, e),
			       "project");
	if (rc == 0 && !store_project_exists(api->store, places->project) &&
	    apply_count(places->documents, PROJECT_KIND, places->project) == 0)
		return proto_error_reference(
			e, err_set(e, PROTO_E_NOT_FOUND, "project '%s' not found (kedge project ls)", places->project),
			"project");
	return rc;
}

/* ---- references ---- */

/* Where the same request may change the answer, the store decides. */
static bool may_use(struct api *api, const struct apply_places *places, const char *kind, const char *name)
{
	char owner[NAME_BYTES_MAX];

	if (!store_project_of(api->store, kind, name, owner) ||
	    store_project_may_use(api->store, places->project, kind, name))
		return true;
	return strcmp(kind, "volume") != 0 && (apply_count(places->documents, kind, name) > 0 ||
					       apply_count(places->documents, PROJECT_KIND, places->project) > 0);
}

/* The request's own definition of the project counts. */
bool apply_gets_lan(struct api *api, const struct apply_places *places)
{
	char text[NAME_BYTES_MAX];

	for (size_t i = 0; strcmp(places->project, PROJECT_DEFAULT) != 0 && i < unpack_count(places->documents); i++) {
		const struct msgpack_object *doc = unpack_at(places->documents, i),
					    *networks = unpack_key(doc, "networks");

		if (!unpack_str(unpack_key(doc, "kind"), text, sizeof text) || strcmp(text, PROJECT_KIND) != 0 ||
		    !unpack_str(unpack_key(doc, "name"), text, sizeof text) || strcmp(text, places->project) != 0)
			continue;
		for (size_t k = 0; k < unpack_count(networks); k++)
			if (unpack_str(unpack_at(networks, k), text, sizeof text) && strcmp(text, LAN) == 0)
				return true;
		return false;
	}
	return store_project_may_use(api->store, places->project, "network", LAN);
}

void apply_load_project(struct api *api, const struct apply_places *places, struct project_spec *ret)
{
	const struct msgpack_object *doc = apply_find(places->documents, PROJECT_KIND, places->project);

	(void)kind_load(api, &project_ops, places->project, ret);
	if (doc)
		note_read(&project_kind, doc, ret);
}

int apply_check_address(struct api *api, const struct apply_places *places, const char *address, struct err *e)
{
	struct project_spec project;

	apply_load_project(api, places, &project);
	if (project_has_address(&project, address))
		return 0;
	return err_set(e, PROTO_E_DENIED, "project '%s' may not use the address %s (kedge get project %s)",
		       places->project, address, places->project);
}

static int check_use(struct api *api, const struct apply_places *places, const char *kind, const char *name,
		     struct err *e)
{
	if (may_use(api, places, kind, name))
		return 0;
	return err_set(e, PROTO_E_DENIED, "project '%s' may not use %s '%s' (kedge project show %s)", places->project,
		       kind, name, places->project);
}

/* An existing volume has no further use for its image. The disks of @vm go wherever it goes. */
static int check_volume(struct api *api, const struct apply_places *places, const char *vm, const char *name,
			const struct msgpack_object *doc, struct err *e)
{
	char image[NAME_BYTES_MAX];
	struct store_volume v;

	if (store_volume(api->store, name, &v))
		return !vm || strcmp(v.vm, vm) == 0 ? 0
						    : err_field(e, check_use(api, places, "volume", name, e), "volume");
	return unpack_str(unpack_key(doc, "image"), image, sizeof image)
		       ? err_field(e, check_use(api, places, "image", image, e), "image")
		       : 0;
}

static int check_fields(struct api *api, const struct apply_places *places, const struct vm_spec *vm, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < vm->n_networks && rc == 0; i++)
		rc = err_field(e, check_use(api, places, "network", vm->networks[i].network, e), "networks.%zu.network",
			       i);
	for (size_t i = 0; i < vm->n_passthrough && rc == 0; i++)
		rc = err_field(e, check_use(api, places, "device", vm->passthrough[i], e), "passthrough");
	for (size_t i = 0; i < vm->n_cdrom && rc == 0; i++)
		rc = strcmp(vm->cdrom[i], CDROM_EMPTY) == 0
			     ? 0
			     : err_field(e, check_use(api, places, "image", vm->cdrom[i], e), "cdrom.%zu", i);
	for (size_t i = 0; i < vm->container.n_secrets && rc == 0; i++)
		rc = err_field(e, check_use(api, places, "secret", container_secret_of(&vm->container.secrets[i]), e),
			       "container.secrets");
	return rc;
}

/* A lower limit takes nothing from a VM, and prevents neither its restore nor its standby. */
static int check_priority(struct api *api, const struct subject *s, const struct apply_places *places, struct err *e)
{
	struct project_spec project;
	struct store_vm old;
	uint64_t priority;

	if (api->caller->role == NET_ROLE_NODE || !unpack_u64(unpack_key(s->doc, "priority"), &priority))
		return 0;
	apply_load_project(api, places, &project);
	if (project.max_priority == 0 || priority <= project.max_priority)
		return 0;
	if (store_vm(api->store, s->name, &old) && priority <= old.spec.priority)
		return 0;
	return err_set_in(e, PROTO_E_DENIED, "ha.priority",
			  "project '%s' allows an ha.priority of at most %u; lower it, or have max-priority raised",
			  places->project, project.max_priority);
}

static int check_vm(struct api *api, const struct subject *s, const struct apply_places *places, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(s->doc, "disks");
	struct vm_spec *vm = xcalloc(1, sizeof *vm);
	struct mistake m;
	int rc = kind_read_specs(&vm_kind, s->doc, false, vm, &m) < 0 ? mistake_report(&m, s->doc, PROTO_E_INVALID, e)
								      : check_fields(api, places, vm, e);

	for (size_t i = 0; i < unpack_count(disks) && rc == 0; i++) {
		char volume[NAME_BYTES_MAX];

		apply_disk_volume(s->name, unpack_at(disks, i), volume);
		rc = err_within(e, check_volume(api, places, s->name, volume, unpack_at(disks, i), e), "disks.%zu", i);
	}
	free(vm);
	return rc < 0 ? rc : check_priority(api, s, places, e);
}

/* The error does not tell whether another project has the file. */
static int check_files(struct api *api, const struct subject *s, struct err *e)
{
	static const char *const keys[][2] = {{"kernel", "kernel_digest"}, {"initrd", "initrd_digest"}};
	char digest[DIGEST_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (unpack_str(unpack_key(s->doc, keys[i][1]), digest, sizeof digest) &&
		    !apply_file_is_usable(api, digest))
			return err_set_in(e, PROTO_E_DENIED, "boot",
					  "your project does not have its %s; upload the file, or use kedge apply",
					  keys[i][0]);
	return 0;
}

/* A bridge or an uplink reaches the site's networks, and a subnet becomes a route on every node. */
static int check_network(struct api *api, const struct subject *s, struct err *e)
{
	struct network_spec *old = xcalloc(2, sizeof *old), *wanted = old + 1;
	bool exists = kind_load(api, s->ops, s->name, old);
	struct mistake m;
	int rc = 0;

	if (kind_read_specs(&network_kind, s->doc, false, wanted, &m) < 0)
		rc = mistake_report(&m, s->doc, PROTO_E_INVALID, e);
	else if (!wanted->managed || (exists && !old->managed) || (wanted->number && wanted->number != old->number) ||
		 (wanted->subnet[0] && strcmp(wanted->subnet, old->subnet) != 0))
		rc = err_set_in(
			e, PROTO_E_DENIED, wanted->managed ? "subnet" : "managed",
			"a role in a project allows only managed networks with an automatic subnet; other networks "
			"require the role operator in the whole cluster");
	free(old);
	return rc;
}

static int check_document(struct api *api, const struct subject *s, const struct apply_places *places, struct err *e)
{
	if (s->ops == &network_ops && !authorize(api->caller, VERB_WRITE, s->kind, s->name))
		return check_network(api, s, e);
	if (!store_has_projects(api->store))
		return 0;
	if (s->ops == &volume_ops)
		return check_volume(api, places, NULL, s->name, s->doc, e);
	return s->ops == &vm_ops ? check_vm(api, s, places, e) : 0;
}

/* ---- planning ---- */

static int plan(struct api *api, const struct subject *s, const char *where, struct change *c, struct err *e)
{
	struct applying *a = c->applying;
	const char *project = a->places.project;
	size_t length = c->bodies.len;
	uint32_t before = c->n_bodies, entered;
	int rc;

	if (!s->ops->plan)
		return resource_plan(api, s->ops, s->doc, where, c, e);
	if (a->has_entered || strcmp(project, PROJECT_DEFAULT) != 0)
		scope_enter(project, c);
	entered = c->n_bodies;
	rc = s->ops->plan(api, s->doc, where, a, c, e);
	if (c->n_bodies == entered) { /* an unchanged document adds nothing to the log */
		c->bodies.len = length;
		c->n_bodies = before;
	} else {
		a->has_entered |= entered > before;
	}
	return rc;
}

static void report_move(const struct subject *s, const char *to, struct applying *a)
{
	struct reported_change report = {s->kind, s->name, "update", .exists = true};

	result_encode(&changed_field_result, &(struct changed_field){"project", s->from, to, "at once"},
		      &report.fields);
	apply_report(a, &report);
}

/* The move is reported as a change of its own, which replaces the report that nothing else has changed. */
static int move_and_plan(struct api *api, const struct subject *s, const char *where, struct change *c, struct err *e)
{
	struct applying *a = c->applying;
	struct command_project_move move = {.key = resource_key(s->kind, s->name)};
	struct pack changes;
	uint32_t before;
	size_t length;
	int rc;

	memcpy(move.project, a->places.project, sizeof move.project);
	change_add(c, &command_project_move_type, &move);
	report_move(s, move.project, a);
	changes = a->p;
	length = a->p.out->len;
	before = c->n_bodies;
	rc = plan(api, s, where, c, e);
	if (c->n_bodies == before) {
		a->p = changes;
		a->p.out->len = length;
		changed_values_add_move(api, s->ops, s->name, c);
	}
	return rc;
}

/* Each feature completes the result of the one before. @u holds the last. */
static int complete_vm(struct api *api, struct subject *s, struct change *c, struct buf *completed, struct unpack *u,
		       struct err *e)
{
	int rc = c->applying->dry_run ? 0 : check_files(api, s, e); /* a dry run uploads nothing */

	c->applying->places.replaces_root = false;
	FEATURES_WITH (objects.complete_vm) {
		struct buf next = {0};

		if (rc == 0)
			rc = (*f)->objects.complete_vm(api, c, s->doc, &next, e);
		if (next.len == 0)
			continue;
		unpack_free(u);
		buf_free(completed);
		*completed = next;
		s->doc = kind_open(u, completed);
	}
	if (rc < 0 || completed->len == 0)
		return rc;
	return check_document(api, s, &c->applying->places, e);
}

void apply_fill_defaults(struct api *api, struct change *c, enum apply_defaults which, const struct msgpack_object *doc,
			 struct buf *ret)
{
	const struct kind_ops *ops = kind_ops_of(doc, &(struct err){0});
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	c->applying->defaults = which;
	FEATURES_WITH (objects.fill_defaults)
		if (ops && ret->len == 0)
			(*f)->objects.fill_defaults(api, c, ops, doc, name, ret);
}

static void fill_omissions(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret)
{
	struct buf amended = {0};
	struct unpack u = {0};

	if (c->applying->amend)
		c->applying->amend(c->applying->amend_ctx, doc, &amended);
	apply_fill_defaults(api, c, DEFAULTS_USUAL, amended.len > 0 ? kind_open(&u, &amended) : doc, ret);
	if (ret->len == 0)
		buf_append(ret, amended.data, amended.len);
	unpack_free(&u);
	buf_free(&amended);
}

int apply_in_project(struct api *api, const struct kind_ops *ops, const struct msgpack_object *doc, const char *where,
		     struct change *c, struct err *e)
{
	struct apply_places *places = &c->applying->places;
	struct subject s = {.ops = ops, .doc = doc, .kind = ops->kind->name};
	struct buf filled = {0}, completed = {0};
	struct unpack u = {0}, opened = {0};
	int rc = 0;

	(void)unpack_str(unpack_key(doc, "name"), s.name, sizeof s.name);
	text_fit(places->project, sizeof places->project, PROJECT_DEFAULT);
	if (ops->access.grants == ACCESS_OWNED)
		rc = find_owner(api, &s, c, e);
	if (rc == 0)
		fill_omissions(api, c, doc, &filled);
	if (filled.len > 0)
		s.doc = kind_open(&u, &filled);
	if (rc == 0)
		rc = check_document(api, &s, places, e);
	if (rc == 0 && ops == &vm_ops)
		rc = complete_vm(api, &s, c, &completed, &opened, e);
	if (rc == 0 && ops == &vm_ops)
		rc = leftovers_check(api, s.doc, c, e);
	if (rc < 0)
		(void)err_wrap(e, rc, "%s%s%s '%s'", where, where[0] ? ": " : "", s.kind, s.name);
	else if (s.from[0] && strcmp(s.from, places->project) != 0)
		rc = move_and_plan(api, &s, where, c, e);
	else
		rc = plan(api, &s, where, c, e);
	if (rc < 0 && completed.len > 0)
		apply_renumber_disk(s.doc, doc, e);
	unpack_free(&u);
	buf_free(&filled);
	unpack_free(&opened);
	buf_free(&completed);
	return rc;
}
