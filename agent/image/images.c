/* SPDX-License-Identifier: Apache-2.0
 * The files of images, kernels and initrds on this node. */
#include "agent/image/images.h"

#include "agent/image/images_internal.h"
#include "agent/image/scrub.h"
#include "base/storage/data_discard.h"
#include "base/storage/data_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOOK_EVERY USEC_PER_SEC
#define GOOD_FOR   (30 * USEC_PER_SEC) /* what was read and found right is not read again before a start */
#define FRESH_FOR  (600 * USEC_PER_SEC)

/* ---- jobs ---- */

static void run_cb(uv_work_t *work)
{
	struct image_job *j = work->data;

	j->run(j);
}

static void done_cb(uv_work_t *work, int status)
{
	struct image_job *j = work->data;

	(void)status;
	j->done(j);
}

void image_job_begin(struct images *im, struct image_job *j)
{
	j->im = im;
	j->work.data = j;
	CHECK(uv_queue_work(im->config.loop, &j->work, run_cb, done_cb) == 0);
}

/* ---- what is here ---- */

struct image *image_find(struct images *im, const char *digest)
{
	for (size_t i = 0; i < im->n_files; i++)
		if (strcmp(im->files[i].digest, digest) == 0)
			return &im->files[i];
	return NULL;
}

static void add_file(void *ctx, const char *digest)
{
	struct images *im = ctx;

	if (!image_find(im, digest)) {
		im->files = xrealloc(im->files, (im->n_files + 1) * sizeof *im->files);
		im->files[im->n_files] = (struct image){.used = clock_boottime()};
		memcpy(im->files[im->n_files++].digest, digest, DIGEST_BYTES_MAX);
	}
	image_find(im, digest)->is_encrypted = image_is_encrypted(im->folder, digest);
	im->encryption.is_settled = false;
}

/* When the file, or what is said of it, was changed last, in nanoseconds; 0: it is not there. Many guests start at once
 * when a node has died, and often from one kernel: it is read once for all of them. */
static uint64_t changed_at(const struct images *im, const char *digest)
{
	char path[IMAGE_PATH_MAX];
	struct stat st;

	image_path(im->folder, digest, path);
	return stat(path, &st) == 0 ? (uint64_t)st.st_ctim.tv_sec * 1000000000 + (uint64_t)st.st_ctim.tv_nsec : 0;
}

struct image *image_arrived(struct images *im, const char *digest)
{
	struct image *i;

	add_file(im, digest);
	i = image_find(im, digest);
	i->used = clock_boottime();
	i->right = true;
	i->arrived = i->used;
	i->written = changed_at(im, digest);
	return i;
}

bool image_is_fresh(struct images *im, const char *digest)
{
	const struct image *i = image_find(im, digest);

	return i && i->arrived && clock_boottime() - i->arrived < FRESH_FOR && i->written == changed_at(im, digest);
}

void image_reserve(struct images *im)
{
	atomic_store(&im->space.reserved, im->config.volumes ? volumes_reserved(im->config.volumes) : 0);
}

const struct image_space *images_space(const struct images *im)
{
	return &im->space;
}

const char *images_folder(const struct images *im)
{
	return im->folder;
}

void images_adopt(struct images *im, const char *digest)
{
	(void)image_arrived(im, digest);
}

void images_expire(struct images *im, const char *digest)
{
	struct image *i = image_find(im, digest);

	if (i)
		i->used = clock_boottime() - im->config.keep_files;
	im->next_look = 0;
}

struct removal {
	struct image_job job;
	char part[IMAGE_PATH_MAX];
};

static void remove_run(struct image_job *j)
{
	(void)data_file_discard(((struct removal *)(void *)j)->part);
}

static void free_job(struct image_job *j)
{
	free(j);
}

/* It loses its name at once: what comes under that name afterwards is another file. */
static void drop(struct images *im, struct image *i)
{
	struct removal *r = xcalloc(1, sizeof *r);

	image_encryption_cancel(i);
	r->job.run = remove_run;
	r->job.done = free_job;
	if (image_drop(im->folder, i->digest, r->part))
		image_job_begin(im, &r->job);
	else
		free(r);
	*i = im->files[--im->n_files];
}

