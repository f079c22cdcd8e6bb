/* SPDX-License-Identifier: Apache-2.0
 * Completes the documents of containers: the digest, the root disk, the data volumes' file systems and the kernel. */
#include "cli/container.h"

#include "cli/feature.h"
#include "base/derive.h"
#include "proto/resource/container_root.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MIB (1ULL << 20)
#ifdef __x86_64__
#define HAS_GUEST_INIT true
#else
#define HAS_GUEST_INIT false /* kedge-init and busybox of this machine cannot run in a guest */
#endif

/* The VM as the cluster has it. */
struct existing {
	char image[sizeof((struct vm_container *)0)->image], digest[sizeof((struct vm_container *)0)->digest];
	char project[NAME_BYTES_MAX];
	bool is_wanted, has_files;
};

static bool has_files(const struct msgpack_object *container)
{
	const struct msgpack_object *secrets = unpack_key(container, "secrets");
	char text[sizeof((struct container_pair *)0)->text];

	for (size_t i = 0; i < unpack_count(secrets); i++) {
		const struct msgpack_object *entry = unpack_at(secrets, i);

		if (unpack_str(unpack_is_str(entry) ? entry : unpack_key(entry, "secret"), text, sizeof text) &&
		    text[0] == '/')
			return true;
	}
	return false;
}

/* An earlier kedge-init would ignore the files, and would not format a disk that backups leave out. */
static bool keeps_init(const struct args *args, const struct existing *old, const struct vm_spec *vm)
{
	const struct vm_container *c = &vm->container;

	for (size_t i = 0; args->pull && i < vm->n_disks; i++)
		if (!vm->disks[i].backup && container_mounts(c, vm->disks[i].name))
			return false;
	return strcmp(old->digest, c->digest) == 0 && (old->has_files || !container_has_files(c));
}

static int ask_named(const struct args *args, const char *method, const char *name, struct rpc_answer *ret,
		     struct err *e)
{
	return ask_call(args, strstr(method, ".show") ? ASK_READ : ASK_CHANGE, method,
			ARGS(ARG_STR("name", name), ARG_IF(strcmp(method, "delete") == 0, ARG_STR("kind", "volume"))),
			ret, e);
}

static int request(const struct args *args, const char *method, const char *name, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_named(args, method, name, &answer, e);

	rpc_free(&answer);
	return rc;
}

