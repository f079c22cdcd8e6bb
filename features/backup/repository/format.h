/* SPDX-License-Identifier: Apache-2.0
 * Encodes and parses the files and blobs of a repository (docs/internals/backup-protocol.md). All functions are [any].
 * Parsers return -EBADMSG for invalid input. */
#ifndef KEDGE_REPOSITORY_FORMAT_H
#define KEDGE_REPOSITORY_FORMAT_H

#include "features/backup/repository/crypto.h"
#include "features/backup/repository/protocol.h"

/* Treat the struct buf @b as an array of @type: ITEMS() is the first element, and COUNT() the number of elements. */
#define ITEMS(type, b) ((type *)(void *)(b)->data)
#define COUNT(type, b) ((b)->len / sizeof(type))

struct json_t;

/* Compresses and encrypts @json, and appends the result to @ret. Index files, snapshot files, lock files and deletion
 * lists are such documents. */
void document_seal(const struct key *key, const struct buf *json, struct buf *ret);
/* Decrypts and parses a document. Returns JSON that the caller releases, or NULL if the document is damaged. */
struct json_t *document_open(const struct key *key, const struct buf *sealed);
/* Decrypts and decompresses a document into @ret, which must be empty. Returns false if the document is damaged. */
[[nodiscard]] bool document_unseal(const struct key *key, const struct buf *sealed, struct buf *ret);
/* Appends the compact text of @json to @ret, and releases @json. */
void document_print(struct json_t *json, struct buf *ret);
/* Parses an RFC 3339 time. Returns false if @text is NULL or invalid. */
[[nodiscard]] bool document_time(const char *text, usec_t *ret);

struct blob {
	struct id id;
	bool is_tree;
	uint32_t offset, length; /* position and stored size within the pack */
	uint32_t plain_length;   /* the size before compression; 0: the blob is not compressed */
	int64_t row, pack;       /* the cache's row IDs of the blob and of its pack */
};

/* Compresses the @n bytes at @p if that saves space, encrypts them, and appends the result to @ret. Sets the lengths in
 * @b. */
void blob_seal(const struct key *key, struct codec *c, const void *p, size_t n, struct blob *b, struct buf *ret);
/* Decrypts and decompresses the blob @b at @sealed, checks its ID, and appends the plaintext to @ret. */
[[nodiscard]] int blob_open(const struct key *key, struct codec *c, const struct blob *b, const uint8_t *sealed,
			    struct buf *ret);
/* Like blob_open(), but takes the blob from the complete content of its @pack, and replaces the content of @ret. */
[[nodiscard]] int blob_open_in(const struct key *key, struct codec *c, const struct blob *b, const struct buf *pack,
			       struct buf *ret);

/* Appends a pack's encrypted header, and the header's length, to @ret. The header lists @blobs, and follows them in the
 * pack. */
void pack_header_seal(const struct key *key, const struct buf *blobs, struct buf *ret);
/* Parses the decrypted pack header @header, and replaces the content of @ret by its array of struct blob. */
[[nodiscard]] int pack_header_parse(const struct buf *header, struct buf *ret);
/* Returns the file size of a pack that holds @blobs, including the header. */
uint64_t pack_bytes(const struct buf *blobs);

/* Parses one element of an index file's array `packs` into the pack's name @ret and its blobs @ret_blobs. */
[[nodiscard]] int index_pack_parse(const struct json_t *json, struct id *ret, struct buf *ret_blobs);

struct tree_node {
	char name[NAME_BYTES_MAX]; /* empty if the name is too long, which happens only in restic's own snapshots */
	bool is_directory;
	struct id subtree;
	uint64_t bytes;
	struct buf content; /* struct id: the blobs of a file, in order */
};

/* Sorts @tree, an array of struct tree_node, by name, and appends its JSON to @ret. Sorting gives equal trees equal
 * IDs. */
void tree_print(struct buf *tree, struct buf *ret);
/* Parses a tree's JSON, and replaces @ret by its array of struct tree_node. */
[[nodiscard]] int tree_parse(const struct buf *json, struct buf *ret);
/* Returns the entry @name of @tree, or NULL. */
const struct tree_node *tree_find(const struct buf *tree, const char *name);
/* Frees @tree and the content of its entries. */
void tree_free(struct buf *tree);

struct point {
	struct repository_point info; /* info.number is 0 if Kedge did not write the snapshot */
	struct id id, tree;
};

/* Appends the JSON of the snapshot file for @p to @ret. -EINVAL: a string is not UTF-8, or the time is out of range. */
[[nodiscard]] int point_print(const struct point *p, struct buf *ret);
/* Parses the JSON of a snapshot file. The caller must set `id` and `info.id`. */
[[nodiscard]] int point_parse(struct json_t *json, struct point *ret);

/* A disk is stored as files of DISK_FANOUT chunks each, below DISK_LEVELS levels of directories. */
#define DISK_FANOUT     256u
#define DISK_LEVELS     3
#define CHUNK_BYTES_MIN (64u << 10)
#define CHUNK_BYTES_MAX (1u << 20)

struct disk {
	char name[NAME_BYTES_MAX];
	uint64_t bytes, data_bytes;
	uint32_t chunk_bytes;
	struct id tree; /* the disk's root tree; point.json does not contain it */
	/* The disk is a reflinked snapshot file instead of a tree (B18); that file is encrypted. */
	bool is_shadow, is_encrypted;
	struct id shadow;
	bool has_digest;
	struct id digest; /* the hash of the shadow's checksums (B21) */
	uint8_t key[ENGINE_KEY_BYTES];
};

/* The content of a restore point's file point.json: the list of its disks. */
struct manifest {
	struct disk disks[REPOSITORY_DISKS_MAX];
	size_t n_disks;
};

/* Appends the JSON of @m to @ret. */
void manifest_print(const struct manifest *m, struct buf *ret);
/* Parses point.json. -EPROTONOSUPPORT: a newer release wrote the file. */
[[nodiscard]] int manifest_parse(const struct buf *json, struct manifest *ret);
/* Returns the disk @name, or NULL. */
const struct disk *manifest_find(const struct manifest *m, const char *name);

/* Records that @d is stored as the shadow @name, with the encryption key @key. Both are hexadecimal; @key is empty or
 * NULL for a plain shadow. Returns false if either is invalid. */
[[nodiscard]] bool disk_set_shadow(struct disk *d, const char *name, const char *key);
/* Returns the number of chunks of @d. */
uint64_t disk_chunks(const struct disk *d);
/* Returns the length in bytes of chunk number @chunk. Only the last chunk can be shorter than `chunk_bytes`. */
uint32_t disk_chunk_length(const struct disk *d, uint64_t chunk);
/* Returns whether @name can name a disk or file in a restore point: it has only A-Z a-z 0-9 . _ -, no leading dot, and
 * fits NAME_BYTES_MAX. */
bool file_name_is_valid(const char *name);

#endif
