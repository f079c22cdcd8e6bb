/* SPDX-License-Identifier: Apache-2.0
 * kedge-disks: serves one request of kedged about the host's disks, as root. kedge-host starts it.
 *
 * The request is a map on standard input, and the response one on standard output. A change names its disk by ID, and
 * finds it in a new listing. The device then stays open, so that the kernel cannot give its name to another disk. Once
 * all checks have passed, the program responds and goes on alone, because formatting can take minutes. One runs at a
 * time, and a file keeps the state of the last change for later listings. */
#include "features/disks/pool_disk.h"
#include "features/hosts/api/results.h"
#include "proto/pool.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define REQUEST_BYTES_MAX (1u << 20)
#define LOCK_TRIES        100
#define LOCK_PAUSE_US     50000

struct change {
	char id[NAME_BYTES_MAX], name[NAME_BYTES_MAX], filesystem[NAME_BYTES_MAX];
	bool creates, erases, previews;
	const struct block *block;
	struct pool_disk disk;
	struct buf effects;
	struct pack pack; /* of these */
};

static struct blocks blocks;
static char state_path[PATH_BYTES_MAX];

static const char *setting(const char *name, const char *usual)
{
	const char *value = getenv(name);

	return value ? value : usual;
}

static bool has_text(const struct msgpack_object *map, const char *key, const char *text)
{
	char value[NAME_BYTES_MAX];

	return unpack_str(unpack_key(map, key), value, sizeof value) && strcmp(value, text) == 0;
}

/* kedged sees the end of the response even if the program goes on. False: it has stopped waiting. */
static bool respond(struct buf *response)
{
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	bool is_sent = fwrite(response->data, 1, response->len, stdout) == response->len && fflush(stdout) == 0;

	CHECK(null >= 0 && dup2(null, STDIN_FILENO) >= 0 && dup2(null, STDOUT_FILENO) >= 0);
	(void)close(null);
	buf_free(response);
	return is_sent;
}

/* ---- the last change ---- */

static void pack_change(const struct change *c, const char *state, const char *error, struct buf *ret)
{
	result_encode(&disk_change_result, &(struct disk_change_row){c->name, c->id, state, error}, ret);
}

static int record(const struct change *c, const char *state, const char *error, struct err *e)
{
	struct buf bytes = {0};
	int rc;

	pack_change(c, state, error, &bytes);
	rc = file_replace(state_path, bytes.data, bytes.len, 0600, e);
	buf_free(&bytes);
	return rc < 0 ? err_wrap(e, PROTO_E_INTERNAL, "pool '%s'", c->name) : 0;
}

static const struct msgpack_object *last_change(void)
{
	static struct buf bytes;
	static struct unpack u;

	unpack_free(&u);
	bytes.len = 0;
	if (file_read(state_path, REQUEST_BYTES_MAX, &bytes, NULL) < 0 || unpack_open(&u, bytes.data, bytes.len) < 0)
		return NULL;
	return u.root;
}

/* It waits for a listing, but not for a change. */
static bool lock(void)
{
	char path[sizeof state_path + 8];
	struct change lost = {0};
	struct err e = {0};
	int fd;

	(void)snprintf(path, sizeof path, "%s.lock", state_path);
	fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	for (int i = 0; flock(fd, LOCK_EX | LOCK_NB) < 0; i++, (void)usleep(LOCK_PAUSE_US))
		if (i == LOCK_TRIES || has_text(last_change(), "state", "running"))
			return false;
	if (has_text(last_change(), "state", "running") &&
	    unpack_str(unpack_key(last_change(), "pool"), lost.name, sizeof lost.name) &&
	    unpack_str(unpack_key(last_change(), "disk"), lost.id, sizeof lost.id))
		(void)record(&lost, "failed", "it was interrupted; try again", &e);
	return true;
}

/* ---- changes ---- */

static void add_effect(struct change *c, const char *effect, const char *kind, const char *name, const char *text)
{
	pack_map(&c->pack);
	pack_kv_str(&c->pack, "effect", effect);
	pack_kv_str(&c->pack, "kind", kind);
	pack_kv_str(&c->pack, "name", name);
	pack_kv_str(&c->pack, "text", text);
	pack_end(&c->pack);
}

struct contents {
	bool is_kedges;
	uint64_t used_bytes;
};

