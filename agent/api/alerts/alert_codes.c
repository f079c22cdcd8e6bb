/* SPDX-License-Identifier: Apache-2.0
 * The alerts of the core, and the lookup of all alerts. After a change, run `unit_reference --write`. */
#include "agent/api/alerts/alert_codes.h"
#include "agent/api/feature.h"
#include "base/codec.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define PLACEHOLDER "NAME"

/* clang-format off */
const struct alert_type core_alerts[ALERT_CODES + 1] = {
	[ALERT_NO_QUORUM] = {
		.code = "no-quorum", .legacy_key = "quorum", .severity = ALERT_CRITICAL,
		.cause = "This node reaches no leader with a majority of the voters. It refuses changes, starts no VM, "
			 "and freezes those that could fail over. They resume automatically when the quorum returns.",
		.remedy = "start a majority of the voters and check the network between them; if they are lost "
			  "permanently, run `kedge recover`",
	},
	[ALERT_LEADER_UNRESPONSIVE] = {
		.code = "leader-unresponsive", .severity = ALERT_WARNING,
		.cause = "The leader did not respond to this status request in time, although it grants leases and "
			 "fails over VMs. Only `kedge status` on another node shows this. A leader that is stalled "
			 "for 10 s hands over.",
		.remedy = "try again; if it lasts, see `journalctl -u kedged` on the leader",
	},
	[ALERT_REQUESTS_STALLED] = {
		.code = "requests-stalled", .severity = ALERT_WARNING,
		.cause = "The node's [service loop](../internals/two-loops.md#a-stalled-service) has not run for 10 s. "
			 "Its kedged restarts after two minutes.",
		.remedy = "send requests to another node, and see `journalctl -u kedged` on NAME",
	},
	[ALERT_NODE_REJECTED] = {
		.code = "node-rejected", .legacy_key = "out", .severity = ALERT_CRITICAL,
		.cause = "The other nodes reject this node: it was removed, needs an upgrade, or is a restored or "
			 "copied node. The alert text gives the reason and the commands. A removed node may have "
			 "the newest data: reset it only when no volume waits for its disks.",
		.remedy = "see `journalctl -u kedged` on NAME for details",
	},
	[ALERT_NODE_DOWN] = {
		.code = "node-down", .legacy_key = "down", .severity = ALERT_WARNING,
		.cause = "The node is unreachable. The text includes the result of the last connection attempt; a "
			 "timeout often indicates a firewall. TCP port 7443 must be open in at least one direction "
			 "between each pair of nodes, and from each node to a witness. A pair can "
			 "[run on one node](../guides/one-node.md) until the repair.",
		.remedy = "power it on, or check the network and firewalls between the nodes; if it is lost "
			  "permanently, replace it (kedge token --help), or run `kedge node remove NAME`",
		.resolved = "is back online",
	},
	[ALERT_NODE_SHUT_DOWN] = {
		.code = "node-shut-down", .severity = ALERT_WARNING,
		.cause = "The node went offline after it was drained, as it does in an orderly shutdown or reboot.",
		.remedy = "wait for it to reboot or power it on; to retire it, run `kedge node remove NAME`",
		.resolved = "is back online",
	},
	[ALERT_NODE_OUTDATED] = {
		.code = "node-outdated", .legacy_key = "outdated", .severity = ALERT_WARNING,
		.cause = "The node runs a release that does not support the cluster feature level.",
		.remedy = "upgrade the kedge package on NAME",
	},
	[ALERT_NODE_QUARANTINED] = {
		.code = "node-quarantined", .legacy_key = "restored", .severity = ALERT_WARNING,
		.cause = "The node's data directory was restored from a backup or copied, or its "
			 "[Raft log is damaged](../guides/recovery-raft-log.md). The node is readmitted "
			 "automatically while the others have a quorum; after a copy, all nodes may have to be up. "
			 "If the text names `kedge node fence-ack`, first make sure that the original machine is "
			 "off. See [membership](../internals/members.md).",
		.remedy = "keep NAME and the other nodes running",
	},
	[ALERT_NODE_DRAINED] = {
		.code = "node-drained", .legacy_key = "drained", .severity = ALERT_WARNING,
		.cause = "The node was drained for maintenance and accepts no VMs.",
		.remedy = "when maintenance is complete, reboot the node or run `kedge node undrain NAME`",
		.resolved = "drain ended",
	},
	[ALERT_NODE_LEAVING] = {
		.code = "node-leaving", .severity = ALERT_WARNING,
		.cause = "The removal of a running node has begun. Its replicas and images are being moved to other "
			 "nodes, and it gets no new ones.",
		.remedy = "`kedge node remove NAME` shows what it waits for; add `--cancel` to keep the node",
		.resolved = "removal ended",
	},
	[ALERT_SITE_SHUTDOWN] = {
		.code = "site-shutdown", .severity = ALERT_WARNING,
		.cause = "An administrator or a UPS requested a [site shutdown](../guides/power.md#site-shutdown). No "
			 "VM starts until it ends.",
		.remedy = "it ends when the nodes are powered on again, or with `kedge site resume`",
		.resolved = "the site is no longer shut down",
	},
	[ALERT_REBOOT_FAILED] = {
		.code = "reboot-failed", .severity = ALERT_WARNING,
		.cause = "A [rolling reboot](../guides/power.md#rolling-reboot) stopped at a problem or a deadline. The "
			 "remaining nodes were not rebooted.",
		.remedy = "correct the cause and reboot again, or dismiss it with `kedge node reboot --cancel`",
	},
	[ALERT_NODE_ADDRESS_LEASED] = {
		.code = "node-address-leased", .severity = ALERT_WARNING,
		.cause = "The node has its address from DHCP or a router advertisement. A DHCP client can remove it when the link flaps, even with a reservation. The node's VMs then fail over, or stay frozen until the DHCP server responds.",
		.remedy = "configure the same address as a static one on the host",
	},
	[ALERT_NODE_NAME_MISMATCH] = {
		.code = "node-name-mismatch", .legacy_key = "name", .severity = ALERT_WARNING,
		.cause = "The name in the node's `kedge.conf` differs from the name under which it joined. Nodes "
			 "cannot be renamed.",
		.remedy = "set `name = NAME` in its kedge.conf, or remove the node and join it again",
	},
	[ALERT_NODE_CLOCK_WRONG] = {
		.code = "node-clock-wrong", .severity = ALERT_WARNING,
		.cause = "The clock of a node or witness differs by more than 30 s from that of most voters, or from a "
			 "synchronized one if theirs are not. Failover is unaffected, but the node may reject signatures, "
			 "certificates of other services and one-time codes.",
		.remedy = "run `timedatectl set-ntp true` on NAME and let it reach a time server, or set its clock",
	},
	[ALERT_NODE_CLOCK_UNSYNCHRONIZED] = {
		.code = "node-clock-unsynchronized", .severity = ALERT_WARNING,
		.cause = "For 6 hours since kedged started, the clock of a node or witness has not been synchronized. "
			 "On a node, Kedge can tell that only with systemd-timesyncd. On a witness, chrony needs "
			 "`rtcsync`. Silence the alert at a site without a time server.",
		.remedy = "run `timedatectl set-ntp true` on NAME, and let it reach a time server on UDP port 123",
	},
	[ALERT_STATE_DIVERGED] = {
		.code = "state-diverged", .legacy_key = "state", .severity = ALERT_CRITICAL,
		.cause = "Two nodes have different cluster state at the same log index. This indicates a bug in "
			 "Kedge.",
		.remedy = "save /var/lib/kedge/state.db from NAME and from the leader, and report the bug",
	},
	[ALERT_STATE_UNREADABLE] = {
		.code = "state-unreadable", .severity = ALERT_CRITICAL,
		.cause = "A row of the cluster state has a value that kedged cannot read completely. Its object "
			 "still exists, but may not behave as defined. This indicates a bug in Kedge.",
		.remedy = "apply the object's complete definition again, and report the bug with `kedge support-bundle`",
	},
	[ALERT_AGENT_CRASHING] = {
		.code = "agent-crashing", .severity = ALERT_CRITICAL,
		.cause = "The node's kedged has [crashed three times in a row](../guides/recovery-crashes.md). "
			 "This indicates a bug in Kedge, or faulty hardware.",
		.remedy = "report the backtraces in `journalctl -u kedged` on NAME; `kedge recover` will not help",
	},
	[ALERT_HYPERVISOR_NOT_READY] = {
		.code = "hypervisor-not-ready", .legacy_key = "hypervisor", .severity = ALERT_WARNING,
		.cause = "libvirt or QEMU is not usable on the node. This is normal for a short time after kedged "
			 "starts.",
		.remedy = "if this persists, see `journalctl -u kedged` on NAME",
	},
	[ALERT_KVM_UNAVAILABLE] = {
		.code = "kvm-unavailable", .severity = ALERT_WARNING,
		.cause = "The KVM probe failed, so guests on the node are emulated and very slow. The node is the "
			 "last choice for VMs. kedged repeats the probe; `accel = kvm` skips the probe VM.",
		.remedy = "if this persists, check the kvm module and the firmware of NAME, or set `accel = tcg`",
	},
	[ALERT_MEMORY_OVERCOMMITTED] = {
		.code = "memory-overcommitted", .severity = ALERT_WARNING,
		.cause = "The node's VMs and QEMU's overhead exceed its [budget](../guides/placement.md#memory-budget), "
			 "for example after a failover, or because other programs use its memory. The kernel may kill a "
			 "guest.",
		.remedy = "stop or shrink a VM on NAME, or restart one so that it moves",
	},
	[ALERT_LINK_SLOW] = {
		.code = "link-slow", .legacy_key = "slow", .severity = ALERT_WARNING,
		.cause = "The round-trip time between two nodes exceeds the limit of the timing profile. Leases "
			 "are renewed late, so VMs may freeze and leader elections may fail. A distant "
			 "[witness](../guides/witness.md#timing-profiles) needs the profile `wan`.",
		.remedy = "use a link with lower latency, or run `kedge timing set wan`",
	},
	[ALERT_LAN_UNAVAILABLE] = {
		.code = "lan-unavailable", .legacy_key = "lan", .severity = ALERT_WARNING,
		.cause = "VMs on the node cannot use the default network `lan`. The text gives the reason. See "
			 "[networks](../guides/networks.md).",
		.remedy = "check the interface that has the IP address of NAME",
	},
	[ALERT_NETWORK_UNAVAILABLE] = {
		.code = "network-unavailable", .legacy_key = "network", .severity = ALERT_WARNING,
		.cause = "The network is unusable on some nodes, or fails one of their "
			 "[tests](networks.md#network-tests), so its VMs avoid them. The text gives the reason and the "
			 "remedy for the first such node.",
		.remedy = "see `kedge network ls` for the affected nodes",
	},
	[ALERT_NETWORK_UNENCRYPTED] = {
		.code = "network-unencrypted", .legacy_key = "cipher", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "VXLAN traffic of a managed network crosses the LAN unencrypted.",
		.remedy = "make sure that every node has wireguard-tools and a kernel with WireGuard, then apply "
			  "the network with `encrypt: true`",
		.object_kind = "network",
	},
	[ALERT_VM_NOT_RUNNING] = {
		.code = "vm-not-running", .legacy_key = "vm", .severity = ALERT_CRITICAL,
		.cause = "A VM that should run does not. Common reasons are that no node has enough memory, or "
			 "that no reachable node has its disks. If its process cannot be killed, a disk of its "
			 "node hangs: the VM fails over once the kernel shows that the process can no longer "
			 "execute; otherwise repair the disk or power the node off. The severity is warning while "
			 "the VM is starting or restarting, unless it has failed repeatedly.",
		.remedy = "see `kedge vm show NAME` and `kedge events`",
		.resolved = "is running again",
		.object_kind = "vm",
	},
	[ALERT_VM_RESTARTING] = {
		.code = "vm-restarting", .severity = ALERT_WARNING,
		.cause = "The VM crashed, exited or failed its health check at least three times in a row. The alert "
			 "clears once the VM has run for 10 minutes.",
		.remedy = "read its output with `kedge vm logs NAME`, and verify its ha.check",
		.object_kind = "vm",
	},
	[ALERT_VM_NO_FAILOVER] = {
		.code = "vm-no-failover", .legacy_key = "apart", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "No other node has both in-sync replicas of all the VM's disks and enough free memory.",
		.remedy = "wait for its volumes to resync, add memory, or stop another VM",
		.object_kind = "vm",
	},
	[ALERT_PLACEMENT_VIOLATED] = {
		.code = "placement-violated", .severity = ALERT_WARNING,
		.cause = "A VM runs where a hard [placement rule](../guides/placement.md) excludes it, usually because "
			 "the rule or the node's profile was changed later.",
		.remedy = "run `kedge vm move NAME`; if the rule allows no node, correct it",
		.object_kind = "vm",
	},
	[ALERT_FAILOVER_CAPACITY_LOW] = {
		.code = "failover-capacity-low", .severity = ALERT_WARNING,
		.cause = "The other nodes lack the [capacity](../guides/placement.md#admission) for this node's VMs. "
			 "Raised only with a placement rule or policy, and while no node is down or drained.",
		.remedy = "see `kedge simulate fail NAME`; stop or shrink a VM, make one preemptible, or add a node",
	},
	[ALERT_NODE_FLAPPING] = {
		.code = "node-flapping", .severity = ALERT_WARNING,
		.cause = "The node has reached the placement policy's [`flap-limit`](placement.md#flapping-nodes).",
		.remedy = "check the power supply and the network of NAME; then run `kedge node take-back NAME`",
	},
	[ALERT_NODE_FAILS_VMS] = {
		.code = "node-fails-vms", .severity = ALERT_WARNING,
		.cause = "A VM failed repeatedly on the node, and runs on another. Failovers [avoid the node](placement.md#failing-nodes) until a VM has started on it.",
		.remedy = "repair QEMU or the hardware, then test it: `kedge vm move VM --to NAME`",
	},
	[ALERT_QOS_NOT_APPLIED] = {
		.code = "qos-not-applied", .severity = ALERT_WARNING,
		.cause = "The VM runs without one of its [limits or its new size](../guides/sizing.md), or an automatic resize was refused. Its node keeps trying.",
		.remedy = "change the field with `kedge edit vm NAME`, or move the VM to a suitable node",
		.object_kind = "vm",
	},
	[ALERT_VM_ADDRESS_MISMATCH] = {
		.code = "vm-address-mismatch", .legacy_key = "address", .severity = ALERT_WARNING,
		.cause = "The guest uses an IP address other than the `address` of its NIC, so the anti-spoofing "
			 "filter drops its traffic.",
		.remedy = "configure the allowed address in the guest or on the DHCP server, or remove `address` "
			  "from the NIC",
		.object_kind = "vm",
	},
	[ALERT_NIC_NOT_APPLIED] = {
		.code = "nic-not-applied", .severity = ALERT_WARNING,
		.cause = "The node could not [add, remove or change a NIC](../guides/networks.md#nic-hot-plug) of the running "
			 "VM, update its firewall, or replace a NIC whose host device was deleted. It tries again every "
			 "minute. Until then, a live migration may be refused.",
		.remedy = "wait until the guest has booted, or run `kedge vm restart NAME`",
		.object_kind = "vm",
	},
	[ALERT_DISK_NOT_RELEASED] = {
		.code = "disk-not-released", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A disk was [removed from the running VM](../guides/devices.md#disk-hot-plug), but the guest "
			 "has not released it. Until then the volume stays attached, and the VM cannot migrate.",
		.remedy = "stop using the disk in the guest, add it to the VM again, or run `kedge vm restart NAME`",
		.resolved = "has no removed disks any more",
		.object_kind = "vm",
	},
	[ALERT_DEVICE_UNAVAILABLE] = {
		.code = "device-unavailable", .severity = ALERT_CRITICAL,
		.cause = "A VM's [passthrough device](../guides/devices.md#passthrough) is missing or unusable on the "
			 "VM's node or, if the VM has none, on all nodes that the device lists. The severity is warning "
			 "if the VM is stopped. A spare node without the device affects only the failover verdict.",
		.remedy = "plug it in, or correct its mapping; `kedge device show NAME` lists all nodes",
		.resolved = "is available again",
	},
	[ALERT_DISK_SPACE_LOW] = {
		.code = "disk-space-low", .legacy_key = "room", .severity = ALERT_WARNING,
		.cause = "The data directory has less than 256 MiB free, or volumes are overprovisioned and less than 10% "
			 "of their space is free. Either is critical below 80 MiB. Replicas on a full disk fall out of "
			 "sync, and writes to the last one wait. It is also critical if the data directory of a node or "
			 "witness, or the default pool, has fewer than 100 free inodes.",
		.remedy = "free up space on NAME or enlarge its file system",
	},
	[ALERT_DISK_SLOW] = {
		.code = "disk-slow", .severity = ALERT_WARNING,
		.cause = "For 15 s, syncs in the data directory have taken more than 100 ms, or 1 s with the profile "
			 "`wan`. If the leader fails, [the election](../internals/leases.md#slow-disks) can outlast the leases: "
			 "all VMs then freeze until it ends, and failover takes longer.",
		.remedy = "reduce the disk load on NAME or replace its disk; `kedge timing set wan` tolerates slower "
			  "disks, but delays failover",
	},
	[ALERT_DISK_UNRESPONSIVE] = {
		.code = "disk-unresponsive", .legacy_key = "hung", .severity = ALERT_CRITICAL,
		.cause = "The disk with the data directory has not responded for 20 s, or its file system is "
			 "frozen. If `volumes` is on a separate disk, only a frozen file system is detected there.",
		.remedy = "repair the disk, or power off NAME so that its VMs fail over",
	},
	[ALERT_ENGINE_UNHEALTHY] = {
		.code = "engine-unhealthy", .legacy_key = "engine", .severity = ALERT_WARNING,
		.cause = "`kedge-vol` crashed three times in 10 minutes or does not start. VMs with disks move to "
			 "other nodes where possible until it has run for 10 minutes.",
		.remedy = "see `journalctl -u kedge-vol` on NAME and check its disks with `smartctl -a`",
	},
	[ALERT_VOLUME_DEGRADED] = {
		.code = "volume-degraded", .legacy_key = "volume", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The volume has fewer in-sync replicas than configured, or a replica reports an error. "
			 "Replicas resync automatically when their nodes are up. If the only remaining replica is "
			 "a copy that may be stale, and you know that it is the newest, stop the VM or export and "
			 "run `kedge volume force NAME --node NODE --accept-data-loss`.",
		.remedy = "check its replicas with `kedge volume show NAME`",
		.resolved = "is in sync again",
		.object_kind = "volume",
	},
	[ALERT_REPLICA_KEPT] = {
		.code = "replica-kept", .severity = ALERT_WARNING,
		.cause = "The volume continued without a replica that may hold newer writes: after `kedge volume "
			 "force`, or because it resumed after a power loss from files that may be older. That "
			 "replica is neither used nor overwritten. It is [set "
			 "aside](../guides/recovery-kept-replicas.md) and rebuilt if its pool has space for both copies.",
		.remedy = "check the current data, and then run `kedge node discard-kept NODE`",
		.resolved = "no longer has a kept replica",
		.object_kind = "volume",
	},
	[ALERT_REPLICAS_DIFFER] = {
		.code = "replicas-differ", .severity = ALERT_CRITICAL,
		.cause = "A scrub found blocks that differ between the replicas, and no majority identifies the "
			 "correct copy. The guest may read corrupt data. No replica is removed until you "
			 "[decide](../guides/volumes.md#damaged-blocks).",
		.remedy = "check the data in the guest; to keep it, run `kedge volume verify NAME --primary-wins`",
		.object_kind = "volume",
	},
	[ALERT_VOLUME_UNREADABLE] = {
		.code = "volume-unreadable", .severity = ALERT_CRITICAL,
		.cause = "Blocks are unreadable on every in-sync replica, or stay unreadable on one replica after "
			 "they were rewritten. See [damaged blocks](../guides/volumes.md#damaged-blocks). The "
			 "alert ends when a complete scrub can read all blocks.",
		.remedy = "start any offline replica or roll back to a backup, then run `kedge volume verify NAME`; "
			  "with --accept-data-loss, it overwrites lost sectors with zeroes",
		.object_kind = "volume",
	},
	[ALERT_VOLUME_UNVERIFIED] = {
		.code = "volume-unverified", .severity = ALERT_WARNING,
		.cause = "A replica crashed and continued alone. Sectors that changed around the crash were not "
			 "confirmed by the other replicas, and replace their copies. They are almost always the "
			 "guest's last writes, but [corruption](guarantees.md#limits-of-p9) looks the same, and a "
			 "disk has had errors or its node is down. The alert ends after a day.",
		.remedy = "check the guest's file systems and recent data; if they are damaged, restore a backup",
		.resolved = "the warning about unverified sectors has expired",
		.object_kind = "volume",
	},
	[ALERT_STATE_NEARLY_FULL] = {
		.code = "state-nearly-full", .severity = ALERT_WARNING,
		.cause = "The cluster state has reached 80% of one of its [limits](limits.md#cluster-state). At the "
			 "limit, new and larger definitions are refused. Deletions and failovers keep working.",
		.remedy = "delete unused objects; join tokens are deleted when they expire",
	},
	[ALERT_EXPORT_UNAVAILABLE] = {
		.code = "export-unavailable", .legacy_key = "export", .severity = ALERT_CRITICAL,
		.cause = "The node that should export the volume is down or has no in-sync replica. The severity "
			 "is warning while the export is starting.",
		.remedy = "start that node, or choose another with `kedge volume export NAME --node NODE`",
		.resolved = "is exported again",
	},
	[ALERT_JOB_FAILED] = {
		.code = "job-failed", .severity = ALERT_WARNING,
		.cause = "A background job failed and will not be retried. The text gives its last error.",
		.remedy = "correct the cause and repeat the command, or dismiss it with `kedge job cancel NAME`",
		.object_kind = "job",
	},
	[ALERT_CERTIFICATE_EXPIRES] = {
		.code = "certificate-expires", .severity = ALERT_WARNING,
		.cause = "A [certificate](security.md#certificate-lifetimes) of a member or the local administrator was not "
			 "renewed and expires within 30 days, the CA expires within 180 days, or a user's newest certificate "
			 "is in the last tenth of its lifetime and expires within 14 days.",
		.remedy = "see `kedge cert ls`",
	},
	[ALERT_CA_ROTATION_INCOMPLETE] = {
		.code = "ca-rotation-incomplete", .severity = ALERT_WARNING,
		.cause = "A member has no certificate from the [new CA](../guides/certificates.md#ca-rotation) yet. Until "
			 "every node has one, the old CA key still encrypts the witness's log and encrypted networks.",
		.remedy = "start the member or remove it; `kedge cert ls` shows the progress",
	},
};
/* clang-format on */

static const char *key_prefix(const struct alert_type *code)
{
	return code->legacy_key ? code->legacy_key : code->code;
}

void alert_key(const struct alert_type *code, const char *instance, char ret[ALERT_KEY_BYTES_MAX])
{
	(void)snprintf(ret, ALERT_KEY_BYTES_MAX, "%s:%s", key_prefix(code), instance);
}

void alert_key_of_object(const struct alert_type *code, const char *object, uint64_t id, const char *project,
			 char ret[ALERT_KEY_BYTES_MAX])
{
	uint64_t hash = fnv64(FNV64_START, object, strlen(object)) ^ id;

	(void)snprintf(ret, ALERT_KEY_BYTES_MAX, "%.31s:%.24s#%016llx%c%016llx", key_prefix(code), object,
		       (unsigned long long)hash, ALERT_PROJECT_MARK, (unsigned long long)store_project_hash(project));
}

void alert_project(struct store *store, const char *key, const char *object, char ret[NAME_BYTES_MAX])
{
	const struct alert_type *code = alert_code_of_key(key);

	if (!code || !code->object_kind || strchr(key, ALERT_PROJECT_MARK) ||
	    !store_project_of(store, code->object_kind, object, ret))
		store_project_of_alert(store, key, ret);
}

void alert_remedy(const struct alert_type *code, const char *object, char ret[ALERT_REMEDY_BYTES_MAX])
{
	const char *rest = code->remedy;
	struct buf text = {0};

	for (const char *at; (at = strstr(rest, PLACEHOLDER)); rest = at + strlen(PLACEHOLDER))
		buf_printf(&text, "%.*s%s", (int)(at - rest), rest, object);
	buf_append(&text, rest, strlen(rest) + 1);
	text_fit(ret, ALERT_REMEDY_BYTES_MAX, (const char *)text.data);
	buf_free(&text);
}

static struct registry types;

static void register_table(const struct alert_type *table)
{
	for (const struct alert_type *t = table; t && t->code; t++)
		registry_add(&types, t, t->code, NULL);
}

static void register_all(void)
{
	register_table(core_alerts);
	for (const struct feature *const *f = registered_feature; *f; f++)
		register_table((*f)->alerts);
}

const struct alert_type *alert_type_at(size_t i)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, register_all) == 0);
	return registry_at(&types, i);
}

const struct alert_type *alert_code_of_key(const char *key)
{
	const struct alert_type *t;

	for (size_t i = 0; (t = alert_type_at(i)); i++) {
		size_t length = strlen(key_prefix(t));

		if (strncmp(key, key_prefix(t), length) == 0 && key[length] == ':')
			break;
	}
	return t;
}
