/* SPDX-License-Identifier: Apache-2.0
 * The target driver for an NFS or SMB server. The client is a library, so nothing is mounted: a hanging server blocks
 * only this process, which can be killed, and no path can lead to a local disk.
 *
 * Each attempt at an operation takes a connection from a pool, or opens a new connection. A file is written under a
 * random name in tmp/, made durable, and renamed. After any error other than a definite answer from the server, the
 * connection is discarded and the attempt restarts. So data that a rebooting server has lost is never considered
 * written. */
#include "features/backup/repository/nas.h"
#include "base/codec.h"
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The most concurrent attempts; lock files are exempt, so they never wait for a slow transfer. */
#define SHARED_MAX      4
#define TIMEOUT_MAX     (45 * USEC_PER_SEC) /* the request timeout; sleeping disks need half as long to spin up */
#define IDLE_MAX        (20 * USEC_PER_SEC) /* idle connections are dropped before any NFSv4 lease expires */
#define FIRST_STEP      (64u << 10)
#define STEP_QUICK      USEC_PER_SEC
#define DEPTH_MAX       3 /* directory levels below a cluster's directory: VM/data/00 */
#define LONG_PATH_BYTES (PATH_BYTES_MAX + (DEPTH_MAX + 1) * (NAME_MAX + 1))

struct path {
	char text[LONG_PATH_BYTES];
};

/* One attempt at an operation, with the connection that it uses. */
struct attempt {
	struct target *target;
	struct nas_connection *connection;
	size_t step_bytes; /* the current size of each read or write */
	usec_t idle_since;
	bool is_shared; /* the attempt counts towards SHARED_MAX */
};

/* The client and its pool of connections. They are global because a process has only one target. */
static struct {
	const struct nas_client *client;
	struct nas_address address;
	bool creates;
	pthread_mutex_t mutex;
	pthread_cond_t freed;
	struct attempt idle[SHARED_MAX + 1];
	size_t n_idle, n_shared;
	uint64_t outages;
	struct err outage; /* the error of the most recent outage */
} nas = {.mutex = PTHREAD_MUTEX_INITIALIZER, .freed = PTHREAD_COND_INITIALIZER};

static struct path join(const char *directory, const char *name)
{
	struct path path;

	(void)snprintf(path.text, sizeof path.text, "%.1790s%s%.255s", directory,
		       name[0] && strcmp(directory, "/") != 0 ? "/" : "", name);
	return path;
}

static struct path path_of(const struct target *t, const char *name)
{
	struct path root;

	(void)snprintf(root.text, sizeof root.text, "/%s", t->location->path);
	return join(root.text, name);
}

/* ---- attempts ---- */

/* Returns whether @rc is a failure of the connection or the server, rather than a definite answer to the request. */
static bool is_outage(int rc)
{
	static const int verdicts[] = {ENOENT, EFBIG,  ENOTDIR, EISDIR, ENAMETOOLONG,
				       ENOSPC, EDQUOT, EROFS,   EACCES, EPERM};

	for (size_t i = 0; i < ARRAY_LEN(verdicts); i++)
		if (rc == -verdicts[i])
			return false;
	return rc < 0;
}

/* Converts the client's error @rc to an error code of target.h, and sets @e to a message with a remedy. */
static int client_error(const struct target *t, const char *verb, const char *name, int rc, struct err *e)
{
	const char *remedy = "";
	int code = rc == -ENOENT ? -ENOENT : -EIO;

	if (is_outage(rc)) {
		code = -EAGAIN;
		remedy = "; check the NAS and the network";
	} else if (rc == -ENOSPC || rc == -EDQUOT) {
		code = -ENOSPC;
		remedy = "; free space there, and check for a recycle bin";
	} else if (rc == -EROFS || rc == -EACCES || rc == -EPERM) {
		code = -EACCES;
		remedy = rc == -EROFS ? "; make the share writable" : nas.client->write_remedy;
		if (strcmp(verb, "list") == 0)
			remedy = "; make it readable";
	}
	return err_set(e, code, "cannot %s %s%s: %s%s", verb, t->location->url, path_of(t, name).text, strerror(-rc),
		       remedy);
}

