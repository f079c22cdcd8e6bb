/* SPDX-License-Identifier: Apache-2.0
 * The client for SMB 2 and 3, based on Samba's libsmbclient. That depends on about a hundred libraries, so it is loaded
 * with dlopen(), and only for an SMB target.
 *
 * libsmbclient has global state, so only one call runs at a time; a large read or write still sends its requests in
 * parallel. It cannot flush, so files are opened with write-through: see map_open_params_to_ntcreate(). */
#include "features/backup/repository/nas.h"

#include "base/codec.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <libsmbclient.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define FUNCTIONS(X) \
	X(new_context) X(init_context) X(free_context) X(setLogCallback) X(setTimeout) X(setPort) X(setOptionUserData) \
	X(getOptionUserData) X(setOptionProtocols) X(setOptionNoAutoAnonymousLogin) X(setOptionUseCCache) \
	X(setFunctionAuthDataWithContext) X(getFunctionOpen) X(getFunctionRead) X(getFunctionWrite) X(getFunctionLseek) \
	X(getFunctionClose) X(getFunctionStat) X(getFunctionFstat) X(getFunctionStatVFS) X(getFunctionRename) \
	X(getFunctionUnlink) X(getFunctionMkdir) X(getFunctionRmdir) X(getFunctionOpendir) X(getFunctionReaddirPlus2) \
	X(getFunctionClosedir)
/* clang-format on */
#define MEMBER(name) __typeof__(smbc_##name) *(name);
#define SYMBOL(name) {"smbc_" #name, &smb.name},

static struct {
	FUNCTIONS(MEMBER)
} smb;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

struct nas_connection {
	SMBCCTX *context;
	SMBCFILE *file;
	const struct nas_address *address;
	struct buf urls[2];
};

/* ---- write-through ---- */

#define OPEN_MODE_SYNC     (1 << 14) /* MS-CIFS 2.2.4.41.1 */
#define FILE_WRITE_THROUGH 2u        /* MS-SMB2 2.2.13 */

typedef bool open_mapping(const char *name, int mode, int function, uint32_t *ret_access, uint32_t *ret_sharing,
			  uint32_t *ret_disposition, uint32_t *ret_options, uint32_t *ret_private);

static open_mapping *samba_mapping;
static bool writes_through; /* whether the most recently opened file has write-through */

/* Wraps the libsmbconf function of the same name, to turn on write-through. libsmbclient converts O_SYNC to an SMB 1
 * open mode, which the original function drops, so a NAS that lost power could lose finished backups. The program
 * exports this symbol to override the original. create_file() fails if Samba does not call the wrapper. */
__attribute__((visibility("default"))) open_mapping map_open_params_to_ntcreate;

bool map_open_params_to_ntcreate(const char *name, int mode, int function, uint32_t *ret_access, uint32_t *ret_sharing,
				 uint32_t *ret_disposition, uint32_t *ret_options, uint32_t *ret_private)
{
	if (!samba_mapping(name, mode, function, ret_access, ret_sharing, ret_disposition, ret_options, ret_private))
		return false;
	writes_through = mode & OPEN_MODE_SYNC;
	if (writes_through)
		*ret_options |= FILE_WRITE_THROUGH;
	return true;
}

/* ---- connections ---- */

/* Loads libsmbclient and its functions, once. Returns false if the library or a function is missing. */
static bool load(void)
{
	static const struct {
		const char *name;
		void *function;
	} symbols[] = {{"map_open_params_to_ntcreate", &samba_mapping}, FUNCTIONS(SYMBOL)};
	static bool is_loaded;
	void *library = is_loaded ? NULL : dlopen("libsmbclient.so.0", RTLD_NOW);

	for (size_t i = 0; !is_loaded && i < ARRAY_LEN(symbols); i++) {
		void *function = library ? dlsym(library, symbols[i].name) : NULL;

		if (!function)
			return false;
		memcpy(symbols[i].function, (const void *)&function, sizeof function);
	}
	is_loaded = true;
	return true;
}

/* Returns the smb:// URL of @path. The string is valid until the next call with the same @slot. */
static char *url_of(struct nas_connection *c, const char *path, size_t slot)
{
	struct buf *url = c->urls + slot;
	const char *host = c->address->host;

	url->len = 0;
	buf_append(url, "smb://", 6);
	/* libsmbclient reads any colon as the start of the port, so write an IPv6 address in Windows' form
	 * "ADDRESS.ipv6-literal.net", with dashes. */
	for (const char *at = host; *at; at++)
		buf_append(url, *at == ':' ? "-" : at, 1);
	if (strchr(host, ':'))
		buf_append(url, ".ipv6-literal.net", 17);
	percent_append(c->address->path, PERCENT_PATH, url);
	percent_append(strcmp(path, "/") == 0 ? "" : path, PERCENT_PATH, url);
	return (char *)url->data;
}

