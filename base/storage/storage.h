/* SPDX-License-Identifier: Apache-2.0
 * Encryption at rest: a node's storage key, its cache, and protected files (docs/internals/storage-encryption.md).
 *
 * @dir is the node's data directory. Every function may be called on any thread; those that take a path block. */
#ifndef KEDGE_STORAGE_STORAGE_H
#define KEDGE_STORAGE_STORAGE_H

#include "base/base.h"

#define STORAGE_KEY_BYTES     32
#define STORAGE_AEAD_OVERHEAD 28 /* a nonce and a tag */
#define STORAGE_UNLOCK_FILE   "unlock"
#define STORAGE_MARKER_FILE   "encrypted"

/* ---- primitives ---- */

/* HKDF-SHA-256 of @key. Each purpose has its own @label; @salt may be NULL. */
void storage_derive(const uint8_t key[STORAGE_KEY_BYTES], const char *label, const void *salt, size_t salt_bytes,
		    uint8_t *ret, size_t ret_bytes);

/* ChaCha20-Poly1305 with a random nonce. Writes @n + STORAGE_AEAD_OVERHEAD bytes to @ret. @aad is authenticated, but
 * not stored. */
void storage_encrypt(const uint8_t key[STORAGE_KEY_BYTES], const void *aad, size_t aad_bytes, const void *p, size_t n,
		     uint8_t *ret);

/* Writes @n - STORAGE_AEAD_OVERHEAD bytes to @ret, which must not overlap @p. -EBADMSG: wrong key, or damage. */
[[nodiscard]] int storage_decrypt(const uint8_t key[STORAGE_KEY_BYTES], const void *aad, size_t aad_bytes,
				  const void *p, size_t n, uint8_t *ret);

/* AES-256-XTS with a key derived from @key and @label. Threads may share it. */
struct storage_xts;
struct storage_xts *storage_xts_new(const uint8_t key[STORAGE_KEY_BYTES], const char *label);
struct storage_xts *storage_xts_free(struct storage_xts *xts);

/* Transform one data unit of at least 16 bytes in place. @domain and @position form the tweak. */
void storage_xts_encrypt(struct storage_xts *xts, uint64_t domain, uint64_t position, uint8_t *p, size_t n);
void storage_xts_decrypt(struct storage_xts *xts, uint64_t domain, uint64_t position, uint8_t *p, size_t n);

/* Wipe and free @secret. */
void storage_wipe(struct buf *secret);

/* ---- the storage key ---- */

/* True if DIR/unlock exists, or if a conversion has begun. */
bool storage_is_encrypted(const char *dir);

/* True once kedged has replaced all plaintext files. */
bool storage_is_converted(const char *dir);

/* False: the node is locked. A cached key with which the files were not encrypted is not returned. */
[[nodiscard]] bool storage_key_cached(const char *dir, uint8_t ret[STORAGE_KEY_BYTES]);

/* Keep @key until the machine restarts. -EKEYREJECTED: the files are encrypted with another key. */
[[nodiscard]] int storage_key_cache(const char *dir, const uint8_t key[STORAGE_KEY_BYTES], struct err *e);

/* Remove the cached key and everything else in the private directory. */
void storage_key_forget(const char *dir);

/* Create the node's private directory in tmpfs, and return its path. Nothing under @dir links to it. Its mode is 0711,
 * so each file needs restrictive permissions of its own. The name "key" is taken. */
[[nodiscard]] int storage_private_dir(const char *dir, char ret[PATH_BYTES_MAX], struct err *e);

/* ---- protected files ---- */

/* As file_read(), but decrypts a protected file. If @dir is NULL, any cached key of this user may be used.
 * -ENOKEY: the node is locked, or the file belongs to another node. -EBADMSG: the file is damaged. */
[[nodiscard]] int storage_file_read(const char *dir, const char *path, size_t bytes_max, struct buf *ret,
				    struct err *e);

/* As file_replace_vital() with mode 0600, but encrypts if the node is encrypted. -ENOKEY: the node is locked. */
[[nodiscard]] int storage_file_write(const char *dir, const char *path, const void *p, size_t n, struct err *e);

/* Write a protected file with the storage key @key. */
[[nodiscard]] int storage_file_protect(const uint8_t key[STORAGE_KEY_BYTES], const char *path, const void *p, size_t n,
				       struct err *e);

/* ---- kedged's start ---- */

/* Return the verified key, and keep it in this process, which then no longer depends on the cache. Encrypts
 * @node_key_path and every private key in DIR/pki that is still plaintext. Call it before there are threads.
 * -ENOKEY: the node is locked. -EKEYREJECTED: the key is wrong. In both cases, nothing was changed. */
[[nodiscard]] int storage_open(const char *dir, const char *node_key_path, uint8_t ret[STORAGE_KEY_BYTES],
			       struct err *e);

/* Is @path a regular file that storage_open() would encrypt if it were in DIR/pki? */
bool storage_file_has_plain_key(const char *path);

/* Replace every plaintext file in the directory @path by a protected one. */
[[nodiscard]] int storage_directory_protect(const uint8_t key[STORAGE_KEY_BYTES], const char *path, struct err *e);

/* Durably record whether the state database and the Raft log are encrypted. */
[[nodiscard]] int storage_set_converted(const char *dir, const uint8_t key[STORAGE_KEY_BYTES], bool is_converted,
					struct err *e);

/* Make changes to the entries of the directory @path durable. */
[[nodiscard]] int storage_sync_directory(const char *path, struct err *e);

#endif
