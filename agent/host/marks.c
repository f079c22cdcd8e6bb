/* SPDX-License-Identifier: Apache-2.0
 * kedged's side of a mark: freeze the guest if requested, ask the engine, thaw, and hand out the views. */
#include "agent/host/marks.h"

#include "agent/host/engine_link.h"
#include "agent/host/fsfreeze.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define FREEZE_WITHIN  (30 * USEC_PER_SEC)
#define ANSWER_WITHIN  (ENGINE_MARK_WITHIN + 5 * USEC_PER_SEC)
#define THAW_WITHIN    (15 * USEC_PER_SEC)
#define READER_IDLE    (3600 * USEC_PER_SEC)
#define CHUNK_MIN      (64u << 10)
#define CHUNK_MAX      (16u << 20)
#define BREAKAGES_KEPT 32
#define TOKEN_PREFIX   "1:%s:" /* the version and the volume's ID; then size, since, fork and cold */

static_assert(ENGINE_MARK_VIEWS_MAX >= MARK_READERS_MAX * VM_DISKS_MAX, "the engine takes the largest mark");

enum step { QUEUED, FREEZING, MARKING, THAWING, FINISHED };

struct mark {
	struct mark *next;
	struct mark_request request;
	marks_done done;
	void *ctx;
	enum step step;
	usec_t deadline; /* of the step */
	struct fsfreeze *freeze;
	size_t n_sockets; /* see view_at() */
	struct mark_result result;
};

struct marks {
	struct marks_config config;
	struct fsfreezes freezes;
	struct mark *list; /* the oldest first */
	struct engine_view_broken breakages[BREAKAGES_KEPT];
	size_t next_breakage;
};

/* ---- tokens ---- */

static void format_token(const char *id, const struct engine_base *base, char ret[MARK_TOKEN_BYTES])
{
	(void)snprintf(ret, MARK_TOKEN_BYTES, TOKEN_PREFIX "%" PRIx64 ":%" PRIx64 ":%" PRIx32 ":%" PRIx32, id,
		       base->size, base->since, base->fork, base->cold);
}

/* Anything but exactly what format_token() gives for this volume is no base. */
static struct engine_base parse_token(const char *id, const char token[MARK_TOKEN_BYTES])
{
	char text[MARK_TOKEN_BYTES], *at;
	size_t prefix = (size_t)snprintf(text, sizeof text, TOKEN_PREFIX, id);
	uint64_t numbers[4] = {0};
	struct engine_base base;

	(void)snprintf(text, sizeof text, "%.*s", MARK_TOKEN_BYTES - 1, token);
	at = text + strnlen(text, prefix - 1);
	for (size_t i = 0; i < ARRAY_LEN(numbers) && *at == ':'; i++)
		numbers[i] = strtoull(at + 1, &at, 16);
	base = (struct engine_base){numbers[0], numbers[1], (uint32_t)numbers[2], (uint32_t)numbers[3]};
	format_token(id, &base, text);
	return strncmp(text, token, MARK_TOKEN_BYTES) == 0 ? base : (struct engine_base){0};
}

/* ---- one mark ---- */

/* In the order in which they are requested from the engine. */
static struct mark_view *view_at(struct mark *k, size_t i)
{
	return &k->result.views[i / k->result.n_disks][i % k->result.n_disks];
}

static void close_views(struct mark *k)
{
	for (size_t i = 0; i < k->n_sockets; i++)
		(void)close(view_at(k, i)->fd);
	k->n_sockets = 0;
}

static void fail(struct mark *k, int rc, const char *text)
{
	close_views(k);
	k->result = (struct mark_result){.rc = rc};
	text_fit(k->result.text, sizeof k->result.text, text);
	k->step = FINISHED;
}

node_id_t marks_node(const struct node *node, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_disks(node, vm, &n);

	for (size_t i = 1; i < n; i++)
		if (disks[i].primary != disks[0].primary)
			return 0;
	return n > 0 ? disks[0].primary : vm->owner;
}

static const struct store_volume *find_volume(const struct node *node, const char *name)
{
	size_t n = 0;
	const struct store_volume *all = name[0] == ':' ? node_volumes(node, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].id, name + 1) == 0 && !all[i].deleting)
			return &all[i];
	return NULL;
}