static int find_existing(const struct args *args, const char *name, struct existing *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_named(args, "vm.show", name, &answer, e);
	const struct msgpack_object *vm = unpack_key(answer.result, "vm"), *container = unpack_key(vm, "container");
	char text[NAME_BYTES_MAX];

	(void)text_of(container, "image", ret->image, sizeof ret->image);
	(void)text_of(container, "digest", ret->digest, sizeof ret->digest);
	(void)text_of(vm, "project", ret->project, sizeof ret->project);
	ret->has_files = has_files(container);
	ret->is_wanted = strcmp(text_of(vm, "want", text, sizeof text), "running") == 0;
	rpc_free(&answer);
	if (rc == 0 && !ret->image[0])
		return err_set(e, PROTO_E_EXISTS, "VM '%s' exists and is not a container; choose another name", name);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

static int find_template(const struct args *args, const char *kind, const char *set, struct existing *ret,
			 struct err *e)
{
	const struct msgpack_object *container;
	struct rpc_answer answer = {0};
	int rc =
		ask_call(args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", kind), ARG_STR("name", set)), &answer, e);

	container = unpack_key(unpack_key(unpack_key(answer.result, "spec"), "template"), "container");
	(void)text_of(container, "image", ret->image, sizeof ret->image);
	(void)text_of(container, "digest", ret->digest, sizeof ret->digest);
	(void)text_of(answer.result, "project", ret->project, sizeof ret->project);
	ret->has_files = has_files(container);
	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* @ret_size is 0 if it does not exist. */
static int find_volume(const struct args *args, const char *vm, const char *disk, uint64_t *ret_size, struct err *e)
{
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc;

	(void)name_of_disk(vm, disk, name);
	rc = ask_named(args, "volume.show", name, &answer, e);
	*ret_size = number_of(unpack_key(answer.result, "volume"), "size");
	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* ---- completing a document ---- */

/* A hub relays no uploads. */
static bool is_pulled_by_node(const struct args *args, const struct existing *old, const struct vm_spec *vm)
{
	return (args->site || !HAS_GUEST_INIT) && strcmp(old->image, vm->container.image) != 0;
}

/* A document from `kedge get` still has the old digest when its image has been edited. */
static int choose_digest(const struct args *args, const struct existing *old, struct vm_container *c, struct err *e)
{
	bool is_same_image = strcmp(old->image, c->image) == 0;
	struct mistake m;

	if (args->pull && args->image)
		text_fit(c->image, sizeof c->image, args->image);
	if (container_check(c, NULL, &m) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", m.text);
	if (args->pull || (!is_same_image && strcmp(old->digest, c->digest) == 0))
		c->digest[0] = '\0';
	else if (is_same_image && !c->digest[0])
		memcpy(c->digest, old->digest, sizeof c->digest);
	return c->digest[0] ? 0 : container_resolve(c->image, c->digest, sizeof c->digest, e);
}

static int complete_root(const struct args *args, struct vm_spec *vm, bool exists, bool is_update, struct err *e)
{
	struct volume_spec *root = vm->disks;
	uint64_t size = 0, asked;
	int rc;

	if (!container_insert_root(vm, exists))
		return err_set(e, PROTO_E_INVALID, "a container can have at most %d disks besides its image",
			       VM_DISKS_MAX - 1);
	asked = is_update ? 0 : root->size;
	container_root_name(vm->container.digest, root->name);
	root->image[0] = '\0';
	rc = find_volume(args, vm->name, root->name, &root->size, e);
	if (rc == 0 && root->size == 0) {
		rc = container_add_image(args, &vm->container, &size, e);
		root->size = (size + vm->container.space + MIB - 1) / MIB * MIB;
	}
	if (size > 0)
		container_image_name(args->project, vm->container.digest, root->image);
	if (asked > root->size)
		root->size = asked;
	return rc;
}

/* Only a new volume is formatted. */
static int complete_volume(const struct args *args, const struct vm_spec *vm, struct volume_spec *disk, struct err *e)
{
	uint64_t size;
	int rc;

	if (disk->image[0] || disk->volume[0] || !container_mounts(&vm->container, disk->name))
		return 0;
	rc = find_volume(args, vm->name, disk->name, &size, e);
	if (rc < 0 || size > 0)
		return rc;
	rc = container_add_image(args, NULL, &size, e);
	if (rc == 0 && size > disk->size)
		return err_set(e, PROTO_E_INVALID, "disk '%s': a data volume needs at least %llu MiB", disk->name,
			       (unsigned long long)(size / MIB));
	if (size > 0)
		container_image_name(args->project, NULL, disk->image);
	return rc;
}

/* The kernel is renewed together with the image. */
static int complete_boot(struct vm_boot *boot, bool keeps_image, struct err *e)
{
	if (!boot->cmdline[0])
		text_fit(boot->cmdline, sizeof boot->cmdline, CONTAINER_CMDLINE);
	if (boot->kernel[0] && strcmp(boot->kernel, VALUE_KEPT) != 0)
		return 0;
	if (!keeps_image && !HAS_GUEST_INIT)
		return err_set(e, PROTO_E_INVALID,
			       "a container's boot files need an x86-64 machine; run the command on a node, or apply a "
			       "document with another image");
	if (!keeps_image)
		return container_boot_files(boot, e);
	text_fit(boot->kernel, sizeof boot->kernel, VALUE_KEPT);
	text_fit(boot->initrd, sizeof boot->initrd, VALUE_KEPT);
	return 0;
}

/* The container's images go to its project. Below FEATURE_PROJECTS, a request must not even name the default one. */
static int enter_project(struct args *args, const char *named, char project[NAME_BYTES_MAX], struct err *e)
{
	int rc = 0;

	if (!project[0])
		memcpy(project, named, NAME_BYTES_MAX);
	if (!project[0])
		rc = container_find_project(args, project, e);
	if (!args->project && project[0] && strcmp(project, "default") != 0)
		args->project = project;
	return rc;
}

static int complete(const struct args *given, struct vm_spec *vm, struct container_update *ret, struct err *e)
{
	struct args copy = *given, *args = &copy;
	struct existing old;
	bool is_update;
	int rc = find_existing(args, vm->name, &old, e);

	if (rc == 0 && is_pulled_by_node(args, &old, vm))
		return 0;
	if (rc == 0)
		rc = enter_project(args, vm->project, old.project, e);
	if (rc == 0)
		rc = choose_digest(args, &old, &vm->container, e);
	is_update = old.digest[0] && strcmp(old.digest, vm->container.digest) != 0;
	if (rc == 0)
		rc = complete_root(args, vm, old.digest[0] != '\0', is_update, e);
	for (size_t i = 1; rc == 0 && i < vm->n_disks; i++)
		rc = complete_volume(args, vm, &vm->disks[i], e);
	if (rc == 0)
		rc = complete_boot(&vm->boot, keeps_init(args, &old, vm), e);
	if (rc < 0 || !is_update)
		return rc;
	memcpy(ret->vm, vm->name, sizeof ret->vm);
	memcpy(ret->project, old.project, sizeof ret->project);
	memcpy(ret->old_digest, old.digest, sizeof old.digest);
	ret->was_running = old.is_wanted;
	if (!kind_said(&vm_kind, vm, "run"))
		vm->run = old.is_wanted;
	vm->said |= 1ull << (kind_field(&vm_kind, "run") - vm_kind.fields);
	return 0;
}

/* A template has no name, so none of its volumes exists. */
int container_complete_template(const struct args *given, const char *kind, const char *name, const char *project,
				struct vm_spec *vm, struct err *e)
{
	struct args args = *given;
	struct existing old;
	bool keeps_image;
	int rc = find_template(&args, kind, name, &old, e);

	if (rc == 0 && is_pulled_by_node(&args, &old, vm))
		return 0;
	if (rc == 0)
		rc = enter_project(&args, project, old.project, e);
	if (rc == 0)
		rc = choose_digest(&args, &old, &vm->container, e);
	keeps_image = strcmp(old.digest, vm->container.digest) == 0;
	if (rc == 0)
		rc = complete_root(&args, vm, false, old.digest[0] && !keeps_image, e);
	for (size_t i = 1; rc == 0 && i < vm->n_disks; i++)
		rc = complete_volume(&args, vm, &vm->disks[i], e);
	return rc < 0 ? rc : complete_boot(&vm->boot, keeps_init(&args, &old, vm), e);
}

int containers_complete(const struct args *args, struct document *docs, size_t n, struct container_update **ret,
			struct err *e)
{
	struct container_update *update = *ret = xcalloc(n + 1, sizeof **ret);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (docs[i].kind == &vm_kind && docs[i].vm.container.image[0])
			rc = complete(args, &docs[i].vm, update, e);
		else if (cli_kind_of(docs[i].kind)->complete)
			rc = cli_kind_of(docs[i].kind)->complete(args, (void *)docs[i].spec, e);
		update += update->vm[0] != '\0';
	}
	return rc;
}

/* ---- updates ---- */

static int check_revision(struct args *args, const char *vm, struct err *e)
{
	struct args fresh = *args;
	struct buf text = {0};
	int rc = edit_fetch(&fresh, "vm", vm, &text, e);

	buf_free(&text);
	if (rc == 0 && fresh.revision != args->revision)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' was changed meanwhile; try again", vm);
	args->revision = 0;
	return rc;
}

int containers_stop(struct args *args, struct container_update *updates, struct err *e)
{
	int rc = updates->vm[0] && args->revision ? check_revision(args, updates->vm, e) : 0;

	for (struct container_update *u = updates; rc == 0 && u->vm[0]; u++) {
		if (u->was_running)
			(void)fprintf(stderr, "vm %s: stopping to replace its image\n", u->vm);
		rc = u->was_running ? request(args, "vm.stop", u->vm, e) : 0;
		u->was_stopped = u->was_running && rc == 0;
		if (rc == 0)
			rc = wait_until_so(args, "vm", u->vm, e);
	}
	return rc;
}

/* The previous root disk stays, because it may hold data that should have been on a volume. */
static void delete_older(const struct args *args, const struct container_update *u)
{
	char previous[NAME_BYTES_MAX], prefix[2 * NAME_BYTES_MAX], name[NAME_BYTES_MAX], user[NAME_BYTES_MAX];
	const struct msgpack_object *volumes;
	struct rpc_answer answer = {0};
	struct err ignored;

	container_image_name(u->project, u->old_digest, name);
	(void)request(args, "image.rm", name, &ignored);
	container_root_name(u->old_digest, previous);
	(void)snprintf(prefix, sizeof prefix, "%s." CONTAINER_ROOT_PREFIX, u->vm);
	(void)ask_call(args, ASK_READ, "volume.list", NULL, &answer, &ignored);
	volumes = unpack_key(answer.result, "volumes");
	for (size_t i = 0; i < unpack_count(volumes); i++) {
		const struct msgpack_object *v = unpack_at(volumes, i);

		if (strncmp(text_of(v, "name", name, sizeof name), prefix, strlen(prefix)) == 0 &&
		    strlen(name) == strlen(prefix) + CONTAINER_ROOT_DIGITS && !*text_of(v, "vm", user, sizeof user) &&
		    strcmp(name + strlen(u->vm) + 1, previous) != 0)
			(void)request(args, "delete", name, &ignored);
	}
	rpc_free(&answer);
	(void)fprintf(stderr, "vm %s: volume %s.%s keeps the previous root file system until the next update\n", u->vm,
		      u->vm, previous);
}

void containers_finish(const struct args *args, const struct container_update *updates, bool is_applied)
{
	for (const struct container_update *u = updates; u && u->vm[0]; u++) {
		struct err e;

		if (is_applied)
			delete_older(args, u);
		else if (u->was_stopped && request(args, "vm.start", u->vm, &e) < 0)
			print_warning("vm %s stays stopped: %s", u->vm, e.text);
	}
}
