/* SPDX-License-Identifier: Apache-2.0
 * `kedge node reset`: stop this machine's node and erase its state, so that it can join a cluster as a new node.
 *
 * kedge.conf is renamed first and the Raft log is erased last. After an interruption the node does not start, init and
 * join refuse the directory, and the command can be repeated. Only Kedge's own entries are erased. */
#include "cli/command.h"
#include "cli/dry_run.h"
#include "cli/node_stop.h"
#include "base/storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONFIG       "kedge.conf"
#define CONFIG_SAVED "kedge.conf.old"

/* Patterns, in the order of removal. */
static const char *const owned[] = {"volumes",         "volumes.closed",  "pool-notes", "images",
				    "backup",          "libvirt",         "console",    "log",
				    "metrics",         "audit",           "run",        "pki",
				    "unlock",          "unlock.new",      "encrypted",  "encrypted.new",
				    "identity",        "bootstrap",       "reserve",    "started",
				    "crashes",         "skipped-entries", "wg.key",     "net[0-9]*.dhcp",
				    "net[0-9]*.hosts", "state.db*",       "self",       "log-watermark",
				    "accept-log-loss", "raft.*",          "raft"};

static int erase_matching(int parent, const char *directory, const char *pattern, bool follow);

/* Mount points are emptied and kept. So are symbolic links to directories if @follow is set. */
static int erase_entry(int parent, const char *name, bool follow)
{
	int rc = erase_matching(parent, name, NULL, follow);

	if (rc == -ENOTDIR || rc == -ELOOP || rc == -ENOENT)
		return unlinkat(parent, name, 0) == 0 || errno == ENOENT ? 0 : -errno;
	if (rc == 0)
		(void)unlinkat(parent, name, AT_REMOVEDIR);
	return rc;
}

static bool matches(const char *name, const char *pattern)
{
	if (pattern)
		return fnmatch(pattern, name, 0) == 0;
	return strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0;
}

/* @pattern is NULL below the top level, where everything is erased and no link is followed. */
static int erase_matching(int parent, const char *directory, const char *pattern, bool follow)
{
	int fd = openat(parent, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (follow ? 0 : O_NOFOLLOW)), rc = 0;
	const struct dirent *entry;
	DIR *stream;

	if (fd < 0)
		return -errno;
	stream = fdopendir(fd);
	CHECK(stream != NULL);
	while (rc == 0 && (entry = readdir(stream)) != NULL)
		if (matches(entry->d_name, pattern))
			rc = erase_entry(fd, entry->d_name, pattern != NULL);
	if (rc == 0 && follow && fsync(fd) < 0)
		rc = -errno;
	(void)closedir(stream);
	return rc;
}