/* ---- reading it again ---- */

struct verify {
	struct image_job job;
	char digest[DIGEST_BYTES_MAX];
	int rc;
};

static void verify_run(struct image_job *j)
{
	struct verify *v = (struct verify *)(void *)j;

	v->rc = image_verify(j->im->folder, v->digest, &j->im->closing);
}

static void verify_done(struct image_job *j)
{
	struct verify *v = (struct verify *)(void *)j;
	struct image *i = image_find(j->im, v->digest);

	if (i && !atomic_load(&j->im->closing)) {
		i->verifying = false;
		i->right = v->rc == 0;
		i->checked = v->rc == 0 ? clock_boottime() : 0;
		if (v->rc == -EBADMSG || v->rc == -EIO || v->rc == -ENOENT) {
			log_error("file %.16s... in %s is damaged (%s); removed it, and will fetch it from another "
				  "node if needed",
				  v->digest, j->im->folder, strerror(-v->rc));
			drop(j->im, i);
		}
		j->im->next_look = 0;
	}
	free(v);
}

void image_check(struct images *im, struct image *i)
{
	struct verify *v;

	if (i->verifying)
		return;
	i->verifying = true;
	i->changed = changed_at(im, i->digest);
	v = xcalloc(1, sizeof *v);
	v->job.run = verify_run;
	v->job.done = verify_done;
	memcpy(v->digest, i->digest, sizeof v->digest);
	image_job_begin(im, &v->job);
}

void images_confirm(struct images *im, const char *digest)
{
	if (!image_find(im, digest) && changed_at(im, digest))
		(void)image_arrived(im, digest);
}

bool images_replace(struct images *im, const char *digest, char ret_obstacle[REASON_BYTES_MAX])
{
	struct image *i = image_find(im, digest);

	if (atomic_load(&im->closing))
		return true;
	if (i)
		image_check(im, i);
	return i || image_fetch_has_prospect(im, digest, ret_obstacle);
}

/* ---- telling ---- */

struct told {
	struct images *im;
	char digest[DIGEST_BYTES_MAX];
	bool unused;
	usec_t used; /* when it was told */
};

/* It goes only once everybody knows that it is not here: nobody asks for it then, and it was not in use. */
static void told_cb(void *ctx, const struct reply *reply)
{
	struct told *t = ctx;
	struct image *i = image_find(t->im, t->digest);

	if (i) {
		i->asking = false;
		if (reply->error.code == 0 && t->unused && t->used == i->used) {
			log_info("removed unused file %.16s...", t->digest);
			drop(t->im, i);
		}
	}
	free(t);
}

static void tell(struct images *im, const char *digest, bool held, bool unused)
{
	struct told *t = xcalloc(1, sizeof *t);

	t->im = im;
	t->unused = unused;
	t->used = image_find(im, digest) ? image_find(im, digest)->used : 0;
	memcpy(t->digest, digest, sizeof t->digest);
	call_change(im->config.caller, "image.held",
		    ARGS(ARG_U64("node", im->config.self), ARG_STR("digest", digest), ARG_BOOL("held", held),
			 ARG_BOOL("unused", unused)),
		    told_cb, t);
}

/* ---- what is wanted here ---- */

static uint64_t bit(node_id_t node)
{
	return 1ULL << (node - 1);
}

/* Nodes that could have copies, a bit each. */
static uint64_t members(struct images *im)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(im->config.store, nodes, NODES_MAX);
	uint64_t all = 0;

	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].role, "witness") != 0 && !store_node_is_vacated(&nodes[i]))
			all |= bit(nodes[i].node);
	free(nodes);
	return all;
}

/* Is every reachable copy on a node that is leaving? */
static bool is_only_on_leaving(struct images *im, uint64_t holders, uint64_t staying)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (holders & staying & bit(node) && (node == im->config.self || net_peer_is_up(im->config.net, node)))
			return false;
	return (holders & ~staying) != 0;
}

