/* SPDX-License-Identifier: Apache-2.0
 * Turns a blank disk of this host into a pool, mounts an existing one, and takes a pool out of service. */
#include "features/disks/cli/pools.h"

#include "base/child.h"
#include "base/codec.h"
#include "cli/dry_run.h"
#include "proto/replica_label.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#define FSTAB_BYTES_MAX (1U << 20)
#define TOOL_PATIENCE   (3600 * USEC_PER_SEC)
#define NOT_INSTALLED   127
#define MOUNT_OPTIONS   "noatime,nodev,nosuid"

struct pool_disk {
	const char *name, *type;
	char device[PATH_MAX], parent[PATH_MAX + 16], dir[PATH_MAX + 96];
	char uuid[40];
	char found[REASON_BYTES_MAX]; /* the first signature on the device */
};

static const char *fstab_path(void)
{
	return getenv("KEDGE_FSTAB") ? getenv("KEDGE_FSTAB") : "/etc/fstab";
}

static int failed(struct err *e, const char *verb, const char *path)
{
	return err_set(e, PROTO_E_INTERNAL, "%s %s: %s", verb, path, strerror(errno));
}

/* @ret_line is the first line that it prints. */
static int run(const char *const *argv, char ret_line[REASON_BYTES_MAX], struct err *e)
{
	struct buf text = {0};
	int status = child_run(&(struct child){.argv = argv, .patience = TOOL_PATIENCE}, &text);

	buf_append(&text, "", 1);
	text.data[strcspn((char *)text.data, "\n")] = '\0';
	text_fit(ret_line, REASON_BYTES_MAX, (char *)text.data);
	buf_free(&text);
	if (status == NOT_INSTALLED)
		return err_set(e, PROTO_E_INVALID, "%s is not installed, or not in PATH", argv[0]);
	return status == 0 ? 0 : err_set(e, PROTO_E_INTERNAL, "%s has failed: %s", argv[0], ret_line);
}

static int locate(const struct args *args, struct pool_disk *d, struct err *e)
{
	char dir[PATH_MAX];

	d->name = args->words[0];
	if (context_is_remote(args))
		return err_set(e, PROTO_E_INVALID, "pool '%s': run this command on the node itself, without a context",
			       d->name);
	if (!name_is_valid(d->name) || !pool_stored(d->name)[0])
		return err_set(e, PROTO_E_INVALID,
			       "pool '%s': use at most 63 letters, digits, '.', '_' and '-', and another name "
			       "than " POOL_DEFAULT,
			       d->name);
	if (!realpath(context_dir(args), dir))
		return err_set(e, PROTO_E_NOT_FOUND, "data directory %s: %s; run kedge init or kedge join first",
			       context_dir(args), strerror(errno));
	if (strpbrk(dir, " \t\n\\"))
		return err_set(e, PROTO_E_INVALID,
			       "data directory '%s': pools need a path without spaces or backslashes", dir);
	(void)snprintf(d->parent, sizeof d->parent, "%s/" POOL_DIRECTORY, dir);
	(void)snprintf(d->dir, sizeof d->dir, "%s/%.63s", d->parent, d->name);
	return 0;
}

/* The entries of @path that are not hidden, and with @is_replica only those named by an ID. Or a negative errno. */
static int count_entries(const char *path, bool is_replica)
{
	const struct dirent *entry;
	DIR *d = opendir(path);
	int n = 0;

	if (!d)
		return -errno;
	while ((entry = readdir(d)))
		n += entry->d_name[0] != '.' && (!is_replica || strlen(entry->d_name) == VOLUME_NAME_ID - 1);
	(void)closedir(d);
	return n;
}

/* Otherwise it keeps the mount unit of a disk that was replaced. */
static void tell_systemd(void)
{
	char line[REASON_BYTES_MAX];
	struct err e = {0};

	if (!getenv("KEDGE_FSTAB") && access("/run/systemd/system", F_OK) == 0 &&
	    run((const char *[]){"systemctl", "daemon-reload", NULL}, line, &e) < 0)
		print_warning("%s; run systemctl daemon-reload", e.text);
}

