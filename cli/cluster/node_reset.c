/* SPDX-License-Identifier: Apache-2.0
 * `kedge node reset`: stop this machine's node and erase its state, so that it can join a cluster as a new node.
 *
 * kedge.conf is renamed first and the Raft log is erased last. After an interruption the node does not start, init and
 * join refuse the directory, and the command can be repeated. Only Kedge's own entries are erased. */
#include "cli/command.h"
#include "cli/objects/dry_run.h"
#include "cli/cluster/last_replicas.h"
#include "cli/cluster/node_stop.h"
#include "base/storage/storage.h"
#include "proto/proto.h"
#include "proto/replica_label.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONFIG        "kedge.conf"
#define CONFIG_SAVED  "kedge.conf.old"
#define MAY_BE_NEWEST "may have its newest data only on this node; see kedge pool import --help"

/* One pass over the replicas in all pools. It lists those of other nodes, and never erases them (V70). */
struct sweep {
	enum { SWEEP_WARN_OF_SET_ASIDE, SWEEP_WARN_OF_ALL, SWEEP_ERASE } action;
	struct buf *effects;                /* NULL: warnings are printed */
	char id[64], name[64], cluster[64]; /* from kedge.conf; "": unknown */
	bool has_foreign;                   /* the pool that was visited last */
};

