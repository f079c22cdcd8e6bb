/* SPDX-License-Identifier: Apache-2.0
 * Takes a restore point. The task claims the repository, and starts kedge-backup. Once the target is known to work, it
 * marks the VM's disks, which fixes their content at one instant. It then passes a read-only view of each disk, and the
 * VM's definition, to kedge-backup. For a built-in snapshot, reflink copies (shadows) can replace the views. */
#include "features/backup/internal.h"
#include "features/backup/prune_turns.h"
#include "base/storage/data_file.h"
#include "features/backup/keep.h"
#include "features/backup/freezing.h"
#include "features/backup/partial.h"
#include "features/backup/skipped_mounts.h"
#include "features/backup/snapshot_name.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define DAY              (86400 * USEC_PER_SEC)
#define READ_FULLY_EVERY (30 * DAY) /* how often a backup reads all data, not only the changes (B7) */
#define CLAIM_BACKOFF    (2 * USEC_PER_SEC)

/* One mark of the disks, with the VM's definition and boot files at that instant. */
struct capture {
	struct mark_request request;
	const struct repository_ready *ready;
	bool is_begun, is_done;
	struct mark_result mark;
	struct repository_disk disks[VM_DISKS_MAX]; /* the disks that have no view: shadows and skipped disks */
	struct buf definition;
	struct skipped_disks skipped;
	struct repository_step place; /* the point's position in the chain of deltas to a second site */
	char kernel[DIGEST_BYTES_MAX], initrd[DIGEST_BYTES_MAX], image[DIGEST_BYTES_MAX];
};

/* ---- on the loop ---- */

node_id_t take_node(const struct backups_config *config, const struct subject *s)
{
	node_set_t holders = s->kind == SUBJECT_IMAGE ? store_holders(config->store, s->digest) : 0;

	if (s->vm)
		return marks_node(config->node, s->vm);
	if (s->disks)
		return s->disks->primary;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (holders & node_set_of(node) && (node == config->self || net_peer_is_up(config->net, node)))
			return node;
	return node_leads(config->node) ? config->self : 0;
}

/* Returns the highest site role in which the task may back up its VM. Normally the VM must be active. A recovery plan
 * also takes the final point of a VM that is leaving, and a built-in snapshot of a standby before a test. */
static enum site_role role_max(const struct task *t)
{
	if (!t->is_site_pass)
		return SITE_ACTIVE;
	return store_target_is_builtin(t->spec.source.key.target) ? SITE_STANDBY : SITE_LEAVING;
}

/* Looks up the task's subject into @arg, and checks that this node can back it up now. Returns -EREMOTE if another node
 * must do that. */
static int check_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const char *name = t->spec.source.vm;
	struct subject *s = arg;
	node_id_t node;

	if (!subject_find(config->store, config->node, name, t->spec.source.key.uuid, s))
		return err_set(&t->error, -EINVAL, "%s was deleted", s->kind == SUBJECT_VM ? "the VM" : name);
	if (store_site_role(config->store, name) > role_max(t))
		return err_set(&t->error, -EINVAL, "the VM is a standby; back it up at the site where it is active");
	if (s->vm && s->n_disks == 0)
		return err_set(&t->error, -EINVAL, "the VM has no disks");
	for (size_t i = 0; i < s->n_disks; i++)
		if (s->disks[i].filling)
			return err_set(&t->error, -EAGAIN, "volume '%s' is not initialized yet", s->disks[i].name);
	node = take_node(config, s);
	if (node == 0 && s->disks)
		return err_set(&t->error, -EAGAIN, "no node has all disks of the VM in sync yet (kedge volume ls)");
	return node == config->self ? 0 : err_set(&t->error, -EREMOTE, "the VM has moved to another node");
}

static void close_views(const struct mark_result *mark)
{
	for (size_t i = 0; mark->rc == 0 && i < mark->n_disks; i++)
		if (mark->views[0][i].fd >= 0)
			(void)close(mark->views[0][i].fd);
}

/* Stores the result of the mark in the task's capture. If kedged is stopping, the thread no longer waits and its
 * capture is gone, so the views are only closed. */
