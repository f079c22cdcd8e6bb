/* SPDX-License-Identifier: Apache-2.0
 * kedged's part in snapshots that consist of reflinks ("shadows", B18). Decides whether a snapshot can use shadows, and
 * tells the volume engines in which directories to create or find them. */
#include "base/codec.h"
#include "features/snapshots/builtin.h"

#include <errno.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>

bool builtin_wants_shadows(struct task *t)
{
	char path[PATH_BYTES_MAX];
	struct statfs fs;

	(void)snprintf(path, sizeof path, "%.900s/volumes", t->backups->config.dir);
	return store_target_is_builtin(t->spec.source.key.target) && statfs(path, &fs) == 0 &&
	       (fs.f_type == XFS_SUPER_MAGIC || fs.f_type == BTRFS_SUPER_MAGIC);
}

bool builtin_choose_shadows(struct task *t, bool are_allowed)
{
	t->builtin->wants_shadows = are_allowed && builtin_wants_shadows(t);
	return t->builtin->wants_shadows;
}

/* Where the shadows of a repository are: "NODE:DIRECTORY" for each holder that is up, and the set of those nodes. */
struct places {
	char text[ENGINE_PLACES_BYTES];
	node_set_t nodes;
	bool has_outsider; /* a node with a copy is down, or lacks an in-sync replica of a disk */
	bool has_plain_disk;
};

/* [loop] Fills the struct places @arg for the task's repository. */
static int places_cb(struct task *t, void *arg)
{
	const struct node *node = t->backups->config.node;
	const struct store_vm *vm = node_find_vm(node, t->spec.source.vm);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(node, vm, &n) : NULL;
	struct places *ret = arg;
	struct builtin_view view;

	builtin_load_view(t->backups, t->spec.source.key.uuid, &view);
	for (const struct builtin_node *holder = view.nodes; holder < view.nodes + view.n_nodes; holder++) {
		size_t used = strlen(ret->text);

		ret->has_outsider |= holder->copy && !(holder->is_up && holder->is_in_sync);
		if (!holder->copy || !holder->is_up) /* a down node's engine may run, but its copy cannot be verified */
			continue;
		(void)snprintf(ret->text + used, sizeof ret->text - used,
			       "%s%u:" BUILTIN_NAME "/%.39s.%llu/" REPOSITORY_SHADOWS, used ? " " : "",
			       holder->row.node, view.row.key.uuid, (unsigned long long)holder->copy);
		ret->nodes |= node_set_of(holder->row.node);
	}
	for (size_t i = 0; i < n; i++)
		ret->has_plain_disk |= !disks[i].encrypted;
	return 0;
}

/* A shadow is stored as the volume is, without the repository's encryption. With encryption at rest, shadows are
 * therefore used only if all disks are encrypted volumes. */
void builtin_shadow_places(struct task *t, const struct repository_ready *ready, char ret[ENGINE_PLACES_BYTES])
{
	struct places places = {0};

	ret[0] = '\0';
	if (ready->takes_shadows && task_call(t, places_cb, &places) == 0 && !places.has_outsider &&
	    (ready->is_unprotected || !places.has_plain_disk))
		memcpy(ret, places.text, sizeof places.text);
}

node_set_t builtin_shadow_nodes(struct task *t, const struct opened_point *point)
{
	struct places places = {0};

	return point->show.disks[0].shadow[0] && task_call(t, places_cb, &places) == 0 ? places.nodes : 0;
}

struct key_request {
	const char *volume;
	struct repository_disk *disk;
};

/* [loop] Copies the key of an encrypted volume into the description of its disk. @arg is a struct key_request. -EAGAIN:
 * the volume was deleted. */
static int key_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct key_request *k = arg;
	uint8_t key[ENGINE_KEY_BYTES];
	struct store_volume v;

	if (!store_volume_by_id(store, k->volume, &v) || (v.encrypted && !volumes_derive_key(store, v.id, key)))
		return err_set(&t->error, -EAGAIN, "a disk of the VM was deleted");
	if (v.encrypted)
		hex_encode(key, sizeof key, k->disk->key);
	explicit_bzero(key, sizeof key);
	return 0;
}

int builtin_await_shadows(struct task *t, const struct mark_result *mark, struct repository_disk *ret)
{
	int worst = 0;

	for (size_t i = 0; i < mark->n_disks; i++) {
		int rc;

		if (ret[i].is_blank)
			continue;
		rc = shadows_await(mark->views[0][i].fd, &t->control.cancel, ret[i].shadow, &t->error);
		operation_disk_name(i, ret[i].name);
		ret[i].bytes = mark->disks[i].size;
		if (rc == 0)
			rc = task_call(t, key_cb, &(struct key_request){mark->disks[i].id, &ret[i]});
		if (rc < 0)
			worst = rc;
	}
	return worst;
}

int builtin_restore_shadow(struct operation *op, const char *name, const struct command_restore_filled *volume)
{
	struct task *t = op->task;
	struct places places = {0};
	struct shadow_request request = {.dir = t->backups->config.dir,
					 .volume = volume->volume,
					 .primary_since = volume->primary_since,
					 .places = places.text,
					 .cancel = &t->control.cancel};
	int rc;

	for (size_t i = 0; i < op->n_disks; i++)
		if (strcmp(op->disks[i].name, name) == 0 && image_is_digest(op->disks[i].shadow))
			request.file = op->disks[i].shadow;
	if (!request.file || task_call(t, places_cb, &places) < 0)
		return -ENOTSUP;
	rc = shadows_restore(&request, &t->error);
	if (rc == -ENOTSUP)
		log_info("vm %s: restoring disk %s without reflinks: %s", t->spec.source.vm, name, t->error.text);
	return rc;
}
