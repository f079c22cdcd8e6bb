/* SPDX-License-Identifier: Apache-2.0
 * The template of a VM set: its files, its author, and the documents of its members. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/objects/effects.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/placement.h"
#include "base/features.h"
#include "features/builds/api/template.h"
#include "features/sets/api/vm_sets.h"
#include "features/identity/auth/auth.h"
#include "features/sets/kinds/vm_set.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VALUE_NEW "(new value)"
#define KERNEL    "/kernel"
#define INITRD    "/initrd"

/* ---- the write-only part ---- */

static void read_private(const struct buf *stored, struct vm_set_private *ret)
{
	struct unpack u;
	const struct msgpack_object *root = kind_open(&u, stored);
	uint64_t cluster_role = NET_ROLE_MEMBER, project_role = NET_ROLE_MEMBER;
	struct message_bin text;

	(void)unpack_u64(unpack_key(root, "cluster_role"), &cluster_role);
	(void)unpack_u64(unpack_key(root, "project_role"), &project_role);
	*ret = (struct vm_set_private){.cluster_role = (uint32_t)cluster_role, .project_role = (uint32_t)project_role};
	(void)unpack_u64(unpack_key(root, "version"), &ret->version);
	(void)unpack_bool(unpack_key(root, "has_secrets"), &ret->has_secrets);
	(void)unpack_bool(unpack_key(root, "has_node_files"), &ret->has_node_files);
	(void)unpack_str(unpack_key(root, "kernel"), ret->kernel, sizeof ret->kernel);
	(void)unpack_str(unpack_key(root, "initrd"), ret->initrd, sizeof ret->initrd);
	if (unpack_bin(unpack_key(root, "user_data"), &text.p, &text.n))
		buf_append(&ret->user_data, text.p, text.n);
	unpack_free(&u);
}

static void write_private(const struct vm_set_private *private, struct buf *ret)
{
	struct pack p = {.out = ret};

	ret->len = 0;
	pack_map(&p);
	pack_kv_u64(&p, "version", private->version);
	pack_kv_u64(&p, "cluster_role", private->cluster_role);
	pack_kv_u64(&p, "project_role", private->project_role);
	if (private->has_secrets)
		pack_kv_bool(&p, "has_secrets", true);
	if (private->has_node_files)
		pack_kv_bool(&p, "has_node_files", true);
	pack_kv_str(&p, "kernel", private->kernel);
	pack_kv_str(&p, "initrd", private->initrd);
	pack_key(&p, "user_data");
	pack_bin(&p, private->user_data.data, private->user_data.len);
	pack_end(&p);
}

void vm_set_load_private(struct api *api, const char *name, struct vm_set_private *ret)
{
	struct buf stored = {0};

	(void)store_resource_part(api->store, VM_SET_KIND, name, RESOURCE_SECRET, &stored);
	read_private(&stored, ret);
	buf_free(&stored);
}

/* A hash instead of a counter, so that a rollback keeps the members that were never updated. */
static uint64_t version_of(const struct vm_spec *template, const struct vm_set_private *private)
{
	struct buf text = {0};
	char digest[DIGEST_BYTES_MAX];

	kind_write(&vm_template_kind, template, &text);
	buf_printf(&text, "%s %s ", private->kernel, private->initrd);
	buf_append(&text, private->user_data.data, private->user_data.len);
	buf_append(&text, "", 1);
	auth_digest((const char *)text.data, digest);
	buf_free(&text);
	digest[2 * sizeof(uint64_t)] = '\0';
	return strtoull(digest, NULL, 16);
}

/* ---- members ---- */

static const char *digest_cb(const void *ctx, const char *path)
{
	const struct vm_set_private *private = ctx;

	if (private->kernel[0] && strcmp(path, KERNEL) == 0)
		return private->kernel;
	return private->initrd[0] && strcmp(path, INITRD) == 0 ? private->initrd : NULL;
}

static int user_data_cb(const void *ctx, const char *, const char *, struct buf *ret, struct err *)
{
	const struct vm_set_private *private = ctx;

	buf_append(ret, private->user_data.data, private->user_data.len);
	return 0;
}