static void marked_cb(void *ctx, const struct mark_result *result)
{
	struct task *t = ctx;
	struct capture *c;

	if (t->backups->is_closing) {
		close_views(result);
		return;
	}
	c = t->capture;
	c->mark = *result;
	c->is_done = true;
	t->backups->site_ops->place_point(t, &c->place.delta);
}

/* Finds the disks that this backup leaves out. The snapshot before a failover test includes every disk (S11). */
static void find_skipped(struct task *t, const struct store_vm *vm, struct skipped_disks *ret)
{
	const struct backups_config *config = &t->backups->config;
	bool is_builtin = store_target_is_builtin(t->spec.source.key.target);
	uint32_t among = t->is_site_pass && is_builtin ? 0 : ~t->needed_disks;

	if (is_builtin)
		among &= skipped_by_snapshots(config->store, config->node, vm);
	skipped_find(config->store, config->node, vm, among, ret);
}

/* Requests the mark of the subject's disks, after waiting for a live migration to end. Returns CALL_AGAIN unless the
 * task is cancelled. */
static int begin_mark(struct task *t, struct capture *c, const struct subject *s)
{
	if (s->vm && migration_is_active(&s->vm->migration) && s->vm->migration.state != MIGRATION_QUEUED)
		return t->control.cancel ? task_cancelled(t) : CALL_AGAIN;
	c->request.freeze = freezing_choose(t);
	if (!s->vm)
		(void)snprintf(c->request.vm, sizeof c->request.vm, ":%s", s->disks->id);
	for (size_t i = 0; i < s->n_disks && i < VM_DISKS_MAX; i++)
		c->request.bases[0][i].chunk_bytes = repository_chunk_bytes(s->disks[i].size);
	find_skipped(t, s->vm, &c->skipped);
	c->request.unshadowed = c->skipped.set;
	c->request.skips_lost = t->skips_lost;
	c->is_begun = true;
	t->capture = c;
	core_begin_mark(t->backups->config.core, &c->request, marked_cb, t);
	return CALL_AGAIN;
}

/* Packs the subject's definition after the mark. Returns -EAGAIN if its disks have changed during the mark. */
static int describe(struct task *t, struct capture *c, const struct subject *s)
{
	bool matches;

	find_skipped(t, s->vm, &c->skipped);
	matches = s->n_disks == c->mark.n_disks && c->skipped.set == c->request.unshadowed;
	for (size_t i = 0; matches && i < s->n_disks; i++)
		matches = strcmp(s->disks[i].id, c->mark.disks[i].id) == 0 &&
			  repository_chunk_bytes(c->mark.disks[i].size) == c->request.bases[0][i].chunk_bytes;
	if (!matches)
		return err_set(&t->error, -EAGAIN, "the VM's disks changed during the mark");
	if (!s->vm) {
		definition_pack_volume(&t->backups->config, s->disks, &c->definition);
		return 0;
	}
	definition_pack(&t->backups->config, s->vm, &c->definition);
	t->backups->site_ops->compare_skipped(t, c->skipped.set, &c->place.delta);
	memcpy(c->kernel, s->vm->kernel_digest, sizeof c->kernel);
	memcpy(c->initrd, s->vm->initrd_digest, sizeof c->initrd);
	return 0;
}

/* Packs the definition of an image or of the cluster's configuration. Those have no disks, and so need no mark. */
static int describe_diskless(struct task *t, struct capture *c, const struct subject *s)
{
	struct pack p = {.out = &c->definition};

	c->mark.wall = clock_cluster();
	memcpy(c->image, s->digest, sizeof c->image);
	pack_map(&p);
	pack_kv_u64(&p, "version", DEFINITION_VERSION);
	if (s->kind == SUBJECT_IMAGE)
		pack_kv_str(&p, "digest", s->digest);
	else
		partial_pack(t->backups, t->spec.source.key.target, &p);
	pack_end(&p);
	return 0;
}

