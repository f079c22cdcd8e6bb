/* SPDX-License-Identifier: Apache-2.0
 * The NFS client, based on libnfs. It uses version 3, or 4.0 if the server lacks version 3 or the URL has a port.
 *
 * Writes are not durable until the NFS COMMIT in close_file(). libnfs does not compare write verifiers, and so would
 * not notice a server reboot. Reconnecting is therefore disabled, and a reboot fails the whole file. Requests carry
 * user ID 0, as with a mount by root, so the export's root squashing decides who owns the files. */
#include "features/backup/repository/nas.h"

#include <errno.h>
#include <fcntl.h>
#include <nfsc/libnfs.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define SMALL_WRITE_BYTES 3584
#define POLL_MS           100
#define SYN_RETRIES       2 /* limits connecting to 7 s, which the request timeout does not cover */

struct nas_connection {
	struct nfs_context *nfs;
	struct nfsfh *file;
	bool is_written, is_writing;
	int written; /* the result of the last write: a byte count or a negative errno */
};

/* Converts the libnfs result @rc to a meaningful errno. libnfs returns -EFAULT, -ERANGE or -1 for many different
 * errors, and then names the server's status only in its error text. */
static int to_errno(const struct nas_connection *c, int rc)
{
	static const struct {
		const char *name;
		int error;
	} names[] = {{"ERR_NOSPC(", ENOSPC},  {"ERR_DQUOT(", EDQUOT}, {"ERR_ROFS(", EROFS},  {"ERR_ACCES(", EACCES},
		     {"ERR_ACCESS(", EACCES}, {"ERR_PERM(", EPERM},   {"ERR_GRACE(", EAGAIN}};
	bool is_vague = rc == -EFAULT || rc == -ERANGE || rc == -1;
	const char *text = is_vague ? nfs_get_error(c->nfs) : NULL;

	for (size_t i = 0; text && i < ARRAY_LEN(names); i++)
		if (strstr(text, names[i].name))
			return -names[i].error;
	if (rc == -ERANGE && text && strstr(text, "ERR_NOENT(")) /* libnfs 6 reports a missing file this way on open */
		return -ENOENT;
	if (rc == -EINTR)
		return -ETIMEDOUT;
	return is_vague ? -ECONNRESET : rc;
}

/* Closes the connection. After an outage this leaks the few bytes of an open file, which libnfs frees only when the
 * server responds. */
static void disconnect(struct nas_connection *c)
{
	nfs_destroy_context(c->nfs);
	free(c);
}

/* Returns a new, unconnected libnfs context for the NFS @version. */
static struct nas_connection *prepare(const struct nas_address *address, int version)
{
	struct nas_connection *c = calloc(1, sizeof *c);
	char text[128];

	CHECK(c && (c->nfs = nfs_init_context()) != NULL);
	/* Older libnfs releases accept these options only in a URL, so parse a dummy URL. */
	(void)snprintf(text, sizeof text, "nfs://server/export?version=%d&auto-traverse-mounts=0&nfsport=%u", version,
		       address->port);
	nfs_destroy_url(nfs_parse_url_dir(c->nfs, text));
	/* Use a random client name: a server treats a second client with the same name as a reboot of the first. */
	(void)snprintf(text, sizeof text, "kedge-%016llx", (unsigned long long)random_u64());
	nfs4_set_client_name(c->nfs, text);
	nfs_set_uid(c->nfs, 0);
	nfs_set_gid(c->nfs, 0);
	nfs_set_dircache(c->nfs, 0);
	nfs_set_autoreconnect(c->nfs, 0);
	nfs_set_tcp_syncnt(c->nfs, SYN_RETRIES);
	nfs_set_timeout(c->nfs, address->timeout_ms);
	return c;
}

static int mount_export(const struct nas_address *address, int version, struct nas_connection **ret)
{
	struct nas_connection *c = prepare(address, version);
	int rc = to_errno(c, nfs_mount(c->nfs, address->host, address->path));
	struct nfs_stat_64 st;

	if (rc == 0) /* a server that requires a privileged port may refuse only the first request after the mount */
		rc = to_errno(c, nfs_stat64(c->nfs, "/", &st));
	if (rc == 0)
		*ret = c;
	else
		disconnect(c);
	return rc;
}

static bool is_refusal(int rc)
{
	return rc == -EACCES || rc == -EPERM || rc == -ENOENT || rc == -ENOTDIR;
}

/* Mounts the export. Without a port in the URL, tries both NFS versions, starting with the version that last worked. */
static int connect_to(const struct nas_address *address, struct nas_connection **ret, struct err *e)
{
	static _Atomic bool prefers_4;
	int first = address->port || prefers_4 ? 4 : 3, rc = mount_export(address, first, ret);

	if (rc < 0 && !address->port) {
		int other = mount_export(address, first == 3 ? 4 : 3, ret);

		if (other == 0)
			prefers_4 = first == 3;
		if (other == 0 || is_refusal(other))
			rc = other;
	}
	if (is_refusal(rc))
		return err_set(
			e, -EACCES,
			"%s does not export %s to this node; check the path, and allow the addresses of all nodes",
			address->host, address->path);
	if (rc < 0)
		return err_set(e, -EAGAIN, "cannot connect to %s by NFS%s; check the address, and that NFS is enabled",
			       address->host, rc == -ETIMEDOUT ? ": no response" : "");
	return 0;
}