/* A path without a digest names a file on the nodes, and stays. */
static void name_boot_file(char path[PATH_BYTES_MAX], const char *digest, const char *stored)
{
	if (digest[0] || path[0] != '/')
		text_fit(path, PATH_BYTES_MAX, digest[0] ? stored : "");
}

static void pack_member(const struct vm_set_spec *set, const struct vm_set_private *private, uint32_t number,
			struct pack *p)
{
	struct vm_spec *vm = vm_set_member(set, number, private->version);

	vm->run = set->count > 0; /* the trial for an empty set needs no capacity */
	name_boot_file(vm->boot.kernel, private->kernel, KERNEL);
	name_boot_file(vm->boot.initrd, private->initrd, INITRD);
	text_fit(vm->cloud_init.user_data, PATH_BYTES_MAX, private->user_data.len > 0 ? "/user-data" : "");
	vm->said |= 1ull << (kind_field(&vm_kind, "networks") - vm_kind.fields); /* see complete() */
	vm->said |= 1ull << (kind_field(&vm_kind, "hardware") - vm_kind.fields);
	pack_map(p);
	CHECK(shape_pack_flat(&vm_kind, vm, &(struct shape_files){private, digest_cb, user_data_cb}, p, NULL) == 0);
	pack_end(p);
	free(vm);
}

static struct principal author_of(struct api *api, const struct vm_set_spec *set, const struct vm_set_private *private,
				  char ret_project[NAME_BYTES_MAX])
{
	struct principal author = {.role = NET_ROLE_MEMBER,
				   .is_temporary = !private->has_node_files,
				   .delegation.secrets = private->has_secrets};

	CHECK(store_project_of(api->store, VM_SET_KIND, set->name, ret_project));
	(void)snprintf(author.name, sizeof author.name, VM_SET_KIND ":%s", set->name);
	(void)principal_grant(&author, NULL, (enum net_role)private->cluster_role);
	(void)principal_grant(&author, ret_project, (enum net_role)private->project_role);
	return author;
}

int vm_set_plan_member(struct api *api, const struct vm_set_spec *set, uint32_t number, struct change *c, struct err *e)
{
	struct principal author;
	struct store_result quotas = {0};
	struct vm_set_private private;
	struct buf params = {0};
	struct pack p = {.out = &params};
	struct unpack u;
	int rc;

	vm_set_load_private(api, set->name, &private);
	author = author_of(api, set, &private, c->project);
	pack_map(&p);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_member(set, &private, number, &p);
	pack_end(&p);
	pack_end(&p);
	c->until = USEC_INFINITY;
	c->owner = set->name;
	api->caller = &author;
	rc = apply_documents(api, kind_open(&u, &params), c, e);
	api->caller = NULL;
	if (rc == 0 && store_has_projects(api->store)) /* a refusal by the store would cost a log entry */
		store_try_quotas(api->store, c->n_bodies, &c->bodies, &quotas);
	unpack_free(&u);
	buf_free(&params);
	buf_free(&private.user_data);
	return quotas.code ? err_set(e, quotas.code, "%s", quotas.text) : rc;
}

/* ---- the trial of a replacement ---- */

static void free_disks(struct api *api, const struct vm_set_spec *set, const struct store_vm *old,
		       struct apply_places *places)
{
	size_t n;
	const struct store_volume *disks = node_disks(api->node, old, &n);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < disks[i].n_members && member_disk_is_disposable(api, set, &disks[i]); k++)
			place_space(api, places, disks[i].members[k].node, disks[i].members[k].pool)->freed +=
				disks[i].size;
}

static int check_placement(struct api *api, const struct vm_proposal *next, const struct store_vm *old, struct err *e)
{
	struct vm_proposal both[] = {node_proposal_of(api->node, old), *next};
	struct admission a;

	both[0].run = false;
	if (node_matches_none(api->node, &next->rules))
		return err_set(e, PROTO_E_CONFLICT,
			       "no node matches template.placement; check nodes, zones and node-labels, and cpu");
	if (node_admit(api->node, both, ARRAY_LEN(both), &a, e) < 0)
		return e->code;
	if (a.shortfall_bytes > 0 && (!a.failed || placement_enforces_reserve(api)))
		return err_set(e, PROTO_E_CONFLICT,
			       "too little capacity for the new member; stop or shrink a VM, or add a node");
	return 0;
}

