/* SPDX-License-Identifier: Apache-2.0
 * The features that require a cluster feature level above CLUSTER_LEVEL_LOWEST, as FEATURE_NAME with that level.
 * Nothing of such a feature is written to the log before the cluster has reached it. The next release deletes these
 * gates (docs/internals/wire.md, "Levels"). */
#ifndef KEDGE_BASE_FEATURES_H
#define KEDGE_BASE_FEATURES_H

#endif