/* Too few have it, and among those that are up and have it not this node is one of the first. Each node judges alone:
 * where two disagree about who is up, there is a copy too many. */
static bool is_my_turn(struct images *im, const struct store_file *f, uint64_t all)
{
	uint64_t any = store_holders(im->config.store, f->digest), holders = any & all;
	int missing = (int)f->copies - __builtin_popcountll(holders);
	node_id_t self = im->config.self;

	if (missing < 1 && is_only_on_leaving(im, any, all))
		missing = 1;
	for (node_id_t node = 1; node < self; node++)
		if (all & ~holders & bit(node) && net_peer_is_up(im->config.net, node))
			missing--;
	return missing > 0 && all & bit(self);
}

/* A volume that this node fills. */
static bool is_filled_here(struct images *im, const char *digest)
{
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	for (size_t i = 0; i < n; i++)
		if (v[i].filling && v[i].primary == im->config.self && strcmp(v[i].digest, digest) == 0)
			return true;
	return false;
}

/* One that is used. */
static void look_at(struct images *im, const struct store_file *f, uint64_t all)
{
	bool held = store_holders(im->config.store, f->digest) & bit(im->config.self);
	struct image *i = image_find(im, f->digest);

	if (!i) {
		if (is_filled_here(im, f->digest) || is_my_turn(im, f, all))
			image_fetch_begin(im, f->digest);
		return;
	}
	i->used = clock_boottime();
	if (held || i->asking)
		return;
	if (!i->right) {
		image_check(im, i);
		return;
	}
	i->asking = true;
	tell(im, f->digest, true, false);
}

static void look_for_unused(struct images *im)
{
	usec_t now = clock_boottime();

	for (size_t i = 0; i < im->n_files && im->config.keep_files; i++) {
		struct image *f = &im->files[i];

		if (now - f->used < im->config.keep_files || f->asking || f->verifying || f->conversion)
			continue;
		f->asking = true;
		tell(im, f->digest, false, true);
	}
}

/* The store says that they are here. */
static void look_for_missing(struct images *im, struct store_file *room)
{
	size_t n = store_held_by(im->config.store, im->config.self, room, FILES_MAX);

	for (size_t i = 0; i < n; i++)
		if (!image_find(im, room[i].digest))
			tell(im, room[i].digest, false, false);
}

/* Only with a leader: what this node knows may be old else, and what it asks for goes nowhere. */
static void look(struct images *im)
{
	struct consensus_view raft;
	struct store_file *files;
	uint64_t all = members(im);
	size_t n;

	consensus_view(im->config.consensus, &raft);
	if (raft.leader == 0)
		return;
	files = xcalloc(FILES_MAX, sizeof *files);
	n = store_files(im->config.store, files, FILES_MAX);
	for (size_t i = 0; i < n; i++)
		look_at(im, &files[i], all);
	if (node_knows(im->config.node)) {
		image_shadows_step(im, files, n);
		image_encryption_step(im);
	}
	look_for_missing(im, files);
	look_for_unused(im);
	free(files);
}

/* ---- VMs ---- */

static bool is_ready(struct images *im, const char *digest)
{
	struct image *i = digest[0] ? image_find(im, digest) : NULL;

	if (digest[0] == '\0')
		return true;
	if (!i) {
		image_fetch_begin(im, digest);
		return false;
	}
	if (!image_is_for_qemu(im, i))
		return false;
	if (i->checked && clock_boottime() - i->checked < GOOD_FOR && i->changed == changed_at(im, digest))
		return true;
	image_check(im, i);
	return false;
}

bool images_ready(struct images *im, const struct store_vm *vm)
{
	bool kernel = is_ready(im, vm->kernel_digest), initrd = is_ready(im, vm->initrd_digest);

	return kernel && initrd;
}

