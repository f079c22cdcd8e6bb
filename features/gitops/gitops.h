/* SPDX-License-Identifier: Apache-2.0
 * Resource files from git: fetching and verifying a commit, reading its documents, and the stored status of a source.
 * features/gitops/api/sources.c decides when to fetch and what to apply. */
#ifndef KEDGE_GITOPS_GITOPS_H
#define KEDGE_GITOPS_GITOPS_H

#include "proto/resource/resource.h"
#include "features/gitops/kinds/source.h"

#define GITOPS_DOCUMENTS_MAX     APPLY_DOCUMENTS_MAX
#define GITOPS_MISSED_MAX        16 /* commits before a refused head that are tried */
#define GITOPS_BUNDLE_BYTES_MAX  RESOURCE_LARGE_KIND_BYTES_MAX
#define GITOPS_TOKEN_BYTES_MAX   8192
#define GITOPS_MOUNTED_BYTES_MAX (768u << 10) /* the mounted files of one container */

struct store;

enum gitops_state {
	GITOPS_PENDING,
	GITOPS_SYNCED,
	GITOPS_DRIFTED,
	GITOPS_PAUSED,
	GITOPS_UNREACHABLE, /* this state and the following ones are failures */
	GITOPS_UNSIGNED,
	GITOPS_REWRITTEN,
	GITOPS_INVALID,
	GITOPS_REFUSED,
	GITOPS_STATES,
};

/* ---- bundle.c ---- */

/* @mode is as in struct stat. The content of a symbolic link is its target. */
typedef int (*gitops_visit)(void *arg, const char *path, unsigned mode, const struct buf *content, struct err *e);

/* A commit or a working copy. Paths are normalized and relative to its root. */
struct gitops_tree {
	const void *ctx;
	/* Append the path of every file below @directory, each with its terminating zero. */
	int (*list)(const void *ctx, const char *directory, struct buf *ret, struct err *e);
	/* Read a regular file of at most YAML_BYTES_MAX, without following symbolic links. */
	int (*read)(const void *ctx, const char *path, struct buf *ret, struct err *e);
	/* Visit the files and symbolic links at @path and below it, also hidden ones, until one fails. */
	int (*walk)(const void *ctx, const char *path, gitops_visit visit, void *arg, struct err *e);
};

/* [worker] Pack the documents in @directory as one array for the method apply. Returns their number, or -EINVAL. */
[[nodiscard]] int gitops_bundle(const struct gitops_tree *tree, const char *directory, struct buf *ret, struct err *e);

/* [worker] working_copy.c: the same for a local directory, whose tree starts at the nearest ancestor with .git.
 * @ret_below: its path in that tree; empty if there is no such ancestor. */
[[nodiscard]] int gitops_bundle_directory(const char *path, struct buf *ret, char ret_below[PATH_BYTES_MAX],
					  struct err *e);

/* [worker] The name of the repository from which the checkout around @path was cloned, or empty. */
void gitops_checkout_name(const char *path, char ret[PATH_BYTES_MAX]);

/* ---- rules.c ---- */

/* [any] The last component of a git URL, without ".git". It is the same for every protocol, and for most forks. */
void gitops_repository_name(const char *url, char ret[PATH_BYTES_MAX]);
/* [any] May a source define, or delete, objects of @kind? */
bool gitops_may_define(const char *kind);
bool gitops_may_prune(const char *kind);

/* ---- call.c ---- */

struct gitops_request {
	struct source_spec spec;
	char token[GITOPS_TOKEN_BYTES_MAX];
	char applied[SOURCE_COMMIT_BYTES]; /* the head must descend from it; empty: any */
	char known[SOURCE_COMMIT_BYTES];   /* this head is not downloaded again */
	uint32_t back;                     /* examine the commit that is so many first parents before the head */
	char proxy[PATH_BYTES_MAX], no_proxy[PATH_BYTES_MAX], ca_file[PATH_BYTES_MAX];
};

struct gitops_response {
	uint32_t state; /* GITOPS_SYNCED or a failure */
	char head[SOURCE_COMMIT_BYTES];
	uint32_t missed; /* commits between the applied one and a verified head */
	struct err error;
	struct buf bundle; /* empty after a failure, and for the known head; the caller frees it */
};

/* [worker] Run kedge-git for one request. It has exited when this returns. */
void gitops_fetch(const struct gitops_request *request, const _Atomic bool *cancel, struct gitops_response *ret);

/* ---- status.c ---- */

/* The outcome of the last check. It is logged only when it changes. */
struct gitops_status {
	enum gitops_state state;
	uint64_t drifted; /* objects */
	struct err error;
};

/* [any] */
const char *gitops_state_name(enum gitops_state state);
void gitops_status_pack(const struct gitops_status *status, struct buf *ret);
/* [loop] */
void gitops_status_load(struct store *store, const char *source, struct gitops_status *ret);

#endif
