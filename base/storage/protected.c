/* SPDX-License-Identifier: Apache-2.0
 * Protected files: a magic number, the ID of the storage key, and the content under the AEAD. */
#include "base/storage/internal.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC                 "KDGFILE1"
#define MAGIC_BYTES           (sizeof MAGIC - 1)
#define HEADER_BYTES          (MAGIC_BYTES + KEY_ID_BYTES)
#define OVERHEAD              (HEADER_BYTES + STORAGE_AEAD_OVERHEAD)
#define LABEL                 "kedge storage file 1"
#define PEM_KEY               "PRIVATE KEY-----"
#define KEY_FILE_BYTES_MAX    (1u << 20)
#define SECRET_FILE_BYTES_MAX ((size_t)2 << 30)

static bool is_protected(const struct buf *file)
{
	return file->len >= HEADER_BYTES && memcmp(file->data, MAGIC, MAGIC_BYTES) == 0;
}

static int decrypt(const uint8_t key[STORAGE_KEY_BYTES], const struct buf *file, struct buf *ret)
{
	uint8_t derived[STORAGE_KEY_BYTES];
	int rc;

	storage_derive(key, LABEL, NULL, 0, derived, sizeof derived);
	rc = storage_decrypt(derived, file->data, HEADER_BYTES, file->data + HEADER_BYTES, file->len - HEADER_BYTES,
			     buf_reserve(ret, file->len));
	explicit_bzero(derived, sizeof derived);
	if (rc == 0)
		ret->len += file->len - OVERHEAD;
	return rc;
}

int storage_file_protect(const uint8_t key[STORAGE_KEY_BYTES], const char *path, const void *p, size_t n, struct err *e)
{
	uint8_t derived[STORAGE_KEY_BYTES], *file = xcalloc(1, n + OVERHEAD);
	int rc;

	memcpy(file, MAGIC, MAGIC_BYTES);
	storage_key_id(key, file + MAGIC_BYTES);
	storage_derive(key, LABEL, NULL, 0, derived, sizeof derived);
	storage_encrypt(derived, file, HEADER_BYTES, p, n, file + HEADER_BYTES);
	explicit_bzero(derived, sizeof derived);
	rc = file_replace_vital(path, file, n + OVERHEAD, 0600, e);
	free(file);
	return rc;
}

static int open_protected(const char *dir, const char *path, const struct buf *file, struct buf *ret, struct err *e)
{
	const uint8_t *id = file->data + MAGIC_BYTES;
	uint8_t key[STORAGE_KEY_BYTES];
	int rc = 0;

	if (dir && !storage_key_cached(dir, key))
		return storage_locked_error(dir, e);
	if (dir ? !storage_key_has_id(key, id) : !storage_key_find(id, key))
		rc = err_set(e, -ENOKEY,
			     "'%s' is encrypted, and can be read only on its own node while that is unlocked", path);
	else if (decrypt(key, file, ret) < 0)
		rc = err_set(e, -EBADMSG, "the encrypted file '%s' is damaged", path);
	explicit_bzero(key, sizeof key);
	return rc;
}

int storage_file_read(const char *dir, const char *path, size_t bytes_max, struct buf *ret, struct err *e)
{
	struct buf file = {0};
	int rc = file_read(path, bytes_max + OVERHEAD, &file, e);

	if (rc == 0 && is_protected(&file))
		rc = open_protected(dir, path, &file, ret, e);
	else if (rc == 0 && file.len > bytes_max)
		rc = err_set(e, -EFBIG, "read '%s': %s", path, strerror(EFBIG));
	else if (rc == 0)
		buf_append(ret, file.data, file.len);
	storage_wipe(&file);
	return rc;
}

int storage_file_write(const char *dir, const char *path, const void *p, size_t n, struct err *e)
{
	uint8_t key[STORAGE_KEY_BYTES];
	int rc;

	if (!storage_is_encrypted(dir))
		return file_replace_vital(path, p, n, 0600, e);
	if (!storage_key_cached(dir, key))
		return storage_locked_error(dir, e);
	rc = storage_file_protect(key, path, p, n, e);
	explicit_bzero(key, sizeof key);
	return rc;
}

