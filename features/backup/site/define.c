/* SPDX-License-Identifier: Apache-2.0
 * Adapts the other site's definition of a VM to this site: its networks, and the volumes that it already has. */
#include "features/backup/site/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The VM as this site has it. */
struct local {
	size_t nodes, n_disks;
	bool can_encrypt;
	uint32_t level;
	bool was_active; /* otherwise all of its settings are from the other site */
	struct store_volume disks[VM_DISKS_MAX];
	char kernel[DIGEST_BYTES_MAX], initrd[DIGEST_BYTES_MAX];
	struct buf stored;
	struct unpack spec;
};

static int local_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->job.object);
	struct store_node nodes[NODES_MAX];
	struct local *ret = arg;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &ret->n_disks);

	ret->nodes = store_hosts(config->store, nodes, NODES_MAX);
	ret->level = store_level(config->store);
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

/* ---- NICs ---- */

static struct network_mapping mapping_of(const struct recovery_plan_spec *plan, const struct msgpack_object *nic)
{
	struct network_mapping m = {.keep_addresses = true};

	(void)unpack_str(unpack_key(nic, "network"), m.from, sizeof m.from);
	for (size_t i = 0; i < plan->n_networks; i++)
		if (strcmp(plan->networks[i].from, m.from) == 0)
			m = plan->networks[i];
	if (!m.to[0])
		memcpy(m.to, m.from, sizeof m.to);
	return m;
}

/* The address that @nic has had in @network at this site. */
static void pack_own_address(const struct local *local, const struct msgpack_object *nic, const char *network,
			     struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(local->spec.root, "networks");

	for (size_t i = 0; i < unpack_count(nics); i++) {
		const struct msgpack_object *own = unpack_at(nics, i);
		uint64_t slot, own_slot;

		if (!unpack_u64(unpack_key(nic, "slot"), &slot) || !unpack_u64(unpack_key(own, "slot"), &own_slot) ||
		    slot != own_slot || !definition_has_text(own, "network", network))
			continue;
		definition_copy_key(own, "address", p);
		definition_copy_key(own, "prefix", p);
		definition_copy_key(own, "gateway", p);
	}
}

/* Returns whether every NIC was kept. */
static bool pack_nics(const struct recovery_plan_spec *plan, const struct local *local,
		      const struct msgpack_object *nics, bool is_test, struct pack *p)
{
	bool has_all = true;

	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(nics); i++) {
		struct network_mapping m = mapping_of(plan, unpack_at(nics, i));

		if (is_test && !m.test[0]) {
			has_all = false;
			continue;
		}
		pack_map(p);
		definition_copy(unpack_at(nics, i), m.keep_addresses ? " network " : " network address prefix gateway ",
				p);
		pack_kv_str(p, "network", is_test ? m.test : m.to);
		if (!m.keep_addresses && local->was_active)
			pack_own_address(local, unpack_at(nics, i), is_test ? m.test : m.to, p);
		pack_end(p);
	}
	pack_end(p);
	return has_all;
}

/* ---- disks ---- */

/* The disk's name if the VM owns the volume, else NULL. */
static const char *own_name(const struct store_volume *v)
{
	size_t n = strlen(v->vm);

	return strncmp(v->name, v->vm, n) == 0 && v->name[n] == '.' ? v->name + n + 1 : NULL;
}

/* Either site may have an attached volume as the disk attached-POSITION, which is how release 0.6 restored it. */
static const struct store_volume *find_disk(const struct local *local, const struct msgpack_object *disk,
					    size_t position)
{
	char name[NAME_BYTES_MAX] = "", attached[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)snprintf(attached, sizeof attached, "attached-%zu", position);
	for (size_t i = 0; i < local->n_disks; i++)
		if (definition_has_text(disk, "volume", local->disks[i].name))
			return &local->disks[i];
	for (size_t i = 0; i < local->n_disks; i++)
		if (own_name(&local->disks[i]) && strcmp(own_name(&local->disks[i]), name) == 0)
			return &local->disks[i];
	if (!unpack_key(disk, "recreate") && strcmp(name, attached) == 0 && position < local->n_disks &&
	    !own_name(&local->disks[position]))
		return &local->disks[position];
	return NULL;
}

