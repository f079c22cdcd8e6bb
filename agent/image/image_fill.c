/* SPDX-License-Identifier: Apache-2.0
 * Filling volumes from images, one at a time, on the node that leads the volume, by qemu-img through the engine as a
 * guest would write: never into the file (V25). It counts only when the cluster has agreed that the volume was led from
 * here all the time; else it begins anew, on whichever node leads it then. Since nothing but this image was ever
 * written to the volume before, what an earlier try wrote is right. */
#include "agent/image/images_internal.h"

#include "base/codec.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AGAIN_AFTER  (2 * USEC_PER_SEC)
#define FILL_MAX     (24 * 3600 * USEC_PER_SEC)
#define FILL_PER_GIB (200 * USEC_PER_SEC) /* in addition: 5 MiB/s */
#define FLUSH_MAX    (600 * USEC_PER_SEC)
#define URI_BYTES    (4 * PATH_BYTES_MAX)
#define EXIT_NO_TOOL 127

enum fill_state {
	FILL_WORKING, /* its thread runs */
	FILL_DONE,    /* all is written and flushed: to be told */
	FILL_TELLING,
	FILL_FAILED, /* waits, then it goes */
	FILL_STATES,
};

struct image_fill {
	struct images *im;
	enum fill_state state;
	char id[VOLUME_NAME_ID];
	char digest[DIGEST_BYTES_MAX];
	char format[8];
	uint32_t primary_since;
	bool may_share;
	bool is_fresh; /* the image needs no second hash */
	char uri[URI_BYTES];
	usec_t patience, not_before;
	/* the thread's */
	uv_thread_t thread;
	_Atomic bool cancel, ended;
	_Atomic unsigned percent;
	int rc;
	char why[REASON_BYTES_MAX];
};

static void move(struct image_fill *f, enum fill_state to)
{
	static const bool legal[FILL_STATES][FILL_STATES] = {
		[FILL_WORKING] = {[FILL_DONE] = true, [FILL_FAILED] = true},
		[FILL_DONE] = {[FILL_TELLING] = true},
		[FILL_TELLING] = {[FILL_DONE] = true},
	};

	CHECK(legal[f->state][to]);
	f->state = to;
	CHECK((to == FILL_FAILED) == (f->rc < 0));
}

/* ---- the thread ---- */

/* "    (12.34/100%)", again and again. */
static void progress_cb(void *ctx, const char *part, size_t n)
{
	struct image_fill *f = ctx;

	for (size_t i = n; i > 0; i--) {
		if (part[i - 1] != '(' || i == n || !isdigit((unsigned char)part[i]))
			continue;
		atomic_store(&f->percent, (unsigned)strtoul(part + i, NULL, 10));
		return;
	}
}

/* @image is NULL if the tool reads none. */
static int run_tool(struct image_fill *f, const char *const *argv, const char *image, usec_t patience)
{
	const struct child child = {
		.argv = argv, .patience = patience, .cancel = &f->cancel, .told = progress_cb, .ctx = f};
	struct buf text = {0};
	const char *reason;
	int rc = image ? image_run_tool(&child, image, -1, &text) : child_run(&child, &text);

	if (rc == EXIT_NO_TOOL)
		(void)snprintf(f->why, sizeof f->why, "cannot run %s; install the package qemu-utils", argv[0]);
	else if (rc > 0) {
		reason = strstr((char *)text.data, argv[0]);
		(void)snprintf(f->why, sizeof f->why, "%.*s", reason ? (int)strcspn(reason, "\r\n") : 20,
			       reason ? reason : "no error message");
	} else if (rc < 0) {
		(void)snprintf(f->why, sizeof f->why, "%s: %s", argv[0], strerror(-rc));
	}
	buf_free(&text);
	return rc > 0 ? -EIO : rc;
}