/* A named pool, a default pool, a data directory, or a node's system disk. */
static int contents_cb(void *ctx, const char *root, struct err *)
{
	static const char *const signs[] = {
		POOL_MARKER,        ".kedge-pool",          ".snapshots-owner",        "kedge.conf",
		"kedge/kedge.conf", "lib/kedge/kedge.conf", "var/lib/kedge/kedge.conf"};
	struct contents *ret = ctx;
	char path[PATH_MAX + 128];
	struct statvfs fs;

	for (size_t i = 0; i < ARRAY_LEN(signs); i++) {
		(void)snprintf(path, sizeof path, "%s/%s", root, signs[i]);
		ret->is_kedges |= faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
	}
	if (statvfs(root, &fs) == 0)
		ret->used_bytes = (uint64_t)(fs.f_blocks - fs.f_bfree) * fs.f_frsize;
	return 0;
}

/* After a power loss, the marker may be only in the journal. So the label suffices, unless a creation has just failed
 * and the files can be read. */
static bool is_labelled_pool(const struct block *b, bool is_readable)
{
	return strcmp(b->label, POOL_FS_LABEL) == 0 && !(is_readable && has_text(last_change(), "state", "failed"));
}

static int plan_loss(struct change *c, const struct block *b, struct err *e)
{
	struct pool_disk other = c->disk;
	struct contents contents = {0};
	char text[2 * REASON_BYTES_MAX], used[NAME_BYTES_MAX] = "";

	if (!b->type[0] && !b->parent[0])
		return 0;
	if (!c->erases) {
		(void)err_set(e, PROTO_E_CONFLICT, "%s is not blank (%s); import it if it is a pool", c->block->name,
			      b->type[0] ? b->type : "partitions");
		return err_needs_consent(e, PROTO_E_CONFLICT, "erase", ", or use --erase");
	}
	text_fit(other.device, sizeof other.device, b->path);
	other.type = b->type;
	if ((strcmp(b->type, "xfs") == 0 || strcmp(b->type, "ext4") == 0) &&
	    pool_disk_visit(&other, false, contents_cb, &contents, &(struct err){0}) == 0)
		(void)snprintf(used, sizeof used, ", with %llu MiB in use",
			       (unsigned long long)contents.used_bytes >> 20);
	if (contents.is_kedges || is_labelled_pool(b, used[0]))
		return err_set(
			e, PROTO_E_CONFLICT,
			"%s has Kedge's data, perhaps the last replicas of volumes; import it, or choose another disk",
			b->name);
	(void)snprintf(text, sizeof text, "loses its content: %.40s%s%s%s%s", b->type[0] ? b->type : BLOCK_UNKNOWN,
		       b->label[0] ? " '" : "", b->label, b->label[0] ? "'" : "", used);
	add_effect(c, "erase", b->parent[0] ? "partition" : "disk", b->name, text);
	return 0;
}

/* An array or a logical volume is lost as a whole, even if it also uses other disks. */
static int plan_stack(struct change *c, struct err *e)
{
	const struct block *stack[BLOCKS_MAX];
	size_t n = stack_list(&blocks, c->block, stack);
	char text[REASON_BYTES_MAX];

	if (n > 0 && !c->erases) {
		(void)err_set(e, PROTO_E_CONFLICT, "%s is not blank (part of %s)", c->block->name, stack[0]->name);
		return err_needs_consent(e, PROTO_E_CONFLICT, "erase", "; use --erase");
	}
	for (size_t i = 0; i < n; i++) {
		(void)snprintf(text, sizeof text, "%s%.63s%sis deactivated, and loses its part on %.31s",
			       stack[i]->serial[0] ? "(" : "", stack[i]->serial, stack[i]->serial[0] ? ") " : "",
			       c->block->name);
		add_effect(c, "erase", "disk", stack[i]->name, text);
		for (const struct block *b = stack[i]; b < blocks_after(&blocks, stack[i]); b++)
			if (plan_loss(c, b, e) < 0)
				return e->code;
	}
	return 0;
}

static int try_format(struct change *c, struct err *e)
{
	return pool_disk_try_format(&c->disk, e) < 0 ? err_wrap(e, PROTO_E_CONFLICT, "%s", c->block->name) : 0;
}

