/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about the files of a VM. */
#include "agent/api/apply/apply_files.h"

#include "agent/api/requests/scope.h"
#include "agent/image/image.h"

#include <string.h>

static int refuse(struct err *e, const char *where, const char *name, const char *what)
{
	return err_set(e, PROTO_E_INVALID, "%s%svm '%s': %s", where, where[0] ? ": " : "", name, what);
}

/* A document without the digest of a path that is the same as before means the file of before: it was not there where
 * the document was read. */
static bool read_digest(const struct msgpack_object *doc, const char *key, const char *path, const char *old_path,
			const char *old_digest, char ret[DIGEST_BYTES_MAX])
{
	const struct msgpack_object *o = unpack_key(doc, key);

	if (path[0] == '\0')
		return true;
	if (o && !unpack_is_nil(o))
		return unpack_str(o, ret, DIGEST_BYTES_MAX) && image_is_digest(ret);
	if (strcmp(path, old_path) == 0)
		memcpy(ret, old_digest, DIGEST_BYTES_MAX);
	return true;
}

/* A text, or true: the one that the VM has, @old. */
static bool read_seed(const struct msgpack_object *doc, const char *key, const struct buf *old, struct message_bin *ret)
{
	const struct msgpack_object *o = unpack_key(doc, key);
	bool keep;

	if (!o || unpack_is_nil(o))
		return true;
	if (unpack_bool(o, &keep)) {
		*ret = (struct message_bin){old->data, old->len};
		return keep && old->len > 0;
	}
	return unpack_bin(o, &ret->p, &ret->n) && ret->n <= SEED_BYTES_MAX &&
	       (ret->n == 0 || !memchr(ret->p, 0, ret->n));
}

static bool is_seed(const struct buf *b, const struct message_bin *m)
{
	return b->len == m->n && (m->n == 0 || memcmp(b->data, m->p, m->n) == 0);
}

/* user-data and meta-data, with what is there. */
static int read_seeds(const struct msgpack_object *doc, const char *where, const struct buf *user_data,
		      const struct buf *meta_data, struct command_vm_files *f, struct err *e)
{
	if (!read_seed(doc, "user_data", user_data, &f->user_data) ||
	    !read_seed(doc, "meta_data", meta_data, &f->meta_data) || f->user_data.n + f->meta_data.n > SEED_BYTES_MAX)
		return err_field(
			e,
			refuse(e, where, f->vm, "user-data and meta-data must be strings of at most 64 KiB in total"),
			"cloud-init");
	return 0;
}

int apply_files(struct api *api, const struct msgpack_object *doc, const char *where, const struct command_vm_put *vm,
		const struct store_vm *old, struct change *c, bool *ret_changed, struct err *e)
{
	struct buf user_data = {0}, meta_data = {0};
	struct command_vm_files f = {0};
	int rc;

	memcpy(f.vm, vm->name, sizeof f.vm);
	if (!read_digest(doc, "kernel_digest", vm->kernel, old ? old->spec.kernel : "", old ? old->kernel_digest : "",
			 f.kernel) ||
	    !read_digest(doc, "initrd_digest", vm->initrd, old ? old->spec.initrd : "", old ? old->initrd_digest : "",
			 f.initrd))
		return err_field(e, refuse(e, where, vm->name, "a digest must have 64 hexadecimal digits"), "boot");
	(void)store_vm_seed(api->store, f.vm, &user_data, &meta_data);
	rc = read_seeds(doc, where, &user_data, &meta_data, &f, e);
	*ret_changed = strcmp(f.kernel, old ? old->kernel_digest : "") != 0 ||
		       strcmp(f.initrd, old ? old->initrd_digest : "") != 0 || !is_seed(&user_data, &f.user_data) ||
		       !is_seed(&meta_data, &f.meta_data);
	if (rc == 0 && *ret_changed) {
		message_encode(&command_vm_files_type, &f, &c->bodies);
		c->n_bodies++;
	}
	buf_free(&user_data);
	buf_free(&meta_data);
	return rc;
}

/* ---- projects ---- */

bool apply_file_is_usable(struct api *api, const char *digest)
{
	const struct principal *who = api->caller;

	if (authorize(who, VERB_USE, "image", NULL))
		return true;
	for (size_t i = 0; i < who->n_grants; i++)
		if (authorize_in(who, VERB_USE, "image", who->grants[i].project) &&
		    store_project_may_use(api->store, who->grants[i].project, "file", digest))
			return true;
	return false;
}

void apply_file_held(struct api *api, const struct command_image_held *held, struct change *c)
{
	const struct principal *who = api->caller;
	uint32_t before = c->n_bodies;

	for (size_t i = 0; i < who->n_grants; i++) {
		const char *project = who->grants[i].project;

		if (!authorize_in(who, VERB_WRITE, "image", project) ||
		    (who->project[0] && strcmp(who->project, project) != 0))
			continue;
		scope_enter(project, c);
		change_add(c, &command_image_held_type, held);
	}
	if (c->n_bodies == before)
		change_add(c, &command_image_held_type, held);
}
