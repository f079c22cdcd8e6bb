/* SPDX-License-Identifier: Apache-2.0
 * Builds and commits the definition of a standby. The definition in the other site's backup is adapted to this site's
 * networks (nics.c) and existing volumes (disks.c), and then sent to the leader with the member's row. */
#include "features/second_site/define.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

bool define_is_sibling(const struct standby_sync *p, const char *vm, struct site_vm *ret)
{
	struct store *store = p->task->backups->config.store;
	char plan[NAME_BYTES_MAX];

	store_site_vm(store, vm, ret);
	return ret->role == SITE_STANDBY &&
	       !(store_site_plan_listing(store, "vms", vm, plan) && site_has_other_peer(store, plan, p->plan.peer));
}

/* Sets local->is_outdated and local->project, if the other site's configuration has the VM. Without that configuration,
 * the plan copies no projects, so the standby stays in its current project. */
static void consult_configuration(struct store *store, struct local *local)
{
	const struct standby_sync *p = local->pass;
	struct site_note note;

	if (!peer_state_from_configuration(store, p->row.uuid, &note))
		return;
	local->is_outdated = note.time > p->newest.time;
	text_fit(local->project, sizeof local->project, local->is_outdated ? note.project : PROJECT_DEFAULT);
	if (!local->is_outdated)
		(void)unpack_str(unpack_key(definition_document(p->point.definition.root), "project"), local->project,
				 sizeof local->project);
}

/* Loads the standby's current spec and disks, and the cluster's capabilities, into the struct local @arg. */
static int load_local_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->job.object);
	struct store_node nodes[NODES_MAX];
	struct local *ret = arg;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &ret->n_disks);

	ret->nodes = store_hosts(config->store, nodes, NODES_MAX);
	consult_configuration(config->store, ret);
	ret->can_encrypt = store_encryption_is_active(config->store);
	for (size_t i = 0; i < ret->n_disks; i++)
		ret->disks[i] = disks[i];
	if (!vm)
		return 0;
	(void)definition_open_spec(config->store, "vm", vm->spec.name, &ret->stored, &ret->spec);
	memcpy(ret->kernel, vm->kernel_digest, sizeof ret->kernel);
	memcpy(ret->initrd, vm->initrd_digest, sizeof ret->initrd);
	return 0;
}

/* Chooses the standby's addresses and volumes, and prepares the note with the VM's state as of the backup. */
static int choose_cb(struct task *t, void *arg)
{
	struct local *local = arg;

	if (!site_is_volume(t->job.object) && !store_target_is_builtin(t->spec.source.key.target))
		peer_state_note_point(local->pass, &local->commands);
	nics_choose(local);
	return disks_choose(local);
}

/* ---- building and sending the site.define request ---- */

static bool is_mac(const char *text)
{
	return strlen(text) == strlen("52:54:00:00:00:00") && text[strspn(text, "0123456789abcdef:")] == '\0';
}

/* Returns true if @key, the kernel or the initrd of @vm, is a path on a node instead of an uploaded file. Such a VM is
 * refused, because another cluster must not make this cluster read files on its nodes. */
static bool is_node_file(const struct msgpack_object *vm, const char *key, const char *digest_key)
{
	char empty[1];

	return unpack_is_str(unpack_key(vm, key)) && !unpack_str(unpack_key(vm, key), empty, sizeof empty) &&
	       !unpack_is_str(unpack_key(vm, digest_key));
}

/* Returns -EINVAL unless the document @vm from the backup describes this member and is safe to apply. */
static int check_document(const struct standby_sync *pass, const struct msgpack_object *vm,
			  const struct command_restore_begin *identity)
{
	if (site_is_volume(pass->row.vm))
		return definition_has_text(vm, "kind", "volume") && definition_has_text(vm, "name", pass->view.name)
			       ? 0
			       : err_set(&pass->task->error, -EINVAL, "the backup does not belong to volume '%s'",
					 pass->view.name);
	if (strcmp(identity->vm, pass->row.vm) != 0 || strcmp(identity->uuid, pass->row.uuid) != 0 ||
	    !is_mac(identity->mac))
		return err_set(&pass->task->error, -EINVAL, "the point has no valid VM definition");
	if (is_node_file(vm, "kernel", "kernel_digest") || is_node_file(vm, "initrd", "initrd_digest"))
		return err_set(&pass->task->error, -EINVAL,
			       "the VM boots from files on the other site's nodes; apply its definition there again, "
			       "which uploads them");
	return 0;
}

/* Packs the VM's fields with this site's NICs and disks. If a NIC is left out, so is the health check, which the guest
 * would fail. */
static void pack_vm(const struct local *local, struct pack *p)
{
	bool has_nics = nics_pack(local, p);

	disks_pack(local, p);
	definition_copy(local->document, has_nics ? " networks disks " : " networks disks check ", p);
	if (!has_nics && unpack_key(local->document, "check"))
		pack_kv_str(p, "check", NULL);
	note_reset_missing(&vm_kind, local->document, p);
}

/* Packs the VM's fields like pack_vm(). If NICs stay in their networks during a test, it also blocks outbound
 * traffic. */
static void adapt_vm(const struct local *local, struct pack *p)
{
	struct buf packed = {0};
	struct pack fields = {.out = &packed};
	struct unpack u;

	pack_map(&fields);
	pack_vm(local, &fields);
	pack_end(&fields);
	definition_copy(kind_open(&u, &packed), local->bits.confined_nics ? " internal firewall " : "", p);
	if (local->bits.confined_nics)
		nics_confine(local, p);
	unpack_free(&u);
	buf_free(&packed);
}