static int check_encryption(struct pass *pass, const struct local *local)
{
	const struct msgpack_object *definition = pass->point.definition.root;
	const struct msgpack_object *disks = unpack_key(definition_document(definition), "disks");
	struct err *e = &pass->task->error;

	if (pass->plan.allow_unencrypted)
		return 0;
	if (encrypted_check_cluster(definition, local->can_encrypt, "set allow-unencrypted in the recovery plan", e) <
	    0)
		return -EINVAL;
	for (size_t i = 0; i < unpack_count(disks); i++) {
		const struct store_volume *v = find_disk(local, unpack_at(disks, i), i);

		if (v && !v->encrypted && encrypted_disk(unpack_at(disks, i)))
			return err_set(e, -EINVAL,
				       "volume '%s' is encrypted only at the other site; set allow-unencrypted in the "
				       "recovery plan, or, if that site has the newest data, delete %s",
				       v->name, site_is_volume(pass->row.vm) ? "it here" : "this VM and its volumes");
	}
	return 0;
}

/* Such a disk follows its source, although by default it would follow the VM's other disks. */
static bool is_new_plain_disk(const struct local *local, const struct store_volume *v,
			      const struct msgpack_object *disk)
{
	return !v && local->can_encrypt && !encrypted_disk(disk);
}

/* An existing volume @v keeps its replicas and its encryption, and never shrinks. */
static void pack_volume(const struct local *local, const struct store_volume *v, const struct msgpack_object *disk,
			const struct kind *kind, struct pack *p)
{
	uint64_t size = 0;

	definition_copy(disk, v ? " replicas size encrypted volume recreate " : "", p);
	if (is_new_plain_disk(local, v, disk))
		pack_kv_bool(p, "encrypted", false);
	if (v && unpack_u64(unpack_key(disk, "size"), &size) && size > v->size && size > v->grow_to)
		pack_kv_u64(p, "size", size);
	else if (v)
		pack_kv_u64(p, "size", v->grow_to ? v->grow_to : v->size);
	note_reset_missing(kind, disk, p);
	if (!v && !unpack_key(disk, "replicas")) /* this site has fewer nodes */
		pack_kv_u64(p, "replicas", local->nodes);
}

static void pack_disks(const struct local *local, const struct msgpack_object *disks, struct pack *p)
{
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(disks); i++) {
		const struct msgpack_object *disk = unpack_at(disks, i);
		const struct store_volume *v = find_disk(local, disk, i);

		pack_map(p);
		pack_volume(local, v, disk, &disk_kind, p);
		if (v && !own_name(v))
			pack_kv_str(p, "volume", v->name);
		pack_end(p);
	}
	pack_end(p);
}

/* ---- the request ---- */

static bool is_mac(const char *text)
{
	return strlen(text) == strlen("52:54:00:00:00:00") && text[strspn(text, "0123456789abcdef:")] == '\0';
}

/* Another cluster must not make this one read its nodes' files. */
static bool is_node_file(const struct msgpack_object *vm, const char *key, const char *digest_key)
{
	char empty[1];

	return unpack_is_str(unpack_key(vm, key)) && !unpack_str(unpack_key(vm, key), empty, sizeof empty) &&
	       !unpack_is_str(unpack_key(vm, digest_key));
}

/* A guest without its NICs would fail its health check. */
static int adapt_vm(struct pass *pass, const struct local *local, bool is_test, const struct msgpack_object *vm,
		    const struct command_restore_begin *identity, struct pack *p)
{
	bool has_nics;

	if (strcmp(identity->vm, pass->row.vm) != 0 || strcmp(identity->uuid, pass->row.uuid) != 0 ||
	    !is_mac(identity->mac))
		return err_set(&pass->task->error, -EINVAL, "the point has no valid VM definition");
	if (is_node_file(vm, "kernel", "kernel_digest") || is_node_file(vm, "initrd", "initrd_digest"))
		return err_set(&pass->task->error, -EINVAL,
			       "the VM boots from files on the other site's nodes; apply its definition there again, "
			       "which uploads them");
	pack_map(p);
	has_nics = pack_nics(&pass->plan, local, unpack_key(vm, "networks"), is_test, p);
	pack_disks(local, unpack_key(vm, "disks"), p);
	definition_copy(vm, has_nics ? " networks disks " : " networks disks check ", p);
	if (!has_nics && unpack_key(vm, "check"))
		pack_kv_str(p, "check", NULL);
	note_reset_missing(&vm_kind, vm, p);
	pack_end(p);
	return 0;
}