/* -t writeback, and a flush of its own: qemu-img would flush nothing else, or tell nobody that it failed. */
static void write_image(struct image_fill *f)
{
	char path[IMAGE_PATH_MAX];
	const char *const convert[] = {"qemu-img", "convert", "-p", "-n",  "--target-is-zero", "-t",   "writeback",
				       "-f",       f->format, "-O", "raw", IMAGE_TOOL_FILE,    f->uri, NULL};
	const char *const flush[] = {"qemu-io", "-f", "raw", "-c", "flush", f->uri, NULL};

	image_path(f->im->folder, f->digest, path);
	f->rc = f->is_fresh ? 0 : image_verify(f->im->folder, f->digest, &f->cancel);
	if (f->rc < 0)
		(void)snprintf(f->why, sizeof f->why, "the local copy of the image is damaged: %s", strerror(-f->rc));
	else
		f->rc = run_tool(f, convert, path, f->patience);
	if (f->rc == 0)
		f->rc = run_tool(f, flush, NULL, FLUSH_MAX);
}

/* B19: the first volume of an image leaves a shadow on its nodes, which later ones share. */
static void thread_cb(void *ctx)
{
	struct image_fill *f = ctx;
	char file[sizeof f->digest + sizeof f->format];
	const struct shadow_request request = {.dir = f->im->config.dir,
					       .volume = f->id,
					       .primary_since = f->primary_since,
					       .file = file,
					       .places = "0:" ENGINE_IMAGE_SHADOWS,
					       .cancel = &f->cancel};
	struct err e = {0};

	(void)snprintf(file, sizeof file, "%s.%s", f->digest, f->format);
	if (!f->may_share || shadows_restore(&request, &e) < 0) {
		write_image(f);
		if (f->rc == 0 && f->may_share && shadows_take(&request, &e) < 0)
			log_debug("volume %s: its image is not kept for reflinks, ignoring: %s", f->id, e.text);
	}
	atomic_store(&f->ended, true);
}

/* ---- on the loop ---- */

static void make_uri(struct images *im, const struct store_volume *v, char ret[URI_BYTES])
{
	char sock[PATH_BYTES_MAX];
	struct buf encoded = {0};

	volumes_socket(im->config.dir, sock);
	percent_append(sock, PERCENT_PATH, &encoded);
	(void)snprintf(ret, URI_BYTES, "nbd+unix:///%s?socket=%s", v->name, (char *)encoded.data);
	buf_free(&encoded);
}

static void begin(struct images *im, const struct store_volume *v)
{
	struct image_fill *f = im->fill = xcalloc(1, sizeof *f);

	f->im = im;
	f->patience = FILL_MAX + (v->size >> 30) * FILL_PER_GIB;
	f->may_share = !v->encrypted;
	f->is_fresh = image_is_fresh(im, v->digest);
	f->primary_since = v->primary_since;
	memcpy(f->id, v->id, sizeof f->id);
	memcpy(f->digest, v->digest, sizeof f->digest);
	memcpy(f->format, v->format, sizeof f->format);
	make_uri(im, v, f->uri);
	log_info("volume %s: initializing from image %s", v->name, v->image);
	CHECK(uv_thread_create(&f->thread, thread_cb, f) == 0);
}

static bool is_mine(struct images *im, const struct store_volume *v)
{
	return v->filling && !store_volume_is_restoring(v) && !v->deleting && v->primary == im->config.self;
}

/* The one behind the last, in the order of the list. */
static void look_for_work(struct images *im)
{
	uint64_t stamp = store_list_stamp(im->config.store, STORE_VOLUMES);
	bool is_any_filling = false;
	size_t n, start = 0;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	if (im->unfilled_stamp == stamp)
		return;
	for (size_t i = 0; i < n; i++) {
		is_any_filling |= v[i].filling;
		if (strcmp(v[i].id, im->filled_last) == 0)
			start = i + 1;
	}
	if (!is_any_filling && node_changes(im->config.node) == store_changes(im->config.store))
		im->unfilled_stamp = stamp;
	for (size_t k = 0; k < n; k++) {
		const struct store_volume *next = &v[(start + k) % n];

		if (!is_mine(im, next) || !image_find(im, next->digest) || !volumes_serve_one(im->config.volumes, next))
			continue;
		memcpy(im->filled_last, next->id, sizeof im->filled_last);
		begin(im, next);
		return;
	}
}