/* Takes the global mutex for a libsmbclient call, clears errno, and returns the connection's context. */
static SMBCCTX *begin_call(const struct nas_connection *c)
{
	(void)pthread_mutex_lock(&mutex);
	errno = 0;
	return c->context;
}

/* Returns 0 if the directory of the target's URL is accessible, or a negative errno. The caller holds the mutex. */
static int stat_share(struct nas_connection *c)
{
	struct stat st;

	errno = 0;
	if (smb.getFunctionStat(c->context)(c->context, url_of(c, "/", 0), &st) < 0)
		return errno ? -errno : -EIO;
	return S_ISDIR(st.st_mode) ? 0 : -ENOTDIR;
}

/* Releases the global mutex, and returns 0 if @is_ok, or else the negative errno. libsmbclient reconnects between
 * files, and reports a failed reconnect as a missing or forbidden file. Such errors become -ECONNRESET if the share
 * itself is inaccessible. */
static int end_call(struct nas_connection *c, bool is_ok)
{
	int rc = errno ? -errno : -EIO;

	if (!is_ok && (rc == -ENOENT || rc == -EACCES || rc == -EPERM) && stat_share(c) < 0)
		rc = -ECONNRESET;
	(void)pthread_mutex_unlock(&mutex);
	return is_ok ? 0 : rc;
}

/* Gives libsmbclient the domain, user and password. The target's account is USER, USER@DOMAIN or DOMAIN\USER. */
static void credentials_cb(SMBCCTX *context, const char *, const char *, char *domain, int domain_size, char *user,
			   int user_size, char *password, int password_size)
{
	const struct nas_connection *c = smb.getOptionUserData(context);
	const char *account = c->address->location->account, *separator = strchr(account, '\\');

	if (separator || strchr(account, '@'))
		(void)snprintf(domain, (size_t)domain_size, "%.*s", separator ? (int)(separator - account) : 0,
			       account);
	text_fit(user, (size_t)user_size, separator ? separator + 1 : account);
	text_fit(password, (size_t)password_size, c->address->location->secret);
}

static void log_cb(void *, int, const char *)
{
}

static void disconnect(struct nas_connection *c)
{
	(void)pthread_mutex_lock(&mutex);
	if (c->context)
		(void)smb.free_context(c->context, 1);
	(void)pthread_mutex_unlock(&mutex);
	buf_free(&c->urls[0]);
	buf_free(&c->urls[1]);
	free(c);
}

static int log_in(struct nas_connection *c)
{
	SMBCCTX *context = smb.new_context();

	CHECK(context);
	c->context = context;
	smb.setLogCallback(context, NULL, log_cb);
	smb.setTimeout(context, c->address->timeout_ms);
	smb.setPort(context, (uint16_t)(c->address->port ? c->address->port : 445));
	smb.setOptionUserData(context, c);
	smb.setOptionNoAutoAnonymousLogin(context, true);
	smb.setOptionUseCCache(context, false);
	smb.setFunctionAuthDataWithContext(context, credentials_cb);
	return smb.setOptionProtocols(context, "SMB2_02", NULL) && smb.init_context(context) ? stat_share(c) : -EIO;
}

static int connect_to(const struct nas_address *address, struct nas_connection **ret, struct err *e)
{
	struct nas_connection *c = calloc(1, sizeof *c);
	int rc;

	CHECK(c);
	c->address = address;
	(void)pthread_mutex_lock(&mutex);
	rc = load() ? log_in(c) : -ELIBACC;
	(void)pthread_mutex_unlock(&mutex);
	if (rc == 0) {
		*ret = c;
		return 0;
	}
	disconnect(c);
	if (rc == -ELIBACC)
		return err_set(e, -EINVAL,
			       "libsmbclient is missing or unsupported; install it on this node, or use NFS");
	if (rc == -EACCES || rc == -EPERM)
		return err_set(e, -EACCES,
			       "%s denies '%s' access to %s; check the user name, the password and its rights",
			       address->host, address->location->account, address->path + 1);
	if (rc == -ENOENT || rc == -ENODEV || rc == -ENOTDIR)
		return err_set(e, -EAGAIN, "%s has no share or folder '%s'; check its name", address->host,
			       address->path + 1);
	return err_set(e, -EAGAIN, "cannot connect to %s by SMB%s%s; check the address, and that SMB 2 or 3 is enabled",
		       address->host, rc == -EINVAL ? "" : ": ", rc == -EINVAL ? "" : strerror(-rc));
}

/* ---- files ---- */

static int create_file(struct nas_connection *c, const char *path)
{
	SMBCCTX *x = begin_call(c);

	writes_through = false;
	c->file = smb.getFunctionOpen(x)(x, url_of(c, path, 0), O_WRONLY | O_CREAT | O_EXCL | O_SYNC, 0644);
	if (c->file && !writes_through)
		errno = ELIBBAD;
	return end_call(c, c->file && writes_through);
}