int vm_set_try_replacement(struct api *api, const struct vm_set_spec *set, uint32_t number, const struct store_vm *old,
			   struct err *e)
{
	struct change c = {.applying = xcalloc(1, sizeof *c.applying), .owner = set->name};
	struct vm_set_private private;
	struct principal author;
	uint64_t freed[QUOTAS] = {0};
	struct member_needs needs;
	struct buf doc = {0};
	struct unpack u;
	int rc;

	vm_set_load_private(api, set->name, &private);
	author = author_of(api, set, &private, c.project);
	c.applying->p.out = &c.result;
	c.applying->proposals = xcalloc(1, sizeof *c.applying->proposals);
	apply_places_begin(api, &c.applying->places);
	free_disks(api, set, old, &c.applying->places);
	member_count_freed(api, set, old, freed);
	pack_member(set, &private, number, &(struct pack){.out = &doc});
	api->caller = &author;
	rc = apply_in_project(api, &vm_ops, kind_open(&u, &doc), "", &c, e);
	api->caller = NULL;
	needs = member_needs_of(c.applying);
	if (rc == 0)
		rc = vm_set_check_quotas(api, &c.applying->places, needs.amounts, freed, e);
	if (rc == 0)
		rc = check_placement(api, c.applying->proposals, old, e);
	unpack_free(&u);
	buf_free(&doc);
	buf_free(&private.user_data);
	change_free(&c);
	return rc;
}

/* ---- defining a set ---- */

/* Plans a member within a copy of the request, so that a template that can never work is refused immediately. */
static int try_member(struct plan *plan, const struct vm_set_private *private, struct member_needs *ret,
		      struct mistake *m)
{
	struct change c = {.applying = xcalloc(1, sizeof *c.applying), .owner = plan->name};
	struct buf doc = {0};
	struct err e = {0};
	struct unpack u;
	int rc;

	c.applying->places = *plan->places;
	c.applying->places.existing = (struct nic_index){0};
	c.applying->places.effects = NULL;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		for (size_t i = 0; i < ARRAY_LEN(c.applying->places.space[node]); i++)
			c.applying->places.space[node][i].bytes = 0;
	c.applying->dry_run = plan->request->dry_run;
	c.applying->p.out = &c.result;
	memcpy(c.project, plan->places->project, sizeof c.project);
	pack_member(plan->spec, private, member_next_number(plan->api, plan->name, 0), &(struct pack){.out = &doc});
	rc = apply_in_project(plan->api, &vm_ops, kind_open(&u, &doc), "template", &c, &e);
	if (rc < 0)
		apply_renumber_disk(u.root, unpack_key(plan->doc, "member"), &e);
	*ret = member_needs_of(c.applying);
	plan->places->awaits_node |= c.applying->places.awaits_node;
	unpack_free(&u);
	buf_free(&doc);
	change_free(&c);
	plan->is_denied = rc == PROTO_E_DENIED;
	return rc < 0 ? mistake_from(m, &e, "template") : 0;
}

/* The stored template cannot tell an omitted field from its default, so omissions are resolved now, as for a VM. */
static void complete(const struct plan *plan, const struct msgpack_object *member, struct vm_spec *template)
{
	const struct vm_set_spec *old = plan->old;

	if (!unpack_key(member, "hardware"))
		template->hardware = old ? old->template.hardware : VM_HARDWARE_LATEST;
	if (unpack_key(member, "networks"))
		return;
	if (old) {
		template->n_networks = old->template.n_networks;
		memcpy(template->networks, old->template.networks, sizeof template->networks);
	} else if (plan->request->has_lan && apply_gets_lan(plan->api, plan->places)) {
		template->networks[0] = (struct vm_card){.network = LAN};
		template->n_networks = 1;
	}
}