/* Ends the attempt @a: returns its connection to the pool, or closes it after an outage. Copies an error in @result to
 * @e, and returns result->code. */
static int release_attempt(struct attempt *a, const struct err *result, struct err *e)
{
	bool is_kept;

	(void)pthread_mutex_lock(&nas.mutex);
	is_kept = a->connection && result->code != -EAGAIN && nas.n_idle < ARRAY_LEN(nas.idle);
	a->idle_since = clock_boottime();
	if (is_kept)
		nas.idle[nas.n_idle++] = *a;
	if (result->code == -EAGAIN || (result->code < 0 && !a->connection)) {
		nas.outages++;
		nas.outage = *result;
	}
	CHECK(!a->is_shared || nas.n_shared > 0);
	nas.n_shared -= a->is_shared;
	(void)pthread_cond_broadcast(&nas.freed);
	(void)pthread_mutex_unlock(&nas.mutex);
	if (a->connection && !is_kept)
		nas.client->disconnect(a->connection);
	progress.activity++;
	if (result->code < 0 && e)
		*e = *result;
	return result->code;
}

/* Starts an attempt on the file @name: waits for a free slot, and takes or opens a connection. If another attempt meets
 * an outage during the wait, fails with the same error, instead of waiting for another timeout. */
static int begin_attempt(struct target *t, const char *name, struct attempt *ret, struct err *e)
{
	bool is_shared = strncmp(name, "locks", 5) != 0;
	struct err result = {0};
	uint64_t outages;

	*ret = (struct attempt){.target = t, .step_bytes = FIRST_STEP};
	(void)pthread_mutex_lock(&nas.mutex);
	for (outages = nas.outages; is_shared && nas.n_shared == SHARED_MAX && outages == nas.outages;)
		(void)pthread_cond_wait(&nas.freed, &nas.mutex);
	if (outages != nas.outages)
		result = nas.outage;
	else if (nas.n_idle > 0)
		*ret = nas.idle[--nas.n_idle];
	nas.n_shared += is_shared && result.code == 0;
	(void)pthread_mutex_unlock(&nas.mutex);
	if (result.code < 0)
		return err_set(e, result.code, "%s", result.text);
	ret->target = t;
	ret->is_shared = is_shared;
	if (ret->connection && clock_boottime() < ret->idle_since + IDLE_MAX)
		return 0;
	if (ret->connection)
		nas.client->disconnect(ret->connection);
	ret->connection = NULL;
	return nas.client->connect(&nas.address, &ret->connection, &result) < 0 ? release_attempt(ret, &result, e) : 0;
}

/* Ends the attempt @a, whose client result is @rc, and returns an error code of target.h. @verb and @name go into the
 * error message. */
static int end_attempt(struct attempt *a, const char *verb, const char *name, int rc, struct err *e)
{
	struct err result = {0};

	if (rc < 0)
		(void)client_error(a->target, verb, name, rc, &result);
	return release_attempt(a, &result, e);
}

/* ---- files ---- */

/* Counts @n transferred bytes, and adapts the request size: it doubles after a fast request, and halves after a slow
 * request. Large requests keep a fast link busy, but would time out on a slow link. */
static void count_and_adapt_step(struct attempt *a, _Atomic uint64_t *counter, size_t n, usec_t began)
{
	supervisor_transfer(counter, n);
	if (clock_boottime() > began + 2 * STEP_QUICK)
		a->step_bytes = a->step_bytes > FIRST_STEP ? a->step_bytes / 2 : FIRST_STEP;
	else if (clock_boottime() < began + STEP_QUICK / 4 && n == a->step_bytes && n < nas.client->step_bytes)
		a->step_bytes *= 2;
}

/* Closes the open file, and returns @rc if that is an error, or else the result of closing. After an outage it skips
 * the close, which would only time out too. */
static int close_file(struct attempt *a, int rc)
{
	int closed = is_outage(rc) ? 0 : nas.client->close(a->connection);

	return rc < 0 ? rc : closed;
}

/* Creates the parent directories of @path. The repository's own directory, and those above it, are created only if the
 * target was opened with `creates`. */
