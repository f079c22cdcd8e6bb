/* SPDX-License-Identifier: Apache-2.0
 * The results that describe VMs, volumes, networks and backups. */
#include "features/web/results.h"

/* ---- VMs ---- */

static const struct result_key migration[] = {
	{"id", "integer", NULL},
	{"from", "string|null", NULL},
	{"to", "string|null", NULL},
	{"state", "syncing|queued|copying|switching|done|failed", NULL},
	{"percent", "integer", "of the replicas while syncing, and then of the memory"},
	{"reason", "string|null", NULL},
	{"pause_ms", "integer|null", NULL},
	{"duration_ms", "integer|null", NULL},
	{0},
};

static const struct result_key restart[] = {
	{"time", "time", NULL}, {"cause", "string", NULL}, {"text", "string", NULL}, {"planned", "boolean", NULL}, {0},
};

static const struct result_key vm_attachment[] = {
	{"volume", "string", NULL},
	{"owner", "string", NULL},
	{"serial", "string", NULL},
	{"plugged", "boolean", "the running QEMU has the disk"},
	{0},
};

static const struct result_key attachment[] = {
	{"owner", "string", NULL},
	{"serial", "string", NULL},
	{"plugged", "boolean", "the running QEMU has the disk"},
	{0},
};

static const struct result_key vm_status[] = {
	{"name", "string", NULL},
	{"project", "string|null", NULL},
	{"uuid", "string", NULL},
	{"want", "running|stopped", NULL},
	{"state", "stopped|starting|running|frozen|stopping|waiting|unknown", NULL},
	{"guest", "stopped|down|unknown|booting|not-responding|up", "the state of the system inside"},
	{"node", "string|null", NULL},
	{"reason", "string", "what it waits for, or its last event"},
	{"reason_code?", "string",
	 "`unplaced`: it should run, but has no node and no guest; `fenced`: it is frozen or off, and cannot fail "
	 "over"},
	{"since", "time", NULL},
	{"settled", "boolean", "it runs and has not crashed recently, so `reason` is past"},
	{"program_ended", "boolean", "`reason` describes how a container's program ended"},
	{"deleting", "boolean", "it disappears once it has stopped"},
	{"isolated?", "boolean", NULL},
	{"generation", "integer", NULL},
	{"fails", "integer", "failures in a row"},
	{"next_start", "string|null", "the changes that wait for the next start"},
	{"migration", "Migration|null", "the current or last live migration"},
	{"answers_at", "string|null", "the guest's IP address"},
	{"mac", "string", "of the first NIC"},
	{"vcpus", "integer", NULL},
	{"memory_bytes", "integer", NULL},
	{"priority", "integer", NULL},
	{"machine", "string", "QEMU's machine type"},
	{"kernel", "string", NULL},
	{"kernel_digest", "string|null", NULL},
	{"initrd", "string", NULL},
	{"initrd_digest", "string|null", NULL},
	{"cmdline", "string", NULL},
	{"macs?", "string[]", "of all NICs; lists omit this key and the following ones"},
	{"attachments?", "VmAttachment[]", NULL},
	{"booted?", "time|null", "when the running guest booted"},
	{"last_restart?", "Restart|null", NULL},
	{"shutdown_timeout_sec?", "integer", "while it shuts down"},
	{"forced_off?", "boolean", "its last shutdown timed out"},
	{"unmounted_volumes?", "string", "paths that a container's image declares, and that have no disk"},
	{0},
};

