/* SPDX-License-Identifier: Apache-2.0
 * Finds out what an S3 bucket or an Azure container does with Kedge's files. Functions are [main]. */
#ifndef KEDGE_REPOSITORY_BUCKET_H
#define KEDGE_REPOSITORY_BUCKET_H

#include "features/backup/repository/target.h"

/* Sets the fields of @ret about Object Lock from the configuration of the S3 bucket. Servers reject the query in many
 * ways if the bucket has no Object Lock, so of the failed requests only an outage is an error. */
[[nodiscard]] int bucket_read_lock(struct target *t, struct bucket_rules *ret, struct err *e);
/* Deletes the probe's file @name, and fills in @ret from what happens to that file, and from the bucket's settings.
 * Settings that the credentials may not read stay unknown. */
[[nodiscard]] int bucket_inspect_and_remove(struct target *t, const char *name, struct bucket_rules *ret,
					    struct err *e);

#endif
