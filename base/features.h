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

#endif
