/* SPDX-License-Identifier: Apache-2.0
 * The cluster feature level that each feature requires. All features of one release share a level, and nothing of a
 * feature is written to the log before the cluster has reached it (docs/internals/wire.md). */
#ifndef KEDGE_BASE_FEATURES_H
#define KEDGE_BASE_FEATURES_H

#define FEATURE_KEPT_REPLICAS   6 /* a replica that a takeover could not consult is kept */
#define FEATURE_NODE_HEALTH     6 /* nodes report a damaged log, a lost uplink and emulation */
#define FEATURE_GUEST_CONFIG    6 /* guest health checks, network-config and the current PCI layout */
#define FEATURE_RESOURCES       6 /* generic resources, principals and jobs */
#define FEATURE_METRICS         6 /* nodes exchange measurements, history and failover timelines */
#define FEATURE_SECOND_UDP_PORT 6 /* encrypted and unencrypted managed networks use different ports */
#define FEATURE_HIGHER_LIMITS   6 /* more networks and events, larger specs and log entries (base/limits.h) */

#define FEATURE_MIGRATION  7 /* live migration and the CPU model of a VM */
#define FEATURE_WITNESS    7 /* witnesses, and timing profiles as cluster state */
#define FEATURE_MEMBERS    7 /* node replacement, reuse of node slots and recovery from a lost majority */
#define FEATURE_POWER      7 /* site shutdown and rolling reboots */
#define FEATURE_BACKUP     7 /* backups, snapshots and restores */
#define FEATURE_PLATFORM   7 /* UEFI, TPM, CD-ROMs and the other hardware options of a VM */
#define FEATURE_CONTAINERS 7 /* VMs with the group `container` */
#define FEATURE_DEVICES    7 /* disk hot-plug, and USB and PCI passthrough */
#define FEATURE_PROJECTS   7 /* projects, quotas and roles per project */
#define FEATURE_PKI        7 /* renewal and revocation of certificates, and CA rotation */
#define FEATURE_AUDIT      7 /* the audit trail */

#define FEATURE_IDENTITY   8 /* identity providers and time-limited role grants */
#define FEATURE_ENCRYPTION 8 /* key providers, encryption at rest and secrets from Vault */
#define FEATURE_GITOPS     8 /* sources: resource files from git */
#define FEATURE_PLACEMENT  8 /* placement rules, node profiles and the placement policy */

#define FEATURE_BALANCING     9 /* balancing in the placement policy */
#define FEATURE_QOS           9 /* CPU, disk and network limits, live resizing and named sizes */
#define FEATURE_PLANNING      9 /* price lists and budgets */
#define FEATURE_VM_SETS       9 /* VM sets */
#define FEATURE_LOAD_BALANCER 9 /* load balancers and WireGuard peers */
#define FEATURE_POLICY        9 /* policies */
#define FEATURE_FLEET         9 /* hubs, sites and rollouts */

#define FEATURE_BOUNDED_STATE 10 /* every table of the cluster state has a limit */
#define FEATURE_DISK_HEALTH   10 /* nodes report damaged blocks and slow disks */
#define FEATURE_CPU_TOPOLOGY  10 /* the hardware version whose vCPUs are cores of one socket */

#define FEATURE_CALENDAR 11 /* schedules and windows with a time zone */
#define FEATURE_SITE_BACKUP \
	11 /* backups of the configuration and of unattached volumes; restores from object versions */
#define FEATURE_PROTECT    11 /* `protect` on VMs and volumes */
#define FEATURE_AUTOMATION 11 /* further fields and higher limits of rollouts, sources, balancers, projects and VMs */
#define FEATURE_SERVICES   11 /* chat formats, XOAUTH2 and further settings of identity providers */
#define FEATURE_APPLIANCES 11 /* CPU topology, BIOS UUID, unplugged NICs, VLAN trunks and serial ports */
#define FEATURE_BUILDS     11 /* imports and container builds on a node */

#define FEATURE_CHECKSUMS     12 /* replicas keep checksums of their blocks */
#define FEATURE_REFLINKS      12 /* snapshots that share blocks with their replicas; scheduled snapshots */
#define FEATURE_DEVICE_HEALTH 12 /* nodes report the health of their storage devices */
#define FEATURE_MANAGEMENT    12 /* the management address, and sessions that every node accepts */
#define FEATURE_REVERTS       12 /* a revert restores the identity of everything that a source pruned */
#define FEATURE_LINKS         12 /* second links between nodes; five voters, spread over zones */
#define FEATURE_QUIET_WITNESS 12 /* a peer expects few keep-alives on the links of a witness */
#define FEATURE_HOST_UPDATES  12 /* nodes report and update their software */

#define FEATURE_SCANS       13 /* scheduled vulnerability scans and their results */
#define FEATURE_REMEDIATION 13 /* policies that fix existing objects, and guest patching */
#define FEATURE_ISOLATION   13 /* isolated VMs */
#define FEATURE_ANOMALIES   13 /* unusual backups hold the earlier points */
#define FEATURE_NODE_SLEEP  13 /* nodes that sleep and wake, and their power draw */