/* Marks the disks, waits for the mark, and then packs the definition. task_call() repeats it until all that is done. */
static int mark_cb(struct task *t, void *arg)
{
	struct capture *c = arg;
	struct subject s;
	int rc;

	if (c->is_begun && !c->is_done)
		return CALL_AGAIN;
	rc = check_cb(t, &s);
	if (rc < 0)
		return rc;
	if (!s.disks)
		return describe_diskless(t, c, &s);
	/* This check also runs after the mark, because an encrypted disk may have been attached meanwhile. */
	if (s.vm && encrypted_check_repository(t, s.vm, c->ready) < 0)
		return -EINVAL;
	if (!c->is_begun)
		return begin_mark(t, c, &s);
	return c->mark.rc < 0 ? err_set(&t->error, -EAGAIN, "%s", c->mark.text) : describe(t, c, &s);
}

/* If the engine has given up a view (a disk as of the mark), puts the reason into t->error. Returns -EINVAL if a disk
 * has an unreadable block, because a retry would fail at the same block, and otherwise -EAGAIN. */
static int explain_cb(struct task *t, void *arg)
{
	const struct mark_result *mark = &((const struct capture *)arg)->mark;
	struct store_volume v;

	if (core_check_mark(t->backups->config.core, mark->id, -EAGAIN, &t->error) == 0)
		return -EAGAIN;
	for (size_t i = 0; i < mark->n_disks; i++)
		if (store_volume_by_id(t->backups->config.store, mark->disks[i].id, &v) && v.findings.damage.unreadable)
			t->error.code = -EINVAL;
	return t->error.code;
}

/* ---- in the task's thread ---- */

/* The stored form is the tokens one after the other, each with its terminating NUL. */
void take_read_tokens(const struct buf *tokens, struct mark_base *ret)
{
	for (size_t i = 0, at = 0; i < VM_DISKS_MAX && at < tokens->len; i++) {
		size_t n = strnlen((const char *)tokens->data + at, tokens->len - at);

		if (n < MARK_TOKEN_BYTES)
			memcpy(ret[i].token, tokens->data + at, n);
		at += n + 1;
	}
}

/* Replaces the view of each skipped disk with a blank disk. The view is closed, so that the engine need not preserve
 * the old data for it when the guest writes. */
static void blank_skipped(struct capture *c)
{
	for (size_t i = 0; i < c->mark.n_disks; i++) {
		if (!skipped_has(&c->skipped, i))
			continue;
		c->disks[i] = (struct repository_disk){.is_blank = true, .bytes = c->mark.disks[i].size};
		operation_disk_name(i, c->disks[i].name);
		(void)close(c->mark.views[0][i].fd);
		c->mark.views[0][i].fd = -1;
	}
}

/* Sends the view of each disk to kedge-backup, and replaces op->tokens with the tokens of this mark. */
static int send_views(struct operation *op, const struct capture *c)
{
	const struct mark_result *mark = &c->mark;
	int rc = 0;

	op->tokens.len = 0;
	op->is_full = true;
	for (size_t i = 0; rc == 0 && i < mark->n_disks; i++) {
		const struct mark_view *view = &mark->views[0][i];
		struct repository_disk disk = {.is_view = true, .skips_lost = op->task->skips_lost};

		CHECK(c->disks[i].is_blank == skipped_has(&c->skipped, i)); /* B7: no other token is dropped */
		if (c->disks[i].is_blank) {
			buf_append(&op->tokens, "", 1); /* an empty token makes its next backup a full one (B7) */
			rc = operation_send(op, &repository_disk_type, &c->disks[i], -1);
			continue;
		}
		buf_append(&op->tokens, view->token, strlen(view->token) + 1);
		op->is_full &= view->is_full;
		operation_disk_name(i, disk.name);
		rc = operation_send(op, &repository_disk_type, &disk, view->fd);
	}
	return rc;
}

static int send_shadows(struct operation *op, const struct capture *c)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mark.n_disks; i++)
		rc = operation_send(op, &repository_disk_type, &c->disks[i], -1);
	return rc;
}

/* Sends @fd to kedge-backup as the point's file @name, and closes @fd. A negative @fd is reported with errno. */
static int send_file(struct operation *op, const char *name, int fd)
{
	struct repository_file file = {0};
	int rc;

	if (fd < 0)
		return err_set(&op->task->error, -EAGAIN, "read the VM's %s: %s", name, strerror(errno));
	text_fit(file.name, sizeof file.name, name);
	rc = operation_send(op, &repository_file_type, &file, fd);
	(void)close(fd);
	return rc;
}

