/* SPDX-License-Identifier: Apache-2.0
 * Completes a set's template from a pull. The set refers to the images, so they stay for future members. */
#include "features/builds/api/template.h"

#include "agent/api/apply.h"
#include "agent/api/declared_volumes.h"
#include "features/builds/api/feature.h"
#include "proto/resource/container_root.h"

#include <errno.h>
#include <string.h>

#define MIB (1ULL << 20)

static bool lists_root(const struct vm_spec *t)
{
	return t->n_disks > 0 && container_is_root(t->disks[0].name);
}

static bool is_blank(const struct vm_spec *t, size_t i)
{
	return !t->disks[i].image[0] && (i == 0 || container_mounts(&t->container, t->disks[i].name));
}

/* False: the client has completed it. */
static bool choose_digest(const struct plan *plan, struct vm_spec *t, const struct vm_spec *old)
{
	struct vm_container *c = &t->container;

	if (!plan->request->is_documented && lists_root(t) && c->digest[0])
		return false;
	if (old && strcmp(old->container.image, c->image) == 0 && !c->digest[0])
		memcpy(c->digest, old->container.digest, sizeof c->digest);
	return true;
}

/* A listed root stays if it is that of the digest. */
static void reset_root(struct vm_spec *t)
{
	char name[NAME_BYTES_MAX] = "";

	if (t->container.digest[0])
		container_root_name(t->container.digest, name);
	if (lists_root(t) && strcmp(name, t->disks[0].name) == 0)
		return;
	memcpy(t->disks[0].name, name, sizeof name);
	t->disks[0].image[0] = '\0';
	t->disks[0].size = 0;
}

/* False: a disk still lacks its image. */
static bool keep_images(struct vm_spec *t, const struct vm_spec *old)
{
	bool is_complete = true;

	for (size_t i = 0; i < t->n_disks; i++) {
		for (size_t k = 0; old && k < old->n_disks && is_blank(t, i); k++)
			if (strcmp(old->disks[k].name, t->disks[i].name) == 0)
				memcpy(t->disks[i].image, old->disks[k].image, sizeof t->disks[i].image);
		is_complete &= !is_blank(t, i);
	}
	return is_complete;
}

static int take_pull(struct plan *plan, struct vm_spec *t, struct store_job *ret, struct mistake *m)
{
	struct store_image image;
	struct err e = {0};
	int rc;

	if (!store_project_exists(plan->api->store, plan->places->project))
		return mistake_in(m, NULL, "project", "its image needs the project; create that in an earlier change");
	rc = pulls_resolve(plan->api, plan->request, plan->name, &t->container, ret, &e);
	plan->awaits_job = rc == PROTO_E_NOT_YET;
	if (rc < 0)
		return mistake_from(m, &e, "template");
	container_root_name(t->container.digest, t->disks[0].name);
	for (size_t i = 0; i < t->n_disks; i++)
		if (is_blank(t, i) && pulls_output(plan->api, ret, i == 0 ? "root" : "volume", &image))
			memcpy(t->disks[i].image, image.name, sizeof t->disks[i].image);
	return 0;
}

static void take_boot_file(struct api *api, const struct store_job *pull, const char *output, char path[PATH_BYTES_MAX],
			   char digest[DIGEST_BYTES_MAX])
{
	struct store_image image;

	if (pulls_output(api, pull, output, &image))
		memcpy(digest, image.digest, DIGEST_BYTES_MAX);
	text_fit(path, PATH_BYTES_MAX, digest[0] ? VALUE_KEPT : "");
}

/* A dry run may have neither an image nor a kernel. */
static int add_defaults(struct api *api, struct vm_spec *t, struct mistake *m)
{
	struct store_image root;

	if (!store_image(api->store, t->disks[0].image, &root))
		root.size = MIB;
	if (t->disks[0].size == 0)
		t->disks[0].size = (root.size + t->container.space + MIB - 1) / MIB * MIB;
	if (!t->boot.kernel[0] || !t->boot.cmdline[0])
		text_fit(t->boot.cmdline, sizeof t->boot.cmdline, t->boot.kernel[0] ? CONTAINER_CMDLINE : "");
	return t->disks[0].size > kind_field(&disk_kind, "size")->max
		       ? mistake_field(m, mistake_set(m, NULL, "container.space is too large"),
				       "template.container.space")
		       : 0;
}

static int complete(struct plan *plan, struct vm_spec *t, const struct vm_spec *old, char kernel[DIGEST_BYTES_MAX],
		    char initrd[DIGEST_BYTES_MAX], struct mistake *m)
{
	struct err e = {0};
	struct store_job pull = {0};

	if (!t->container.image[0] || store_level(plan->api->store) < FEATURE_BUILDS || !choose_digest(plan, t, old))
		return 0;
	if (!container_insert_root(t, false))
		return mistake_in(m, NULL, "template.disks", "a container can have at most %d disks besides its image",
				  VM_DISKS_MAX - 1);
	if (old && lists_root(t) && pulls_check_digest(plan->request, &t->container, &old->container, &e) < 0)
		return mistake_from(m, &e, "template");
	reset_root(t);
	if (!keep_images(t, old) && take_pull(plan, t, &pull, m) < 0)
		return -EINVAL;
	if (!t->boot.kernel[0] || strcmp(t->boot.kernel, VALUE_KEPT) == 0) {
		take_boot_file(plan->api, &pull, "kernel", t->boot.kernel, kernel);
		take_boot_file(plan->api, &pull, "initrd", t->boot.initrd, initrd);
	}
	return add_defaults(plan->api, t, m);
}

int builds_complete_template(struct plan *plan, struct vm_spec *t, const struct vm_spec *old,
			     char kernel[DIGEST_BYTES_MAX], char initrd[DIGEST_BYTES_MAX], struct mistake *m)
{
	const struct resource_key key = resource_key("vm-set", plan->name);
	int rc = complete(plan, t, old, kernel, initrd, m);

	if (rc == 0 && t->container.image[0])
		declared_warn(plan->api, &key, t->disks[0].image, &t->container, plan->places->effects);
	return rc;
}
