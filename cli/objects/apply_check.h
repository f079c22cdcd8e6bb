/* SPDX-License-Identifier: Apache-2.0
 * The files that resource files name: whether they are there, and what is in them. */
#ifndef KEDGE_CLI_APPLY_CHECK_H
#define KEDGE_CLI_APPLY_CHECK_H

#include "proto/resource/resource.h"

/* [worker] A document_check. Files that a running VM needs must be there, and those for cloud-init. */
int apply_check_files(const struct document *doc, const struct msgpack_object *root, struct mistake *m);

/* [worker] Read a text for cloud-init; what is packed by gzip is unpacked. 0 or a negative code: more than
 * SEED_BYTES_MAX, too. */
[[nodiscard]] int apply_read_seed(const char *path, struct buf *ret, struct err *e);

#endif