/* Chooses volumes and addresses, imports the boot files, and packs the adapted document. Then commits the commands that
 * free the needed names and addresses. */
static int adapt(struct local *local, struct pack *p)
{
	struct standby_sync *pass = local->pass;
	int rc = task_call(pass->task, choose_cb, local);

	if (rc == 0)
		rc = disks_check_encryption(local);
	if (rc == 0)
		rc = point_import_files(pass->task, &pass->point, local->kernel, local->initrd, &local->commands);
	if (rc < 0)
		return rc;
	pack_map(p);
	if (site_is_volume(pass->row.vm))
		disks_pack_volume(local, p);
	else
		adapt_vm(local, p);
	pack_end(p);
	return local->before.len ? task_commit(pass->task, &local->before) : 0;
}

/* Reads the definition in the backup, validates it, and packs its adapted form into @p. @ret and @ret_images get the
 * VM's identity and images. */
static int pack_document(struct standby_sync *pass, struct local *local, struct command_restore_begin *ret,
			 struct buf *ret_images, struct pack *p)
{
	const struct definition_changes changes = {.name = "",
						   .network = "",
						   .nodes = local->nodes,
						   .own = local->spec.root,
						   .encryption =
							   local->can_encrypt ? BACKUP_AS_SOURCE : BACKUP_DECRYPT};
	struct buf restored = {0};
	struct unpack u = {0};
	int rc = definition_restore(pass->point.definition.root, &changes, &(struct pack){.out = &restored}, ret,
				    ret_images, &pass->task->error);

	if (rc == 0 && unpack_open(&u, restored.data, restored.len) < 0)
		rc = err_set(&pass->task->error, -EINVAL, "the point has no valid definition");
	if (rc == 0)
		rc = check_document(pass, u.root, ret);
	local->document = u.root;
	if (rc == 0)
		rc = adapt(local, p);
	unpack_free(&u);
	buf_free(&restored);
	return rc;
}

/* Calls site.define, which also moves the standby into local->project. If that project is missing, or this site's own
 * objects prevent the move, it repeats the call without the move. */
static int call_site_define(const struct local *local, const struct buf *documents, const struct buf *put)
{
	const struct arg *args = ARGS(ARG_BIN("commands", local->commands.data, local->commands.len),
				      ARG_PACKED("documents", documents), ARG_BIN("put", put->data, put->len));
	struct task *t = local->pass->task;
	int rc = task_change(t, "site.define", ARGS(ARG_ALL(args), ARG_STR("into", local->project)));

	return local->project[0] && (rc == PROTO_E_DENIED || rc == PROTO_E_NOT_FOUND)
		       ? task_change(t, "site.define", args)
		       : rc;
}

/* Builds the standby's document, and commits it together with the row in @put. */
static int submit(struct standby_sync *pass, struct local *local, struct command_site_put *put)
{
	struct buf documents = {0}, images = {0}, encoded = {0};
	struct command_restore_begin identity = {0};
	struct pack p = {.out = &documents};
	int rc;

	pack_array(&p);
	memcpy(identity.vm, pass->row.vm, sizeof identity.vm);
	rc = pack_document(pass, local, &identity, &images, &p);
	pack_end(&p);
	if (!pass->view.exists && site_is_volume(pass->row.vm)) {
		memcpy(pass->row.identity, pass->identity, sizeof pass->row.identity);
		pass->row.uuid[0] = '\0';
	} else if (!pass->view.exists) {
		memcpy(put->mac, identity.mac, sizeof put->mac);
		memcpy(put->machine, identity.machine, sizeof put->machine);
	}
	put->images = identity.images;
	standby_sync_prepare(pass, put);
	site_put_encode(put, &encoded);
	if (rc == 0)
		rc = call_site_define(local, &documents, &encoded);
	buf_free(&documents);
	buf_free(&images);
	buf_free(&encoded);
	return rc;
}

/* Copies into @row the UUID that the store has assigned to a new standby volume. */
static int read_uuid_cb(struct task *t, void *row)
{
	struct site_vm stored;

	store_site_vm(t->backups->config.store, t->job.object, &stored);
	memcpy(((struct site_vm *)row)->uuid, stored.uuid, sizeof stored.uuid);
	return 0;
}

int define_standby(struct standby_sync *p, struct command_site_put *put, bool is_test)
{
	struct local *local = xcalloc(1, sizeof *local);
	int rc;

	CHECK(p->row.role >= SITE_STANDBY);              /* S1: an active member keeps its own definition */
	CHECK(is_test == (p->row.role == SITE_TESTING)); /* S7: the role and the test networks are one entry */
	local->pass = p;
	local->is_test = is_test;
	local->is_update = put->locking == SITE_DISKS_LOCK;
	local->was_active = p->row.snapshot[0] != '\0';
	rc = task_call(p->task, load_local_cb, local);
	if (rc == 0)
		rc = submit(p, local, put);
	if (rc == 0 && !p->row.uuid[0])
		rc = task_call(p->task, read_uuid_cb, &p->row);
	if (rc == 0)
		standby_sync_committed(p);
	else
		p->row = p->view.row;
	buf_free(&local->before);
	buf_free(&local->commands);
	unpack_free(&local->spec);
	buf_free(&local->stored);
	free(local);
	return rc;
}