static int make_parents(const struct attempt *a, const char *path)
{
	struct buf entries = {0};
	struct path parent;
	int rc = 0;

	for (const char *slash = strchr(path + (nas.creates ? 1 : strlen(a->target->location->path) + 2), '/');
	     slash && (rc == 0 || rc == -EEXIST); slash = strchr(slash + 1, '/')) {
		(void)snprintf(parent.text, sizeof parent.text, "%.*s", (int)(slash - path), path);
		rc = nas.client->mkdir(a->connection, parent.text);
		/* Some servers return EACCES instead of EEXIST for a directory that exists. */
		if (rc == -EACCES && nas.client->list(a->connection, parent.text, &entries) == 0)
			rc = 0;
	}
	buf_free(&entries);
	return rc == -EEXIST ? 0 : rc;
}

/* Writes @data durably to a new file with a random name in tmp/, and sets @ret to its path. */
static int write_temporary(struct attempt *a, const uint8_t *data, size_t bytes, struct path *ret)
{
	struct id id;
	int rc;

	random_bytes(&id, sizeof id);
	*ret = path_of(a->target, target_name("tmp", &id).text);
	rc = nas.client->create(a->connection, ret->text);
	if (rc == -ENOENT && (rc = make_parents(a, ret->text)) == 0)
		rc = nas.client->create(a->connection, ret->text);
	if (rc < 0)
		return rc;
	for (size_t done = 0; done < bytes;) {
		usec_t began = clock_boottime();
		ssize_t n = nas.client->write(a->connection, done, data + done,
					      bytes - done < a->step_bytes ? bytes - done : a->step_bytes);

		if (n <= 0)
			return close_file(a, n < 0 ? (int)n : -EIO);
		done += (size_t)n;
		count_and_adapt_step(a, &progress.sent, (size_t)n, began);
	}
	return close_file(a, 0);
}

/* Makes earlier renames and deletions durable. Neither protocol can flush a directory, and Samba and NFS-Ganesha
 * respond before such changes are durable. So this writes a one-byte file, which commits the server's journal. Only an
 * outage is an error, because deleting must also work on a full server. */
static int sync_directories(struct attempt *a)
{
	struct path barrier;
	int rc;

	rc = write_temporary(a, (const uint8_t *)"", 1, &barrier);
	if (is_outage(rc))
		return rc;
	(void)nas.client->unlink(a->connection, barrier.text);
	return 0;
}

/* Returns -ENOSPC if @name is a pack that does not fit. Other files may use the reserve. */
static int check_space(const struct attempt *a, const char *name, size_t bytes)
{
	struct target_space space;
	int rc;

	if (strncmp(name, "data/", 5) != 0)
		return 0;
	rc = nas.client->space(a->connection, &space);
	if (rc < 0)
		return rc;
	return target_pack_fits(bytes, &space) ? 0 : -ENOSPC;
}

/* Makes the rename to @path durable, and checks that the file exists with the size @bytes. libsmbclient may have
 * reconnected between two calls, to a server that has rebooted and lost the rename. */
static int confirm(struct attempt *a, const char *path, size_t bytes)
{
	uint64_t found = 0;
	int rc = sync_directories(a);

	if (rc == 0)
		rc = nas.client->open(a->connection, path, &found);
	if (rc == 0)
		rc = close_file(a, 0);
	return rc == -ENOENT || (rc == 0 && found != bytes) ? -ECONNRESET : rc;
}

/* Writes @content to a temporary file, renames that to @name, and confirms the result. */
static int store(struct attempt *a, const char *name, const struct buf *content)
{
	const struct path path = path_of(a->target, name);
	struct path temporary;
	int rc = write_temporary(a, content->data, content->len, &temporary);

	if (rc == 0) {
		rc = nas.client->rename(a->connection, temporary.text, path.text);
		if (rc == -ENOENT && (rc = make_parents(a, path.text)) == 0)
			rc = nas.client->rename(a->connection, temporary.text, path.text);
	}
	if (rc < 0 && !is_outage(rc))
		(void)nas.client->unlink(a->connection, temporary.text);
	return rc < 0 ? rc : confirm(a, path.text, content->len);
}