#define FEATURE_LONG_EXPORTS   14 /* exports of volumes with long names, which earlier releases cannot read */
#define FEATURE_LOST_SECTORS   14 /* the snapshot before a rollback may lack lost sectors */
#define FEATURE_WIDTHS         14 /* the store refuses a text that is wider than its column */
#define FEATURE_DOUBTS         14 /* a finding for unverified sectors that replace others (V46) */
#define FEATURE_SHADOW_DIGESTS 14 /* digests of reflink snapshots (B21) */

#define FEATURE_SHUTDOWN_TIMEOUT 15 /* shutdown timeouts, and the record of a forced stop */
#define FEATURE_DOCKER_RULES     15 /* exact arguments of containers, their declared volumes and HEALTHCHECK */
#define FEATURE_PATCH_WINDOWS    15 /* patch runs keep to a window, drain backends and pass over unchanged guests */
#define FEATURE_UNFIXED_FINDINGS 15 /* scans count serious flaws that have no fix */
#define FEATURE_LOCAL_RETENTION  15 /* retention counts days in the schedule's time zone */

#define FEATURE_OWNERS         16 /* alerts, events, locks and generated objects record an ID and a project */
#define FEATURE_CHANGED_FIELDS 16 /* events name the changed fields, and sources record the values that they set */
#define FEATURE_DISK_NAMES     16 /* an attached volume keeps the name of its disk */
#define FEATURE_EVIDENCE       16 /* the disks of an isolated VM are not replaced or erased */
#define FEATURE_ERROR_CODES    16 /* stored reasons and results have codes */

#define FEATURE_EVENT_IDS 17 /* an event records the ID of its object */

#define FEATURE_RENAME        18 /* a stopped VM can be renamed */
#define FEATURE_DISK_IMAGES   18 /* an image can be made from a VM's disk */
#define FEATURE_TOTP          18 /* local users have a second factor, and sessions an idle timeout */
#define FEATURE_POOLS         18 /* a volume names the storage pool of its replicas */
#define FEATURE_SKIPPED_DISKS 18 /* a disk can be left out of backups */

#define FEATURE_OPEN_MOVES 20 /* a migration can have no deadline */
#define FEATURE_TOKEN_USE  20 /* a token has a time of issue, and its use can extend it */
#define FEATURE_HARDWARE_4 20 /* hardware version 4, its generation ID, and the CPU models x86-64-v3 and v4 */
#define FEATURE_FAILURES   20 /* where a VM has failed, and which nodes cannot run VMs (L66 to L68) */

#define FEATURE_HEARTBEATS  20 /* the sites of a recovery plan report to each other (H1 to H4) */
#define FEATURE_DRILL_GOALS 20 /* a drill has a goal for its duration */

#define FEATURE_MAX_PRIORITY 20 /* a project limits the priority of its VMs */

#define FEATURE_DELTAS       19 /* a recovery plan has an RPO, and sends deltas between its points */
#define FEATURE_PLAN_VOLUMES 19 /* a recovery plan has unattached volumes, and earlier points */
#define FEATURE_OWNED_DISKS  19 /* an attached volume has an owner, and is no part of its VM's document */
#define FEATURE_POOL_NOTES   19 /* a note in the data directory commits a move between pools (V56) */
#define FEATURE_POOL_IMPORT  20 /* replicas have labels, and outlive their nodes (V70 to V73) */
#define FEATURE_UPLOADS      18 /* a node converts an uploaded OVA or disk */
#define FEATURE_PREPARED_VMS 18 /* guard slots hold QEMUs that were prepared for a failover (L60) */
#define FEATURE_STACKS       18 /* DNS aliases of NICs, files of containers, and selectors of published ports */

#define FEATURE_UNDELETE       20 /* the definition of a deleted VM is kept while its disks exist */
#define FEATURE_POOL_SNAPSHOTS 20 /* a snapshot leaves out the disks in named pools that backups leave out */
#define FEATURE_SITE_NOTES     20 /* a recovery plan carries objects and names, and a site keeps its own disks */

#define FEATURE_ESCALATION   20 /* a recorded alert can become critical */
#define FEATURE_EVENT_CAUSES 20 /* a long event loses its middle instead of its end */
#define FEATURE_VM_NOTES     20 /* a VM has notes of several lines */

#define FEATURE_PARTIAL_CHECKS  20 /* only some backends of a load balancer need to pass its check */
#define FEATURE_SILENCES        20 /* an alert can be silenced */
#define FEATURE_INTERRUPTIONS   20 /* every interruption of a guest is recorded */
#define FEATURE_CONTAINER_DISKS 20 /* a container's mounts are filled from directories */
#define FEATURE_CONTAINER_LIFE  20 /* containers have restart policies and Compose's checks, and VMs wait for them */

