/* SPDX-License-Identifier: Apache-2.0
 * A repository on an NFS or SMB server. The client is a library, so nothing is mounted: a server that hangs holds up
 * only this process, which can be killed, and no path leads to a local disk.
 *
 * Each attempt borrows a connection, or makes one. A file is written under a random name in tmp/, made durable, and
 * renamed. Any error that is not the server's verdict on the request discards the connection, and the attempt is
 * repeated from its beginning, so data that a rebooting server has lost is never taken for written. */
#include "features/backup/repository/nas.h"
#include "base/codec.h"
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SHARED_MAX      4                   /* attempts at a time; those on locks never wait behind a slow transfer */
#define TIMEOUT_MAX     (45 * USEC_PER_SEC) /* sleeping disks need half of it to spin up */
#define IDLE_MAX        (20 * USEC_PER_SEC) /* less than any lease of NFSv4 */
#define FIRST_STEP      (64u << 10)
#define STEP_QUICK      USEC_PER_SEC
#define DEPTH_MAX       3 /* of directories below a cluster's: VM/data/00 */
#define LONG_PATH_BYTES (PATH_BYTES_MAX + (DEPTH_MAX + 1) * (NAME_MAX + 1))

struct path {
	char text[LONG_PATH_BYTES];
};

struct attempt {
	struct target *target;
	struct nas_connection *connection;
	size_t step_bytes;
	usec_t idle_since;
	bool is_shared;
};

/* A process has one target. */
static struct {
	const struct nas_client *client;
	struct nas_address address;
	bool creates;
	pthread_mutex_t mutex;
	pthread_cond_t freed;
	struct attempt idle[SHARED_MAX + 1];
	size_t n_idle, n_shared;
	uint64_t outages;
	struct err outage; /* the last one */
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

/* Anything but the server's verdict on a request. */
static bool is_outage(int rc)
{
	static const int verdicts[] = {ENOENT, EFBIG,  ENOTDIR, EISDIR, ENAMETOOLONG,
				       ENOSPC, EDQUOT, EROFS,   EACCES, EPERM};

	for (size_t i = 0; i < ARRAY_LEN(verdicts); i++)
		if (rc == -verdicts[i])
			return false;
	return rc < 0;
}

static int explain(const struct target *t, const char *verb, const char *name, int rc, struct err *e)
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

/* Returns @result. */
static int release(struct attempt *a, const struct err *result, struct err *e)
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

/* Those that wait share the fate of the attempts before them, instead of each waiting for its own timeout. */
static int begin(struct target *t, const char *name, struct attempt *ret, struct err *e)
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
	return nas.client->connect(&nas.address, &ret->connection, &result) < 0 ? release(ret, &result, e) : 0;
}

static int end(struct attempt *a, const char *verb, const char *name, int rc, struct err *e)
{
	struct err result = {0};

	if (rc < 0)
		(void)explain(a->target, verb, name, rc, &result);
	return release(a, &result, e);
}

/* ---- files ---- */

/* Steps grow while they are quick. Large ones keep a fast link busy; on a slow one, they would time out. */
static void account(struct attempt *a, _Atomic uint64_t *counter, size_t n, usec_t began)
{
	supervisor_transfer(counter, n);
	if (clock_boottime() > began + 2 * STEP_QUICK)
		a->step_bytes = a->step_bytes > FIRST_STEP ? a->step_bytes / 2 : FIRST_STEP;
	else if (clock_boottime() < began + STEP_QUICK / 4 && n == a->step_bytes && n < nas.client->step_bytes)
		a->step_bytes *= 2;
}

/* A server that has not responded is not asked again. */
static int close_file(struct attempt *a, int rc)
{
	int closed = is_outage(rc) ? 0 : nas.client->close(a->connection);

	return rc < 0 ? rc : closed;
}

/* Only an operation that creates the repository creates its path. */
static int make_parents(const struct attempt *a, const char *path)
{
	struct buf entries = {0};
	struct path parent;
	int rc = 0;

	for (const char *slash = strchr(path + (nas.creates ? 1 : strlen(a->target->location->path) + 2), '/');
	     slash && (rc == 0 || rc == -EEXIST); slash = strchr(slash + 1, '/')) {
		(void)snprintf(parent.text, sizeof parent.text, "%.*s", (int)(slash - path), path);
		rc = nas.client->mkdir(a->connection, parent.text);
		/* Some servers check the right to create a directory before they notice that it exists. */
		if (rc == -EACCES && nas.client->list(a->connection, parent.text, &entries) == 0)
			rc = 0;
	}
	buf_free(&entries);
	return rc == -EEXIST ? 0 : rc;
}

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
		account(a, &progress.sent, (size_t)n, began);
	}
	return close_file(a, 0);
}

