/* SPDX-License-Identifier: Apache-2.0
 * What stored files say about themselves: the label of a replica, and the result of a pool's scan (V70). */
#ifndef KEDGE_PROTO_REPLICA_LABEL_H
#define KEDGE_PROTO_REPLICA_LABEL_H

#include "proto/engine.h"

#define REPLICA_LABEL    "label"   /* a file in the replica's directory */
#define FOREIGN_MARK     "foreign" /* an empty file in a snapshot copy that another node has written */
#define UNUSED_FILES_MAX 64        /* in the report of a node */

struct replica_label {
	char cluster[40]; /* "": there is no label */
	uint32_t number;  /* of the node (M17) */
	char node[NAME_BYTES_MAX];
	char volume[VOLUME_NAME_ID];
	char key_id[VOLUME_NAME_ID]; /* the volume ID from which its key is derived */
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX], vm[NAME_BYTES_MAX];
	uint32_t replicas;
	bool is_filling;
};

enum unused_content : uint32_t {
	UNUSED_REPLICA,
	UNUSED_PARTIAL, /* a replica that was never complete */
	UNUSED_DAMAGED, /* one without readable metadata */
	UNUSED_SNAPSHOTS,
};

/* A directory in a pool. */
struct unused_files {
	char pool[NAME_BYTES_MAX];
	char id[NAME_BYTES_MAX]; /* its name, below `volumes` or `volumes/snapshots` */
	enum unused_content content;
	char replica[VOLUME_NAME_ID];
	uint64_t size, allocated; /* bytes of `data` */
	usec_t written;           /* its modification time */
	uint32_t active_epoch, promised_epoch;
	bool is_encrypted;
	struct replica_label label; /* without one, @volume and @key_id come from the superblock */
};

extern const struct message_type unused_files_type;

/* [any] Append the content of the file. */
void replica_label_encode(const struct replica_label *label, struct buf *ret);
/* [any] False: it is damaged, and @ret is untouched. */
bool replica_label_decode(const uint8_t *p, size_t n, struct replica_label *ret);
/* [worker] The same for the label in @directory. */
bool replica_label_read(const char *directory, struct replica_label *ret);
/* [any] Identifies the node and its cluster. 0 without a label. */
uint64_t replica_label_owner(const struct replica_label *label);

/* [any] V73: a former replica of @f->label.volume, under a new ID. */
bool unused_files_are_set_aside(const struct unused_files *f);

/* What users see of a struct unused_files. */
extern const struct result unused_files_result;

#endif
