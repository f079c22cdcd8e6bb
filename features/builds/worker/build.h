/* SPDX-License-Identifier: Apache-2.0
 * What the tasks of builds share. They run in the job's directory. Errors are as in agent/worker/task.h. */
#ifndef KEDGE_FEATURES_BUILDS_WORKER_BUILD_H
#define KEDGE_FEATURES_BUILDS_WORKER_BUILD_H

#include "agent/worker/task.h"
#include "base/crypto.h"
#include "features/builds/builds.h"

#include <stdio.h>

/* ---- output.c ---- */

/* A file that is hashed while it is written. */
struct output {
	int fd; /* a data file */
	struct crypto_hash hash;
	uint64_t bytes, bytes_max;                /* 0: no limit */
	char digest[2 * CRYPTO_SHA512_BYTES + 1]; /* after output_close() */
};

/* Call output_close() in any case. */
[[nodiscard]] int output_open(const char *path, enum crypto_algorithm hash, uint64_t bytes_max, struct output *ret,
			      struct err *e);
/* An http_sink. */
int output_write(void *output, const void *p, size_t n, struct err *e);
/* Returns @rc, unless that is 0 and the file is incomplete, or its digest is not @expected, which may be NULL. */
[[nodiscard]] int output_close(struct output *o, int rc, const char *expected, struct err *e);
/* -ENOSPC before the node's own data would lack space. */
[[nodiscard]] int output_check_space(struct err *e);

/* ---- tool.c ---- */

/* Run the helper @argv[0]. With @is_confined, it has no network, and no files but the directory and the system's
 * programs. @ret_line gets the first line of its output. Its standard input is WORKER_CHANNEL_FD during the step
 * NODE_IMPORT_WRITE. */
[[nodiscard]] int tool_start(const char **argv, bool is_confined, char ret_line[PATH_BYTES_MAX], struct err *e);

/* ---- fetch.c ---- */

struct fetch {
	const struct worker *worker;
	const struct build_spec *spec;
	char origin[300];                     /* the registry's URL */
	char challenge[2048];                 /* of a response with the status 401 */
	char challenger[BUILD_URL_BYTES_MAX]; /* its URL, if that is not on the origin */
};

/* GET @url, following redirects, but only to addresses that the job's author may reach. @authorization is a header's
 * value or NULL, and is not sent to other servers. -EACCES: the server wants credentials. */
[[nodiscard]] int fetch_get(struct fetch *f, const char *url, const char *authorization, struct output *to,
			    struct err *e);

/* ---- layers.c: @digest is in hexadecimal ---- */

/* Copy the layer from the node's cache to @path. False: it has to be downloaded. */
bool layers_take(const struct fetch *f, const char *digest, const char *path);
void layers_keep(const struct fetch *f, const char *digest, const char *path);
/* With @sets_aside, the evicted layers move to the job's directory. */
void layers_trim(bool sets_aside);

/* ---- the tasks ---- */

/* Its files are plain. With @is_encrypted_node, it leaves them in its directory, for kedged to overwrite. */
int pull_run(const struct worker *w, const struct build_spec *spec, bool is_encrypted_node, struct err *e);
int import_run(const struct worker *w, const struct build_spec *spec, struct err *e);
int convert_run(struct err *e);

/* convert.c: run `kedge import` on the file @argv[2]. Errors do not name it. */
[[nodiscard]] int convert_start(const char **argv, struct err *e);

#endif
