/* SPDX-License-Identifier: Apache-2.0
 * The format of the disk that carries a container's files to kedge-init (docs/internals/containers.md).
 *
 * BUNDLE_MAGIC fills the start of BUNDLE_HEADER_BYTES. Chunks follow, each encrypted with ChaCha20-Poly1305 under its
 * number, and followed by its tag. Together they hold a list for each mount, an empty list, and the contents. A list
 * is a struct bundle_list and its entries, sorted by path. Numbers are little-endian. */
#ifndef KEDGE_FEATURES_CONTAINERS_BUNDLE_H
#define KEDGE_FEATURES_CONTAINERS_BUNDLE_H

#include <stdint.h>

#define BUNDLE_MAGIC        "kedge-files-1"
#define BUNDLE_HEADER_BYTES 65536
#define BUNDLE_CHUNK_BYTES  (65536 - BUNDLE_TAG_BYTES)
#define BUNDLE_TAG_BYTES    16
#define BUNDLE_KEY_BYTES    32
#define BUNDLE_HASH_BYTES   32
#define BUNDLE_TOP          "data" /* the path of the mounted file or directory itself */

struct bundle_list {
	char target[256];    /* the path in the container */
	uint64_t bytes;      /* of its entries */
	uint64_t overwrites; /* 1: its files win conflicts; not a part of the digest */
};

/* The content of a symbolic link is its target. */
struct bundle_entry {
	uint64_t offset; /* of the content, from the end of the lists */
	int64_t mtime;
	uint64_t size; /* the digest of the files covers the rest from here */
	uint32_t mode, uid, gid;
	uint32_t bytes;                  /* of the entry with its terminated path: a multiple of 8 */
	uint8_t hash[BUNDLE_HASH_BYTES]; /* SHA-256 of the content; zero for a directory */
	char path[];
};

static_assert(sizeof(struct bundle_entry) == 72 && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the stored layout");

#endif