/* Replace the lines for the pool's mount point by @line, and keep all others as they are. */
static int edit_fstab(const struct pool_disk *d, const char *line, struct err *e)
{
	struct buf old = {0}, new = {0};
	int rc = file_read(fstab_path(), FSTAB_BYTES_MAX, &old, e);

	buf_append(&old, "", 1);
	for (const char *at = (char *)old.data, *end; *at; at = *end ? end + 1 : end) {
		const char *source = at + strspn(at, " \t"), *target = source + strcspn(source, " \t\n");

		end = at + strcspn(at, "\n");
		target += strspn(target, " \t");
		if (*source == '#' || strcspn(target, " \t\n") != strlen(d->dir) ||
		    strncmp(target, d->dir, strlen(d->dir)) != 0)
			buf_printf(&new, "%.*s\n", (int)(end - at), at);
	}
	buf_printf(&new, "%s", line);
	if (rc == 0 || rc == -ENOENT)
		rc = file_replace(fstab_path(), new.data, new.len, 0644, e);
	if (rc == 0)
		tell_systemd();
	buf_free(&old);
	buf_free(&new);
	return rc < 0 ? err_wrap(e, PROTO_E_INTERNAL, "pool '%s'", d->name) : 0;
}

/* ---- create ---- */

static int check_name(const struct pool_disk *d, struct err *e)
{
	if (access(d->dir, F_OK) == 0 || errno != ENOENT)
		return err_set(e, PROTO_E_EXISTS,
			       "pool '%s' already exists on this host; to replace its disk, run kedge pool rm first",
			       d->name);
	if (count_entries(d->parent, false) >= POOLS_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "pool '%s': the limit of %d pools per node is reached", d->name,
			       POOLS_MAX);
	return 0;
}

static int read_signature(const struct pool_disk *d, const char *column, char ret[REASON_BYTES_MAX], struct err *e)
{
	return run((const char *[]){"wipefs", "--no-act", "--noheadings", "--output", column, d->device, NULL}, ret, e);
}

/* The kernel refuses O_EXCL if the device or one of its partitions is mounted, or belongs to another device. */
static int check_device(const char *given, struct pool_disk *d, struct err *e)
{
	struct stat st;
	int fd;

	if (!realpath(given, d->device) || stat(d->device, &st) < 0 || !S_ISBLK(st.st_mode))
		return err_set(e, PROTO_E_INVALID, "%s is not a block device (lsblk)", given);
	fd = open(d->device, O_RDONLY | O_EXCL | O_CLOEXEC);
	if (fd < 0 && errno == EBUSY)
		return err_set(e, PROTO_E_CONFLICT, "%s is in use; name another disk (lsblk)", given);
	if (fd < 0)
		return err_set(e, PROTO_E_INVALID, "open %s: %s; run this command as root", given, strerror(errno));
	(void)close(fd);
	return read_signature(d, "TYPE", d->found, e);
}

static int format(struct pool_disk *d, struct err *e)
{
	char hex[33], option[48], line[REASON_BYTES_MAX];
	uint8_t id[16];

	random_bytes(id, sizeof id);
	hex_encode(id, sizeof id, hex);
	(void)snprintf(d->uuid, sizeof d->uuid, "%.8s-%.4s-4%.3s-8%.3s-%.12s", hex, hex + 8, hex + 13, hex + 17,
		       hex + 20);
	(void)snprintf(option, sizeof option, "uuid=%s", d->uuid);
	if (strcmp(d->type, "xfs") == 0)
		return run((const char *[]){"mkfs.xfs", "-q", "-m", option, d->device, NULL}, line, e);
	return run((const char *[]){"mkfs.ext4", "-q", "-m", "0", "-U", d->uuid, d->device, NULL}, line, e);
}

/* Now, and at each boot. */
static int mount_pool(const struct pool_disk *d, struct err *e)
{
	char line[sizeof d->dir + 128];
	int rc;

	if ((mkdir(d->parent, 0700) < 0 && errno != EEXIST) || mkdir(d->dir, 0700) < 0)
		return failed(e, "create", d->dir);
	if (mount(d->device, d->dir, d->type, MS_NOATIME | MS_NODEV | MS_NOSUID, NULL) < 0) {
		rc = failed(e, "mount", d->device);
		(void)rmdir(d->dir);
		return rc;
	}
	(void)snprintf(line, sizeof line, "UUID=%s %s %.16s " MOUNT_OPTIONS ",nofail 0 2\n", d->uuid, d->dir, d->type);
	return edit_fstab(d, line, e);
}

