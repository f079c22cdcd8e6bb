/* SPDX-License-Identifier: Apache-2.0
 * Which release this program is of, at one place in the file, so that the version can be told from what runs. */
#ifndef KEDGE_BASE_VERSION_H
#define KEDGE_BASE_VERSION_H

/* The newest cluster level that this release knows: which entries of the log, which rules and which tables
 * (docs/internals/wire.md, "Levels"). */
#define CLUSTER_LEVEL 23

/* The previous release and its level. No older program works beside this one, and older state is raised to that level
 * before kedged serves. */
#define CLUSTER_LEVEL_LOWEST 22
#define RELEASE_LOWEST       "0.12"

/* [any] "0.1.0". */
const char *version_own(void);

#endif
