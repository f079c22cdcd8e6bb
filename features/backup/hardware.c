/* SPDX-License-Identifier: Apache-2.0
 * Adapts a restored VM's hardware to this cluster: chooses its hardware version, and checks whether the images,
 * devices, nodes and zones in the backup exist here. */
#include "features/backup/internal.h"

#include <string.h>

struct hardware_search {
	struct task *task;
	const struct msgpack_object *vm;
	const struct definition_changes *changes;
	char project[NAME_BYTES_MAX];
	struct pack p;
};

bool hardware_is_cluster_specific(const struct field *f)
{
	return f->type == FIELD_NAMES && f->refers_to;
}

/* The format has two keys: `hardware` holds at most version 4, and `later_hardware` any version. */
void hardware_pack_version(uint64_t version, struct pack *p)
{
	pack_kv_u64(p, "hardware", version > VM_HARDWARE_GENERATION ? VM_HARDWARE_GENERATION : version);
	pack_kv_u64(p, "later_hardware", version);
}

bool hardware_predates_version_5(const struct msgpack_object *definition)
{
	return unpack_key(definition, "vm") && !unpack_key(definition, "later_hardware");
}

/* A point from an older cluster lacks the hardware settings that the older cluster did not support. A standby then
 * keeps its own values, from changes->own. */
void hardware_restore_version(const struct msgpack_object *definition, const struct definition_changes *changes,
			      struct pack *p)
{
	const struct msgpack_object *vm = definition_document(definition), *known = vm;
	uint64_t version = 1, real = 0, own = 0;
	bool by_mac = false;

	(void)unpack_u64(unpack_key(vm, "hardware"), &version);
	if (!unpack_u64(unpack_key(definition, "hardware"), &real)) {
		known = changes->own;
		(void)unpack_u64(unpack_key(known, "hardware"), &real);
	}
	if (!unpack_u64(unpack_key(definition, "later_hardware"), &real) && real == VM_HARDWARE_GENERATION &&
	    unpack_u64(unpack_key(changes->own, "hardware"), &own) && own > real)
		real = own;
	if (real > VM_HARDWARE_LATEST) /* a newer release has written the point */
		real = VM_HARDWARE_LATEST;
	if (version == VM_HARDWARE_ONE_SOCKET && real > version)
		version = real;
	pack_kv_u64(p, "hardware", version);
	if (!definition_has_text(vm, "cpu", "baseline"))
		definition_copy_key(known, "nested", p);
	(void)unpack_bool(unpack_key(known, "dhcp-by-mac"), &by_mac);
	if (by_mac || (changes->name[0] && version < VM_HARDWARE_GENERATION))
		pack_kv_bool(p, "dhcp-by-mac", true);
}

/* Returns whether the cluster has a host with the node name or zone @name, depending on @kind. Hosts that are being
 * removed do not count. */
static bool has_host(const struct backups_config *config, const char *kind, const char *name, bool must_be_up)
{
	struct store_node hosts[NODES_MAX];
	size_t n = store_hosts(config->store, hosts, NODES_MAX);

	for (const struct store_node *host = hosts; host < hosts + n; host++)
		if (strcmp(strcmp(kind, "zone") == 0 ? host->zone : host->name, name) == 0 && !host->leaving &&
		    (!must_be_up || host->node == config->self || net_peer_is_up(config->net, host->node)))
			return true;
	return false;
}

/* Returns whether any of the nodes or zones in @names has a host that is up. A VM that is pinned only to hosts that are
 * down could not be restored or started. */
static bool is_any_up(const struct backups_config *config, const char *kind, const struct msgpack_object *names)
{
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_str(unpack_at(names, i), name, sizeof name); i++)
		if (has_host(config, kind, name, true))
			return true;
	return false;
}

/* Returns whether the restored VM cannot have @device: another VM has it, or the restored VM is a copy. */
static bool is_taken(const struct hardware_search *q, const char *device)
{
	size_t n;
	const struct store_device *all = node_devices(q->task->backups->config.node, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].name, device) == 0 && all[i].vm[0] && !definition_has_text(q->vm, "name", all[i].vm))
			return true;
	return q->changes->name[0] != '\0';
}