/* The marker comes last: with it, the engine uses the pool. */
static int set_up(const struct pool_disk *d, struct err *e)
{
	char path[sizeof d->dir + 128], text[NAME_BYTES_MAX + 1];
	int rc = mount_pool(d, e);

	(void)snprintf(path, sizeof path, "%s/volumes", d->dir);
	if (rc == 0 && mkdir(path, 0700) < 0)
		return failed(e, "create", path);
	(void)snprintf(path, sizeof path, "%s/" POOL_MARKER, d->dir);
	(void)snprintf(text, sizeof text, "%.63s\n", d->name);
	if (rc == 0 && file_replace(path, text, strlen(text), 0644, e) < 0)
		return err_wrap(e, PROTO_E_INTERNAL, "pool '%s'", d->name);
	return rc;
}

static int report(const struct args *args, const struct pool_disk *d, const char *what)
{
	if (args->json)
		(void)printf("{\"pool\": \"%s\", \"%s\": true}\n", d->name, what);
	else
		(void)printf("pool %s: %s\n", d->name, what);
	return 0;
}

int command_pool_create(const struct args *args, struct err *e)
{
	const char *type = option_value(args, "--filesystem");
	struct pool_disk d = {.type = type ? type : "xfs"};
	char text[REASON_BYTES_MAX];
	int rc = locate(args, &d, e);

	if (rc == 0 && strcmp(d.type, "xfs") != 0 && strcmp(d.type, "ext4") != 0)
		rc = err_set(e, PROTO_E_INVALID, "--filesystem must be xfs or ext4");
	if (rc == 0)
		rc = check_name(&d, e);
	if (rc == 0)
		rc = check_device(args->words[1], &d, e);
	if (rc == 0 && d.found[0])
		rc = err_set(e, PROTO_E_CONFLICT,
			     "%s is not blank (%s); if it is a pool's disk, use kedge pool import, and otherwise name "
			     "a blank disk",
			     args->words[1], d.found);
	if (rc == 0 && args->previews) {
		(void)snprintf(text, sizeof text,
			       "is formatted with %.4s, and mounted as pool %.63s now and at each boot", d.type,
			       d.name);
		return dry_run_report_one(args, "erase", "disk", d.device, text, e);
	}
	if (rc == 0)
		rc = confirm_on_terminal(args, d.name, e);
	if (rc == 0)
		rc = format(&d, e);
	if (rc == 0)
		rc = set_up(&d, e);
	return rc < 0 ? rc : report(args, &d, "created");
}

/* ---- import ---- */

static int check_marker(const struct pool_disk *d, const char *root, struct err *e)
{
	char path[sizeof d->dir], name[NAME_BYTES_MAX] = "";
	struct buf text = {0};

	(void)snprintf(path, sizeof path, "%s/" POOL_MARKER, root);
	if (file_read(path, sizeof name, &text, NULL) == 0 && text.len)
		(void)snprintf(name, sizeof name, "%.*s", (int)text.len, (char *)text.data);
	name[strcspn(name, "\n")] = '\0';
	buf_free(&text);
	if (!name_is_valid(name))
		return err_set(e, PROTO_E_INVALID,
			       "%s has no named pool; for a default pool, see kedge pool import --help", d->device);
	if (strcmp(name, d->name) != 0)
		return err_set(e, PROTO_E_CONFLICT, "%s has pool '%s'; import it under that name", d->device, name);
	return 0;
}

static void list_replicas(const char *root, struct buf *effects)
{
	char path[PATH_MAX + 512], text[2 * REASON_BYTES_MAX];
	const struct dirent *entry;
	struct replica_label label;
	DIR *volumes;

	(void)snprintf(path, sizeof path, "%s/volumes", root);
	volumes = opendir(path);
	while (volumes && (entry = readdir(volumes))) {
		(void)snprintf(path, sizeof path, "%s/volumes/%s", root, entry->d_name);
		if (strlen(entry->d_name) != VOLUME_NAME_ID - 1)
			continue;
		if (!replica_label_read(path, &label)) {
			dry_run_add(effects, "move", "volume", entry->d_name,
				    "has a replica without a label on the disk");
			continue;
		}
		(void)snprintf(text, sizeof text, "has a replica on the disk, from node %s of cluster %s%s", label.node,
			       label.cluster,
			       strcmp(label.volume, entry->d_name) != 0
				       ? "; it was set aside, and becomes a separate volume"
				       : "");
		dry_run_add(effects, "move", "volume", label.name, text);
	}
	if (volumes)
		(void)closedir(volumes);
}