static int send_content(struct operation *op, const char *name, const struct buf *content)
{
	int fd = memfd_create(name, MFD_CLOEXEC);

	if (fd >= 0 && write(fd, content->data, content->len) != (ssize_t)content->len) {
		(void)close(fd);
		return err_set(&op->task->error, -EAGAIN, "no memory for the VM's definition");
	}
	return send_file(op, name, fd);
}

static int send_definition(struct operation *op, const struct capture *c)
{
	struct buf place = {0};
	int rc = send_content(op, FILE_DEFINITION, &c->definition);

	message_encode(&repository_step_type, &c->place, &place);
	if (rc == 0 && c->place.delta.chain)
		rc = send_content(op, FILE_DELTAS, &place);
	buf_free(&place);
	return rc;
}

/* Verifies and opens this node's copy of the image or boot file @digest. Returns the descriptor, or -1. A restore
 * checks the digest too, so a damaged file would make the point useless. */
static int open_intact(struct task *t, const char *digest)
{
	const char *folder = images_folder(t->backups->config.core->images);
	char path[IMAGE_PATH_MAX];

	image_path(folder, digest, path);
	return image_verify(folder, digest, &t->control.cancel) < 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC);
}

/* Closes @fd, and returns a plain copy of it, or -1. */
static int decrypt_to_memory(int fd)
{
	int copy = memfd_create("boot", MFD_CLOEXEC);

	if (copy >= 0 && data_file_copy(fd, copy, NULL) < 0) {
		(void)close(copy);
		copy = -1;
	}
	(void)close(fd);
	return copy;
}

static int send_boot_file(struct operation *op, const char *name, const char *digest)
{
	int fd = digest[0] ? open_intact(op->task, digest) : -1;

	if (fd >= 0 && data_file_is_encrypted(fd)) /* it has just arrived */
		fd = decrypt_to_memory(fd);
	if (fd >= 0)
		return send_file(op, name, fd);
	return digest[0] ? err_set(&op->task->error, -EAGAIN, "this node has no intact copy of the VM's %s", name) : 0;
}

/* Sends the image @digest to kedge-backup as a disk. It cannot be one of the point's files, which must fit in
 * memory. */
static int send_image(struct operation *op, const char *digest)
{
	int file = open_intact(op->task, digest), fd = file < 0 ? -1 : data_file_share(file, false), rc;

	if (file >= 0)
		(void)close(file);
	if (fd < 0)
		return err_set(&op->task->error, -EAGAIN, "this node has no intact copy of the image");
	rc = operation_send(op, &repository_disk_type, &(struct repository_disk){.name = DISK_IMAGE}, fd);
	(void)close(fd);
	return rc;
}

/* Records the UTC offset of the policy's time zone in @point, and warns if this node lacks that zone. The leader's
 * alert covers only zones that are missing on the leader. */
static void add_local_time(struct task *t, struct repository_point *point)
{
	int32_t offset = calendar_zone_offset(t->rules.zone, (int64_t)(point->time / USEC_PER_SEC));

	if (offset)
		(void)snprintf(point->utc_offset, sizeof point->utc_offset, "%d", offset % 86400);
	if (t->rules.lacks_zone)
		task_warn(t, "its node lacks the policy's time zone: install tzdata-legacy there, or use the zone's "
			     "current name");
}

/* Sends the disks, the definition and the boot files to kedge-backup, and starts the backup. Warns if the
 * freeze has failed. That is never the case for a stopped VM, which has nothing to freeze. */