static int open_file(struct nas_connection *c, const char *path, uint64_t *ret_bytes)
{
	SMBCCTX *x = begin_call(c);
	struct stat st;

	c->file = smb.getFunctionOpen(x)(x, url_of(c, path, 0), O_RDONLY, 0);
	if (!c->file || smb.getFunctionFstat(x)(x, c->file, &st) < 0)
		return end_call(c, false);
	*ret_bytes = (uint64_t)st.st_size;
	return end_call(c, true);
}

static bool seek(const struct nas_connection *c, uint64_t offset)
{
	return smb.getFunctionLseek(c->context)(c->context, c->file, (off_t)offset, SEEK_SET) >= 0;
}

static ssize_t write_file(struct nas_connection *c, uint64_t offset, const void *data, size_t n)
{
	SMBCCTX *x = begin_call(c);
	ssize_t done = seek(c, offset) ? smb.getFunctionWrite(x)(x, c->file, data, n) : -1;
	int rc = end_call(c, done >= 0);

	return rc < 0 ? rc : done;
}

static ssize_t read_file(struct nas_connection *c, uint64_t offset, void *ret, size_t n)
{
	SMBCCTX *x = begin_call(c);
	ssize_t done = seek(c, offset) ? smb.getFunctionRead(x)(x, c->file, ret, n) : -1;
	int rc = end_call(c, done >= 0);

	return rc < 0 ? rc : done;
}

static int close_file(struct nas_connection *c)
{
	SMBCCTX *x = begin_call(c);

	return end_call(c, smb.getFunctionClose(x)(x, c->file) == 0);
}

static int rename_file(struct nas_connection *c, const char *from, const char *to)
{
	SMBCCTX *x = begin_call(c);

	return end_call(c, smb.getFunctionRename(x)(x, url_of(c, from, 0), x, url_of(c, to, 1)) == 0);
}

static int unlink_file(struct nas_connection *c, const char *path)
{
	SMBCCTX *x = begin_call(c);

	return end_call(c, smb.getFunctionUnlink(x)(x, url_of(c, path, 0)) == 0);
}

static int make_directory(struct nas_connection *c, const char *path)
{
	SMBCCTX *x = begin_call(c);

	return end_call(c, smb.getFunctionMkdir(x)(x, url_of(c, path, 0), 0755) == 0);
}

static int remove_directory(struct nas_connection *c, const char *path)
{
	SMBCCTX *x = begin_call(c);

	return end_call(c, smb.getFunctionRmdir(x)(x, url_of(c, path, 0)) == 0);
}

static int list_directory(struct nas_connection *c, const char *path, struct buf *ret)
{
	SMBCCTX *x = begin_call(c);
	SMBCFILE *directory = smb.getFunctionOpendir(x)(x, url_of(c, path, 0));
	struct stat st;

	if (!directory)
		return end_call(c, false);
	for (const struct libsmb_file_info *found; (found = smb.getFunctionReaddirPlus2(x)(x, directory, &st));) {
		struct nas_entry entry = {.bytes = found->size, .is_directory = S_ISDIR(st.st_mode)};

		text_fit(entry.name, sizeof entry.name, found->name);
		if (strcmp(entry.name, ".") != 0 && strcmp(entry.name, "..") != 0)
			buf_append(ret, &entry, sizeof entry);
	}
	return end_call(c, smb.getFunctionClosedir(x)(x, directory) == 0);
}

/* Measures the share's space. libsmbclient reports the block size as f_frsize sectors of f_bsize bytes. f_bfree is not
 * used: it describes the whole volume, while the total and f_bavail follow the user's quota. */
static int measure_space(struct nas_connection *c, struct target_space *ret)
{
	SMBCCTX *x = begin_call(c);
	struct statvfs fs = {0};
	int rc = end_call(c, smb.getFunctionStatVFS(x)(x, url_of(c, "/", 0), &fs) == 0);
	uint64_t block = (uint64_t)fs.f_bsize * (fs.f_frsize ? fs.f_frsize : 1);

	if (rc == 0)
		*ret = target_space_of(fs.f_blocks, fs.f_bavail, fs.f_bavail, block);
	return rc;
}

const struct nas_client nas_smb_client = {
	.connect = connect_to,
	.disconnect = disconnect,
	.create = create_file,
	.open = open_file,
	.write = write_file,
	.read = read_file,
	.close = close_file,
	.rename = rename_file,
	.unlink = unlink_file,
	.mkdir = make_directory,
	.rmdir = remove_directory,
	.list = list_directory,
	.space = measure_space,
	.step_bytes = 8u << 20,
	.write_remedy = "; give the user write access to the share",
};