/* Patterns, in the order of removal. */
static const char *const owned[] = {"volumes",         "volumes.closed",  "pool-notes", "images",
				    "backup",          "libvirt",         "console",    "log",
				    "metrics",         "audit",           "run",        "pki",
				    "unlock",          "unlock.new",      "encrypted",  "encrypted.new",
				    "identity",        "bootstrap",       "reserve*",   "started",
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

static void read_identity(const char *dir, struct sweep *s)
{
	char path[PATH_BYTES_MAX + 32], line[256];
	bool is_node = false;
	FILE *config;

	(void)snprintf(path, sizeof path, "%.1000s/" CONFIG, dir);
	if (access(path, F_OK) < 0)
		(void)snprintf(path, sizeof path, "%.1000s/" CONFIG_SAVED, dir);
	config = fopen(path, "re");
	while (config && fgets(line, sizeof line, config)) {
		char key[64], value[64] = "";

		if (sscanf(line, " [%63[a-z]", key) == 1)
			is_node = strcmp(key, "node") == 0;
		if (!is_node || sscanf(line, " %63[a-z] %*[=:] %63s", key, value) != 2)
			continue;
		if (strcmp(key, "id") == 0)
			memcpy(s->id, value, sizeof value);
		else if (strcmp(key, "name") == 0)
			memcpy(s->name, value, sizeof value);
		else if (strcmp(key, "cluster") == 0)
			memcpy(s->cluster, value, sizeof value);
	}
	if (config)
		(void)fclose(config);
}

/* A replacement has the name of its predecessor, but another ID. */
static bool is_own(const struct sweep *s, const struct replica_label *label)
{
	return strcmp(label->cluster, s->cluster) == 0 && strcmp(label->node, s->name) == 0 &&
	       number_node(label->number) == strtoul(s->id, NULL, 10);
}

static int sweep_entry(struct sweep *s, int parent, const char *volumes, const char *name)
{
	struct buf path = {0}, text = {0};
	struct replica_label label;
	bool has_label;
	int rc = 0;

	buf_printf(&path, "%s/%s%c", volumes, name, '\0');
	has_label = replica_label_read((const char *)path.data, &label);
	if (has_label && !is_own(s, &label)) {
		buf_printf(&text, "has a replica from node %s of cluster %s, which remains in %s/%s%c", label.node,
			   label.cluster, volumes, name, '\0');
		dry_run_warn(s->effects, "volume", label.name, (const char *)text.data);
		s->has_foreign = true;
	} else if (s->action == SWEEP_ERASE) {
		rc = erase_entry(parent, name, false);
	} else if (has_label && (s->action == SWEEP_WARN_OF_ALL || strcmp(label.volume, name) != 0)) {
		dry_run_warn(s->effects, "volume", label.name, MAY_BE_NEWEST);
	}
	buf_free(&path);
	buf_free(&text);
	return rc;
}

static int sweep_pool(struct sweep *s, const char *volumes)
{
	DIR *stream = opendir(volumes);
	const struct dirent *entry;
	int rc = 0;

	s->has_foreign = false;
	if (!stream)
		return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
	while (rc == 0 && (entry = readdir(stream)) != NULL)
		if (matches(entry->d_name, NULL))
			rc = sweep_entry(s, dirfd(stream), volumes, entry->d_name);
	if (rc == 0 && s->action == SWEEP_ERASE && fsync(dirfd(stream)) < 0)
		rc = -errno;
	(void)closedir(stream);
	return rc;
}

/* The default pool comes last. Named pools themselves stay, for the next cluster. */
static int sweep_pools(struct sweep *s, const char *dir, struct err *e)
{
	char path[PATH_BYTES_MAX + 512];
	const struct dirent *entry;
	DIR *stream;
	int rc = 0;

	read_identity(dir, s);
	(void)snprintf(path, sizeof path, "%.1000s/" POOL_DIRECTORY, dir);
	stream = opendir(path);
	while (stream && rc == 0 && (entry = readdir(stream)) != NULL) {
		(void)snprintf(path, sizeof path, "%.1000s/" POOL_DIRECTORY "/%s/volumes", dir, entry->d_name);
		if (name_is_valid(entry->d_name))
			rc = sweep_pool(s, path);
	}
	if (stream)
		(void)closedir(stream);
	if (rc < 0)
		return err_set(e, PROTO_E_INTERNAL,
			       "erase %s/" POOL_DIRECTORY ": a pool is unusable (kedge pool rm --force)", dir);
	(void)snprintf(path, sizeof path, "%.1000s/volumes", dir);
	rc = sweep_pool(s, path);
	return rc < 0 ? err_set(e, PROTO_E_INTERNAL, "erase %s: %s (repeat kedge node reset)", path, strerror(-rc)) : 0;
}

/* Without kedged, any replica may be the last one in sync. */
static void warn_of_replicas(const struct args *args, struct buf *effects)
{
	bool is_informed = last_replicas_warn(args, NULL, MAY_BE_NEWEST, effects);
	struct sweep s = {.action = is_informed ? SWEEP_WARN_OF_SET_ASIDE : SWEEP_WARN_OF_ALL, .effects = effects};

	if (sweep_pools(&s, args->dir, &(struct err){0}) < 0)
		dry_run_warn(effects, "node", args->dir, "has an unreadable pool, so not all replicas are listed");
}

static int erase(int fd, const char *dir, struct err *e)
{
	struct sweep s = {.action = SWEEP_ERASE};
	int saved;

	if (renameat(fd, CONFIG, fd, CONFIG_SAVED) < 0 && errno != ENOENT)
		return err_set(e, PROTO_E_INTERNAL, "rename %s/" CONFIG ": %s", dir, strerror(errno));
	saved = openat(fd, CONFIG_SAVED, O_RDONLY | O_CREAT | O_CLOEXEC, 0600); /* marks the directory for a retry */
	if (saved >= 0)
		(void)close(saved);
	if (fsync(fd) < 0)
		return err_set(e, PROTO_E_INTERNAL, "sync %s: %s", dir, strerror(errno));
	if (sweep_pools(&s, dir, e) < 0)
		return e->code;
	for (size_t i = 0; i < ARRAY_LEN(owned); i++) {
		int rc =
			s.has_foreign && strcmp(owned[i], "volumes") == 0 ? 0 : erase_matching(fd, ".", owned[i], true);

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
		warn_of_replicas(args, &effects);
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
	if (!args->yes && has_node(fd))
		warn_of_replicas(args, NULL);
	if (!args->yes)
		print_warning("this kills the node's guests and ERASES its replicas, images and keys in %s and its "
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