/* The pools themselves stay, for the next cluster. */
static int erase_pools(int fd)
{
	int pools = openat(fd, POOL_DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc = 0;
	DIR *stream = pools < 0 ? NULL : fdopendir(pools);
	const struct dirent *entry;

	while (stream && (rc == 0 || rc == -ENOENT) && (entry = readdir(stream)) != NULL) {
		char volumes[sizeof entry->d_name + sizeof "/volumes"];

		(void)snprintf(volumes, sizeof volumes, "%s/volumes", entry->d_name);
		if (name_is_valid(entry->d_name))
			rc = erase_matching(pools, volumes, NULL, true);
	}
	if (stream)
		(void)closedir(stream);
	return rc == -ENOENT ? 0 : rc;
}

static int erase(int fd, const char *dir, struct err *e)
{
	int saved;

	if (renameat(fd, CONFIG, fd, CONFIG_SAVED) < 0 && errno != ENOENT)
		return err_set(e, PROTO_E_INTERNAL, "rename %s/" CONFIG ": %s", dir, strerror(errno));
	saved = openat(fd, CONFIG_SAVED, O_RDONLY | O_CREAT | O_CLOEXEC, 0600); /* marks the directory for a retry */
	if (saved >= 0)
		(void)close(saved);
	if (fsync(fd) < 0)
		return err_set(e, PROTO_E_INTERNAL, "sync %s: %s", dir, strerror(errno));
	if (erase_pools(fd) < 0)
		return err_set(e, PROTO_E_INTERNAL,
			       "erase %s/" POOL_DIRECTORY ": a pool is unusable (kedge pool rm --force)", dir);
	for (size_t i = 0; i < ARRAY_LEN(owned); i++) {
		int rc = erase_matching(fd, ".", owned[i], true);

		if (rc < 0)
			return err_set(e, PROTO_E_INTERNAL, "erase %s/%s: %s (repeat kedge node reset)", dir, owned[i],
				       strerror(-rc));
	}
	storage_key_forget(dir);
	return 0;
}

static bool has(int fd, const char *name)
{
	return fd >= 0 && faccessat(fd, name, F_OK, 0) == 0;
}

static bool has_node(int fd)
{
	return has(fd, CONFIG) || has(fd, CONFIG_SAVED) || has(fd, "raft/metadata1") || has(fd, "run/guard.lock");
}

/* A node that is stopped or cut off cannot tell whether it is still a member; then only the confirmation applies. */
static int check_not_member(const struct args *args, struct err *e)
{
	struct rpc_answer status = {0};
	struct err ignored = {0};
	char name[NAME_BYTES_MAX];
	int rc = 0;

	if (ask_local_status(args, &status, &ignored) == 0 && flag_of(status.result, "quorum") &&
	    unpack_count(unpack_key(status.result, "nodes")) > 1) {
		(void)text_of(status.result, "node", name, sizeof name);
		rc = err_set(e, PROTO_E_CONFLICT,
			     "node %s is an active cluster member: run kedge node remove %s first (or use --force)",
			     name, name);
	}
	rpc_free(&status);
	return rc;
}

/* The target of a link may be shared with other software, as in log -> /var/log. */
static int check_no_links(int fd, const char *dir, struct err *e)
{
	for (size_t i = 0; fd >= 0 && i < ARRAY_LEN(owned); i++) {
		char target[PATH_BYTES_MAX] = "";
		struct stat st;

		if (readlinkat(fd, owned[i], target, sizeof target - 1) > 0 && fstatat(fd, owned[i], &st, 0) == 0 &&
		    S_ISDIR(st.st_mode))
			return err_set(e, PROTO_E_CONFLICT,
				       "%s/%s is a symbolic link to %s: remove the link, or use --force to erase "
				       "everything in that directory",
				       dir, owned[i], target);
	}
	return 0;
}

static void report(const struct args *args, bool erased)
{
	if (args->json)
		(void)printf("{\"erased\": %s}\n", erased ? "true" : "false");
	else if (erased)
		(void)printf("The node is erased; its settings are in " CONFIG_SAVED
			     ". Next: kedge join TOKEN, or kedge init\n");
	else
		(void)printf("No node data found, so nothing was erased. Next: kedge join TOKEN, or kedge init\n");
}

static int preview(const struct args *args, int fd, struct err *e)
{
	struct buf effects = {0};

	if (has_node(fd)) {
		dry_run_add(&effects, "stop", "node", args->dir, "is stopped, and its guests are killed");
		dry_run_add(&effects, "erase", "node", args->dir, "loses all its replicas, images, snapshots and keys");
	}
	return dry_run_report_effects(args, &effects, e);
}

static int reset(const struct args *args, int fd, struct err *e)
{
	int rc = args->force ? 0 : check_not_member(args, e);

	if (rc == 0 && !args->force)
		rc = check_no_links(fd, args->dir, e);
	if (rc < 0)
		return rc;
	if (args->previews)
		return preview(args, fd, e);
	if (!args->yes)
		print_warning("this kills the node's guests and ERASES all replicas, images and keys in %s and its "
			      "pools. Data that "
			      "no other node has is lost.",
			      args->dir);
	if (!confirmed(args, "erase"))
		return err_set(e, PROTO_E_INVALID,
			       "node reset: not confirmed, nothing was changed (use --yes to confirm)");
	rc = node_stop(args->dir, e);
	if (rc == 0 && has_node(fd))
		rc = erase(fd, args->dir, e);
	if (rc == 0)
		report(args, has_node(fd));
	return rc;
}

int command_node_reset(const struct args *args, struct err *e)
{
	struct args local = *args;
	int fd, rc;

	local.dir = context_dir(args);
	if (context_is_remote(args))
		return err_set(
			e, PROTO_E_INVALID,
			"node reset acts on this machine, but a remote context is selected: use --context local");
	if (local.dir[0] == '\0')
		return err_set(e, PROTO_E_INVALID, "--dir is empty: specify the node's data directory");
	fd = open(local.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 && errno != ENOENT)
		return err_set(e, PROTO_E_INVALID, "open %s: %s", local.dir, strerror(errno));
	rc = reset(&local, fd, e);
	if (fd >= 0)
		(void)close(fd);
	return rc;
}