/* The VM's disks, if they can be marked here. Otherwise the mark has failed. Without a lease, the VM may be running
 * elsewhere, and the disks here may lack writes that were acknowledged before the mark. */
static const struct store_volume *check_disks(const struct marks *m, struct mark *k, size_t *ret_n)
{
	const struct node *node = m->config.node;
	const struct store_vm *vm = node_find_vm(node, k->request.vm);
	const struct store_volume *disks = find_volume(node, k->request.vm);
	bool is_filling = false, is_fetching = false;

	*ret_n = disks != NULL;
	if (vm)
		disks = node_disks(node, vm, ret_n);
	for (size_t i = 0; i < *ret_n; i++) {
		is_filling |= disks[i].filling;
		is_fetching |= fetch_is_unfinished(disks[i].fetch);
	}
	if (!vm && !disks)
		fail(k, -ENOENT, "the VM does not exist");
	else if (vm && *ret_n > 0 && marks_node(node, vm) == 0)
		fail(k, -EREMOTE, "the primaries of the VM's disks are on different nodes");
	else if (*ret_n > 0 && disks[0].primary != m->config.self)
		fail(k, -EREMOTE, "the VM's disks have moved to another node");
	else if (is_filling)
		fail(k, -EAGAIN, "a disk of the VM is still being initialized");
	else if (is_fetching) /* R9 */
		fail(k, -EAGAIN, "a disk of the VM is still being restored");
	else if (!node_lease_valid(node) || !node_knows(node))
		fail(k, -EAGAIN, "this node has no lease; check its connection to the cluster");
	return disks;
}

static int request_view(const struct marks *m, struct mark *k, size_t reader, size_t disk)
{
	const struct mark_base *base = &k->request.bases[reader][disk];
	struct engine_view view = {.mark = k->result.id,
				   .n_views = (uint32_t)(k->request.n_readers * k->result.n_disks),
				   .reader = (uint32_t)reader,
				   .chunk_bytes = base->chunk_bytes ? base->chunk_bytes : CHUNK_MIN,
				   .base = parse_token(k->result.disks[disk].id, base->token),
				   .idle_us = READER_IDLE,
				   .skips_lost = k->request.skips_lost,
				   .tracks_sectors = k->request.tracks_sectors,
				   .follows = k->request.follows,
				   .is_frozen = k->freeze && fsfreeze_phase(k->freeze) == FSFREEZE_FROZEN};
	int pair[2], rc;

	memcpy(view.id, k->result.disks[disk].id, sizeof view.id);
	if (!(k->request.unshadowed >> disk & 1))
		memcpy(view.places, k->request.places, sizeof view.places);
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -EAGAIN;
	view_at(k, k->n_sockets++)->fd = pair[0];
	rc = engine_link_view(m->config.engine, &view, pair[1]);
	(void)close(pair[1]);
	return rc;
}

static void begin_thaw(struct mark *k, usec_t now)
{
	k->step = THAWING;
	k->deadline = now + THAW_WITHIN;
	if (k->freeze)
		fsfreeze_thaw(k->freeze);
}

static void ask_engine(const struct marks *m, struct mark *k, usec_t now)
{
	struct mark_result *result = &k->result;
	size_t n;
	const struct store_volume *disks = check_disks(m, k, &n);
	int rc = 0;

	if (k->step == FINISHED)
		return;
	if (n > VM_DISKS_MAX) {
		fail(k, -E2BIG, "the VM has too many disks; detach one");
		return;
	}
	result->id = random_u64() | 1;
	result->wall = clock_cluster();
	result->n_disks = n;
	for (size_t i = 0; i < n; i++) {
		memcpy(result->disks[i].id, disks[i].id, sizeof result->disks[i].id);
		memcpy(result->disks[i].name, disks[i].name, sizeof result->disks[i].name);
	}
	k->step = MARKING;
	k->deadline = now + ANSWER_WITHIN;
	for (size_t i = 0; i < k->request.n_readers * n && rc == 0; i++)
		rc = request_view(m, k, i / n, i % n);
	if (rc < 0)
		fail(k, rc, "the volume engine is not ready");
	else if (n == 0)
		begin_thaw(k, now);
}