static int send_point(struct operation *op, struct capture *c, const char *name)
{
	struct repository_point start = {.time = c->mark.wall,
					 .frozen = c->mark.is_frozen,
					 .freeze_failed = c->mark.text[0] != '\0',
					 .has_shadows = c->request.places[0] != '\0',
					 .skipped = c->skipped};
	struct task *t = op->task;
	int rc = start.has_shadows ? send_shadows(op, c) : send_views(op, c);

	CHECK(c->is_begun == c->is_done); /* the loop no longer writes to the capture */
	freezing_warn(t, &c->request, &c->mark);
	add_local_time(t, &start);
	text_fit(start.vm, sizeof start.vm, t->spec.source.vm);
	text_fit(start.name, sizeof start.name, name);
	text_fit(start.note, sizeof start.note, t->job.id);
	if (rc == 0)
		rc = keep_describe_point(t, &start);
	if (rc == 0 && c->image[0])
		rc = send_image(op, c->image);
	if (rc == 0)
		rc = send_definition(op, c);
	if (rc == 0)
		rc = send_boot_file(op, FILE_KERNEL, c->kernel);
	if (rc == 0)
		rc = send_boot_file(op, FILE_INITRD, c->initrd);
	return rc < 0 ? rc : operation_send(op, &repository_start_type, &start, -1);
}

/* Marks the disks, and waits for their shadows if those were requested. If a shadow fails, marks the disks again to get
 * views instead. */
static int mark(struct task *t, struct capture *c)
{
	int rc = task_call(t, mark_cb, c);

	if (rc == 0)
		blank_skipped(c);
	if (rc == 0 && !c->request.places[0])
		t->control.point_time = c->mark.wall;
	if (rc < 0 || !c->request.places[0] || t->backups->builtin_ops->await_shadows(t, &c->mark, c->disks) == 0)
		return rc;
	if (t->control.cancel)
		return task_cancelled(t);
	log_info("vm %s: taking the snapshot without reflinks: %s", c->request.vm, t->error.text);
	close_views(&c->mark);
	buf_free(&c->definition);
	*c = (struct capture){.request = c->request, .ready = c->ready};
	c->request.places[0] = '\0';
	return mark(t, c);
}

int take_find_snapshot(struct task *t, const char *name)
{
	struct operation list = {.task = t, .request = {.operation = REPOSITORY_LIST, .query.named = true}};
	int rc = operation_run(&list);

	for (size_t i = 0; rc == 0 && i < list.n_points; i++) {
		if (strcmp(list.points[i].name, name) != 0)
			continue;
		freezing_recall_warning(t, &list.points[i]);
		t->lost_bytes = list.points[i].lost_bytes;
		rc = strcmp(list.points[i].note, t->job.id) == 0
			     ? 1
			     : err_set(&t->error, -EINVAL, "snapshot '%s' already exists; choose another name", name);
	}
	operation_close(&list);
	return rc;
}

/* Starts kedge-backup, and waits until it is ready. As the owner, it first completes any interrupted commit (B10),
 * which can add a point that no listing has shown. Returns 1 if that point is this job's snapshot @name. */
static int open_repository(struct operation *op, const char *name)
{
	struct store_repository row;
	int rc = operation_open(op);
	uint64_t points = op->row.points;

	if (rc == 0)
		rc = operation_await_ready(op);
	if (rc < 0 || !name[0])
		return rc;
	rc = repository_row(op->task, &row);
	return rc == 0 && row.points > points ? take_find_snapshot(op->task, name) : rc;
}

/* Warns if the backup has not updated its lookup files (B24). */
static void warn_of_lookup(struct task *t, const struct repository_result *result)
{
	t->lacks_lookup = result->lookup_error[0] != '\0';
	if (t->lacks_lookup)
		task_warn(t, "an instant restore will start slowly: %s", result->lookup_error);
}

/* Runs kedge-backup once to take a point, incrementally from @base unless that is "". @may_share allows shadows.
 * Returns -ESTALE if @base or the shadows turn out to be unusable. */
