/* SPDX-License-Identifier: Apache-2.0
 * Completes the documents of containers: the digest, the root disk, the data volumes' file systems and the kernel. */
#include "features/containers/cli/containers.h"

#include "cli/feature.h"
#include "base/derive.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#ifdef __x86_64__
#define HAS_GUEST_INIT true
#else
#define HAS_GUEST_INIT false /* kedge-init and busybox of this machine cannot run in a guest */
#endif

/* The VM as the cluster has it. */
struct existing {
	struct vm_container container;
	char project[NAME_BYTES_MAX];
	struct container_disks disks;
	enum container_init_level init_level;
};

static void read_existing(const struct msgpack_object *stored, struct existing *ret)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);

	note_read(&vm_kind, stored, spec);
	ret->container = spec->container;
	ret->init_level = container_init_level(spec);
	free(spec);
}

/* An earlier kedge-init would ignore newer settings, and would not format a disk that backups leave out. */
static bool keeps_init(const struct args *args, const struct existing *old, const struct vm_spec *vm)
{
	const struct vm_container *c = &vm->container;

	if (args->pull && HAS_GUEST_INIT && !args->site)
		return false; /* the remedy for one that cannot run commands */
	for (size_t i = 0; args->pull && i < vm->n_disks; i++)
		if (!vm->disks[i].backup && container_mounts(c, vm->disks[i].name))
			return false;
	return old->container.digest[0] && !container_is_update(&old->container, c) &&
	       old->init_level >= container_init_level(vm);
}

/* A VM, or the template of another kind. */
static int find_existing(const struct args *args, const char *kind, const char *name, struct existing *ret,
			 struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", kind), ARG_STR("name", name)), &answer,
			  e);
	const struct msgpack_object *spec = unpack_key(answer.result, "spec");
	bool is_vm = strcmp(kind, "vm") == 0;

	read_existing(is_vm ? spec : unpack_key(spec, "template"), ret);
	(void)text_of(answer.result, "project", ret->project, sizeof ret->project);
	rpc_free(&answer);
	if (rc == 0 && is_vm && !ret->container.image[0])
		return err_set(e, PROTO_E_EXISTS, "VM '%s' exists and is not a container; choose another name", name);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

int container_find_volume(const struct args *args, const char *vm, const char *disk, struct container_volume *ret,
			  struct err *e)
{
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc;