static bool is_valid(const struct mark_request *request)
{
	if (request->n_readers < 1 || request->n_readers > MARK_READERS_MAX)
		return false;
	for (size_t i = 0; i < request->n_readers * VM_DISKS_MAX; i++) {
		uint32_t chunk = request->bases[i / VM_DISKS_MAX][i % VM_DISKS_MAX].chunk_bytes;

		if (chunk != 0 && (chunk < CHUNK_MIN || CHUNK_MAX % chunk != 0))
			return false;
	}
	return true;
}

static void start(struct marks *m, struct mark *k, usec_t now)
{
	const struct store_volume *volume = find_volume(m->config.node, k->request.vm);
	size_t n;

	for (const struct mark *older = m->list; older != k; older = older->next)
		if (strcmp(older->request.vm, k->request.vm) == 0)
			return;
	if (is_valid(&k->request))
		(void)check_disks(m, k, &n);
	else
		fail(k, -EINVAL, "invalid number of readers or chunk size");
	if (k->step == FINISHED)
		return;
	k->step = FREEZING;
	k->deadline = now + FREEZE_WITHIN;
	if (k->request.freeze != MARK_UNFROZEN && engine_link_may_view(m->config.engine) == 0)
		k->freeze = fsfreeze_begin(&m->freezes, volume ? volume->vm : k->request.vm,
					   k->request.freeze == MARK_FREEZE_OPTIONAL);
}

static bool freeze_is(const struct mark *k, enum fsfreeze_phase phase)
{
	return k->freeze && fsfreeze_phase(k->freeze) == phase;
}

static void succeed(struct mark *k)
{
	k->result.is_frozen = freeze_is(k, FSFREEZE_THAWED);
	if (k->freeze && !k->result.is_frozen && !freeze_is(k, FSFREEZE_SKIPPED))
		text_fit(k->result.text, sizeof k->result.text,
			 freeze_is(k, FSFREEZE_FAILED) ? fsfreeze_problem(k->freeze)
						       : "the guest has not confirmed its thaw");
	k->step = FINISHED;
}

static void advance(struct marks *m, struct mark *k, usec_t now)
{
	if (k->step == QUEUED)
		start(m, k, now);
	if (k->step == FREEZING && freeze_is(k, FSFREEZE_FREEZING) && now >= k->deadline)
		fsfreeze_thaw(k->freeze);
	if (k->step == FREEZING && !freeze_is(k, FSFREEZE_FREEZING))
		ask_engine(m, k, now);
	if (k->step == MARKING && now >= k->deadline)
		fail(k, -EAGAIN, "the volume engine did not respond");
	if (k->step == THAWING && (!freeze_is(k, FSFREEZE_THAWING) || now >= k->deadline))
		succeed(k);
}

static void finish(struct mark *k)
{
	k->freeze = fsfreeze_put(k->freeze);
	k->done(k->ctx, &k->result);
	free(k);
}

/* ---- the engine's messages ---- */

static bool read_views(struct mark *k, const struct message_bin *views)
{
	size_t at = 0, used;

	for (size_t i = 0; i < k->n_sockets; i++, at += used) {
		struct mark_disk *disk = &k->result.disks[i % k->result.n_disks];
		char token[MARK_TOKEN_BYTES] = "";
		struct engine_viewed viewed;

		if (at >= views->n ||
		    message_decode(&engine_viewed_type, views->p + at, views->n - at, &viewed, &used) < 0)
			return false;
		disk->size = viewed.base.size;
		view_at(k, i)->is_full = viewed.is_full;
		format_token(disk->id, &viewed.base, token);
		memcpy(view_at(k, i)->token, token, sizeof token);
	}
	return true;
}

static bool has_same_disks(const struct mark *k, const struct store_volume *disks, size_t n)
{
	for (size_t i = 0; i < n && n == k->result.n_disks; i++)
		if (strcmp(disks[i].id, k->result.disks[i].id) != 0)
			return false;
	return n == k->result.n_disks;
}

