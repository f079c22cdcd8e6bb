/* SPDX-License-Identifier: Apache-2.0
 * The levels at which the rules of the store changed. An entry is applied by the rules of the level at its index, so an
 * old log gives the same state as under its own release. Other code runs only from CLUSTER_LEVEL_LOWEST on, and must
 * not include this file. */
#ifndef KEDGE_STORE_LEVELS_H
#define KEDGE_STORE_LEVELS_H

#define FEATURE_KEPT_REPLICAS 6 /* a replica that a takeover could not consult is kept */
#define FEATURE_NODE_HEALTH   6 /* nodes report a damaged log, a lost uplink and emulation */
#define FEATURE_RESOURCES     6 /* generic resources, principals and jobs */
#define FEATURE_HIGHER_LIMITS 6 /* more networks and events, larger specs and log entries (base/limits.h) */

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

#define FEATURE_ENCRYPTION 8 /* key providers, encryption at rest and secrets from Vault */

#define FEATURE_VM_SETS 9 /* VM sets */

#define FEATURE_BOUNDED_STATE 10 /* every table of the cluster state has a limit */
#define FEATURE_DISK_HEALTH   10 /* nodes report damaged blocks and slow disks */

#define FEATURE_SITE_BACKUP \
	11 /* backups of the configuration and of unattached volumes; restores from object versions */
#define FEATURE_PROTECT    11 /* `protect` on VMs and volumes */
#define FEATURE_AUTOMATION 11 /* further fields and higher limits of rollouts, sources, balancers, projects and VMs */

#define FEATURE_HOST_UPDATES 12 /* nodes report and update their software */

#define FEATURE_ISOLATION  13 /* isolated VMs */
#define FEATURE_ANOMALIES  13 /* unusual backups hold the earlier points */
#define FEATURE_NODE_SLEEP 13 /* nodes that sleep and wake, and their power draw */

#define FEATURE_WIDTHS 14 /* the store refuses a text that is wider than its column */
#define FEATURE_DOUBTS 14 /* a finding for unverified sectors that replace others (V46) */

#define FEATURE_SHUTDOWN_TIMEOUT 15 /* shutdown timeouts, and the record of a forced stop */
#define FEATURE_DOCKER_RULES     15 /* exact arguments of containers, their declared volumes and HEALTHCHECK */

#define FEATURE_OWNERS      16 /* alerts, events, locks and generated objects record an ID and a project */
#define FEATURE_DISK_NAMES  16 /* an attached volume keeps the name of its disk */
#define FEATURE_EVIDENCE    16 /* the disks of an isolated VM are not replaced or erased */
#define FEATURE_ERROR_CODES 16 /* stored reasons and results have codes */

#define FEATURE_EVENT_IDS 17 /* an event records the ID of its object */

#define FEATURE_RENAME 18 /* a stopped VM can be renamed */
#define FEATURE_POOLS  18 /* a volume names the storage pool of its replicas */

#define FEATURE_DELTAS       19 /* a recovery plan has an RPO, and sends deltas between its points */
#define FEATURE_PLAN_VOLUMES 19 /* a recovery plan has unattached volumes, and earlier points */
#define FEATURE_OWNED_DISKS  19 /* an attached volume has an owner, and is no part of its VM's document */

#define FEATURE_HARDWARE_4      20 /* hardware version 4, its generation ID, and the CPU models x86-64-v3 and v4 */
#define FEATURE_FAILURES        20 /* where a VM has failed, and which nodes cannot run VMs (L66 to L68) */
#define FEATURE_HEARTBEATS      20 /* the sites of a recovery plan report to each other (H1 to H4) */
#define FEATURE_POOL_IMPORT     20 /* replicas have labels, and outlive their nodes (V70 to V73) */
#define FEATURE_UNDELETE        20 /* the definition of a deleted VM is kept while its disks exist */
#define FEATURE_SITE_NOTES      20 /* a recovery plan carries objects and names, and a site keeps its own disks */
#define FEATURE_ESCALATION      20 /* a recorded alert can become critical */
#define FEATURE_EVENT_CAUSES    20 /* a long event loses its middle instead of its end */
#define FEATURE_INTERRUPTIONS   20 /* every interruption of a guest is recorded */
#define FEATURE_CONTAINER_DISKS 20 /* a container's mounts are filled from directories */

#define FEATURE_FREED_NAMES     21 /* a deleted volume gives up its name before its replicas are erased */
#define FEATURE_ABSENT_COPIES   21 /* replicas and snapshots begin without absent nodes, and keep their old copies */
#define FEATURE_FAILURE_CODES   21 /* a failed start and the end of a job carry a code, which decides */
#define FEATURE_TAKEOVER_WAIT   21 /* the wait before a failover is a setting, and grows after short outages */
#define FEATURE_SILENT_GUESTS   21 /* a guest that gave signs of life and stays down is an alert */
#define FEATURE_MAINTENANCE     21 /* maintenance windows, and notes on incidents */
#define FEATURE_STACK_RECOVERY  21 /* plans, snapshots and drills select by stack or label */
#define FEATURE_INSTANT_RESTORE 21 /* a VM runs while it is restored, and restored copies are marked */
#define FEATURE_HOST_SETUP      21 /* a backup target can be an NFS or SMB server */
#define FEATURE_ACTIVE_SIZE     21 /* the active size is a field of a volume, and grows in new volumes */
#define FEATURE_HARDWARE_5      21 /* hardware version 5, with an I/O thread and 4 KiB physical sectors */

#define FEATURE_VERIFIED_AGE 22 /* the verification of a backup target records the age of its oldest data */
#define FEATURE_REBALANCING  22 /* balancing moves replicas, and VMs return after a drain */
#define FEATURE_VOLUME_NAMES 22 /* the backups of a volume follow it when it is renamed with its VM */
#define FEATURE_CLAIMS 22 /* a VM moves without a claim that is unavailable, and a fenced one releases its claims */
#define FEATURE_DIRECT_IMPORTS 22 /* a node writes an import straight into volumes */
#define FEATURE_ENCRYPT_NEW    22 /* a site encrypts every new volume, and existing VMs can be encrypted */
#define FEATURE_REPLACED_DISKS 22 /* an instant rollback replaces the disks of a VM */
#define FEATURE_MERGED_STOPS   22 /* a stop takes over the record of a restart whose guest has not ended yet */

#endif