/* A dry run does not even replay the journal, so after a power loss it may miss the last changes. */
static int examine(const struct args *args, const struct pool_disk *d, struct err *e)
{
	char root[sizeof d->parent + 16];
	struct buf effects = {0};
	int rc;

	(void)snprintf(root, sizeof root, "%s.XXXXXX", d->parent);
	if (!mkdtemp(root))
		return failed(e, "create", root);
	if (mount(d->device, root, d->type, MS_RDONLY | MS_NODEV | MS_NOSUID, args->previews ? "norecovery" : NULL) < 0)
		rc = failed(e, "mount", d->device);
	else
		rc = check_marker(d, root, e);
	if (rc == 0 && args->previews) {
		dry_run_add(&effects, "move", "disk", d->device, "is mounted now and at each boot");
		list_replicas(root, &effects);
	}
	(void)umount2(root, MNT_DETACH);
	(void)rmdir(root);
	return rc == 0 && args->previews ? dry_run_report_effects(args, &effects, e) : rc;
}

int pool_disk_mount(const struct args *args, struct err *e)
{
	char uuid[REASON_BYTES_MAX];
	struct pool_disk d = {0};

	if (!pool_stored(args->words[0])[0])
		return err_set(e, PROTO_E_INVALID,
			       "pool 'default' takes no device; mount it as kedge pool import --help describes");
	if (locate(args, &d, e) < 0 || check_name(&d, e) < 0 || check_device(args->words[1], &d, e) < 0 ||
	    read_signature(&d, "UUID", uuid, e) < 0)
		return e->code;
	if (!name_is_valid(uuid) || (strcmp(d.found, "xfs") != 0 && strcmp(d.found, "ext4") != 0))
		return err_set(e, PROTO_E_INVALID,
			       "%s has neither XFS nor ext4; name the pool's partition (lsblk --fs), or mount it at %s",
			       args->words[1], d.dir);
	d.type = d.found;
	text_fit(d.uuid, sizeof d.uuid, uuid);
	return examine(args, &d, e) < 0 ? e->code : mount_pool(&d, e);
}

/* ---- rm ---- */

static int check_unused(const struct args *args, const struct pool_disk *d, struct err *e)
{
	char volumes[sizeof d->dir + 16];
	int n;

	if (access(d->dir, F_OK) < 0 && errno == ENOENT)
		return err_set(e, PROTO_E_NOT_FOUND, "pool '%s' not found on this host (kedge pool ls)", d->name);
	(void)snprintf(volumes, sizeof volumes, "%s/volumes", d->dir);
	n = args->force ? 0 : count_entries(volumes, true);
	if (n < 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "pool '%s' cannot be read: %s; mount it, or use --force if its disk is lost", d->name,
			       strerror(-n));
	if (n > 0)
		return err_set(
			e, PROTO_E_CONFLICT,
			"pool '%s' has %d replicas; move their volumes to another pool first (kedge pool show %s)",
			d->name, n, d->name);
	return 0;
}

static int preview_removal(const struct args *args, const struct pool_disk *d, struct err *e)
{
	struct buf effects = {0};

	dry_run_add(&effects, "remove", "pool", d->name,
		    args->force ? "is unmounted, and this node loses the replicas in it"
				: "is unmounted, and no longer mounted at boot");
	if (args->force)
		pool_find_last_replicas(args, d->name, &effects);
	return dry_run_report_effects(args, &effects, e);
}

int command_pool_rm(const struct args *args, struct err *e)
{
	struct pool_disk d = {0};
	int rc = locate(args, &d, e);

	if (rc == 0)
		rc = check_unused(args, &d, e);
	if (rc < 0)
		return rc;
	if (args->previews)
		return preview_removal(args, &d, e);
	if (args->force)
		pool_find_last_replicas(args, d.name, NULL);
	if (args->force && confirm_on_terminal(args, d.name, e) < 0)
		return e->code;
	/* A probe of the engine may have a file open. EINVAL: it is not mounted. */
	if (umount2(d.dir, MNT_DETACH | UMOUNT_NOFOLLOW) < 0 && errno != EINVAL)
		return failed(e, "unmount", d.dir);
	rc = edit_fstab(&d, "", e);
	if (rc == 0 && rmdir(d.dir) < 0)
		rc = failed(e, "remove", d.dir);
	return rc < 0 ? rc : report(args, &d, "removed");
}
