/* SPDX-License-Identifier: Apache-2.0
 * The git commands of kedge-git. */
#ifndef KEDGE_GITOPS_GIT_H
#define KEDGE_GITOPS_GIT_H

#include "features/gitops/gitops.h"

#define GIT_PACK_BYTES_MAX (32u << 20)

extern _Atomic bool git_cancel;

/* Serve @r in the current directory, which must be empty and private. @ca: PEM certificates, or empty. */
enum gitops_state git_examine(const struct gitops_request *r, const struct buf *ca, struct gitops_response *ret);

#endif