/* Thaws the guest, and marks again. The engine gives a frozen mark little time, which must not cost the point. */
static void retry_unfrozen(struct mark *k)
{
	close_views(k);
	fsfreeze_abandon(k->freeze, "the VM's disks were too busy or slow for a mark while the guest waited");
	k->step = FREEZING;
}

static void marked_cb(void *ctx, const struct engine_marked *msg)
{
	struct marks *m = ctx;
	struct mark *k = m->list;
	const struct store_volume *disks;
	size_t n;

	while (k && (k->step != MARKING || k->result.id != msg->mark))
		k = k->next;
	if (!k)
		return;
	disks = check_disks(m, k, &n);
	if (k->step == FINISHED)
		return;
	k->result.held = msg->held_us;
	if (msg->error && msg->error != EREMOTE && freeze_is(k, FSFREEZE_FROZEN))
		retry_unfrozen(k);
	else if (msg->error)
		fail(k, msg->error == EREMOTE ? -EREMOTE : -EAGAIN, msg->text);
	else if (!has_same_disks(k, disks, n))
		fail(k, -EAGAIN, "the VM's disks were changed during the mark");
	else if (!read_views(k, &msg->views))
		fail(k, -EAGAIN, "invalid response from the volume engine");
	else
		begin_thaw(k, clock_boottime());
}

static void view_broken_cb(void *ctx, const struct engine_view_broken *msg)
{
	struct marks *m = ctx;

	if (!marks_why_broken(m, msg->mark))
		m->breakages[m->next_breakage++ % BREAKAGES_KEPT] = *msg;
}

static void disconnected_cb(void *ctx)
{
	struct marks *m = ctx;

	for (struct mark *k = m->list; k; k = k->next)
		if (k->step == MARKING)
			fail(k, -EAGAIN, "lost the connection to the volume engine");
}

/* ---- all marks ---- */

struct marks *marks_open(const struct marks_config *config)
{
	struct marks *m = xcalloc(1, sizeof *m);
	const struct engine_link_listener listener = {m, marked_cb, view_broken_cb, disconnected_cb};

	m->config = *config;
	m->freezes = (struct fsfreezes){.loop = config->loop, .dir = config->dir, .guests = config->guests};
	fsfreezes_recover(&m->freezes);
	engine_link_listen(config->engine, &listener);
	return m;
}

void marks_begin(struct marks *m, const struct mark_request *request, marks_done done, void *ctx)
{
	struct mark *k = xcalloc(1, sizeof *k);
	struct mark **at = &m->list;

	k->request = *request;
	k->done = done;
	k->ctx = ctx;
	while (*at)
		at = &(*at)->next;
	*at = k;
}

const char *marks_why_broken(const struct marks *m, uint64_t id)
{
	for (size_t i = 0; m && id != 0 && i < BREAKAGES_KEPT; i++)
		if (m->breakages[i].mark == id)
			return m->breakages[i].text;
	return NULL;
}

void marks_info(const struct marks *m, struct peer_node_info *ret)
{
	ret->unthawed[0] = '\0';
	if (m)
		fsfreezes_unthawed(&m->freezes, ret->unthawed, sizeof ret->unthawed);
}

void marks_step(struct marks *m)
{
	usec_t now;

	if (!m->list && !m->freezes.list)
		return;
	now = clock_boottime();
	fsfreezes_step(&m->freezes, now);
	for (struct mark **at = &m->list; *at;) {
		struct mark *k = *at;

		advance(m, k, now);
		if (k->step != FINISHED) {
			at = &k->next;
			continue;
		}
		*at = k->next;
		finish(k);
	}
}

bool marks_wind_down(struct marks *m)
{
	return fsfreezes_thaw(&m->freezes);
}

struct marks *marks_close(struct marks *m)
{
	if (!m)
		return NULL;
	engine_link_listen(m->config.engine, NULL);
	while (m->list) {
		struct mark *k = m->list;

		m->list = k->next;
		fail(k, -ECANCELED, "kedged is stopping on this node");
		finish(k);
	}
	fsfreezes_close(&m->freezes);
	free(m);
	return NULL;
}
