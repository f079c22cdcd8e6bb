/* SPDX-License-Identifier: Apache-2.0
 * The width of every text column. A width decides the result of entries, so changing one needs a feature level. */
#include "store/widths.h"

#include "store/declaration.h"
#include "store/failures.h"
#include "store/store.h"

#include <stdlib.h>
#include <string.h>

#define FIELD(type, field) sizeof(((struct type *)0)->field)

/* Sorted by table. */
static const struct store_width widths[] = {
	{"absent", "volume", 0, VOLUME_NAME_ID},
	{"absent", "replica", 1, VOLUME_NAME_ID},
	{"absent", "node", 2, NAME_BYTES_MAX},
	{"addresses", "vm", 1, NAME_BYTES_MAX},
	{"addresses", "addresses", 3, REASON_BYTES_MAX},
	{"alerts", "key", 0, ALERT_KEY_BYTES_MAX},
	{"alerts", "object", 2, NAME_BYTES_MAX},
	{"alerts", "text", 3, REASON_BYTES_MAX},
	{"alerts", "object_kind", 5, NAME_BYTES_MAX},
	{"answers", "text", 3, ANSWER_BYTES_MAX},
	{"backup_watches", "target", 0, NAME_BYTES_MAX},
	{"backup_watches", "uuid", 1, UUID_BYTES},
	{"backup_watches", "finding", 3, REASON_BYTES_MAX},
	{"certificates", "id", 0, STORE_KEY_ID_BYTES},
	{"certificates", "name", 1, NAME_BYTES_MAX},
	{"certificates", "role", 2, FIELD(store_node, role)},
	{"certificates", "project", 6, NAME_BYTES_MAX},
	{"declarations", "digest", 0, DIGEST_BYTES_MAX},
	{"declarations", "volumes", 2, DECLARED_VOLUMES_BYTES},
	{"deleted_disks", "uuid", 0, UUID_BYTES},
	{"deleted_disks", "volume", 2, VOLUME_NAME_ID},
	{"deleted_disks", "name", 3, NAME_BYTES_MAX},
	{"deleted_disks", "serial", 4, DISK_SERIAL_BYTES},
	{"deleted_vms", "uuid", 0, UUID_BYTES},
	{"deleted_vms", "name", 1, NAME_BYTES_MAX},
	{"deleted_vms", "project", 2, NAME_BYTES_MAX},
	{"deleted_vms", "actor", 3, NAME_BYTES_MAX},
	{"deleted_vms", "kernel_digest", 4, DIGEST_BYTES_MAX},
	{"deleted_vms", "initrd_digest", 5, DIGEST_BYTES_MAX},
	{"doubts", "volume", 0, VOLUME_NAME_ID},
	{"downtime", "uuid", 0, UUID_BYTES},
	{"encrypted_volumes", "volume", 0, VOLUME_NAME_ID},
	{"events", "kind", 2, NAME_BYTES_MAX},
	{"events", "object", 3, NAME_BYTES_MAX},
	{"events", "text", 4, EVENT_BYTES_MAX},
	{"events", "actor", 5, PRINCIPAL_BYTES_MAX},
	{"events", "project", 6, NAME_BYTES_MAX},
	{"events", "object_kind", 7, NAME_BYTES_MAX},
	{"failing_nodes", "uuid", 2, UUID_BYTES},
	{"failing_nodes", "cause", 3, FAILURE_CAUSE_BYTES},
	{"failures", "vm", 0, NAME_BYTES_MAX},
	{"failures", "cause", 4, REASON_BYTES_MAX},
	{"findings", "volume", 0, VOLUME_NAME_ID},
	{"former_copies", "uuid", 0, UUID_BYTES},
	{"former_copies", "newest_point", 8, DIGEST_BYTES_MAX},
	{"growing", "volume", 0, VOLUME_NAME_ID},
	{"guest_labels", "uuid", 0, UUID_BYTES},
	{"guest_sizes", "vm", 0, NAME_BYTES_MAX},
	{"guests", "uuid", 0, UUID_BYTES},
	{"guests", "last_name", 1, NAME_BYTES_MAX},
	{"guests", "last_project", 2, NAME_BYTES_MAX},
	{"holders", "digest", 0, DIGEST_BYTES_MAX},
	{"idle", "volume", 0, VOLUME_NAME_ID},
	{"images", "name", 1, NAME_BYTES_MAX},
	{"images", "digest", 2, DIGEST_BYTES_MAX},
	{"images", "format", 5, FIELD(store_image, format)},
	{"interruption_counts", "counter", 0, 16},
	{"interruptions", "uuid", 3, UUID_BYTES},
	{"interruptions", "detail", 6, REASON_BYTES_MAX},
	{"interruptions", "from_node", 7, NAME_BYTES_MAX},
	{"interruptions", "to_node", 8, NAME_BYTES_MAX},
	{"jobs", "id", 0, NAME_BYTES_MAX},
	{"jobs", "kind", 2, NAME_BYTES_MAX},
	{"jobs", "object", 3, NAME_BYTES_MAX},
	{"jobs", "actor", 4, NAME_BYTES_MAX},
	{"jobs", "summary", 5, JOB_TEXT_BYTES_MAX},
	{"jobs", "error", 6, JOB_TEXT_BYTES_MAX},
	{"key_ids", "volume", 0, VOLUME_NAME_ID},
	{"key_ids", "key_id", 1, VOLUME_NAME_ID},
	{"meta", "cluster", 3, FIELD(store_cluster, cluster)},
	{"meta", "name", 4, NAME_BYTES_MAX},
	{"migrations", "vm", 0, NAME_BYTES_MAX},
	{"migrations", "failure", 9, REASON_BYTES_MAX},
	{"nodes", "name", 1, NAME_BYTES_MAX},
	{"nodes", "address", 2, ADDRESS_BYTES_MAX},
	{"nodes", "zone", 3, NAME_BYTES_MAX},
	{"nodes", "role", 4, FIELD(store_node, role)},
	{"openings", "volume", 0, VOLUME_NAME_ID},
	{"placements", "vm", 1, NAME_BYTES_MAX},
	{"placements", "reason", 11, REASON_BYTES_MAX},
	{"pools", "volume", 0, VOLUME_NAME_ID},
	{"pools", "pool", 2, NAME_BYTES_MAX},
	{"project_objects", "kind", 0, NAME_BYTES_MAX},
	{"project_objects", "name", 1, DIGEST_BYTES_MAX + NAME_BYTES_MAX}, /* a file is DIGEST/PROJECT */
	{"project_objects", "project", 2, NAME_BYTES_MAX},
	{"refs", "kind", 0, NAME_BYTES_MAX},
	{"refs", "name", 1, NAME_BYTES_MAX},
	{"refs", "to_kind", 2, NAME_BYTES_MAX},
	{"refs", "to_name", 3, NAME_BYTES_MAX},
	{"replacements", "token", 0, FIELD(command_token_add, id)},
	{"replicas", "volume", 0, VOLUME_NAME_ID},
	{"replicas", "replica", 2, VOLUME_NAME_ID},
	{"repositories", "target", 0, NAME_BYTES_MAX},
	{"repositories", "uuid", 1, UUID_BYTES},
	{"repositories", "vm", 2, NAME_BYTES_MAX},
	{"repositories", "base", 21, DIGEST_BYTES_MAX},
	{"repositories", "error", 22, BACKUP_TEXT_BYTES_MAX},
	{"repositories", "damage", 23, BACKUP_TEXT_BYTES_MAX},
	{"repositories", "newest_point", 26, DIGEST_BYTES_MAX},
	{"repositories", "prune_error", 28, BACKUP_TEXT_BYTES_MAX},
	{"repositories", "project", 31, NAME_BYTES_MAX},
	{"repositories", "directory", 32, NAME_BYTES_MAX},
	{"resources", "kind", 0, NAME_BYTES_MAX},
	{"resources", "name", 1, NAME_BYTES_MAX},
	{"resources", "project", 4, NAME_BYTES_MAX},
	{"resources", "owner_kind", 5, NAME_BYTES_MAX},
	{"resources", "owner_name", 6, NAME_BYTES_MAX},
	{"restoring", "volume", 0, VOLUME_NAME_ID},
	{"restoring", "job", 1, NAME_BYTES_MAX},
	{"restoring", "vm", 3, NAME_BYTES_MAX},
	{"restoring", "uuid", 4, UUID_BYTES},
	{"rewinds", "volume", 0, VOLUME_NAME_ID},
	{"rooms", "volume", 0, VOLUME_NAME_ID},
	{"seals", "volume", 0, VOLUME_NAME_ID},
	{"shutdowns", "vm", 0, NAME_BYTES_MAX},
	{"site_vms", "vm", 0, NAME_BYTES_MAX},
	{"sleeping_nodes", "macs", 10, SLEEP_MACS_BYTES},
	{"sleeping_nodes", "failure", 11, REASON_BYTES_MAX},
	{"snapshot_copies", "uuid", 0, UUID_BYTES},
	{"sources", "volume", 0, VOLUME_NAME_ID},
	{"sources", "image", 1, NAME_BYTES_MAX},
	{"sources", "digest", 2, DIGEST_BYTES_MAX},
	{"sources", "format", 3, FIELD(store_image, format)},
	{"specs", "kind", 1, FIELD(command_spec, kind)},
	{"specs", "name", 2, NAME_BYTES_MAX},
	{"tokens", "id", 0, FIELD(command_token_add, id)},
	{"tokens", "secret", 1, DIGEST_BYTES_MAX},
	{"tokens", "role", 2, FIELD(store_node, role)},
	{"uefi_images", "name", 0, NAME_BYTES_MAX},
	{"vm_files", "vm", 1, NAME_BYTES_MAX},
	{"vm_files", "kernel_digest", 2, DIGEST_BYTES_MAX},
	{"vm_files", "initrd_digest", 3, DIGEST_BYTES_MAX},
	{"vm_files", "user_data", 4, SEED_BYTES_TOTAL},
	{"vm_files", "meta_data", 5, SEED_BYTES_TOTAL},
	{"vms", "name", 1, NAME_BYTES_MAX},
	{"vms", "kernel", 5, PATH_BYTES_MAX},
	{"vms", "initrd", 6, PATH_BYTES_MAX},
	{"vms", "cmdline", 7, CMDLINE_BYTES_MAX},
	{"vms", "uuid", 9, FIELD(command_vm_put, uuid)},
	{"vms", "mac", 10, FIELD(store_vm, mac)},
	{"vms", "machine", 11, FIELD(command_vm_put, machine)},
	{"volumes", "name", 1, NAME_BYTES_MAX},
	{"volumes", "id", 2, VOLUME_NAME_ID},
	{"volumes", "vm", 5, NAME_BYTES_MAX},
	{"wanted", "volume", 0, VOLUME_NAME_ID},
};

static int compare_table(const void *table, const void *width)
{
	return strcmp(table, ((const struct store_width *)width)->table);
}

const struct store_width *store_widths(const char *table, size_t *ret_n)
{
	const struct store_width *first = bsearch(table, widths, ARRAY_LEN(widths), sizeof *widths, compare_table);
	size_t n = 0;

	while (first && first > widths && compare_table(table, first - 1) == 0)
		first--;
	while (first && first + n < widths + ARRAY_LEN(widths) && compare_table(table, first + n) == 0)
		n++;
	*ret_n = n;
	return first;
}