bool images_are_lost(struct images *im, const struct store_vm *vm, char ret_cause[REASON_BYTES_MAX])
{
	const char *digests[] = {vm->kernel_digest, vm->initrd_digest};
	char obstacle[REASON_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(digests); i++) {
		if (!digests[i][0] || image_find(im, digests[i]) || image_fetch_has_prospect(im, digests[i], obstacle))
			continue;
		(void)snprintf(ret_cause, REASON_BYTES_MAX, "its %s is missing here, and %.*s", i ? "initrd" : "kernel",
			       REASON_BYTES_MAX - 40, obstacle);
		return true;
	}
	return false;
}

usec_t images_progress(const struct images *im, const struct store_vm *vm)
{
	const char *digests[] = {vm->kernel_digest, vm->initrd_digest};

	for (size_t i = 0; i < ARRAY_LEN(digests); i++)
		if (digests[i][0] && !image_find((struct images *)im, digests[i]))
			return im->progress;
	return 0;
}

void images_path(struct images *im, const char *digest, char ret[PATH_BYTES_MAX])
{
	char path[IMAGE_PATH_MAX];

	image_path(im->folder, digest, path);
	CHECK(snprintf(ret, PATH_BYTES_MAX, "%s", path) < PATH_BYTES_MAX);
}

/* What VMs wait for that are placed here. */
static void describe_vms(struct images *im, struct buf *ret)
{
	size_t n;
	const struct store_vm *vms = node_vms(im->config.node, &n);

	for (size_t i = 0; i < n; i++) {
		const char *digests[] = {vms[i].kernel_digest, vms[i].initrd_digest};
		struct peer_wait w = {0};

		for (size_t k = 0; k < ARRAY_LEN(digests) && vms[i].owner == im->config.self; k++) {
			char how[REASON_BYTES_MAX];

			if (digests[k][0] == '\0' || image_find(im, digests[k]))
				continue;
			image_fetch_describe(im, digests[k], how);
			(void)snprintf(w.text, sizeof w.text, "the %s is %.100s", k ? "initrd" : "kernel", how);
		}
		if (w.text[0] == '\0' && vms[i].owner == im->config.self && !vms[i].is_export)
			im->config.vm_waits(im->config.ctx, &vms[i], &w);
		memcpy(w.object, vms[i].spec.name, sizeof w.object);
		if (w.text[0] || w.gen)
			message_encode(&peer_wait_type, &w, ret);
	}
}

static void describe(struct images *im)
{
	struct buf waits = {0};

	describe_vms(im, &waits);
	image_fill_describe(im, &waits);
	node_set_waits(im->config.node, waits.data, waits.len);
	buf_free(&waits);
}

/* ---- life ---- */

static void follow_level(struct images *im)
{
	if (store_level(im->config.store) >= FEATURE_ENCRYPTED_FILES)
		data_files_enable();
}

void images_step(struct images *im)
{
	usec_t now = clock_boottime();

	follow_level(im);
	image_fetch_step(im);
	image_fill_step(im);
	if (now < im->next_look)
		return;
	im->next_look = now + LOOK_EVERY;
	image_reserve(im);
	look(im);
	describe(im);
}

struct images *images_open(const struct images_config *config)
{
	struct images *im = xcalloc(1, sizeof *im);

	im->config = *config;
	im->progress = clock_steady();
	(void)snprintf(im->folder, sizeof im->folder, "%.900s/images", config->dir);
	im->space.folder = im->folder;
	follow_level(im);
	image_scan(im->folder, add_file, im);
	return im;
}

void images_close(struct images *im)
{
	atomic_store(&im->closing, true);
	image_fetch_close(im);
	image_fill_close(im);
	for (size_t i = 0; i < im->n_files; i++)
		image_encryption_cancel(&im->files[i]);
}

struct images *images_free(struct images *im)
{
	if (!im)
		return NULL;
	CHECK(im->fetch == NULL);
	image_uploads_free(im);
	free(im->fill);
	free(im->files);
	free(im->troubles);
	free(im);
	return NULL;
}
