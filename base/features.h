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
#define FEATURE_VERIFIED_COPIES 23 /* a copy of snapshots that a node has kept counts only after it was read */
#define FEATURE_SAFE_DEFAULTS   23 /* settings whose default has become the safe choice can be turned off */
#define FEATURE_CURRENT_ALERTS  23 /* a recorded alert follows its condition, and names its cause */
#define FEATURE_NAMED_SITES     23 /* the options of what leaves a site */
#define FEATURE_SERVER_JOBS     23 /* the leader finishes what has several steps */

#endif