/* Neither protocol flushes a directory, and Samba and NFS-Ganesha respond before they commit one. A durable write
 * commits the server's journal, and with it the earlier changes. A full server must still delete. */
static int commit_names(struct attempt *a)
{
	struct path barrier;
	int rc;

	rc = write_temporary(a, (const uint8_t *)"", 1, &barrier);
	if (is_outage(rc))
		return rc;
	(void)nas.client->unlink(a->connection, barrier.text);
	return 0;
}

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

/* libsmbclient reconnects between two calls, perhaps to a server that has lost the new name. */
static int confirm(struct attempt *a, const char *path, size_t bytes)
{
	uint64_t found = 0;
	int rc = commit_names(a);

	if (rc == 0)
		rc = nas.client->open(a->connection, path, &found);
	if (rc == 0)
		rc = close_file(a, 0);
	return rc == -ENOENT || (rc == 0 && found != bytes) ? -ECONNRESET : rc;
}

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
	int rc = begin(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = check_space(&a, name, content->len);
	return end(&a, "write", name, rc < 0 ? rc : store(&a, name, content), e);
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
		account(a, &progress.received, (size_t)n, began);
	}
	return 0;
}

static int get_file(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e)
{
	struct attempt a;
	uint64_t bytes;
	int rc = begin(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = nas.client->open(a.connection, path_of(t, name).text, &bytes);
	if (rc == 0 && !length && bytes > TARGET_FILE_BYTES_MAX)
		rc = close_file(&a, -EFBIG);
	else if (rc == 0)
		rc = close_file(&a, read_range(&a, offset, length ? length : (size_t)bytes, ret));
	return end(&a, "read", name, rc, e);
}

/* ---- directories ---- */

/* 1: @path has a file within @depth levels. With @removes, its empty subdirectories are removed. */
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
	if (rc == -EACCES || rc == -EPERM) /* it may be another cluster's */
		return 1;
	return rc == -ENOENT ? 0 : rc;
}

/* B12 needs the deletion of an index file to be durable before that of its packs. */
static int remove_file(struct target *t, const char *name, struct err *e)
{
	struct attempt a;
	int rc = begin(t, name, &a, e);

	if (rc < 0)
		return rc;
	rc = nas.client->unlink(a.connection, path_of(t, name).text);
	if (rc == 0 && a.is_shared && strncmp(name, "tmp/", 4) != 0)
		rc = commit_names(&a);
	if (rc == 0 && strcmp(name, "config") == 0) /* the last file of a repository */
		(void)has_files(&a, path_of(t, "").text, DEPTH_MAX, true);
	return end(&a, "delete", name, rc, e);
}

/* For the top, @name is "", and a directory without files is left out, as in a bucket. */
static int read_directory(struct target *t, const char *name, struct buf *ret, struct err *e)
{
	const struct path path = path_of(t, name);
	struct attempt a;
	int rc = begin(t, name, &a, e);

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
	return end(&a, "list", name, rc == -ENOENT || rc > 0 ? 0 : rc, e);
}

static int walk(struct target *t, const char *directory, const char *below, target_found found, void *ctx,
		struct err *e)
{
	struct target_retry retry = {0};
	struct buf entries = {0};
	int rc;

	do
		rc = read_directory(t, join(directory, below).text, &entries, e);
	while (target_retries(t, &retry, rc));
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

	if (begin(t, "", &a, &(struct err){0}) < 0)
		return;
	(void)end(&a, "measure", "", nas.client->space(a.connection, ret), NULL);
}

static void find_bin(struct target *t, const char *deleted, struct repository_space *ret)
{
	const struct path path = path_of(t, deleted ? deleted : "");

	nas_find_bin(nas.client, &nas.address, deleted ? path.text : NULL, ret);
}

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

/* The target's kind has checked its authority. */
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