static int take(struct task *t, const char *name, const char *base, bool may_use_shadows)
{
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_BACKUP, .bytes_per_sec = t->rules.bandwidth},
			       .shows_progress = true};
	struct capture c = {.request.n_readers = 1, .ready = &op.ready};
	int rc;

	text_fit(op.request.point, sizeof op.request.point, base);
	memcpy(c.request.vm, t->spec.source.vm, sizeof c.request.vm);
	op.request.wants_shadows = t->backups->builtin_ops->choose_shadows(t, may_use_shadows);
	rc = open_repository(&op, name);
	if (rc > 0) {
		operation_close(&op);
		return 0;
	}
	if (rc == 0 && op.ready.has_base && base[0] && strcmp(base, op.row.base) == 0)
		take_read_tokens(&op.tokens, c.request.bases[0]);
	t->backups->builtin_ops->shadow_places(t, &op.ready, c.request.places);
	if (rc == 0)
		rc = mark(t, &c);
	if (rc == 0)
		rc = send_point(&op, &c, name);
	close_views(&c.mark);
	buf_free(&c.definition);
	explicit_bzero(c.disks, sizeof c.disks);
	if (rc == 0)
		rc = operation_finish(&op);
	operation_close(&op);
	if (rc == 0)
		t->backups->site_ops->await_delta(t, &c.place.delta);
	repository_note_damage(t, &op);
	memcpy(t->taken, op.result.point, sizeof t->taken);
	t->lost_bytes = op.result.lost_bytes;
	t->is_target_full = op.result.outcome == REPOSITORY_FULL;
	warn_of_lookup(t, &op.result);
	if (op.result.outcome == REPOSITORY_RETRY && c.is_done)
		rc = task_call(t, explain_cb, &c);
	return op.result.outcome == REPOSITORY_NEEDS_FULL ? -ESTALE : rc;
}

/* Extends the Object Lock, and records the successful backup with any warning about it. A recovery plan's task skips
 * the Object Lock, because the VM is down during a handover. */
static void note_success(struct task *t)
{
	bool is_unlocked = !t->is_site_pass && repository_protect(t) < 0, cannot_start = skipped_mounts_warn(t);
	bool is_at_risk =
		is_unlocked || cannot_start || t->lacks_lookup || t->rules.lacks_zone || freezing_is_at_risk(t);

	if (!t->control.cancel)
		repository_note(t, BACKUP_SUCCEEDED, is_at_risk ? t->warning : "");
}

/* Repairs the repository if necessary, takes the point, and records the outcome. Falls back to a full backup if the
 * base is unusable, or after a full node's copy of the snapshots was replaced. */
static int take_as_owner(struct task *t, const char *name, const struct store_repository *row)
{
	bool may_use_base = !row->needs_repair && backup_age(row->read_fully, row->attempted) < READ_FULLY_EVERY;
	int rc;

	CHECK(t->gen > 0); /* B9: only the owner repairs the repository or adds a point */
	if (row->needs_repair)
		(void)repository_repair(t);
	rc = take(t, name, may_use_base ? row->base : "", true);
	if (rc == -ESTALE)
		rc = take(t, name, "", false);
	if (rc < 0 && t->backups->builtin_ops->leave_full_nodes(t, row->points))
		rc = take(t, name, "", false);
	if (rc == 0)
		note_success(t);
	else if (rc != -EREMOTE && !t->control.cancel)
		repository_note(t, BACKUP_FAILED, t->error.text);
	return rc;
}

int take_point(struct task *t, const char *name)
{
	struct store_repository row;
	int rc = task_call(t, check_cb, &(struct subject){0});

	if (rc == 0)
		rc = repository_claim(t);
	if (rc == 0)
		rc = repository_row(t, &row);
	if (rc == 0 && name[0] && row.points > 0)
		rc = take_find_snapshot(t, name);
	if (rc == 0)
		rc = t->backups->builtin_ops->check_quota(t);
	if (rc != 0)
		return rc < 0 ? rc : 0;
	return take_as_owner(t, name, &row);
}

/* The prune also runs after a backup that has failed on a full target, because only pruning can free space there. */
void take_scheduled(struct task *t)
{
	const struct backup_source *source = &t->spec.source;
	struct store_repository row;
	int rc = take_point(t, "");

	if (rc == -EREMOTE || t->control.cancel)
		return;
	if (rc < 0)
		log_warning("vm %s: backup to %s failed: %s", source->vm, source->key.target, t->error.text);
	if (!t->gen) { /* without a claim, the row cannot record the failure and delay the retry */
		(void)task_sleep(t, CLAIM_BACKOFF);
		return;
	}
	if (repository_row(t, &row) == 0 && row.gen == t->gen)
		prune_after_backup(t, t->is_target_full || (rc == 0 && backup_age(row.collected, row.attempted) >=
									       t->rules.prune_interval));
}