	(void)name_of_disk(vm, disk, name);
	rc = ask_call(args, ASK_READ, "volume.show", ARGS(ARG_STR("name", name)), &answer, e);
	ret->size = number_of(unpack_key(answer.result, "volume"), "size");
	if (number_of(unpack_key(answer.result, "volume"), "grow_to") > ret->size)
		ret->size = number_of(unpack_key(answer.result, "volume"), "grow_to");
	ret->is_encrypted = flag_of(unpack_key(answer.result, "volume"), "encrypted");
	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* ---- completing a document ---- */

/* A hub relays no uploads. */
static bool is_pulled_by_node(const struct args *args, const struct existing *old, const struct vm_spec *vm)
{
	return (args->site || !HAS_GUEST_INIT) && strcmp(old->container.image, vm->container.image) != 0;
}

/* A document from `kedge get` still has the old digest when its image has been edited. */
static int choose_digest(const struct args *args, const struct existing *old, struct vm_container *c, struct err *e)
{
	bool is_same_image = strcmp(old->container.image, c->image) == 0;
	struct mistake m;

	if (args->pull && args->image)
		text_fit(c->image, sizeof c->image, args->image);
	if (container_check(c, NULL, &m) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", m.text);
	if (args->pull || (!is_same_image && strcmp(old->container.digest, c->digest) == 0))
		c->digest[0] = '\0';
	else if (is_same_image && !c->digest[0])
		memcpy(c->digest, old->container.digest, sizeof c->digest);
	return c->digest[0] ? 0 : container_resolve(c->image, c->digest, sizeof c->digest, e);
}

static int choose_service_digests(const struct args *args, const struct existing *old, struct vm_container *c,
				  struct err *e)
{
	int rc = 0;

	for (size_t i = 0; args->pull && i < c->n_services; i++)
		c->services[i].digest[0] = '\0';
	for (struct container_service *s = c->services; rc == 0 && s < c->services + c->n_services; s++) {
		container_reuse_digests(c, args->pull ? NULL : &old->container);
		if (s->image[0] && !s->digest[0])
			rc = container_resolve(s->image, s->digest, sizeof s->digest, e);
	}
	return rc;
}

struct supplier {
	const struct args *args;
	const struct vm_spec *vm;
};

static int volume_size_cb(void *ctx, const char *disk, uint64_t *ret, struct err *e)
{
	const struct supplier *s = ctx;
	struct container_volume volume;
	int rc = container_find_volume(s->args, s->vm->name, disk, &volume, e);

	*ret = volume.size;
	return rc;
}

static int image_cb(void *ctx, bool is_root, char ret[NAME_BYTES_MAX], uint64_t *ret_size, struct err *e)
{
	const struct supplier *s = ctx;
	const struct vm_container *c = &s->vm->container;
	int rc = container_add_image(s->args, is_root ? c : NULL, ret_size, e);

	if (rc == 0 && *ret_size > 0)
		container_image_name(s->args->project, is_root ? c->digest : NULL, ret);
	return rc;
}

static int service_image_cb(void *ctx, const struct container_service *service, char ret[NAME_BYTES_MAX],
			    uint64_t *ret_size, struct err *e)
{
	const struct supplier *s = ctx;
	struct vm_container *c = xcalloc(1, sizeof *c);
	int rc;

	memcpy(c->image, service->image, sizeof c->image);
	memcpy(c->digest, service->digest, sizeof c->digest);
	c->volume_size = s->vm->container.volume_size;
	rc = container_add_image(s->args, c, ret_size, e);
	if (rc == 0 && *ret_size > 0)
		container_image_name(s->args->project, c->digest, ret);
	free(c);
	return rc;
}

static bool declared_cb(void *ctx, char ret[PATH_BYTES_MAX])
{
	const struct supplier *s = ctx;

	return container_declared(s->args, &s->vm->container, ret);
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

/* The container's images go to its project. */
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

/* A template has no name, so none of its volumes exists. */
static int complete_parts(const struct args *args, const struct existing *old, struct vm_spec *vm, struct err *e)
{
	const struct container_supply supply = {.ctx = &(struct supplier){args, vm},
						.old = &old->container,
						.present = old->disks,
						.volume_size = vm->name[0] ? volume_size_cb : NULL,
						.image = image_cb,
						.declared = declared_cb,
						.service_image = service_image_cb};

	if (choose_digest(args, old, &vm->container, e) < 0 ||
	    choose_service_digests(args, old, &vm->container, e) < 0 || container_complete_disks(vm, &supply, e) < 0)
		return e->code;
	return complete_boot(&vm->boot, keeps_init(args, old, vm), e);
}

static int complete(const struct args *given, struct vm_spec *vm, struct err *e)
{
	struct args copy = *given, *args = &copy;
	struct existing old = {0};

	if (find_existing(args, "vm", vm->name, &old, e) < 0 || enter_project(args, vm->project, old.project, e) < 0)
		return e->code;
	if (container_send_files(args, vm, &old.disks, e) < 0)
		return e->code;
	return is_pulled_by_node(args, &old, vm) ? 0 : complete_parts(args, &old, vm, e);
}

int container_complete_template(const struct args *given, const char *kind, const char *name, const char *project,
				struct vm_spec *vm, struct err *e)
{
	struct args args = *given;
	struct existing old = {0};
	int rc = find_existing(&args, kind, name, &old, e);

	if (rc == 0 && is_pulled_by_node(&args, &old, vm))
		return 0;
	if (rc == 0)
		rc = enter_project(&args, project, old.project, e);
	return rc < 0 ? rc : complete_parts(&args, &old, vm, e);
}

static int complete_all(const struct args *args, struct document *docs, size_t n, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (docs[i].kind == &vm_kind && docs[i].vm.container.image[0])
			rc = complete(args, &docs[i].vm, e);
		else if (cli_kind_of(docs[i].kind)->complete)
			rc = cli_kind_of(docs[i].kind)->complete(args, (void *)docs[i].spec, e);
	}
	return rc;
}

const struct cli_containers containers_hooks = {complete_all, container_end_uploads};
