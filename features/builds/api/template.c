/* SPDX-License-Identifier: Apache-2.0
 * Completes a set's template from a pull. The set refers to the images, so they stay for future members. */
#include "features/builds/api/template.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/declared_volumes.h"
#include "features/builds/api/feature.h"
#include "features/containers/disks.h"

#include <errno.h>
#include <string.h>

struct supplier {
	struct plan *plan;
	struct vm_spec *t;
	char root[NAME_BYTES_MAX]; /* the image that the template has for its digest already, or "" */
	struct store_job pull;
};

static bool lists_root(const struct vm_spec *t)
{
	return t->n_disks > 0 && container_is_root(t->disks[0].name);
}

static bool is_blank(const struct vm_spec *t, size_t i)
{
	return !t->disks[i].image[0] && container_mounts(&t->container, t->disks[i].name);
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

static void find_root(struct supplier *s, const struct vm_spec *in)
{
	char name[NAME_BYTES_MAX] = "";

	if (s->t->container.digest[0])
		container_root_name(&s->t->container, name);
	if (!s->root[0] && in && lists_root(in) && strcmp(name, in->disks[0].name) == 0)
		memcpy(s->root, in->disks[0].image, sizeof s->root);
}

static int image_cb(void *ctx, bool is_root, char ret[NAME_BYTES_MAX], uint64_t *ret_size, struct err *)
{
	const struct supplier *s = ctx;
	struct store_image image;

	if (is_root && s->root[0])
		memcpy(ret, s->root, NAME_BYTES_MAX);
	else if (pulls_output(s->plan->api, &s->pull, is_root ? "root" : "volume", &image))
		memcpy(ret, image.name, NAME_BYTES_MAX);
	*ret_size = store_image(s->plan->api->store, ret, &image) ? image.size : 0;
	return 0;
}

static bool declared_cb(void *ctx, char ret[PATH_BYTES_MAX])
{
	const struct supplier *s = ctx;
	struct command_image_declaration found = {0};
	bool is_known = store_image_declaration(s->plan->api->store, s->t->disks[0].image, &found);

	text_fit(ret, PATH_BYTES_MAX, found.volumes);
	return is_known;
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
	struct err e = {0};
	int rc;

	if (!store_project_exists(plan->api->store, plan->places->project))
		return mistake_in(m, NULL, "project", "its image needs the project; create that in an earlier change");
	rc = pulls_resolve(plan->api, plan->request, plan->name, &t->container, ret, &e);
	plan->awaits_job = rc == PROTO_E_NOT_YET;
	return rc < 0 ? mistake_from(m, &e, "template") : 0;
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
static int add_defaults(struct vm_spec *t, struct mistake *m)
{
	if (!t->boot.kernel[0] || !t->boot.cmdline[0])
		text_fit(t->boot.cmdline, sizeof t->boot.cmdline, t->boot.kernel[0] ? CONTAINER_CMDLINE : "");
	return t->disks[0].size > kind_field(&disk_kind, "size")->max
		       ? mistake_field(m, mistake_set(m, NULL, "container.space is too large"),
				       "template.container.space")
		       : 0;
}

static int complete_disks(struct supplier *s, const struct vm_spec *old, struct mistake *m)
{
	const struct container_supply supply = {s, old ? &old->container : NULL, .image = image_cb,
						.declared = declared_cb};
	struct err e = {0};

	find_root(s, s->t);
	find_root(s, old);
	if ((!keep_images(s->t, old) || !s->root[0]) && take_pull(s->plan, s->t, &s->pull, m) < 0)
		return -EINVAL;
	return container_complete_disks(s->t, &supply, &e) < 0 ? mistake_from(m, &e, "template") : 0;
}

static int complete(struct plan *plan, struct vm_spec *t, const struct vm_spec *old, char kernel[DIGEST_BYTES_MAX],
		    char initrd[DIGEST_BYTES_MAX], struct mistake *m)
{
	struct err e = {0};
	struct supplier s = {.plan = plan, .t = t};

	if (t->container.n_files > 0)
		return mistake_in(m, NULL, "template.container.files",
				  "a set cannot have container.files; use container.secrets");
	if (!t->container.image[0] || !choose_digest(plan, t, old))
		return 0;
	if (old && lists_root(t) && pulls_check_digest(plan->request, &t->container, &old->container, &e) < 0)
		return mistake_from(m, &e, "template");
	if (complete_disks(&s, old, m) < 0)
		return -EINVAL;
	if (!t->boot.kernel[0] || strcmp(t->boot.kernel, VALUE_KEPT) == 0) {
		take_boot_file(plan->api, &s.pull, "kernel", t->boot.kernel, kernel);
		take_boot_file(plan->api, &s.pull, "initrd", t->boot.initrd, initrd);
	}
	return add_defaults(t, m);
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