static int plan_create(struct change *c, struct err *e)
{
	char text[REASON_BYTES_MAX];

	c->disk.type = c->filesystem;
	if (strcmp(c->filesystem, "xfs") != 0 && strcmp(c->filesystem, "ext4") != 0)
		return err_set(e, PROTO_E_INVALID, "the file system must be xfs or ext4");
	if (c->block->parent[0]) /* a boot loader's partition looks blank */
		return err_set(e, PROTO_E_INVALID,
			       "%s is a partition; choose a disk, or run kedge pool create on the node",
			       c->block->name);
	for (const struct block *b = c->block; b < blocks_after(&blocks, c->block); b++)
		if (plan_loss(c, b, e) < 0)
			return e->code;
	if (plan_stack(c, e) < 0)
		return e->code;
	(void)snprintf(text, sizeof text, "is formatted with %.4s, and mounted as pool %.63s now and at each boot",
		       c->filesystem, c->name);
	add_effect(c, "erase", "disk", c->block->name, text);
	return stack_is_held(&blocks, c->block) ? 0 : try_format(c, e);
}

static void replica_cb(void *change, const char *volume, const char *text)
{
	add_effect(change, "move", "volume", volume, text);
}

static int marker_cb(void *change, const char *root, struct err *e)
{
	struct change *c = change;
	char text[REASON_BYTES_MAX];

	if ((c->name[0] ? pool_disk_check_marker(&c->disk, root, e)
			: pool_disk_read_marker(&c->disk, root, c->name, e)) < 0)
		return e->code;
	(void)snprintf(text, sizeof text, "is mounted as pool %.63s now and at each boot", c->name);
	add_effect(c, "move", "disk", c->block->name, text);
	pool_disk_list_replicas(root, replica_cb, c);
	return 0;
}

static int find_block(struct change *c, struct err *e)
{
	char sequence[NAME_BYTES_MAX], disk[PATH_MAX + 8];

	for (const struct block *b = blocks.v; b < blocks.v + blocks.n; b++)
		if (!b->is_hidden && strcmp(b->id, c->id) == 0)
			c->block = b;
	if (!c->block)
		return err_set(
			e, PROTO_E_NOT_FOUND,
			"disk %s was removed, is now in use, or has changed; list the disks again (kedge pool disks)",
			c->id);
	if (c->block->use[0])
		return err_set(e, PROTO_E_CONFLICT, "%s %s; choose another disk", c->block->name, c->block->use);
	if (open(c->block->path, O_RDONLY | O_CLOEXEC) < 0) /* until the program exits */
		return err_set(e, PROTO_E_CONFLICT, "open %s: %s", c->block->path, strerror(errno));
	(void)snprintf(disk, sizeof disk, "%s%s", c->block->sysfs, c->block->parent[0] ? "/.." : "");
	block_attribute(disk, "diskseq", sequence);
	if (strtoull(sequence, NULL, 10) != c->block->sequence)
		return err_set(e, PROTO_E_CONFLICT, "%s has just been replaced; list the disks again", c->block->name);
	text_fit(c->disk.device, sizeof c->disk.device, c->block->path);
	if (c->creates && stack_is_held(&blocks, c->block))
		return 0;
	return pool_disk_check_device(c->block->path, &c->disk, e);
}

static int plan(struct change *c, struct err *e)
{
	const char *data_dir = setting("KEDGE_DIR", "/var/lib/kedge");

	c->disk.name = c->name[0] || c->creates ? c->name : "unknown";
	if (pool_disk_locate(data_dir, &c->disk, e) < 0 || find_block(c, e) < 0)
		return e->code;
	if (c->creates)
		return pool_disk_check_name(&c->disk, e) < 0 ? e->code : plan_create(c, e);
	if (pool_disk_identify(c->block->name, &c->disk, e) < 0 ||
	    pool_disk_visit(&c->disk, false, marker_cb, c, e) < 0)
		return e->code;
	c->disk.name = c->name;
	return pool_disk_locate(data_dir, &c->disk, e) < 0 ? e->code : pool_disk_check_name(&c->disk, e);
}

/* The partitions go first, or their file systems could come back to life. Two checks need a disk without holders. */
static int perform(struct change *c, struct err *e)
{
	char line[REASON_BYTES_MAX];

	if (!c->creates)
		return pool_disk_attach(&c->disk, e);
	if (stack_is_held(&blocks, c->block) &&
	    (stack_release(&blocks, c->block, e) < 0 || pool_disk_check_device(c->block->path, &c->disk, e) < 0 ||
	     try_format(c, e) < 0))
		return e->code;
	for (const struct block *b = blocks_after(&blocks, c->block); c->erases && b-- > c->block;)
		if (pool_disk_run((const char *[]){"wipefs", "--all", "--quiet", b->path, NULL}, line, e) < 0)
			return e->code;
	return pool_disk_create(&c->disk, e);
}

