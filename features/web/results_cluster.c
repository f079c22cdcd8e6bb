/* SPDX-License-Identifier: Apache-2.0
 * The results that describe any kind, nodes, alerts and jobs. */
#include "features/web/results.h"

/* ---- any kind ---- */

static const struct result_key reference[] = {
	{"kind", "string", NULL},
	{"name", "string", NULL},
	{0},
};

static const struct result_key health[] = {
	{"state", "ready|progressing|failed", "whether the definition is in effect"},
	{"reason", "string|null", "why it is not ready"},
	{"needs", "restart|resume|others|repair|null", "set if waiting does not help"},
	{"revision", "integer|null", "the revision that is in effect"},
	{0},
};

static const struct result_key resource[] = {
	{"kind", "string", NULL},
	{"name", "string", NULL},
	{"project", "string", NULL},
	{"uid", "integer|null", "distinguishes objects that had the same name"},
	{"revision", "integer|null", "of the spec"},
	{"owner", "Reference|null", "the object that manages it"},
	{"used_by", "Reference[]", "the first 64 objects that refer to it"},
	{"spec", "object", "a document that can be applied again"},
	{"status", "object", NULL},
	{"health", "Health", NULL},
	{0},
};

static const struct result_key resource_list[] = {
	{"resources", "Resource[]", NULL},
	{"next", "string|null", "the parameter `after` for the next page"},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key object_health[] = {
	{"kind", "string", NULL},
	{"name", "string", NULL},
	{"revision", "integer", "of the spec"},
	{"health", "Health", NULL},
	{0},
};

static const struct result_key health_list[] = {
	{"objects", "ObjectHealth[]", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key effect[] = {
	{"effect", "string", "such as restart, erase, no-failover or warning"},
	{"kind", "string", NULL},
	{"name", "string", NULL},
	{"text", "string", NULL},
	{0},
};

static const struct result_key impact[] = {
	{"effects?", "Effect[]", "of deleting the object"},
	{"effects_omitted?", "integer", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key changed_field[] = {
	{"field", "string", NULL},
	{"from", "string|null", NULL},
	{"to", "string|null", NULL},
	{"counts", "at once|next start|never", "when it takes effect"},
	{0},
};

static const struct result_key taken_volume[] = {
	{"disk", "string", NULL},
	{"volume", "string", NULL},
	{"firmware?", "boolean", "it holds the VM's firmware state"},
	{"used", "time|null", "its last use"},
	{"created", "time|null", NULL},
	{"age_sec", "integer", NULL},
	{0},
};

static const struct result_key change[] = {
	{"kind", "string", NULL},
	{"name", "string", NULL},
	{"action", "create|update|none", NULL},
	{"fields?", "ChangedField[]", "the differences from the existing object"},
	{"restart?", "boolean", "a running VM needs a restart for some of them"},
	{"taken?", "TakenVolume[]", "existing volumes that became disks"},
	{"networks?", "string[]", "chosen for a new VM whose document specifies none"},
	{"deleted_uuid?", "string", "of a deleted VM of this name that had these volumes"},
	{0},
};

static const struct result_key changes[] = {
	{"changes", "Change[]", "one for each document"},
	{"effects?", "Effect[]", NULL},
	{"effects_omitted?", "integer", NULL},
	{"warning?", "string", "from admission control"},
	{"source?", "string", "the GitOps source as whose commit a dry run was planned"},
	{"prunes?", "string[]", "what that source would delete"},
	{"partial?", "boolean", "`prunes` omits what the caller may not see"},
	{0},
};

/* ---- nodes and the cluster ---- */

static const struct result_key node[] = {
	{"name", "string", NULL},
	{"id", "integer", NULL},
	{"state", "up|draining|suspect|down|asleep|waking", NULL},
	{"role", "voter|standby|witness", NULL},
	{"address", "string", NULL},
	{"zone", "string", NULL},
	{"labels", "map", NULL},
	{"leader", "boolean", NULL},
	{"leaving", "boolean", NULL},
	{"sleep", "awake|arming|copying|draining|powering-off|asleep|waking|missing", NULL},
	{"vms?", "integer", "this key and the following ones need a cluster-wide role"},
	{"problems?", "string[]", NULL},
	{"cpus?", "integer", NULL},
	{"best_cpu?", "string|null", NULL},
	{"accel?", "string", NULL},
	{"memory_bytes?", "integer", NULL},
	{"memory_free_bytes?", "integer", "what the scheduler can still assign to VMs"},
	{"memory_foreign_bytes?", "integer", "the least that anything but guests has used in 5 minutes"},
	{"disk_free_bytes?", "integer", NULL},
	{"disk_room_bytes?", "integer", "the capacity for volumes; 0 if unknown"},
	{"disk_promised_bytes?", "integer", "provisioned space"},
	{"guard?", "realtime|normal|unknown|none", NULL},
	{"engine?", "boolean", "the volume engine responds"},
	{"engine_unsound?", "boolean", NULL},
	{"version?", "string", "the hypervisor's"},
	{"agent_version?", "string|null", NULL},
	{"engine_version?", "string|null", NULL},
	{"guard_version?", "string|null", NULL},
	{"applied?", "integer", "the index of the last applied log entry"},
	{"silent_us?", "integer|null", "since the leader last received from it"},
	{"takeover_wait_ms?", "integer", NULL},
	{"unreliable?", "string|null", "why VMs avoid it"},
	{"time_us?", "integer", "a witness's clock, from the leader"},
	{"leased_address?", "boolean", "a witness's address is leased, from the leader"},
	{0},
};

static const struct result_key node_list[] = {
	{"nodes", "Node[]", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key drain_blocker[] = {
	{"vm", "string", NULL},
	{"reason", "string", NULL},
	{0},
};

static const struct result_key node_details[] = {
	{"node", "Node", NULL},
	{"drain_blockers?", "DrainBlocker[]", "VMs that no other node could run; from the leader"},
	{"departure?", "safe|pending|blocked", "whether the others keep the quorum without it"},
	{"departure_reason?", "string|null", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key silence[] = {
	{"code", "string", NULL},
	{"object", "string", NULL},
	{"until", "time", NULL},
	{"by", "string", NULL},
	{"reason", "string", NULL},
	{"node?", "string", "if it follows from the silence of that node or device"},
	{"window?", "string", "if it follows from a maintenance window"},
	{0},
};

static const struct result_key cause[] = {
	{"code", "string", NULL},
	{"object", "string", NULL},
	{0},
};

static const struct result_key alert[] = {
	{"code", "string", NULL},
	{"severity", "warning|critical", NULL},
	{"object", "string", NULL},
	{"text", "string", NULL},
	{"since", "time|null", NULL},
	{"remedy", "string|null", NULL},
	{"silence?", "Silence", NULL},
	{"caused_by?", "Cause", "the alert from which this one follows"},
	{"symptom_of?", "string", "the code of the alert that reports the same fault of this object"},
	{0},
};

static const struct result_key power_operation[] = {
	{"id", "string", NULL},
	{"operation", "shutdown|reboot", NULL},
	{"active", "boolean", NULL},
	{"state",
	 "stopping|stopped|powering-off|checking|draining|installing|rebooting|syncing|confirming|done|failed|"
	 "cancelled",
	 NULL},
	{"node", "string|null", NULL},
	{"pending", "string[]", "nodes"},
	{"is_update", "boolean", NULL},
	{"stays_off", "boolean", NULL},
	{"keep_on", "boolean", NULL},
	{"text", "string", NULL},
	{"since", "time", NULL},
	{"deadline", "time", NULL},
	{0},
};

static const struct result_key cluster_status[] = {
	{"cluster", "string", NULL},
	{"id", "string", NULL},
	{"quorum", "boolean", NULL},
	{"leader", "string|null", NULL},
	{"term", "integer", NULL},
	{"nodes", "Node[]", NULL},
	{"vms", "VmStatus[]", NULL},
	{"volumes", "VolumeStatus[]", NULL},
	{"alerts", "Alert[]", NULL},
	{"problems", "string[]", "the texts of the alerts"},
	{"silences?", "Silence[]", NULL},
	{"failover?", "yes|unverified|no|null", "whether all VMs can fail over; from the leader"},
	{"survives_node_failure?", "boolean", "false only if `failover` is no"},
	{"may_fail", "string|null", "the same as a sentence"},
	{"power?", "PowerOperation|null", "the current or last shutdown, reboot or update"},
	{"level", "integer", "the cluster feature level"},
	{"level_rises", "time|null", NULL},
	{"level_waits_for", "string[]", "nodes"},
	{"timing", "string", NULL},
	{"node", "string", "the responding node, which the following keys describe"},
	{"removed", "boolean", NULL},
	{"stale", "boolean", NULL},
	{"applied", "integer", NULL},
	{"hash?", "uint64", "of its state"},
	{RESULT_OUTDATED},
	{0},
};

/* ---- jobs ---- */

static const struct result_key job[] = {
	{"id", "string", NULL},
	{"kind", "string", NULL},
	{"object", "string", NULL},
	{"project", "string|null", NULL},
	{"summary", "string", NULL},
	{"state", "pending|running|succeeded|failed|cancelled", NULL},
	{"node", "string|null", NULL},
	{"attempt", "integer", NULL},
	{"done_bytes?", "integer", NULL},
	{"total_bytes?", "integer", NULL},
	{"point_time?", "time|null", "of a backup or snapshot"},
	{"waiting?", "string", "what it waits for"},
	{"error", "string|null", NULL},
	{"warning", "string|null", "of a backup job that has succeeded"},
	{"result?", "string", "of another job that has succeeded"},
	{"actor", "string", NULL},
	{"created", "time|null", NULL},
	{"updated", "time|null", NULL},
	{"next_attempt", "time|null", NULL},
	{0},
};

static const struct result_key job_list[] = {
	{"jobs", "Job[]", "oldest first"},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key job_details[] = {
	{"job", "Job", NULL},
	{RESULT_OUTDATED},
	{0},
};

static const struct result_key job_id[] = {
	{"id", "string", NULL},
	{0},
};

static const struct result_key point_job_id[] = {
	{"id?", "string", "of the job; a dry run has none"},
	{0},
};

const struct result results_cluster[] = {
	{"Reference", .keys = reference},
	{"Health", .keys = health},
	{"Resource", resource, .methods = "resource.get"},
	{"ResourceList", resource_list, .methods = "resource.list"},
	{"ObjectHealth", .keys = object_health},
	{"HealthList", health_list, .methods = "resource.health"},
	{"Effect", .keys = effect},
	{"Impact", impact, .methods = "resource.impact"},
	{"ChangedField", .keys = changed_field},
	{"TakenVolume", .keys = taken_volume},
	{"Change", .keys = change},
	{"Changes", changes, .methods = "resource.apply"},
	{"Node", .keys = node},
	{"NodeList", node_list, .methods = "node.list"},
	{"DrainBlocker", .keys = drain_blocker},
	{"NodeDetails", node_details, .methods = "node.show"},
	{"Silence", .keys = silence},
	{"Cause", .keys = cause},
	{"Alert", .keys = alert},
	{"PowerOperation", .keys = power_operation},
	{"ClusterStatus", cluster_status, .methods = "status"},
	{"Job", .keys = job},
	{"JobList", job_list, .methods = "job.list"},
	{"JobDetails", job_details, .methods = "job.show"},
	{"JobId", job_id,
	 .methods = "job.cancel image.download backup.run backup.verify backup.drill backup.prune backup.destroy "
		    "backup.clone backup.export"},
	{"PointJobId", point_job_id, .methods = "backup.restore backup.rollback backup.forget"},
	{0},
};