/* Returns whether the restored VM can use the object @name of @kind. @names is the list that contains @name. */
static bool is_available(const struct hardware_search *q, const char *kind, const struct msgpack_object *names,
			 const char *name)
{
	const struct backups_config *config = &q->task->backups->config;
	char owner[NAME_BYTES_MAX];
	struct store_image image;

	if (strcmp(kind, "node") == 0 || strcmp(kind, "zone") == 0)
		return has_host(config, kind, name, false) && is_any_up(config, kind, names);
	if (strcmp(kind, "image") == 0 &&
	    !(store_image(config->store, name, &image) && strcmp(image.format, "raw") == 0))
		return strcmp(name, CDROM_EMPTY) == 0;
	return store_project_of(config->store, kind, name, owner) &&
	       store_project_may_use(config->store, q->project, kind, name) &&
	       (strcmp(kind, "device") != 0 || !is_taken(q, name));
}

/* Packs those names in the list @key of @map that are available, and warns of the others. A CD-ROM drive whose image is
 * missing stays as an empty drive, so that the guest's other devices keep their names. */
static void pack_available(struct hardware_search *q, const struct msgpack_object *map, const char *key,
			   const char *kind)
{
	const struct msgpack_object *names = unpack_key(map, key);
	char name[NAME_BYTES_MAX];

	if (unpack_count(names) == 0)
		return;
	pack_key(&q->p, key);
	pack_array(&q->p);
	for (size_t i = 0; unpack_str(unpack_at(names, i), name, sizeof name); i++) {
		bool available = is_available(q, kind, names, name);

		if (available || strcmp(kind, "image") == 0)
			pack_str(&q->p, available ? name : CDROM_EMPTY);
		if (!available && !q->changes->is_drill)
			task_warn(q->task, "%s: %s '%s' is unavailable, and was left out", key, kind, name);
	}
	pack_end(&q->p);
}

/* Packs the available nodes and zones to which the VM and each of its disks are pinned. */
static void pack_pins(struct hardware_search *q)
{
	const struct msgpack_object *disks = unpack_key(q->vm, "disks");

	pack_key(&q->p, "placement");
	pack_map(&q->p);
	pack_available(q, unpack_key(q->vm, "placement"), "nodes", "node");
	pack_available(q, unpack_key(q->vm, "placement"), "zones", "zone");
	pack_end(&q->p);
	pack_key(&q->p, "disks");
	pack_array(&q->p);
	for (size_t i = 0; i < unpack_count(disks); i++) {
		pack_map(&q->p);
		pack_available(q, unpack_at(disks, i), "nodes", "node");
		pack_end(&q->p);
	}
	pack_end(&q->p);
}

/* Packs a map of the images, devices, nodes and zones that the restored VM can use in this cluster. The caller stores
 * the map in changes->own. */
static int find_cb(struct task *t, void *arg)
{
	struct hardware_search *q = arg;

	(void)store_project_of(t->backups->config.store, "job", t->job.id, q->project);
	if (!q->project[0] && !unpack_str(unpack_key(q->vm, "project"), q->project, sizeof q->project))
		text_fit(q->project, sizeof q->project, PROJECT_DEFAULT);
	pack_map(&q->p);
	for (const struct field *f = vm_kind.fields; f < vm_kind.fields + vm_kind.n; f++)
		if (hardware_is_cluster_specific(f))
			pack_available(q, q->vm, f->name, f->refers_to);
	if (!q->changes->name[0])
		pack_pins(q);
	pack_end(&q->p);
	return 0;
}

int hardware_find(struct task *t, struct opened_point *point, struct definition_changes *changes)
{
	struct hardware_search q = {t, definition_document(point->definition.root), changes,
				    .p.out = &point->available};
	int rc = task_call(t, find_cb, &q);

	if (rc == 0)
		CHECK(unpack_open(&point->hardware, point->available.data, point->available.len) == 0);
	changes->own = point->hardware.root;
	return rc;
}