static const struct result_key vm_status_list[] = {
	{"vms", "VmStatus[]", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key vm_details[] = {
	{"vm", "VmStatus", NULL},
	{"detaching?", "string[]", "removed disks that the guest has not released"},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key vm_started[] = {
	{"warning?", "string", "from admission control"},
	{0},
};

/* ---- volumes ---- */

static const struct result_key pool_move[] = {
	{"copied_bytes", "integer", NULL},
	{"total_bytes", "integer", NULL},
	{"problem", "string|null", NULL},
	{0},
};

static const struct result_key replica[] = {
	{"node", "string|null", NULL},
	{"state", "in-sync|damaged|syncing|stale|leaving", NULL},
	{"primary", "boolean", NULL},
	{"reachable", "boolean", NULL},
	{"behind_bytes", "integer|null", "null if unknown"},
	{"seconds_left?", "integer", "of its resync"},
	{"has_bytes", "integer|null", "null if it is complete, or unknown"},
	{"complete", "boolean", NULL},
	{"half_resynced", "boolean", NULL},
	{"lost_power", "boolean", NULL},
	{"kept", "boolean", NULL},
	{"problem", "string|null", NULL},
	{"pool", "string", NULL},
	{"move?", "PoolMove", "while it moves to another pool"},
	{0},
};

static const struct result_key scrub[] = {
	{"running", "boolean", NULL},
	{"at_bytes", "integer", NULL},
	{"bad_blocks", "integer", NULL},
	{"passes", "integer", NULL},
	{0},
};

static const struct result_key restoring[] = {
	{"absent_bytes?", "integer", NULL},
	{"damaged_bytes?", "integer", NULL},
	{"remaining_ms?", "integer", NULL},
	{0},
};

static const struct result_key active_extents[] = {
	{"bytes", "integer", NULL},
	{"size", "integer", NULL},
	{"limit_bytes", "integer", NULL},
	{0},
};

static const struct result_key volume_status[] = {
	{"name", "string", NULL},
	{"project", "string|null", NULL},
	{"id", "string", NULL},
	{"size", "integer", "in bytes"},
	{"grow_to", "integer|null", "the size that it is growing to"},
	{"epoch", "integer", NULL},
	{"primary", "string|null", NULL},
	{"vm", "string|null", NULL},
	{"detaching", "boolean", "its guest has not released the removed disk yet"},
	{"attachment?", "Attachment", "while an owner has it attached, or it is detaching"},
	{"exported", "boolean", NULL},
	{"export_node?", "string|null", NULL},
	{"export_placed?", "boolean", NULL},
	{"image", "string|null", NULL},
	{"filling", "boolean", "it is being initialized from its image"},
	{"restoring?", "Restoring", "during an instant restore"},
	{"encrypted", "boolean", NULL},
	{"pool", "string", NULL},
	{"replicas_wanted", "integer", NULL},
	{"nodes_wanted", "string[]", NULL},
	{"replicas", "Replica[]", NULL},
	{"led", "boolean", "its primary is serving the current epoch"},
	{"served", "boolean", NULL},
	{"degraded_since", "time|null", NULL},
	{"problem", "string|null", NULL},
	{"undecided_blocks", "integer", NULL},
	{"unreadable_blocks", "integer", NULL},
	{"repaired_blocks", "integer", NULL},
	{"unverified_at", "time|null", NULL},
	{"scrub?", "Scrub", NULL},
	{"active?", "ActiveExtents", NULL},
	{0},
};

static const struct result_key volume_status_list[] = {
	{"volumes", "VolumeStatus[]", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key volume_details[] = {
	{"volume", "VolumeStatus", NULL},
	{"newest_backup", "time|null", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key image[] = {
	{"name", "string", NULL},
	{"project", "string|null", NULL},
	{"digest", "string", NULL},
	{"format", "string", "raw or qcow2"},
	{"size", "integer", "the virtual size"},
	{"bytes", "integer", "the size of the file"},
	{"copies_wanted", "integer", NULL},
	{"nodes", "string[]", "those that store it"},
	{"created", "time", NULL},
	{"volumes?", "string", "the paths that a container image declares"},
	{0},
};

static const struct result_key image_list[] = {
	{"images", "Image[]", NULL},
	{"upload_project", "string|null", "the project that a new image would get"},
	{RESULT_OUTDATED},
	{0},
};

/* ---- networks ---- */

static const struct result_key network_on_node[] = {
	{"node", "string", NULL},
	{"device", "string|null", "the host's interface"},
	{"vlan", "integer|null", NULL},
	{"problem", "string|null", NULL},
	{0},
};

static const struct result_key network_status[] = {
	{"nodes", "NetworkOnNode[]", NULL},
	{0},
};

static const struct result_key network_overview[] = {
	{"name", "string", NULL},
	{"project", "string|null", NULL},
	{"nodes", "NetworkOnNode[]", NULL},
	{"vms", "string[]", NULL},
	{0},
};

static const struct result_key network_overview_list[] = {
	{"networks", "NetworkOverview[]", "lan is first"},
	{RESULT_OUTDATED},
	{0},
};

/* ---- backups ---- */

static const struct result_key drill[] = {
	{"passed", "time", NULL},
	{"restore_ms", "integer", NULL},
	{"boot_ms", "integer", NULL},
	{"goal_ms", "integer", NULL},
	{0},
};

static const struct result_key backup[] = {
	{"vm", "string", NULL},
	{"vm_exists", "boolean", NULL},
	{"project", "string|null", NULL},
	{"target", "string", NULL},
	{"repository", "string", NULL},
	{"scheduled", "boolean", NULL},
	{"overdue", "boolean", NULL},
	{"next_run", "time|null", NULL},
	{"next_drill", "time|null", NULL},
	{"points", "integer", NULL},
	{"newest", "time|null", NULL},
	{"stored_bytes", "integer", NULL},
	{"failures", "integer", NULL},
	{"error", "string|null", NULL},
	{"problem", "string|null", NULL},
	{"damage", "string|null", NULL},
	{"hold", "string|null", "why older points are kept after an unusual backup"},
	{"verified", "time|null", NULL},
	{"sampled", "time|null", NULL},
	{"verified_since?", "time|null", NULL},
	{"pruned", "time|null", NULL},
	{"prune_failures", "integer", NULL},
	{"prune_error", "string|null", NULL},
	{"earlier_retention?", "string|null", "how many points stay although the policies no longer keep them"},
	{"drill", "Drill|null", "the last one that passed"},
	{"skipped_disks?", "string[]", NULL},
	{0},
};

static const struct result_key uncovered[] = {
	{"kind", "string", "vm, volume, image or secret"},
	{"name", "string", NULL},
	{0},
};

static const struct result_key backup_list[] = {
	{"backups", "Backup[]", NULL},
	{"uncovered?", "Uncovered[]", "the data that is in no backup policy, and is not disposable"},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key point_holder[] = {
	{"node", "string", NULL},
	{"available", "boolean", NULL},
	{0},
};

static const struct result_key point[] = {
	{"id", "string", NULL},
	{"time", "time", NULL},
	{"snapshot", "string|null", "its name"},
	{"vm", "string", NULL},
	{"uuid", "string", NULL},
	{"vm_exists", "boolean", NULL},
	{"renamed?", "boolean", NULL},
	{"target", "string", NULL},
	{"cluster", "string", NULL},
	{"repository", "string", NULL},
	{"reflink", "boolean", NULL},
	{"frozen", "boolean", NULL},
	{"freeze_failed", "boolean", NULL},
	{"bytes", "integer", NULL},
	{"added_bytes", "integer", NULL},
	{"lost_bytes", "integer", NULL},
	{"skipped_disks?", "string[]", NULL},
	{"holders?", "PointHolder[]", "for the target builtin"},
	{0},
};

static const struct result_key repository[] = {
	{"vm", "string", NULL},
	{"uuid", "string", NULL},
	{"target", "string", NULL},
	{"cluster", "string", NULL},
	{"repository", "string", NULL},
	{"description?", "string", NULL},
	{0},
};

static const struct result_key point_list[] = {
	{"points", "Point[]", "oldest first"},
	{"repositories", "Repository[]", NULL},
	{"omitted", "integer", NULL},
	{"warnings", "string[]", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key backup_target_status[] = {
	{"key_saved", "boolean", NULL},
	{"problem", "string|null", NULL},
	{"measured?", "time", "when the following keys were read"},
	{"total_bytes?", "integer", NULL},
	{"free_bytes?", "integer", NULL},
	{"recycle_bin?", "string|null", NULL},
	{"limit_in_hours?", "integer", "until it is full, by the forecast"},
	{0},
};

const struct result results_vms[] = {
	{"Migration", migration, .methods = "vm.move"},
	{"Restart", .keys = restart},
	{"VmAttachment", .keys = vm_attachment},
	{"Attachment", .keys = attachment},
	{"VmStatus", vm_status, .kind = "vm"},
	{"VmStatusList", vm_status_list, .methods = "vm.list"},
	{"VmDetails", vm_details, .methods = "vm.show"},
	{"VmStarted", vm_started, .methods = "vm.start"},
	{"PoolMove", .keys = pool_move},
	{"Replica", .keys = replica},
	{"Scrub", .keys = scrub},
	{"Restoring", .keys = restoring},
	{"ActiveExtents", .keys = active_extents},
	{"VolumeStatus", volume_status, .kind = "volume"},
	{"VolumeStatusList", volume_status_list, .methods = "volume.list"},
	{"VolumeDetails", volume_details, .methods = "volume.show volume.verify"},
	{"Image", .keys = image},
	{"ImageList", image_list, .methods = "image.list"},
	{"NetworkOnNode", .keys = network_on_node},
	{"NetworkStatus", .keys = network_status},
	{"NetworkOverview", network_overview, .kind = "network"},
	{"NetworkOverviewList", network_overview_list, .methods = "network.list"},
	{"Drill", .keys = drill},
	{"Backup", .keys = backup},
	{"Uncovered", .keys = uncovered},
	{"BackupList", backup_list, .methods = "backup.list"},
	{"PointHolder", .keys = point_holder},
	{"Point", .keys = point},
	{"Repository", .keys = repository},
	{"PointList", point_list, .methods = "backup.points"},
	{"BackupTargetStatus", .keys = backup_target_status},
	{0},
};