/* Whatever the reply is, the applied state tells whether to say it again. */
static void told_cb(void *ctx, const struct reply *)
{
	struct image_fill *f = ctx;

	f->not_before = clock_boottime() + AGAIN_AFTER;
	move(f, FILL_DONE);
}

static void tell(struct images *im, struct image_fill *f)
{
	move(f, FILL_TELLING);
	call_change(im->config.caller, "volume.filled",
		    ARGS(ARG_U64("node", im->config.self), ARG_STR("id", f->id),
			 ARG_U64("primary_since", f->primary_since)),
		    told_cb, f);
}

static void working(struct images *im, struct image_fill *f)
{
	struct image *i;

	if (!atomic_load(&f->ended))
		return;
	CHECK(uv_thread_join(&f->thread) == 0);
	if (f->rc == 0) {
		move(f, FILL_DONE);
		return;
	}
	i = image_find(im, f->digest);
	if (i && (f->rc == -EBADMSG || f->rc == -ENOENT))
		image_check(im, i);
	if (!atomic_load(&f->cancel))
		log_warning("volume %s: initialization failed: %s; will retry", f->id, f->why);
	f->not_before = clock_boottime() + AGAIN_AFTER;
	move(f, FILL_FAILED);
}

static bool is_still_wanted(struct images *im, const struct image_fill *f)
{
	struct store_volume v;

	return store_volume_by_id(im->config.store, f->id, &v) && is_mine(im, &v) &&
	       v.primary_since == f->primary_since;
}

static void release(struct images *im)
{
	free(im->fill);
	im->fill = NULL;
}

void image_fill_step(struct images *im)
{
	struct image_fill *f = im->fill;
	bool wanted = f && is_still_wanted(im, f);

	if (!f) {
		if (node_knows(im->config.node)) /* an old row would overwrite a volume that is in use */
			look_for_work(im);
		return;
	}
	if (!wanted)
		atomic_store(&f->cancel, true);
	if (f->state == FILL_WORKING)
		working(im, f);
	else if (f->state == FILL_DONE && wanted && clock_boottime() >= f->not_before)
		tell(im, f);
	else if ((f->state == FILL_DONE && !wanted) ||
		 (f->state == FILL_FAILED && (!wanted || clock_boottime() >= f->not_before)))
		release(im);
}

void image_fill_close(struct images *im)
{
	struct image_fill *f = im->fill;

	if (!f)
		return;
	atomic_store(&f->cancel, true);
	if (f->state == FILL_WORKING)
		CHECK(uv_thread_join(&f->thread) == 0);
	if (f->state != FILL_TELLING) /* its answer may still come */
		release(im);
}

static void describe_one(struct images *im, const struct store_volume *v, char ret[REASON_BYTES_MAX])
{
	const struct image_fill *f = im->fill && strcmp(im->fill->id, v->id) == 0 ? im->fill : NULL;
	char how[REASON_BYTES_MAX];

	if (f && f->state == FILL_FAILED)
		(void)snprintf(ret, REASON_BYTES_MAX, "%.120s; will retry", f->why);
	else if (f)
		(void)snprintf(ret, REASON_BYTES_MAX, "%u %%",
			       f->state == FILL_WORKING ? atomic_load(&f->percent) : 100);
	else if (!image_find(im, v->digest)) {
		image_fetch_describe(im, v->digest, how);
		(void)snprintf(ret, REASON_BYTES_MAX, "the image is %.120s", how);
	} else
		(void)snprintf(ret, REASON_BYTES_MAX, "waiting until %s",
			       im->fill ? "another volume is initialized" : "the volume is available");
}

void image_fill_describe(struct images *im, struct buf *ret)
{
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	for (size_t i = 0; i < n; i++) {
		struct peer_wait w = {0};

		if (!is_mine(im, &v[i]))
			continue;
		memcpy(w.object, v[i].id, sizeof v[i].id);
		describe_one(im, &v[i], w.text);
		message_encode(&peer_wait_type, &w, ret);
	}
}