static int put_file(struct target *t, const char *name, const struct buf *content, struct err *e)
{
	struct attempt a;
	int rc = begin_attempt(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = check_space(&a, name, content->len);
	return end_attempt(&a, "write", name, rc < 0 ? rc : store(&a, name, content), e);
}

static int read_range(struct attempt *a, uint64_t offset, size_t length, struct buf *ret)
{
	(void)buf_reserve(ret, length);
	while (ret->len < length) {
		usec_t began = clock_boottime();
		ssize_t n = nas.client->read(a->connection, offset + ret->len, ret->data + ret->len,
					     length - ret->len < a->step_bytes ? length - ret->len : a->step_bytes);

		if (n <= 0)
			return (int)n;
		ret->len += (size_t)n;
		count_and_adapt_step(a, &progress.received, (size_t)n, began);
	}
	return 0;
}

static int get_file(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e)
{
	struct attempt a;
	uint64_t bytes;
	int rc = begin_attempt(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = nas.client->open(a.connection, path_of(t, name).text, &bytes);
	if (rc == 0 && !length && bytes > TARGET_FILE_BYTES_MAX)
		rc = close_file(&a, -EFBIG);
	else if (rc == 0)
		rc = close_file(&a, read_range(&a, offset, length ? length : (size_t)bytes, ret));
	return end_attempt(&a, "read", name, rc, e);
}

/* ---- directories ---- */

/* Returns 1 if the directory @path has a file within @depth levels, 0 if not, or a negative error. With @removes, also
 * deletes the empty subdirectories. */
static int has_files(const struct attempt *a, const char *path, unsigned depth, bool removes)
{
	struct buf entries = {0};
	int rc = nas.client->list(a->connection, path, &entries);

	progress.activity++;
	for (size_t i = 0; (rc == 0 || (rc > 0 && removes)) && i < COUNT(struct nas_entry, &entries); i++) {
		const struct nas_entry *entry = ITEMS(struct nas_entry, &entries) + i;
		const struct path below = join(path, entry->name);
		int found = depth == 0 || !entry->is_directory ? 1 : has_files(a, below.text, depth - 1, removes);

		if (found == 0 && removes)
			(void)nas.client->rmdir(a->connection, below.text);
		rc = found ? found : rc;
	}
	buf_free(&entries);
	if (rc == -EACCES || rc == -EPERM) /* an unreadable directory may hold another cluster's files */
		return 1;
	return rc == -ENOENT ? 0 : rc;
}

/* Deletes the file @name. Except for locks and temporary files, makes that durable: the deletion of an index file must
 * be durable before its packs are deleted (B12). */
static int remove_file(struct target *t, const char *name, struct err *e)
{
	struct attempt a;
	int rc = begin_attempt(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = nas.client->unlink(a.connection, path_of(t, name).text);
	if (rc == 0 && a.is_shared && strncmp(name, "tmp/", 4) != 0)
		rc = sync_directories(&a);
	if (rc == 0 && strcmp(name, "config") == 0) /* `config` is deleted last, so remove the empty directories now */
		(void)has_files(&a, path_of(t, "").text, DEPTH_MAX, true);
	return end_attempt(&a, "delete", name, rc, e);
}

/* Replaces @ret by the entries of the directory @name. For the top directory, @name is "", and subdirectories without
 * files are not reported as directories, as in a bucket. */
static int read_directory(struct target *t, const char *name, struct buf *ret, struct err *e)
{
	const struct path path = path_of(t, name);
	struct attempt a;
	int rc = begin_attempt(t, name, &a, e);

	if (rc < 0)
		return rc;
	ret->len = 0;
	rc = nas.client->list(a.connection, path.text, ret);
	for (size_t i = 0; !name[0] && rc >= 0 && i < COUNT(struct nas_entry, ret); i++) {
		struct nas_entry *entry = ITEMS(struct nas_entry, ret) + i;

		if (t->lists_clusters && !repository_is_cluster(entry->name))
			entry->is_directory = false;
		rc = entry->is_directory ? has_files(&a, join(path.text, entry->name).text, DEPTH_MAX, false) : 0;
		entry->is_directory = rc > 0;
	}
	return end_attempt(&a, "list", name, rc == -ENOENT || rc > 0 ? 0 : rc, e);
}

/* Calls @found for the files in @directory and in its direct subdirectories, or, if @directory is "", for the top-level
 * directories. @below is the current subdirectory, or "". */
static int walk(struct target *t, const char *directory, const char *below, target_found found, void *ctx,
		struct err *e)
{
	struct target_retry retry = {0};
	struct buf entries = {0};
	int rc;

	do
		rc = read_directory(t, join(directory, below).text, &entries, e);
	while (target_wait_to_retry(t, &retry, rc));
	for (size_t i = 0; rc == 0 && i < COUNT(struct nas_entry, &entries); i++) {
		const struct nas_entry *entry = ITEMS(struct nas_entry, &entries) + i;

		if (entry->name[0] == '.')
			continue;
		if (entry->is_directory == !directory[0])
			found(ctx, below[0] ? join(below, entry->name).text : entry->name, entry->bytes);
		else if (entry->is_directory && !below[0] && target_path_is_valid(entry->name))
			rc = walk(t, directory, entry->name, found, ctx, e);
	}
	buf_free(&entries);
	return rc;
}

static int list_files(struct target *t, const char *directory, target_found found, void *ctx, struct err *e)
{
	return walk(t, directory ? directory : "", "", found, ctx, e);
}

static void measure(struct target *t, struct target_space *ret)
{
	struct attempt a;

	if (begin_attempt(t, "", &a, &(struct err){0}) < 0)
		return;
	(void)end_attempt(&a, "measure", "", nas.client->space(a.connection, ret), NULL);
}

static void find_bin(struct target *t, const char *deleted, struct repository_space *ret)
{
	const struct path path = path_of(t, deleted ? deleted : "");

	nas_find_bin(nas.client, &nas.address, deleted ? path.text : NULL, ret);
}

/* Decodes the percent escapes of a URL path, and removes trailing slashes. Returns false for an invalid escape, or an
 * escaped character below 0x20. */
static bool decode_path(const char *text, char ret[PATH_BYTES_MAX])
{
	size_t n = 0;

	for (; *text; text++) {
		int high = *text == '%' ? hex_digit((char)tolower((unsigned char)text[1])) : -1;
		int low = high < 0 ? -1 : hex_digit((char)tolower((unsigned char)text[2]));

		if (*text == '%' && (low < 0 || high < 2))
			return false;
		ret[n++] = (char)(low < 0 ? *text : high * 16 + low);
		text += low < 0 ? 0 : 2;
	}
	while (n > 1 && ret[n - 1] == '/')
		n--;
	ret[n] = '\0';
	return true;
}

/* Splits @url into host, port and path, which point to static memory. The host and port were already validated when the
 * target was applied. */
static bool parse_url(const char *url, struct nas_address *ret)
{
	static char host[PATH_BYTES_MAX], path[PATH_BYTES_MAX];
	const char *authority = strstr(url, "://"), *slash = authority ? strchr(authority + 3, '/') : NULL;
	char *end;

	if (!slash)
		return false;
	(void)snprintf(host, sizeof host, "%.*s", (int)(slash - authority - 3), authority + 3);
	end = host + strcspn(host, host[0] == '[' ? "]" : ":");
	ret->port = strchr(end, ':') ? (unsigned)strtoul(strchr(end, ':') + 1, NULL, 10) : 0;
	*end = '\0';
	ret->host = host + (host[0] == '[');
	ret->path = path;
	return decode_path(slash, path);
}

int target_nas_open(struct target *t, bool creates, struct err *e)
{
	static const struct target_driver driver = {put_file, get_file, remove_file, list_files, measure, find_bin};

	t->driver = &driver;
	nas.client = t->location->target == REPOSITORY_NFS ? &nas_nfs_client : &nas_smb_client;
	nas.creates = creates;
	nas.address.location = t->location;
	nas.address.timeout_ms = (int)((t->patience < TIMEOUT_MAX ? t->patience : TIMEOUT_MAX) / USEC_PER_MS);
	if (!parse_url(t->location->url, &nas.address))
		return err_set(e, -EINVAL,
			       "invalid URL '%s': use nfs://HOST/EXPORT or smb://HOST/SHARE, and write '%%' as %%25",
			       t->location->url);
	return 0;
}
