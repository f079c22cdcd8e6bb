/* SPDX-License-Identifier: Apache-2.0
 * The results of backup.files and backup.fetch, which kedge-files packs and kedged describes, and their rows. [any] */
#ifndef KEDGE_FEATURES_BACKUP_BROWSE_RESULTS_H
#define KEDGE_FEATURES_BACKUP_BROWSE_RESULTS_H

#include "proto/result.h"

struct files_entry {
	const char *name, *type, *filesystem;
	bool has_stat; /* the members below are set */
	uint64_t bytes, mode, uid, gid;
	char modified[32];
};

/* A page of a listing, whose entries are streamed, or a chunk of a file. All zero, it is pending. */
struct files_page {
	bool is_ready;
	uint64_t next, bytes;
	const char *data;
	size_t n_data;
};

extern const struct result files_entry_result, files_page_result, files_chunk_result;

#endif
