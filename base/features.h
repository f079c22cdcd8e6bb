/* SPDX-License-Identifier: Apache-2.0
 * The features that require a cluster feature level above CLUSTER_LEVEL_LOWEST, as FEATURE_NAME with that level.
 * Nothing of such a feature is written to the log before the cluster has reached it. The next release deletes these
 * gates (docs/internals/wire.md, "Levels"). */
#ifndef KEDGE_BASE_FEATURES_H
#define KEDGE_BASE_FEATURES_H

#define FEATURE_BACKUP_COVERAGE 23 /* data can be declared disposable, and a policy covers what its VMs need */
#define FEATURE_DEFAULT_FREEZE  23 /* a point freezes a guest unless its request says otherwise */
#define FEATURE_POINT_RETENTION 23 /* a point keeps the retention under which it was taken */
#define FEATURE_NEWEST_POINTS   23 /* the configuration names the newest point of each volume, and its target */
#define FEATURE_CURRENT_ALERTS  23 /* the severity of a recorded alert can fall */
#define FEATURE_NAMED_SITES     23 /* an audit target can end each message with a newline */
#define FEATURE_SERVER_RULES    23 /* the server refuses what only clients did */
#define FEATURE_PROCEDURE_JOBS  23 /* an operation with several steps is a job */
#define FEATURE_STACK_JOBS      23 /* the cluster updates, starts, stops, rolls back and removes a stack */
#define FEATURE_ENCRYPTED_FILES 23 /* images and the audit trail of an encrypted site are encrypted */
#define FEATURE_GUEST_FILTER    23 /* a managed network does not reach what trusts its nodes */
#define FEATURE_CONSOLE_ROLE    23 /* a grant can be for one VM, for console and power, and can expire */
#define FEATURE_ENDED_LOGINS    23 /* credentials end with their project, and with a disabled user */
#define FEATURE_FLEET_RUNS      23 /* rings hold for each run of a rollout, and a revert is bound to its documents */
#define FEATURE_LIVING_VOTES    23 /* the votes of absent members pass to a node, and old replicas expire */
#define FEATURE_CLIENT_TRIALS   23 /* a trial of a network uses TCP, UDP and full-size frames */
#define FEATURE_GUEST_CLOCKS    23 /* guests get the cluster's time and one time zone */
#define FEATURE_MANY_POINTS     23 /* a repository's state does not grow with its points */
#define FEATURE_TARGET_CHANGES  23 /* a target is reset, copied or rotated, and reports its bucket's rules */
#define FEATURE_DISK_RESTORE    23 /* one disk is restored alone, and backups can be paused */
#define FEATURE_EXPIRED_TOKENS  23 /* expired tokens are deleted */
#define FEATURE_SAME_MACHINE    23 /* a VM has serial numbers, DMI data, a CPU model and a boot for once */
#define FEATURE_SITE_ROUTINE    23 /* a site changes its subnet */

#endif