#define FEATURE_FREED_NAMES   21 /* a deleted volume gives up its name before its replicas are erased */
#define FEATURE_ABSENT_COPIES 21 /* replicas and snapshots begin without absent nodes, and keep their old copies */
#define FEATURE_LATE_REPLICAS 21 /* a node that returns late is used again */
#define FEATURE_WITNESS_NAMES 21 /* the address of a witness can be a DNS name */
#define FEATURE_DEPARTURES    21 /* a drained node gives up its vote (M26) */

#define FEATURE_FAILURE_CODES 21 /* a failed start and the end of a job carry a code, which decides */
#define FEATURE_TAKEOVER_WAIT 21 /* the wait before a failover is a setting, and grows after short outages */
#define FEATURE_SICK_PARTS    21 /* nodes report their links and waits, and a replica can be set aside */
#define FEATURE_ALERT_RELAYS  21 /* any node can deliver a notification for the leader */

#define FEATURE_SILENT_GUESTS   21 /* a guest that gave signs of life and stays down is an alert */
#define FEATURE_MAINTENANCE     21 /* maintenance windows, and notes on incidents */
#define FEATURE_MESSAGES        21 /* receivers have a time zone, a link, reminders, a summary and a template */
#define FEATURE_CONVERGENCE     21 /* a site keeps converging to its rollouts, which tolerate failures */
#define FEATURE_IMAGE_SOURCES   21 /* an image is a resource, and a new one replaces a VM's system disk */
#define FEATURE_SITE_SETUP      21 /* the hub keeps the reports, secrets and witnesses of its sites */
#define FEATURE_STACK_RECOVERY  21 /* plans, snapshots and drills select by stack or label */
#define FEATURE_KEPT_HARDWARE   21 /* SCSI, the legacy machine, and what else a moved guest knows of its hardware */
#define FEATURE_STACK_RUNTIME   21 /* services share a VM, their disks grow, and more of Compose takes effect */
#define FEATURE_INSTANT_RESTORE 21 /* a VM runs while it is restored, and restored copies are marked */
#define FEATURE_HOST_SETUP      21 /* a backup target can be an NFS or SMB server */
#define FEATURE_ACTIVE_SIZE     21 /* the active size is a field of a volume, and grows in new volumes */
#define FEATURE_HARDWARE_5      21 /* hardware version 5, with an I/O thread and 4 KiB physical sectors */

#define FEATURE_REHEARSALS    22 /* standbys report their rehearsals, and voters the next hops of their links */
#define FEATURE_NODE_EVIDENCE 22 /* nodes report their clock, their inodes and the memory of other programs */
#define FEATURE_VERIFIED_AGE  22 /* the verification of a backup target records the age of its oldest data */
#define FEATURE_ROUTER_VMS    22 /* NICs may route or use further addresses, and networks go without gateway or DHCP */
#define FEATURE_NETWORK_TESTS 22 /* nodes report the tests of each network, and guests' addresses for each NIC */
#define FEATURE_DENY_RULES    22 /* firewall rules can deny and name a protocol, and nodes diagnose lost traffic */
#define FEATURE_HOLDS         22 /* one actor at a time disturbs a VM, and host updates recur */
#define FEATURE_REBALANCING   22 /* balancing moves replicas, and VMs return after a drain */
#define FEATURE_SET_RESERVE   22 /* VM sets stop growing at the failover reserve */
#define FEATURE_VOLUME_NAMES  22 /* the backups of a volume follow it when it is renamed with its VM */
#define FEATURE_FIRST_STARTS  22 /* a VM whose node failed before its first start is placed again */

#define FEATURE_CLAIMS     22 /* a VM moves without a claim that is unavailable, and a fenced one releases its claims */
#define FEATURE_SET_DRAINS 22 /* a VM set waits until a leaving member is drained */

#define FEATURE_DIRECT_IMPORTS 22 /* a node writes an import straight into volumes */

#define FEATURE_ENCRYPT_NEW    22 /* a site encrypts every new volume, and existing VMs can be encrypted */
#define FEATURE_STABLE_PEOPLE  22 /* logins and sessions carry the provider's ID of the person, and their last use */
#define FEATURE_PASSWORD_RULES 22 /* password rules and lockout, and TOTP for directory users */
#define FEATURE_AUDITORS       22 /* the role auditor, and a required retention of the audit trail */
#define FEATURE_HUB_IDENTITY   22 /* a hub ends logins at its sites, and a site can delegate identity and secrets */
#define FEATURE_INLINE_TEXT    22 /* documents can contain their cloud-init data */

#define FEATURE_LOOKUP_FILES   22 /* backups write lookup files, and an instant restore begins without the index */
#define FEATURE_REPLACED_DISKS 22 /* an instant rollback replaces the disks of a VM */
#define FEATURE_POOL_ERRORS    22 /* a node saves the count of errors of each named pool */
#define FEATURE_COPY_REUSE     22 /* a returning node builds its new copy of the snapshots from its former one */
#define FEATURE_MERGED_STOPS   22 /* a stop takes over the record of a restart whose guest has not ended yet */

#endif
