/* SPDX-License-Identifier: Apache-2.0
 * The standby check of the files that every host keeps for the start of a VM: kernels, initrds and CD-ROM images.
 *
 * A trial looks at the file's change time. It reads the whole file, at a bounded rate, if that time has changed, if the
 * last read is a day old, or if a full trial is due. The core replaces a missing or damaged file from another node. The
 * result is pending while that is under way, and a failure if it is impossible. A large file passes its first trial by
 * being there, and is read in the second, so that an installer's image does not hold up the answer for minutes. */
#include "agent/api/standby/checks.h"

#include "agent/image/scrub.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>

#define NAME_DIGITS         16 /* of the digest, as in the log */
#define SCRUB_EVERY         (86400 * USEC_PER_SEC)
#define SCRUB_BYTES_PER_SEC (50u << 20)
#define LARGE_BYTES         (256 << 20)

enum { NOTE_CHANGED, NOTE_SCRUBBED }; /* the change time of the intact file, and the time of that read */

struct scrub {
	uv_work_t work;
	struct standby_trial *trial;
	const char *folder;
	char digest[DIGEST_BYTES_MAX];
	uint64_t changed;
	usec_t scrubbed;
	int rc;
	bool is_coming, is_unread;
	char obstacle[REASON_BYTES_MAX];
};

/* The caller frees @ret. */
static size_t load_files(struct api *api, struct store_file **ret)
{
	struct store_file *files = *ret = xrealloc(NULL, FILES_MAX * sizeof *files);
	size_t kept = 0;

	for (size_t i = 0, n = store_files(api->store, files, FILES_MAX); i < n; i++)
		if (files[i].copies == NODES_MAX && image_is_digest(files[i].digest))
			files[kept++] = files[i];
	return kept;
}

static void list(struct api *api, const char *, struct standby_objects *all)
{
	struct store_file *files;

	for (size_t i = 0, n = load_files(api, &files); i < n; i++) {
		files[i].digest[NAME_DIGITS] = '\0';
		standby_add(all, files[i].digest, 0);
	}
	free(files);
}

static bool has_name(const char *digest, const char *name)
{
	return strncmp(digest, name, NAME_DIGITS) == 0;
}

/* ---- trials ---- */

static void scrub_work(uv_work_t *work)
{
	struct scrub *s = work->data;
	char path[IMAGE_PATH_MAX];
	uint64_t changed;
	struct stat st;

	image_path(s->folder, s->digest, path);
	if (stat(path, &st) < 0) {
		s->rc = -errno;
		return;
	}
	changed = (uint64_t)st.st_ctim.tv_sec * 1000000000 + (uint64_t)st.st_ctim.tv_nsec;
	if (s->scrubbed && changed == s->changed && clock_boottime() - s->scrubbed < SCRUB_EVERY)
		return;
	s->is_unread = s->changed == 0 && st.st_size > LARGE_BYTES;
	s->changed = changed;
	if (s->is_unread)
		return;
	s->scrubbed = clock_boottime();
	s->rc = image_scrub(s->folder, s->digest, SCRUB_BYTES_PER_SEC, &s->trial->cancel);
}

static void conclude_cb(void *core_api, void *arg)
{
	struct images *images = ((struct api *)core_api)->images;
	struct scrub *s = arg;

	if (s->rc == 0)
		images_confirm(images, s->digest);
	else
		s->is_coming = images_replace(images, s->digest, s->obstacle);
}

static void scrubbed_cb(uv_work_t *work, int)
{
	struct scrub *s = work->data;
	struct standby_trial *t = s->trial;
	bool is_lost = s->rc == -ENOENT || s->rc == -EBADMSG || s->rc == -EIO;
	char cause[2 * REASON_BYTES_MAX];

	if (!t->cancel && !s->is_unread && (s->rc == 0 || is_lost))
		api_call_core(t->api, conclude_cb, s);
	t->notes[NOTE_CHANGED] = s->changed;
	t->notes[NOTE_SCRUBBED] = s->rc == 0 ? s->scrubbed : 0;
	(void)snprintf(cause, sizeof cause, is_lost ? "lacks file %s, which is %s" : "cannot read file %s: %s", t->name,
		       is_lost ? s->obstacle : strerror(-s->rc));
	if (s->rc == 0 || s->is_coming)
		standby_trial_end(t, s->rc == 0 ? REHEARSAL_PASSED : REHEARSAL_PENDING, NULL);
	else
		standby_trial_end(t, REHEARSAL_FAILED, cause);
	free(s);
}

static void begin(struct standby_trial *t)
{
	struct scrub *s = xcalloc(1, sizeof *s);
	struct store_file *files;

	*s = (struct scrub){.work.data = s,
			    .trial = t,
			    .folder = images_folder(t->api->core->images),
			    .changed = t->notes[NOTE_CHANGED],
			    .scrubbed = t->notes[NOTE_SCRUBBED]};
	for (size_t i = 0, n = load_files(t->api, &files); i < n; i++)
		if (has_name(files[i].digest, t->name))
			memcpy(s->digest, files[i].digest, sizeof s->digest);
	free(files);
	CHECK(s->digest[0] != '\0'); /* the list reflects the same state */
	CHECK(service_queue_work(t->api->loop, &s->work, scrub_work, scrubbed_cb) == 0);
}

/* ---- the leader's answer ---- */

static bool uses_file(struct api *api, const struct store_vm *vm, const char *name)
{
	char cdroms[VM_CDROMS_MAX][DIGEST_BYTES_MAX];
	bool is_used = has_name(vm->kernel_digest, name) || has_name(vm->initrd_digest, name);

	for (size_t i = 0, n = store_vm_cdroms(api->store, vm->spec.name, cdroms); i < n; i++)
		is_used |= has_name(cdroms[i], name);
	return is_used;
}

/* The finding names the VM, because no user knows a file by its digest. */
static void judge(const struct standby_question *q)
{
	size_t n_vms, n_disks;
	const struct store_vm *vms = node_vms(q->api->node, &n_vms);

	if (standby_have_passed(q, q->survivors))
		return;
	for (const struct store_vm *vm = vms; vm < vms + n_vms && q->promise->answer < q->worst; vm++) {
		enum promise_answer before = q->promise->answer;
		const struct store_volume *disks;

		if (!vm->owner || !(q->failed & node_set_of(vm->owner)) || !vm->want_movable ||
		    !uses_file(q->api, vm, q->name))
			continue;
		disks = node_guest_disks(q->api->node, vm, &n_disks);
		standby_require_all(q, standby_with_replicas(q, disks, n_disks));
		if (q->promise->answer != before) {
			text_fit(q->promise->kind, sizeof q->promise->kind, REHEARSAL_VM);
			text_fit(q->promise->name, sizeof q->promise->name, vm->spec.name);
		}
	}
}

const struct standby_check standby_file_checks[] = {
	{"file", .period = 30 * USEC_PER_SEC, .retry_max = 8 * USEC_PER_SEC, .parallel = 2, .list = list,
	 .begin = begin, .judge = judge},
	{0},
};
