/* SPDX-License-Identifier: Apache-2.0
 * Keeps the label of each open replica current, and tells the engine's own files from those of others (V70). */
#ifndef KEDGE_VOLUME_ENGINE_LABEL_H
#define KEDGE_VOLUME_ENGINE_LABEL_H

#include "proto/replica_label.h"
#include "volume/replica/format.h"

struct pool;
struct vol;

struct vol_label {
	struct buf content;         /* as in the last row */
	const struct pool *written; /* the pool in which the open files have it; NULL: none */
	usec_t retry_at;
	bool is_foreign; /* the last opening has found the files of another replica */
};

/* What a row says about the files that this node may use. */
struct label_claim {
	uint64_t owner;               /* replica_label_owner(); 0: the cluster has no labels yet */
	char replica[VOLUME_NAME_ID]; /* "": not known */
	bool is_new;                  /* the member has never reported */
	uint32_t branch;              /* the epoch of the last FORCE or COLD */
};

/* [loop] */
void label_row(struct vol *v, struct message_bin content);
void label_turn(struct vol *v, usec_t now);
struct label_claim label_claim_of(const struct vol *v);

/* [worker] -EREMOTE: the directory of @v in its pool must be neither opened nor erased. */
[[nodiscard]] int label_check_files(const struct vol *v, const struct label_claim *claim, struct err *e);
/* [worker] If the row names files with another node's label, replace that by @content. They may fail to open, and a
 * FORCE then clears the replica ID by which they were recognized. */
void label_adopt(const struct vol *v, const struct label_claim *claim, const struct buf *content);
/* [worker] Before missing files are replaced. -EMEDIUMTYPE: the pool has the disk of another node. */
[[nodiscard]] int label_check_disk(const struct vol *v, const struct label_claim *claim, struct err *e);

#endif