static int change_disk(struct change *c, struct buf *response, struct err *e)
{
	struct pack p = {.out = response};
	int rc;

	c->pack.out = &c->effects;
	pack_array(&c->pack);
	if (plan(c, e) < 0 || (!c->previews && record(c, "running", NULL, e) < 0))
		return e->code;
	pack_end(&c->pack);
	if (c->previews) {
		pack_map(&p);
		pack_kv_bool(&p, "dry_run", true);
		pack_key(&p, "effects");
		pack_raw(&p, c->effects.data, c->effects.len);
		pack_end(&p);
		return 0;
	}
	pack_change(c, "running", NULL, response);
	rc = respond(response) ? perform(c, e)
			       : err_set(e, PROTO_E_CONFLICT,
					 "the checks took too long, and the disk was not changed; try again");
	log_info("pool %s on %s: %s", c->name, c->block->name, rc < 0 ? e->text : "ready");
	return record(c, rc < 0 ? "failed" : "done", rc < 0 ? e->text : NULL, &(struct err){0}) < 0;
}

/* A client that has lost the response asks again. A pool that was removed since can be mounted again. */
static bool is_repeated(const struct change *c, bool is_locked)
{
	const struct msgpack_object *last = last_change();
	struct pool_disk disk = {.name = c->name};
	struct err e = {0};

	if (c->previews || !has_text(last, "disk", c->id) || !has_text(last, "pool", c->name))
		return false;
	return !is_locked || (has_text(last, "state", "done") &&
			      pool_disk_locate(setting("KEDGE_DIR", "/var/lib/kedge"), &disk, &e) == 0 &&
			      access(disk.dir, F_OK) == 0);
}

static int serve(const struct msgpack_object *request, struct buf *response, struct err *e)
{
	static struct change c = {.filesystem = "xfs"};
	const struct msgpack_object *params = unpack_key(request, "params");
	bool is_locked = lock(), lists = has_text(request, "verb", "list");

	c.creates = has_text(request, "verb", "create");
	(void)unpack_bool(unpack_key(request, "dry_run"), &c.previews);
	(void)unpack_bool(unpack_key(params, "erase"), &c.erases);
	(void)unpack_str(unpack_key(params, "disk"), c.id, sizeof c.id);
	(void)unpack_str(unpack_key(params, "pool"), c.name, sizeof c.name);
	(void)unpack_str(unpack_key(params, "filesystem"), c.filesystem, sizeof c.filesystem);
	if (!lists && is_repeated(&c, is_locked)) {
		unpack_copy(last_change(), response);
		return 0;
	}
	if (!is_locked && !(lists && has_text(last_change(), "state", "running")))
		return err_set(e, PROTO_E_CONFLICT, "the node is busy with another disk; try again");
	if (is_locked)
		blocks_find(unpack_key(request, "usb"), &blocks);
	if (!lists)
		return change_disk(&c, response, e);
	result_encode(&block_list_result, &(struct block_list_row){&blocks, last_change()}, response);
	return 0;
}

int main(void)
{
	static char text[REQUEST_BYTES_MAX];
	size_t n = isatty(STDIN_FILENO) ? 0 : fread(text, 1, sizeof text, stdin);
	struct buf response = {0};
	struct pack p = {.out = &response};
	struct unpack request = {0};
	struct err e = {0};

	if (unpack_open(&request, (const uint8_t *)text, n) < 0) {
		log_error("kedge-disks is started by kedge-host; see `kedge pool --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	(void)snprintf(state_path, sizeof state_path, "%s/disks", setting("KEDGE_HOST_DIR", "/run/kedge-host"));
	if (serve(request.root, &response, &e) < 0) {
		pack_map(&p);
		pack_key(&p, "status");
		pack_i64(&p, e.code);
		pack_kv_str(&p, "refusal", e.text);
		pack_kv_str(&p, "consent", e.keys.remedy.param);
		pack_kv_u64(&p, "advice_bytes", e.keys.advice_bytes);
		pack_end(&p);
	}
	if (response.len > 0)
		(void)respond(&response);
	unpack_free(&request);
	return 0;
}