static int adapt_volume(struct pass *pass, const struct local *local, const struct msgpack_object *volume,
			struct pack *p)
{
	if (!definition_has_text(volume, "kind", "volume") || !definition_has_text(volume, "name", pass->view.name))
		return err_set(&pass->task->error, -EINVAL, "the point is not one of this volume");
	pack_map(p);
	pack_volume(local, local->n_disks ? local->disks : NULL, volume, &volume_kind, p);
	pack_end(p);
	return 0;
}

static int pack_document(struct pass *pass, const struct local *local, bool is_test, struct command_restore_begin *ret,
			 struct buf *ret_images, struct pack *p)
{
	const struct definition_changes changes = {.name = "",
						   .network = "",
						   .nodes = local->nodes,
						   .level = local->level,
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
		rc = site_is_volume(pass->row.vm) ? adapt_volume(pass, local, u.root, p)
						  : adapt_vm(pass, local, is_test, u.root, ret, p);
	unpack_free(&u);
	buf_free(&restored);
	return rc;
}

static int submit(struct pass *pass, const struct local *local, const struct buf *files, struct command_site_put *put,
		  bool is_test)
{
	struct buf documents = {0}, images = {0}, encoded = {0};
	struct command_restore_begin identity = {0};
	struct pack p = {.out = &documents};
	int rc;

	pack_array(&p);
	memcpy(identity.vm, pass->row.vm, sizeof identity.vm);
	rc = pack_document(pass, local, is_test, &identity, &images, &p);
	pack_end(&p);
	if (!pass->view.exists && site_is_volume(pass->row.vm)) {
		memcpy(pass->row.identity, pass->identity, sizeof pass->row.identity);
		pass->row.uuid[0] = '\0';
	} else if (!pass->view.exists) {
		memcpy(put->mac, identity.mac, sizeof put->mac);
		memcpy(put->machine, identity.machine, sizeof put->machine);
	}
	put->images = identity.images;
	pass_prepare(pass, put);
	site_put_encode(put, &encoded);
	if (rc == 0)
		rc = task_change(pass->task, "site.define",
				 ARGS(ARG_BIN("commands", files->data, files->len), ARG_PACKED("documents", &documents),
				      ARG_BIN("put", encoded.data, encoded.len)));
	buf_free(&documents);
	buf_free(&images);
	buf_free(&encoded);
	return rc;
}

/* The store has chosen that of a new volume. */
static int read_uuid_cb(struct task *t, void *row)
{
	struct site_vm stored;

	store_site_vm(t->backups->config.store, t->job.object, &stored);
	memcpy(((struct site_vm *)row)->uuid, stored.uuid, sizeof stored.uuid);
	return 0;
}

int define_standby(struct pass *p, struct command_site_put *put, bool is_test)
{
	struct local *local = xcalloc(1, sizeof *local);
	struct buf files = {0};
	int rc = task_call(p->task, local_cb, local);

	local->was_active = p->row.snapshot[0] != '\0';
	if (rc == 0)
		rc = check_encryption(p, local);
	if (rc == 0)
		rc = point_import_files(p->task, &p->point, local->kernel, local->initrd, &files);
	if (rc == 0)
		rc = submit(p, local, &files, put, is_test);
	if (rc == 0 && !p->row.uuid[0])
		rc = task_call(p->task, read_uuid_cb, &p->row);
	if (rc == 0)
		pass_committed(p);
	else
		p->row = p->view.row;
	buf_free(&files);
	unpack_free(&local->spec);
	buf_free(&local->stored);
	free(local);
	return rc;
}