/* ---- kedged's start ---- */

/* Without a marker, this is the only evidence that the key is right. */
static int verify(const uint8_t key[STORAGE_KEY_BYTES], const char *path, struct err *e)
{
	struct buf file = {0};
	int rc = file_read(path, KEY_FILE_BYTES_MAX, &file, e);

	if (rc == 0 && is_protected(&file) && !storage_key_has_id(key, file.data + MAGIC_BYTES))
		rc = err_set(e, -EKEYREJECTED, "'%s' is encrypted with a different storage key; nothing was changed",
			     path);
	storage_wipe(&file);
	return rc;
}

bool storage_file_has_plain_key(const char *path)
{
	struct buf file = {0};
	struct stat st;
	bool found = stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
		     file_read(path, KEY_FILE_BYTES_MAX, &file, NULL) == 0 &&
		     memmem(file.data, file.len, PEM_KEY, strlen(PEM_KEY));

	storage_wipe(&file);
	return found;
}

/* A symbolic link stays, and its target is replaced. Without @is_secret, only a file with a PEM key is encrypted. */
static int protect(const uint8_t key[STORAGE_KEY_BYTES], const char *path, bool is_secret, struct err *e)
{
	const size_t bytes_max = is_secret ? SECRET_FILE_BYTES_MAX : KEY_FILE_BYTES_MAX;
	char target[PATH_MAX];
	struct buf file = {0};
	struct stat st;
	int rc;

	if (!realpath(path, target) || stat(target, &st) < 0)
		return errno == ENOENT ? 0 : err_set(e, -errno, "read '%s': %s", path, strerror(errno));
	if (!S_ISREG(st.st_mode) || st.st_size == 0 || (size_t)st.st_size > bytes_max)
		return 0;
	rc = file_read(target, bytes_max, &file, e);
	if (rc == 0 && !is_protected(&file) && (is_secret || memmem(file.data, file.len, PEM_KEY, strlen(PEM_KEY))))
		rc = storage_file_protect(key, target, file.data, file.len, e);
	storage_wipe(&file);
	return rc;
}

static bool is_temporary(const char *name)
{
	const char *suffix = strrchr(name, '.');

	return suffix && strcmp(suffix, ".new") == 0;
}

static int protect_directory(const uint8_t key[STORAGE_KEY_BYTES], const char *path, bool is_secret, struct err *e)
{
	struct dirent **names;
	int n = scandir(path, &names, NULL, alphasort), rc = 0;

	if (n < 0)
		return err_set(e, -errno, "list '%s': %s", path, strerror(errno));
	for (int i = 0; i < n; i++) {
		const struct storage_path file = storage_path_of(path, names[i]->d_name);

		if (rc == 0 && is_temporary(names[i]->d_name) && unlink(file.text) == 0)
			rc = storage_sync_directory(path, e);
		if (rc == 0)
			rc = protect(key, file.text, is_secret, e);
		free(names[i]);
	}
	free(names);
	return rc;
}

int storage_directory_protect(const uint8_t key[STORAGE_KEY_BYTES], const char *path, struct err *e)
{
	return protect_directory(key, path, true, e);
}

/* The node's key is the first file to be encrypted, because earlier releases stop when they cannot read it. */
int storage_open(const char *dir, const char *node_key_path, uint8_t ret[STORAGE_KEY_BYTES], struct err *e)
{
	int rc = storage_key_cached(dir, ret) ? verify(ret, node_key_path, e) : storage_locked_error(dir, e);

	if (rc == 0 && !storage_marker_is_intact(dir))
		rc = storage_set_converted(dir, ret, false, e);
	if (rc == 0)
		rc = protect(ret, node_key_path, true, e);
	if (rc == 0)
		rc = protect_directory(ret, storage_path_of(dir, "pki").text, false, e);
	if (rc == 0)
		storage_key_hold(dir, ret);
	else
		explicit_bzero(ret, STORAGE_KEY_BYTES);
	return rc;
}
