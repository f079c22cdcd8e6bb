/* SPDX-License-Identifier: Apache-2.0
 * The git commands of kedge-git. */
#ifndef KEDGE_GITOPS_GIT_H
#define KEDGE_GITOPS_GIT_H

#include "features/gitops/gitops.h"

#define GIT_PACK_BYTES_MAX (32u << 20)

extern _Atomic bool git_cancel;

/* Serve @r in the current directory, which must be empty and private. @ca: PEM certificates, or empty. */
enum gitops_state git_examine(const struct gitops_request *r, const struct buf *ca, struct gitops_response *ret);

#define COMMAND_TIME              (30 * USEC_PER_SEC)
#define GIT(timeout, ret, e, ...) git_run((const char *const[]){"git", __VA_ARGS__, NULL}, timeout, ret, e)

/* Returns the exit status, or a negative code. @ret may be NULL; it gets a zero beyond its length. */
int git_run(const char *const *argv, usec_t timeout, struct buf *ret, struct err *e);

/* git_tree.c: gitops_bundle() for a fetched commit. */
int git_bundle(const char *commit, const char *directory, struct buf *ret, struct err *e);

#endif