static int create_file(struct nas_connection *c, const char *path)
{
	c->is_written = true;
#ifdef LIBNFS_API_V2
	return to_errno(c, nfs_open2(c->nfs, path, O_WRONLY | O_CREAT, 0644, &c->file));
#else
	return to_errno(c, nfs_create(c->nfs, path, O_WRONLY, 0644, &c->file));
#endif
}

static int open_file(struct nas_connection *c, const char *path, uint64_t *ret_bytes)
{
	int rc = to_errno(c, nfs_open(c->nfs, path, O_RDONLY, &c->file));
	struct nfs_stat_64 st;

	c->is_written = false;
	if (rc == 0)
		rc = to_errno(c, nfs_fstat64(c->nfs, c->file, &st));
	if (rc == 0)
		*ret_bytes = st.nfs_size;
	return rc;
}

static void written_cb(int rc, struct nfs_context *, void *, void *ctx)
{
	struct nas_connection *c = ctx;

	c->written = to_errno(c, rc);
	c->is_writing = false;
}

static bool begin_write(struct nas_connection *c, uint64_t offset, const void *data, size_t n)
{
#ifdef LIBNFS_API_V2
	return nfs_pwrite_async(c->nfs, c->file, data, n, offset, written_cb, c) == 0;
#else
	return nfs_pwrite_async(c->nfs, c->file, offset, n, data, written_cb, c) == 0;
#endif
}

/* Writes to the open file with the asynchronous API, because nfs_pwrite() loses the server's status. Falls back to
 * SMALL_WRITE_BYTES, because libnfs 4.0 can encode only small NFSv4 writes. */
static ssize_t write_file(struct nas_connection *c, uint64_t offset, const void *data, size_t n)
{
	c->is_writing = true;
	if (!begin_write(c, offset, data, n) &&
	    (n <= SMALL_WRITE_BYTES || !begin_write(c, offset, data, SMALL_WRITE_BYTES)))
		return -ECONNRESET;
	while (c->is_writing) {
		struct pollfd events = {.fd = nfs_get_fd(c->nfs), .events = (short)nfs_which_events(c->nfs)};

		if (poll(&events, 1, POLL_MS) >= 0 && nfs_service(c->nfs, events.revents) < 0)
			return -ECONNRESET;
	}
	return c->written;
}

static ssize_t read_file(struct nas_connection *c, uint64_t offset, void *ret, size_t n)
{
#ifdef LIBNFS_API_V2
	return to_errno(c, nfs_pread(c->nfs, c->file, ret, n, offset));
#else
	return to_errno(c, nfs_pread(c->nfs, c->file, offset, n, ret));
#endif
}

static int close_file(struct nas_connection *c)
{
	int rc = c->is_written ? to_errno(c, nfs_fsync(c->nfs, c->file)) : 0;
	int closed = rc == -ETIMEDOUT || rc == -ECONNRESET ? rc : to_errno(c, nfs_close(c->nfs, c->file));

	return rc < 0 ? rc : closed;
}

static int rename_file(struct nas_connection *c, const char *from, const char *to)
{
	return to_errno(c, nfs_rename(c->nfs, from, to));
}

static int unlink_file(struct nas_connection *c, const char *path)
{
	return to_errno(c, nfs_unlink(c->nfs, path));
}

static int make_directory(struct nas_connection *c, const char *path)
{
	return to_errno(c, nfs_mkdir2(c->nfs, path, 0755));
}

static int remove_directory(struct nas_connection *c, const char *path)
{
	return to_errno(c, nfs_rmdir(c->nfs, path));
}

static int list_directory(struct nas_connection *c, const char *path, struct buf *ret)
{
	struct nfsdir *directory;
	int rc = to_errno(c, nfs_opendir(c->nfs, path, &directory));

	if (rc < 0)
		return rc;
	for (const struct nfsdirent *found; rc == 0 && (found = nfs_readdir(c->nfs, directory));) {
		struct nas_entry entry = {.bytes = found->size, .is_directory = S_ISDIR(found->mode)};

		if (strcmp(found->name, ".") == 0 || strcmp(found->name, "..") == 0)
			continue;
		if (!(found->mode & S_IFMT)) /* no attributes: the entry was just deleted, so list again */
			rc = -EAGAIN;
		text_fit(entry.name, sizeof entry.name, found->name);
		buf_append(ret, &entry, sizeof entry);
	}
	nfs_closedir(c->nfs, directory);
	return rc;
}

static int measure_space(struct nas_connection *c, struct target_space *ret)
{
	struct nfs_statvfs_64 fs;
	int rc = to_errno(c, nfs_statvfs64(c->nfs, "/", &fs));

	if (rc == 0)
		*ret = target_space_of(fs.f_blocks, fs.f_bfree, fs.f_bavail, fs.f_frsize);
	return rc;
}

const struct nas_client nas_nfs_client = {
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
	.step_bytes = 1u << 20,
	.write_remedy = "; let the export's root user write there, or the user that root is mapped to",
};
