/* SPDX-License-Identifier: Apache-2.0
 * The restore job: restores one VM, and warns of anything in the result that an administrator would not expect. */
#include "features/backup/internal.h"

#include <string.h>

/* Warns if the copy is connected although its original is isolated, if it has its original's TPM keys, or if it is
 * unplugged. A copy keeps the TPM, because its disks may be encrypted with those keys. */
static int warn_of_copy_cb(struct task *t, void *)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool has_tpm = false, is_unplugged = false;

	if (store_spec(t->backups->config.store, "vm", t->spec.name, &spec) &&
	    unpack_open(&u, spec.data, spec.len) == 0) {
		(void)unpack_bool(unpack_key(u.root, "tpm"), &has_tpm);
		(void)unpack_bool(unpack_key(unpack_at(unpack_key(u.root, "networks"), 0), "unplugged"), &is_unplugged);
	}
	if (strcmp(t->spec.network, BACKUP_NO_NETWORK) != 0 &&
	    store_has_isolated(t->backups->config.store, t->spec.source.vm, t->spec.source.key.uuid))
		task_warn(t,
			  "the original is isolated, but the copy is not; run kedge vm isolate %s before you start it",
			  t->spec.name);
	if (has_tpm)
		task_warn(t, "the copy has the same TPM keys as its original (kedge vm clone --help)");
	if (is_unplugged && !t->spec.network[0])
		task_warn(t, "the copy's NICs are unplugged, because it may have its original's addresses (kedge vm "
			     "clone --help)");
	unpack_free(&u);
	buf_free(&spec);
	return 0;
}

/* Warns if the restored disks begin with fewer replicas than wanted, because a node is unavailable. */
static int warn_of_replicas_cb(struct task *t, void *)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->spec.name[0] ? t->spec.name : t->spec.source.vm);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(config->node, vm, &n) : NULL;
	struct store_node hosts[NODES_MAX];
	size_t n_hosts = store_hosts(config->store, hosts, ARRAY_LEN(hosts));

	for (size_t i = 0; i < n; i++)
		if (disks[i].n_members < disks[i].replicas && disks[i].n_members < n_hosts) {
			task_warn(t,
				  "its disks begin with %zu of %u replicas, because a node is unavailable; the rest "
				  "follows automatically",
				  (size_t)disks[i].n_members, disks[i].replicas);
			break;
		}
	return 0;
}

int restore_run(struct task *t)
{
	bool is_drill = t->spec.drill[0] != '\0';
	int rc = restore_vm(t, &(struct definition_changes){.name = t->spec.name,
							    .network = t->spec.network,
							    .is_drill = is_drill,
							    .drill = is_drill ? t->spec.drill : NULL});

	if (is_drill || t->spec.disk[0] || subject_kind(t->spec.source.key.uuid) != SUBJECT_VM)
		return rc;
	if (rc == 0)
		rc = task_call(t, warn_of_replicas_cb, NULL);
	return rc == 0 && t->spec.name[0] ? task_call(t, warn_of_copy_cb, NULL) : rc;
}