/* These two replace @path with VALUE_KEPT, unless it is on the nodes. 1: the content is new. -ENOENT: it is neither
 * sent nor stored. */
static int take_digest(const struct msgpack_object *sent, bool may_be_on_nodes, char path[PATH_BYTES_MAX],
		       char digest[DIGEST_BYTES_MAX])
{
	char old[DIGEST_BYTES_MAX];

	memcpy(old, digest, sizeof old);
	if (strcmp(path, VALUE_KEPT) == 0)
		return digest[0] ? 0 : -ENOENT;
	digest[0] = '\0';
	if (!path[0] || (may_be_on_nodes && path[0] == '/' && (!sent || unpack_is_nil(sent))))
		return 0;
	text_fit(path, PATH_BYTES_MAX, VALUE_KEPT);
	return unpack_str(sent, digest, DIGEST_BYTES_MAX) && image_is_digest(digest) ? strcmp(old, digest) != 0
										     : -ENOENT;
}

static int take_text(const struct msgpack_object *sent, char path[PATH_BYTES_MAX], struct buf *text)
{
	struct message_bin given = {0};
	bool is_new;

	if (strcmp(path, VALUE_KEPT) == 0)
		return text->len > 0 ? 0 : -ENOENT;
	if (path[0] && (!unpack_bin(sent, &given.p, &given.n) || (given.n > 0 && memchr(given.p, 0, given.n))))
		return -ENOENT;
	is_new = given.n > 0 && (given.n != text->len || memcmp(given.p, text->data, given.n) != 0);
	text->len = 0;
	buf_append(text, given.p, given.n);
	text_fit(path, PATH_BYTES_MAX, given.n > 0 ? VALUE_KEPT : "");
	return is_new;
}

static int take_template(struct plan *plan, struct vm_set_private *private, struct mistake *m)
{
	const struct msgpack_object *member = unpack_key(plan->doc, "member");
	struct vm_spec *t = &((struct vm_set_spec *)plan->spec)->template;
	char *const paths[] = {t->boot.kernel, t->boot.initrd, t->cloud_init.user_data};
	const bool on_nodes = store_level(plan->api->store) >= FEATURE_SERVER_RULES;
	const int taken[] = {take_digest(unpack_key(member, "kernel_digest"), on_nodes, paths[0], private->kernel),
			     take_digest(unpack_key(member, "initrd_digest"), on_nodes, paths[1], private->initrd),
			     take_text(unpack_key(member, "user_data"), paths[2], &private->user_data)};
	static const char *const names[] = {"template.boot.kernel", "template.boot.initrd",
					    "template.cloud-init.user-data"};

	complete(plan, member, t);
	plan_set(plan, "template");
	private->version = version_of(t, private);
	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		if (taken[i] < 0)
			return mistake_in(m, NULL, names[i],
					  "%s is neither uploaded nor stored: name the file and use kedge apply",
					  names[i]);
		if (taken[i]) /* for the list of changes */
			text_fit(paths[i], PATH_BYTES_MAX, VALUE_NEW);
	}
	return 0;
}

/* As for a single VM, only a permanent admin may name a file on the nodes. A rebuild or a recovery plan keeps the set,
 * which then reports that it cannot create members. */
static int check_node_files(struct plan *plan, struct vm_set_private *private, struct mistake *m)
{
	const struct vm_spec *t = &((const struct vm_set_spec *)plan->spec)->template;
	const struct principal *caller = plan->api->caller;
	const bool has_kernel = t->boot.kernel[0] == '/', has_any = has_kernel || t->boot.initrd[0] == '/';

	private->has_node_files = has_any && caller->role == NET_ROLE_ADMIN && !caller->is_temporary;
	if (!has_any || private->has_node_files || caller->role == NET_ROLE_NODE)
		return 0;
	plan->is_denied = true;
	return mistake_in(m, NULL, has_kernel ? "template.boot.kernel" : "template.boot.initrd",
			  "only a permanent administrator may refer to files on the nodes; upload it with kedge apply");
}

