/* SPDX-License-Identifier: Apache-2.0
 * Every alert's code, severity, cause and remedy. After a change, run `unit_reference --write`. */
#include "agent/api/alert_codes.h"

#include <stdio.h>
#include <string.h>

#define PLACEHOLDER "NAME"

/* clang-format off */
const struct alert_type alert_types[ALERT_CODES] = {
	[ALERT_NO_QUORUM] = {
		.code = "no-quorum", .legacy_key = "quorum", .severity = ALERT_CRITICAL,
		.cause = "This node cannot reach a majority of the voters. Changes are refused, and VMs that could "
			 "fail over are frozen. They resume automatically when the quorum returns.",
		.remedy = "start a majority of the voters and check the network between them; if they are lost "
			  "permanently, run `kedge recover`",
	},
	[ALERT_NODE_REJECTED] = {
		.code = "node-rejected", .legacy_key = "out", .severity = ALERT_CRITICAL,
		.cause = "The other nodes reject this node: it was removed, needs an upgrade, or is a restored or "
			 "copied node. The alert text gives the reason and the commands. To reuse a removed node, "
			 "reset it and join it again.",
		.remedy = "see `journalctl -u kedged` on NAME for details",
	},
	[ALERT_NODE_DOWN] = {
		.code = "node-down", .legacy_key = "down", .severity = ALERT_WARNING,
		.cause = "The node is unreachable. The text includes the result of the last connection attempt; a "
			 "timeout often indicates a firewall. TCP port 7443 must be open in at least one direction "
			 "between each pair of nodes, and from each node to a witness.",
		.remedy = "power it on, or check the network and firewalls between the nodes; if it is lost "
			  "permanently, run `kedge node remove NAME`",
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
			 "[Raft log is damaged](../guides/recovery.md#damaged-raft-log). The node is readmitted "
			 "automatically while the others have a quorum; after a copy, all nodes may have to be up. "
			 "If the text names `kedge node fence-ack`, first make sure that the original machine is "
			 "off. See [membership](../MEMBERS.md).",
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
		.remedy = "finish with `kedge node remove NAME`, or add `--cancel` to keep the node",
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
	[ALERT_NODE_NAME_MISMATCH] = {
		.code = "node-name-mismatch", .legacy_key = "name", .severity = ALERT_WARNING,
		.cause = "The name in the node's `kedge.conf` differs from the name under which it joined. Nodes "
			 "cannot be renamed.",
		.remedy = "set `name = NAME` in its kedge.conf, or remove the node and join it again",
	},
	[ALERT_STATE_DIVERGED] = {
		.code = "state-diverged", .legacy_key = "state", .severity = ALERT_CRITICAL,
		.cause = "Two nodes have different cluster state at the same log index. This indicates a bug in "
			 "Kedge.",
		.remedy = "save /var/lib/kedge/state.db from NAME and from the leader, and report the bug",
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
		.cause = "The node's VMs and QEMU's overhead exceed its [memory budget](../guides/vms.md#placement), "
			 "for example after a failover. The kernel may kill a guest.",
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
			 "[networks](../NETWORKS.md).",
		.remedy = "check the interface that has the IP address of NAME",
	},
	[ALERT_NETWORK_UNAVAILABLE] = {
		.code = "network-unavailable", .legacy_key = "network", .severity = ALERT_WARNING,
		.cause = "The network is unusable on some nodes, so VMs with a NIC in it cannot run there. The "
			 "text gives the reason for the first such node.",
		.remedy = "see `kedge network ls` for the affected nodes",
	},
	[ALERT_NETWORK_UNENCRYPTED] = {
		.code = "network-unencrypted", .legacy_key = "cipher", .severity = ALERT_WARNING,
		.cause = "VXLAN traffic of a managed network crosses the LAN unencrypted.",
		.remedy = "make sure that every node has wireguard-tools and a kernel with WireGuard, then apply "
			  "the network with `encrypt: true`",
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
	},
	[ALERT_VM_RESTARTING] = {
		.code = "vm-restarting", .severity = ALERT_WARNING,
		.cause = "The VM crashed, exited or failed its health check at least three times in a row. The alert "
			 "clears once the VM has run for 10 minutes.",
		.remedy = "read its output with `kedge vm logs NAME`, and verify its ha.check",
	},
	[ALERT_VM_NO_FAILOVER] = {
		.code = "vm-no-failover", .legacy_key = "apart", .severity = ALERT_WARNING,
		.cause = "No other node has both in-sync replicas of all the VM's disks and enough free memory.",
		.remedy = "wait for its volumes to resync, add memory, or stop another VM",
	},
	[ALERT_PLACEMENT_VIOLATED] = {
		.code = "placement-violated", .severity = ALERT_WARNING,
		.cause = "A VM runs where a hard [placement rule](../guides/placement.md) excludes it, usually because "
			 "the rule or the node's profile was changed later.",
		.remedy = "run `kedge vm move NAME`; if the rule allows no node, correct it",
	},
	[ALERT_FAILOVER_CAPACITY_LOW] = {
		.code = "failover-capacity-low", .severity = ALERT_WARNING,
		.cause = "The other nodes lack the [capacity](../guides/placement.md#admission) for this node's VMs. "
			 "Raised only with a placement rule or policy, and while no node is down or drained.",
		.remedy = "see `kedge simulate fail NAME`; stop or shrink a VM, make one preemptible, or add a node",
	},
	[ALERT_NODE_FLAPPING] = {
		.code = "node-flapping", .severity = ALERT_WARNING,
		.cause = "The node has reached the placement policy's [`flap-limit`](../guides/placement.md#flapping-nodes).",
		.remedy = "check the power supply and the network of NAME",
	},
	[ALERT_NODE_OVERHEATING] = {
		.code = "node-overheating", .severity = ALERT_WARNING,
		.cause = "The node's CPU has reached the placement policy's [`max-temperature`](../guides/balancing.md#overheating-nodes).",
		.remedy = "check the fans and the ventilation of NAME; `kedge balance` shows which VMs to move",
	},
	[ALERT_BUDGET_WARNING] = {
		.code = "budget-warning", .severity = ALERT_WARNING,
		.cause = "This month's cost has reached the [budget's](../guides/planning.md#budgets) `warn-at`, or there is no price list.",
		.remedy = "see `kedge usage` and `kedge advise`",
	},
	[ALERT_BUDGET_EXCEEDED] = {
		.code = "budget-exceeded", .severity = ALERT_WARNING,
		.cause = "This month's cost is above the budget's amount. Nothing is stopped.",
		.remedy = "see `kedge usage`, or raise the amount with `kedge edit budget NAME`",
	},
	[ALERT_POLICY_VIOLATED] = {
		.code = "policy-violated", .severity = ALERT_WARNING,
		.cause = "An object without an exemption does not meet the [policy](../guides/policies.md).",
		.remedy = "see `kedge compliance report`",
	},
	[ALERT_QOS_NOT_APPLIED] = {
		.code = "qos-not-applied", .severity = ALERT_WARNING,
		.cause = "The VM runs without one of its [limits or its new size](../guides/sizing.md). Its node keeps trying.",
		.remedy = "change the field with `kedge edit vm NAME`, or move the VM to a suitable node",
	},
	[ALERT_VM_ADDRESS_MISMATCH] = {
		.code = "vm-address-mismatch", .legacy_key = "address", .severity = ALERT_WARNING,
		.cause = "The guest uses an IP address other than the `address` of its NIC, so the anti-spoofing "
			 "filter drops its traffic.",
		.remedy = "configure the allowed address in the guest or on the DHCP server, or remove `address` "
			  "from the NIC",
	},
	[ALERT_DISK_NOT_RELEASED] = {
		.code = "disk-not-released", .severity = ALERT_WARNING,
		.cause = "A disk was [removed from the running VM](../guides/devices.md#disk-hot-plug), but the guest "
			 "has not released it. Until then the volume stays attached, and the VM cannot migrate.",
		.remedy = "stop using the disk in the guest, add it to the VM again, or run `kedge vm restart NAME`",
		.resolved = "has no removed disks any more",
	},
	[ALERT_DEVICE_UNAVAILABLE] = {
		.code = "device-unavailable", .severity = ALERT_WARNING,
		.cause = "A VM's [passthrough device](../guides/devices.md#passthrough) is missing or unusable on a "
			 "node that it is mapped on, so the VM cannot start there. Critical if the VM is on that node.",
		.remedy = "plug it in, or correct its mapping; `kedge device show NAME` lists all nodes",
		.resolved = "is available again",
	},
	[ALERT_DISK_SPACE_LOW] = {
		.code = "disk-space-low", .legacy_key = "room", .severity = ALERT_WARNING,
		.cause = "The data directory has less than 256 MiB free (critical below 80 MiB), or volumes are "
			 "overprovisioned and less than 10% of their space is free. Replicas on a full disk fall "
			 "out of sync.",
		.remedy = "free up space on NAME or enlarge its file system",
	},
	[ALERT_DISK_SLOW] = {
		.code = "disk-slow", .severity = ALERT_WARNING,
		.cause = "For 15 s, syncs in the data directory have taken more than 100 ms, or 1 s with the profile "
			 "`wan`. If the leader fails, [the election](../LEASES.md#slow-disks) can outlast the leases: "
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
		.code = "volume-degraded", .legacy_key = "volume", .severity = ALERT_WARNING,
		.cause = "The volume has fewer in-sync replicas than configured, or a replica reports an error. "
			 "Replicas resync automatically when their nodes are up. If the only remaining replica is "
			 "a copy that may be stale, and you know that it is the newest, stop the VM or export and "
			 "run `kedge volume force NAME --node NODE --accept-data-loss`.",
		.remedy = "check its replicas with `kedge volume show NAME`",
		.resolved = "is in sync again",
	},
	[ALERT_REPLICA_KEPT] = {
		.code = "replica-kept", .severity = ALERT_WARNING,
		.cause = "The volume continued without a replica that may hold newer writes: after `kedge volume "
			 "force`, or because its node returned late from a power loss of all replicas. That replica is "
			 "neither used nor overwritten until you [choose](../guides/recovery.md#kept-replicas).",
		.remedy = "choose the data to continue with: `kedge volume force NAME --node NODE --accept-data-loss`",
		.resolved = "no longer has a kept replica",
	},
	[ALERT_REPLICAS_DIFFER] = {
		.code = "replicas-differ", .severity = ALERT_CRITICAL,
		.cause = "A scrub found blocks that differ between the replicas, and no majority identifies the "
			 "correct copy. The guest may read corrupt data. No replica is removed until you "
			 "[decide](../guides/volumes.md#damaged-blocks).",
		.remedy = "check the data in the guest; to keep it, run `kedge volume verify NAME --primary-wins`",
	},
	[ALERT_VOLUME_UNREADABLE] = {
		.code = "volume-unreadable", .severity = ALERT_CRITICAL,
		.cause = "Blocks are unreadable on every in-sync replica, or stay unreadable on one replica after "
			 "they were rewritten. See [damaged blocks](../guides/volumes.md#damaged-blocks). The "
			 "alert ends when a complete scrub can read all blocks.",
		.remedy = "start any offline replica or restore a backup, then run `kedge volume verify NAME`; "
			  "with --accept-data-loss, it overwrites lost sectors with zeroes",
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
	[ALERT_METRICS_PUSH_FAILING] = {
		.code = "metrics-push-failing", .severity = ALERT_WARNING,
		.cause = "Three pushes in a row to a metrics target have failed. The text gives the last error. The "
			 "target does not receive the missed samples later.",
		.remedy = "check that the leader can reach the URL, and the credentials: `kedge metrics-target show NAME`",
	},
	[ALERT_NOTIFICATION_FAILING] = {
		.code = "notification-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed twice in a row to deliver a message or a heartbeat. It keeps trying, at "
			 "least every five minutes.",
		.remedy = "see the error in `kedge notification show NAME`, and check the remedy with `kedge notify test`",
	},
	[ALERT_VM_SET_REFUSED] = {
		.code = "vm-set-refused", .severity = ALERT_WARNING,
		.cause = "A VM set cannot create or remove a member, for example because of a quota. It keeps trying.",
		.remedy = "see the error in `kedge vm-set show NAME`",
	},
	[ALERT_VM_SET_HALTED] = {
		.code = "vm-set-halted", .severity = ALERT_WARNING,
		.cause = "A member with the new template failed. The others keep running, but the set creates no more.",
		.remedy = "correct the template, or retry by deleting the failed member in `kedge vm-set show NAME`",
	},
	[ALERT_VM_SET_DEGRADED] = {
		.code = "vm-set-degraded", .severity = ALERT_WARNING,
		.cause = "Members of a VM set are stopped, failing over or unhealthy.",
		.remedy = "see the members in `kedge vm-set show NAME`",
	},
	[ALERT_BALANCER_DOWN] = {
		.code = "load-balancer-down", .severity = ALERT_CRITICAL,
		.cause = "No node can hold the address of a load balancer, or all of its backends fail their checks.",
		.remedy = "see `kedge load-balancer show NAME`",
	},
	[ALERT_BALANCER_DEGRADED] = {
		.code = "load-balancer-degraded", .severity = ALERT_WARNING,
		.cause = "Some backends of a load balancer fail their checks, or it selects no VM or too many.",
		.remedy = "see `kedge load-balancer show NAME`",
	},
	[ALERT_VPN_DOWN] = {
		.code = "vpn-down", .severity = ALERT_WARNING,
		.cause = "No node can run a VPN, or a peer has completed no handshake for three minutes.",
		.remedy = "see `kedge vpn show NAME`; without a handshake, check the peer's endpoint and keys",
	},
	[ALERT_SECRET_FETCH_FAILING] = {
		.code = "secret-fetch-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed three times in a row to read a secret from Vault. The secret keeps its "
			 "last value. At most eight such alerts are shown.",
		.remedy = "see the error in `kedge secret show NAME`, and check the remedy with `kedge key-provider test`",
	},
	[ALERT_SOURCE_FAILING] = {
		.code = "source-failing", .severity = ALERT_WARNING,
		.cause = "The repository of a source is unreachable, or its newest commit is unsigned, rewrites the "
			 "branch, is invalid or was refused. The last good commit stays in effect.",
		.remedy = "see the error in `kedge source show NAME`, and check the remedy with `kedge source sync`",
	},
	[ALERT_SOURCE_DRIFT] = {
		.code = "source-drift", .severity = ALERT_WARNING,
		.cause = "Objects of a source were changed or deleted outside its repository, or await pruning.",
		.remedy = "see `kedge source show NAME`; commit the change, or undo it with `kedge source sync --force`",
	},
	[ALERT_FLEET_ROLLOUT_STOPPED] = {
		.code = "fleet-rollout-stopped", .severity = ALERT_WARNING,
		.cause = "A site has refused a [rollout](../guides/fleet.md#rollouts), or has a new alert.",
		.remedy = "correct the documents, or repair the site and raise `attempt`: `kedge edit fleet-rollout NAME`",
	},
	[ALERT_FLEET_SITES_OFFLINE] = {
		.code = "fleet-sites-offline", .severity = ALERT_WARNING,
		.cause = "An enrolled site has not been connected to this hub for two minutes.",
		.remedy = "check the power, quorum and uplink of the sites in `kedge fleet status`",
	},
	[ALERT_FLEET_SITES_CRITICAL] = {
		.code = "fleet-sites-critical", .severity = ALERT_WARNING,
		.cause = "A site of this hub reports a critical alert.",
		.remedy = "find the sites with `kedge fleet status`",
	},
	[ALERT_FLEET_HUB_UNREACHABLE] = {
		.code = "fleet-hub-unreachable", .severity = ALERT_WARNING,
		.cause = "This site has not been connected to its hub for five minutes. VMs are unaffected.",
		.remedy = "check the uplink, and that the hub still lists this site; see `kedge fleet-link show hub`",
	},
	[ALERT_LOGIN_FAILURES] = {
		.code = "login-failures", .severity = ALERT_WARNING,
		.cause = "At least 10 logins or bearer tokens were refused within 10 minutes, on all nodes together. A "
			 "client may be guessing passwords, or still using an expired token.",
		.remedy = "find the client with `kedge audit ls --outcome denied`, and correct or block it",
	},
	[ALERT_IDENTITY_PROVIDER_FAILING] = {
		.code = "identity-provider-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed twice in a row to fetch the configuration or the signing keys of an OpenID "
			 "Connect provider, or to reach any domain controller of a directory. New logins with it may fail. "
			 "Sessions, certificates and local users still work.",
		.remedy = "see the error in `kedge identity-provider show NAME`",
	},
	[ALERT_AUDIT_WRITE_FAILING] = {
		.code = "audit-write-failing", .severity = ALERT_WARNING,
		.cause = "The node's disk is full, failing or unresponsive. Requests are still served. Entries of the "
			 "[audit trail](../guides/audit.md#failures) wait in memory, and are dropped when that is full.",
		.remedy = "free space in the data directory of NAME, or repair its disk",
		.resolved = "writes its audit trail again",
	},
	[ALERT_AUDIT_FORWARD_FAILING] = {
		.code = "audit-forward-failing", .severity = ALERT_WARNING,
		.cause = "Three deliveries in a row to an audit target have failed. The node sends the entries later.",
		.remedy = "check that NAME can reach the syslog server, and `kedge audit-target ls`",
		.resolved = "forwards its audit trail again",
	},
	[ALERT_JOB_FAILED] = {
		.code = "job-failed", .severity = ALERT_WARNING,
		.cause = "A background job failed and will not be retried. The text gives its last error.",
		.remedy = "correct the cause and repeat the command, or dismiss it with `kedge job cancel NAME`",
	},
	[ALERT_SNAPSHOTS_DEGRADED] = {
		.code = "snapshots-degraded", .severity = ALERT_WARNING,
		.cause = "Fewer than two nodes with a copy of the VM's [snapshots](../guides/snapshots.md) are up; critical "
			 "if none is. Another node gets a copy after `replace-after`, or when the node is removed.",
		.remedy = "start or remove the node that is down, or free space (kedge snapshot ls NAME)",
		.resolved = "has all copies of its snapshots again",
	},
	[ALERT_SNAPSHOTS_ORPHANED] = {
		.code = "snapshots-orphaned", .severity = ALERT_WARNING,
		.cause = "The VM was deleted. Its snapshots stay in the cluster until they are deleted too.",
		.remedy = "restore the VM, or run `kedge backup rm NAME --target builtin`",
		.resolved = "no longer has snapshots without a VM",
	},
	[ALERT_BACKUP_OVERDUE] = {
		.code = "backup-overdue", .severity = ALERT_WARNING,
		.cause = "The VM's newest point is older than the `max-age` of its backup policy. The text gives the "
			 "last error, if a backup has failed. Backups are retried at least every five minutes.",
		.remedy = "correct the cause, then check with `kedge backup run NAME`",
		.resolved = "has a current backup again",
	},
	[ALERT_BACKUP_DAMAGED] = {
		.code = "backup-damaged", .severity = ALERT_WARNING,
		.cause = "Data is missing or corrupt in the VM's repository, so some points cannot be restored. The "
			 "alert clears when a verification succeeds; see [damaged backups](../guides/backups.md#damaged-backups).",
		.remedy = "run `kedge backup run NAME` to send the data again, then `kedge backup verify`",
	},
	[ALERT_BACKUP_PRUNE_FAILING] = {
		.code = "backup-prune-failing", .severity = ALERT_WARNING,
		.cause = "The retention could not be applied three times in a row, so the VM's repository keeps growing. "
			 "A restore or export that delays it counts only after a day.",
		.remedy = "correct the cause, then check with `kedge backup prune NAME`",
		.resolved = "has its backups pruned again",
	},
	[ALERT_BACKUP_THAW_FAILING] = {
		.code = "backup-thaw-failing", .severity = ALERT_CRITICAL,
		.cause = "A backup froze the guest's file systems, and its agent has not confirmed the thaw. The guest may "
			 "be unable to write, and does not migrate. The thaw is repeated at least every 15 s.",
		.remedy = "check qemu-guest-agent in the guest, or run `kedge vm kill NAME` and start it again",
		.resolved = "no longer has frozen file systems",
	},
	[ALERT_SITE_CONFLICT] = {
		.code = "site-conflict", .severity = ALERT_CRITICAL,
		.cause = "The other site of a recovery plan has taken the VM over without a handover, so both may be "
			 "running it. See [failback](../guides/second-site.md#failback).",
		.remedy = "choose a version with `kedge site failback PLAN` or `kedge site failover PLAN --keep-local`",
		.resolved = "is no longer in conflict with the other site",
	},
	[ALERT_SITE_NOT_READY] = {
		.code = "site-not-ready", .severity = ALERT_WARNING,
		.cause = "A standby is missing or older than the `max-age` of its recovery plan, or an active VM is not "
			 "backed up to the plan's target. The text gives the reason.",
		.remedy = "correct the cause, then check with `kedge site sync PLAN`",
		.resolved = "is ready for a failover between sites again",
	},
	[ALERT_BACKUP_KEY_NOT_EXPORTED] = {
		.code = "backup-key-not-exported", .severity = ALERT_WARNING,
		.cause = "The target's key exists only in this cluster. If the cluster is lost, its backups cannot be read.",
		.remedy = "store the output of `kedge backup key export NAME` outside the cluster",
		.resolved = "no longer has an unexported key",
	},
	[ALERT_WEB_CERTIFICATE_EXPIRES] = {
		.code = "web-certificate-expires", .severity = ALERT_WARNING,
		.cause = "Your own certificate for the web server expires within 14 days, or has expired.",
		.remedy = "set a new one with `kedge ui --certificate FILE --key FILE --node NAME`",
	},
	[ALERT_ACME_FAILING] = {
		.code = "acme-failing", .severity = ALERT_WARNING,
		.cause = "The last [ACME order](../guides/certificates.md#acme) failed. The previous certificate stays in "
			 "use, and the order is repeated at least every 6 hours.",
		.remedy = "correct the cause; a change to the web-server or its secret repeats the order immediately",
		.resolved = "no longer has a failing ACME order",
	},
	[ALERT_CERTIFICATE_EXPIRES] = {
		.code = "certificate-expires", .severity = ALERT_WARNING,
		.cause = "A [certificate](../guides/certificates.md#lifetimes) of a member or the local administrator was not "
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
	[ALERT_ENCRYPTION_PENDING] = {
		.code = "encryption-pending", .severity = ALERT_WARNING,
		.cause = "A node has not applied the [encryption policy](../guides/encryption.md): its files are not "
			 "encrypted yet, or it keeps its previous key slots because the new ones do not work.",
		.remedy = "start the node or repair its key providers; see `kedge encryption status`",
	},
	[ALERT_KEY_PROVIDER_FAILING] = {
		.code = "key-provider-failing", .severity = ALERT_WARNING,
		.cause = "A node cannot use one of the policy's key providers, but could still unlock after a reboot.",
		.remedy = "repair the provider; after a rejected credential, also run `kedge encryption rewrap`",
	},
	[ALERT_UNLOCK_FAILING] = {
		.code = "unlock-failing", .severity = ALERT_CRITICAL,
		.cause = "No provider of a required group works for a node. It keeps running, but would stay "
			 "[locked](../guides/encryption.md#locked-nodes) after a reboot.",
		.remedy = "do not reboot NAME without the recovery key; see `kedge encryption status`",
	},
};
/* clang-format on */

static const char *key_prefix(enum alert_code code)
{
	return alert_types[code].legacy_key ? alert_types[code].legacy_key : alert_types[code].code;
}

void alert_key(enum alert_code code, const char *instance, char ret[ALERT_KEY_BYTES_MAX])
{
	(void)snprintf(ret, ALERT_KEY_BYTES_MAX, "%s:%s", key_prefix(code), instance);
}

enum alert_code alert_code_of_key(const char *key)
{
	for (enum alert_code code = 0; code < ALERT_CODES; code++) {
		size_t length = strlen(key_prefix(code));

		if (strncmp(key, key_prefix(code), length) == 0 && key[length] == ':')
			return code;
	}
	return ALERT_CODES;
}

void alert_remedy(enum alert_code code, const char *object, char ret[ALERT_REMEDY_BYTES_MAX])
{
	const char *remedy = alert_types[code].remedy, *at = strstr(remedy, PLACEHOLDER);

	if (at)
		(void)snprintf(ret, ALERT_REMEDY_BYTES_MAX, "%.*s%s%s", (int)(at - remedy), remedy, object,
			       at + strlen(PLACEHOLDER));
	else
		(void)snprintf(ret, ALERT_REMEDY_BYTES_MAX, "%s", remedy);
}