/* Without count, a set keeps its members, even if it no longer scales automatically. */
static void complete_count(struct plan *plan)
{
	const struct vm_set_spec *old = plan->old;
	struct vm_set_spec *set = plan->spec;
	struct vm_set_status status;

	if (!old || unpack_key(plan->doc, "count") || !set->scale.max == !old->scale.max)
		return;
	store_status_load(plan->api->store, VM_SET_KIND, plan->name, &vm_set_status_type, &status);
	set->count = set->scale.max ? 1 : (uint32_t)status.desired;
	plan_set(plan, "count");
}

/* An unchanged template is accepted, whatever has happened since. */
static int predict(struct plan *plan, const struct vm_set_private *private, bool is_new, struct mistake *m)
{
	bool creates = vm_set_predict_removals(plan, private->version);
	struct member_needs needs;
	int rc = is_new || creates ? try_member(plan, private, &needs, m) : 0;

	if (rc == 0 && creates)
		vm_set_predict_obstacles(plan, private->version, &needs);
	if (rc == 0 && vm_set_may_grow(plan) && (is_new || creates || try_member(plan, private, &needs, m) == 0))
		vm_set_predict_limit(plan, private->version, &needs);
	if (rc < 0)
		effect_add(plan->places->effects, EFFECT_BLOCKED, VM_SET_KIND, plan->name, "cannot create a member: %s",
			   m->text);
	return is_new ? rc : 0;
}

int vm_set_validate(struct plan *plan, struct mistake *m)
{
	const struct principal *caller = plan->api->caller;
	const struct vm_set_spec *old = plan->old;
	struct vm_set_spec *set = plan->spec;
	char project[NAME_BYTES_MAX];
	struct vm_set_private hidden;
	uint64_t old_version, old_hash;
	int rc;

	complete_count(plan);
	rc = vm_set_kind.check(plan->spec, NULL, m); /* the flat shape has not been checked */
	if (rc < 0)
		return rc;
	if (store_project_of(plan->api->store, VM_SET_KIND, plan->name, project) &&
	    strcmp(project, plan->places->project) != 0)
		return mistake_in(m, NULL, "project", "a set cannot move to another project: create a new one there");
	vm_set_load_private(plan->api, plan->name, &hidden);
	old_version = hidden.version;
	old_hash = old ? version_of(&old->template, &hidden) : 0;
	rc = builds_complete_template(plan, &set->template, old ? &old->template : NULL, hidden.kernel, hidden.initrd,
				      m);
	if (rc == 0)
		rc = take_template(plan, &hidden, m);
	if (hidden.version == old_hash) /* a recovery plan translates a template, and keeps its version */
		hidden.version = old_version;
	if (rc == 0 && hidden.version != old_version)
		rc = check_node_files(plan, &hidden, m);
	if (rc == 0 && hidden.version != old_version) {
		hidden.cluster_role = caller->role;
		hidden.project_role = principal_role_in(caller, plan->places->project);
		hidden.has_secrets = caller->delegation.secrets;
	}
	if (rc == 0)
		rc = predict(plan, &hidden, hidden.version != old_version, m);
	write_private(&hidden, &plan->secret);
	buf_free(&hidden.user_data);
	return rc;
}

/* What future members need. */
void vm_set_pack_references(const struct plan *plan, struct pack *p)
{
	const struct vm_spec *t = &((const struct vm_set_spec *)plan->spec)->template;
	struct vm_set_private private;

	read_private(&plan->secret, &private);
	plan_pack_reference(p, "file", private.kernel);
	plan_pack_reference(p, "file", private.initrd);
	buf_free(&private.user_data);
	for (size_t i = 0; i < t->n_disks; i++)
		plan_pack_reference(p, "image", t->disks[i].image);
	for (size_t i = 0; i < t->n_cdrom; i++)
		plan_pack_reference(p, "image", t->cdrom[i]);
	for (size_t i = 0; i < t->n_networks; i++)
		plan_pack_reference(p, "network", t->networks[i].network);
	for (size_t i = 0; i < t->container.n_secrets; i++)
		plan_pack_reference(p, "secret", container_secret_of(&t->container.secrets[i]));
}
