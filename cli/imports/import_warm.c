/* SPDX-License-Identifier: Apache-2.0
 * Moves a running VM here from a Proxmox VE or libvirt host.
 *
 * The source's QEMU mirrors each disk into a new volume while the guest runs. At the cutover, the mirrors become
 * synchronous and the guest is shut down. The volumes are complete only if every mirror has lasted until QEMU's exit.
 * The source is then blocked from starting, and only after that is the VM created and started here.
 *
 * A cutover that fails while the mirrors work can be tried again. They stay synchronous, so a guest that obeys late
 * still completes it. Any other failure before the start deletes the volumes, and leaves the source running or starts
 * it again. */
#include "cli/imports/import.h"

#include "cli/output/transfer.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US        100000
#define COPY_POLLS     5                    /* pauses between two looks at a long copy */
#define LATE_MAX       (30 * USEC_PER_SEC)  /* after a failure, for a guest that is already shutting down */
#define SHUTDOWN_MAX   (600 * USEC_PER_SEC) /* of one cutover */
#define REFUSALS_MAX   5                    /* likewise */
#define AFTER_REFUSAL  (3 * USEC_PER_SEC)   /* until the next request to shut down */
#define AFTER_REQUEST  (30 * USEC_PER_SEC)
#define AFTER_CUTOVER  (10 * USEC_PER_SEC)   /* with --yes, until the next one */
#define UNATTENDED_MAX (3600 * USEC_PER_SEC) /* with --yes, for all of them */
#define SILENCE_MAX    (300 * USEC_PER_SEC)  /* of QEMU's monitor, which other clients can occupy */
#define RECHECK_EVERY  (60 * USEC_PER_SEC)

#define DISKS_CHANGED "the source's disks have changed; undo that, or start the move again"

struct moved_disk {
	struct mirror mirror;
	struct import_link link;
	bool is_linked;
	struct target *target;
};

struct warm_move {
	struct import *im;
	struct machine *machine;
	size_t n_defined;      /* disks, with those that are left out */
	bool accepts_stand_in; /* the cluster's policies do; see import_trial_document() */
	struct qemu_host host;
	struct moved_disk disks[VM_DISKS_MAX];
	enum { SOURCE_RUNS, SOURCE_SHUTS_DOWN, SOURCE_IS_OFF } source;
	usec_t silent_since; /* 0: QEMU has answered the last look */
	/* once the guest has been asked to shut down */
	struct qemu_host_call request;
	usec_t watched_at, checked_at;
	bool has_other_disks; /* at the last check */
};

/* ---- the definition ---- */

static int read_definition(const struct warm_move *w, struct appliance *ret, struct err *e)
{
	struct buf text = {0};
	int rc = qemu_host_run(&w->host, HOST_DESCRIBE, NULL, NULL, &text, e);

	buf_append(&text, "", 1);
	text.len--;
	if (rc == 0)
		rc = w->host.is_proxmox ? proxmox_parse((char *)text.data, nullptr, w->host.vm, ret, e)
					: libvirt_parse(&text, ret, e);
	buf_free(&text);
	return rc;
}

static int measure_disks(struct warm_move *w, struct err *e)
{
	json_t *blocks = NULL;
	int rc = mirror_check_host(&w->host, e);

	if (rc == 0)
		rc = qemu_host_qmp(&w->host, "query-block", NULL, &blocks, e);
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++) {
		rc = mirror_find(&w->disks[i].mirror, blocks, w->machine->disks[i].id, i, e);
		w->machine->disks[i].size = w->disks[i].mirror.size;
	}
	json_decref(blocks);
	return rc;
}

/* The copy can take hours. This also fails if the VM has been locked or paused since. */
static int check_unchanged(struct warm_move *w, struct err *e)
{
	struct appliance *now = xcalloc(1, sizeof *now);
	json_t *blocks = NULL;
	int rc = read_definition(w, now, e);
	bool is_same = now->machines[0].n_disks == w->n_defined;

	if (rc == 0)
		rc = qemu_host_qmp(&w->host, "query-block", NULL, &blocks, e);
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++) {
		struct mirror found = {0};

		is_same &= mirror_find(&found, blocks, w->machine->disks[i].id, i, NULL) == 0 &&
			   found.size == w->disks[i].mirror.size;
	}
	if (rc == 0 && !is_same)
		rc = err_set(e, PROTO_E_CONFLICT, DISKS_CHANGED);
	if (rc == 0 || rc == PROTO_E_CONFLICT)
		w->has_other_disks = !is_same;
	w->checked_at = clock_boottime();
	json_decref(blocks);
	appliance_free(now);
	free(now);
	return rc;
}

/* Without them, the plan says what the guest loses. */
static void read_variables(struct warm_move *w)
{
	const struct machine_disk *v = &w->machine->variables;
	struct buf flash = {0};
	struct err e = {0};

	if (v->location[0] && qemu_host_run(&w->host, HOST_READ_FILE, v->location, v->format, &flash, &e) < 0)
		print_warning("cannot read the UEFI variables: %s", e.text);
	if (uefi_inspect(&flash, &(bool){false})) {
		w->im->variables.len = 0;
		buf_append(&w->im->variables, flash.data, flash.len);
		import_take_variables(w->im);
	}
	buf_free(&flash);
}

/* ---- copying ---- */

static int begin_disk(struct warm_move *w, size_t i, struct err *e)
{
	struct import_disk *volume = &w->im->disks[0][i];
	struct moved_disk *d = &w->disks[i];
	int rc = import_export(w->im, 0, volume, e);

	if (rc == 0)
		rc = import_connect(w->im, 0, volume, &d->link, e);
	d->is_linked = rc == 0;
	if (rc == 0)
		rc = target_open(d->link.fd, volume->volume, transfer_watch, &d->target, e);
	mirror_end(&d->mirror, &w->host); /* what a move that was killed has left there */
	return rc < 0 ? rc : mirror_start(&d->mirror, &w->host, d->target, e);
}

/* Returns @rc, or its cause. */
static int end_disks(struct warm_move *w, int rc, struct err *e)
{
	for (struct moved_disk *d = w->disks; d < w->disks + w->machine->n_disks; d++) {
		mirror_end(&d->mirror, d->mirror.receiver && w->source != SOURCE_IS_OFF ? &w->host : NULL);
		d->target = target_close(d->target);
		if (d->is_linked)
			rc = import_disconnect(&d->link, rc, e);
		d->is_linked = false;
	}
	return rc;
}

static int follow(struct warm_move *w, const json_t *jobs, struct err *e)
{
	for (size_t i = 0; i < w->machine->n_disks; i++)
		if (mirror_follow(&w->disks[i].mirror, jobs, e) < 0)
			return err_wrap(e, PROTO_E_INVALID, "write %s", w->im->disks[0][i].volume);
	return 0;
}

static int is_off(const struct warm_move *w, struct err *e)
{
	struct buf state = {0};
	int rc = qemu_host_run(&w->host, HOST_IS_OFF, NULL, NULL, &state, e);

	rc = rc < 0 ? rc : state.len >= strlen("off") && memmem(state.data, state.len, "off", strlen("off"));
	buf_free(&state);
	return rc;
}

/* 1: QEMU has exited. Otherwise its monitor may only be busy. @e has the failure of the request. */
static int explain_silence(struct warm_move *w, struct err *e)
{
	int rc = is_off(w, e);

	if (rc > 0 && w->source == SOURCE_RUNS)
		return err_set(e, PROTO_E_INVALID, "the source has stopped before the cutover");
	if (!w->silent_since)
		w->silent_since = clock_boottime();
	return rc == 0 && clock_boottime() > w->silent_since + SILENCE_MAX ? PROTO_E_INVALID : rc;
}

/* Update the mirrors. 1: QEMU has exited after a request to shut down. It ends the jobs when it does, so a missing job
 * is then a failure only if QEMU still responds after. */
static int look(struct warm_move *w, struct err *e)
{
	json_t *jobs = NULL;
	int rc;

	if (qemu_host_qmp(&w->host, "query-block-jobs", NULL, &jobs, e) < 0)
		return explain_silence(w, e);
	w->silent_since = 0;
	rc = follow(w, jobs, e);
	json_decref(jobs);
	if (rc < 0 && w->source != SOURCE_RUNS &&
	    qemu_host_qmp(&w->host, "query-status", NULL, NULL, &(struct err){0}) < 0)
		return 0;
	return rc;
}

static const char *name_of_move(const struct warm_move *w)
{
	return strrchr(w->host.directory, '/') + 1;
}

static int renew_watch(struct warm_move *w, struct err *e)
{
	int rc;

	if (w->watched_at && clock_boottime() < w->watched_at + HOST_WATCH_SECONDS * USEC_PER_SEC)
		return 0;
	rc = qemu_host_run(&w->host, HOST_WATCH, name_of_move(w), NULL, NULL, e);
	w->watched_at = rc == 0 ? clock_boottime() : 0;
	return rc;
}

/* look(), for every wait. A guest that has been asked can exit at any time, so what the cutover checks is kept current.
 */
static int tend(struct warm_move *w, unsigned percent, struct err *e)
{
	int rc = transfer_watch(percent, e);

	if (rc == 0)
		rc = look(w, e);
	if (rc != 0 || w->source == SOURCE_RUNS)
		return rc;
	if (clock_boottime() > w->checked_at + RECHECK_EVERY)
		(void)check_unchanged(w, &(struct err){0});
	return renew_watch(w, e);
}

/* Until all disks are copied once, or with @in_step, until the volumes have every completed write. 1: as for look(). */
static int await_mirrors(struct warm_move *w, bool in_step, struct err *e)
{
	for (unsigned percent = 0;; (void)usleep(COPY_POLLS * POLL_US)) {
		uint64_t copied = 0, size = 1;
		int rc = tend(w, percent, e);
		bool is_done = !w->silent_since;

		for (const struct moved_disk *d = w->disks; d < w->disks + w->machine->n_disks; d++) {
			is_done &= in_step ? d->mirror.is_in_step : d->mirror.is_copied;
			copied += d->mirror.copied >> 10;
			size += d->mirror.size >> 10;
		}
		percent = (unsigned)(100 * copied / size);
		if (rc != 0 || is_done)
			return rc;
	}
}

static int copy(struct warm_move *w, struct err *e)
{
	int rc = import_create_volumes(w->im, 0, e);

	transfer_step("copying the disks");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = begin_disk(w, i, e);
	return rc < 0 ? rc : await_mirrors(w, false, e);
}

/* ---- the cutover: each step returns 1 once the source is off ---- */

/* The mirrors are followed meanwhile. Another answer asks again, because refusing would discard the copy. */
static int await_consent(struct warm_move *w, struct err *e)
{
	char line[64] = "";
	int rc, look_every_ms = w->source == SOURCE_RUNS ? 2000 : 300;

	(void)transfer_end(0, e);
	(void)fprintf(stderr, "The disks are copied, and follow the source. %s\n",
		      w->source == SOURCE_RUNS ? "The cutover shuts it down, and starts the VM here."
					       : "If it shuts down after all, the VM starts here.");
	while (strcmp(line, "cutover\n") != 0) {
		(void)fprintf(stderr, "Type 'cutover' to continue, or press Ctrl-C to give up: ");
		while (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, look_every_ms) <= 0)
			if ((rc = tend(w, 0, e)) != 0) {
				(void)fputc('\n', stderr);
				return rc;
			}
		if (!fgets(line, sizeof line, stdin))
			return err_set(e, PROTO_E_INVALID, "the cutover was not confirmed");
	}
	return 0;
}

static int pause_until(struct warm_move *w, usec_t end, struct err *e)
{
	int rc;

	while ((rc = tend(w, 0, e)) == 0 && clock_boottime() < end)
		(void)usleep(POLL_US);
	return rc;
}

/* Ask once, and show the answer. */
static int request_shutdown(struct warm_move *w, usec_t deadline, unsigned *refusals, struct err *e)
{
	struct err why = {0};
	int answer = 0, rc = w->request.pid ? 0 : qemu_host_begin(&w->host, HOST_SHUT_DOWN, &w->request, e);

	while (rc == 0 && clock_boottime() < deadline && (answer = qemu_host_poll(&w->host, &w->request, &why)) == 0)
		rc = pause_until(w, clock_boottime() + POLL_US, e);
	if (rc != 0 || answer == 0 || (rc = tend(w, 0, e)) != 0)
		return rc;
	if (answer < 0 && ++*refusals == REFUSALS_MAX)
		return err_set(e, PROTO_E_INVALID, "the source does not shut down: %s", why.text);
	if (answer < 0)
		transfer_warn("the source has not shut down: %s; asking again", why.text);
	rc = pause_until(w, clock_boottime() + (answer < 0 ? AFTER_REFUSAL : AFTER_REQUEST), e);
	if (rc == 0 && answer > 0)
		transfer_warn("the host has accepted the request to shut down, but the guest still runs; asking again");
	return rc;
}

static int shut_down(struct warm_move *w, struct err *e)
{
	usec_t deadline = clock_boottime() + SHUTDOWN_MAX;
	unsigned refusals = 0;
	int rc = renew_watch(w, e);

	transfer_step("shutting the source down");
	if (rc == 0)
		w->source = SOURCE_SHUTS_DOWN;
	while (rc == 0 && clock_boottime() < deadline)
		rc = request_shutdown(w, deadline, &refusals, e);
	return rc != 0 ? rc : err_set(e, PROTO_E_TIMED_OUT, "the guest has not shut down within 10 minutes");
}

/* The source must not be shut down for a VM that the cluster would refuse to start. */
static int check_start(const struct warm_move *w, bool has_stand_in, struct err *e)
{
	struct buf text = {0};
	int rc;

	import_trial_document(w->im, has_stand_in, &text);
	rc = import_apply(w->im, &text, true, e);
	buf_free(&text);
	return rc;
}

/* A mirror cannot become asynchronous again, so what is likely to fail comes before that. */
static int try_cutover(struct warm_move *w, struct err *e)
{
	int rc = check_unchanged(w, e);

	if (rc == 0)
		rc = import_survey_replicas(w->im, e);
	if (rc == 0 && w->accepts_stand_in)
		rc = check_start(w, true, e);
	transfer_step("catching up");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = mirror_make_synchronous(&w->disks[i].mirror, &w->host, e);
	if (rc == 0)
		rc = await_mirrors(w, true, e);
	if (rc == 0)
		rc = check_unchanged(w, e);
	return rc == 0 ? shut_down(w, e) : rc;
}

/* After the cutover has failed with @rc. 0: another one may follow. */
static int keep_copy(struct warm_move *w, int rc, usec_t began, struct err *e)
{
	struct err why = {0};
	int state = tend(w, 0, &why);

	if (state != 0)
		return state > 0 ? state : rc;
	if (w->im->args.yes && (w->has_other_disks || clock_boottime() > began + UNATTENDED_MAX))
		return rc;
	transfer_warn("the cutover has failed: %s; the copy is kept%s", e->text,
		      w->im->args.yes ? ", trying again" : "");
	return w->im->args.yes ? pause_until(w, clock_boottime() + AFTER_CUTOVER, e) : await_consent(w, e);
}

static int await_power_off(struct warm_move *w, struct err *e)
{
	usec_t began = clock_boottime();
	int rc = w->im->args.yes ? 0 : import_survey_replicas(w->im, e);

	if (rc == 0 && !w->im->args.yes)
		rc = await_consent(w, e);
	while (rc == 0)
		if ((rc = try_cutover(w, e)) < 0)
			rc = keep_copy(w, rc, began, e);
	qemu_host_abandon(&w->host, &w->request);
	return rc;
}

/* QEMU's exit has closed the connections, and each receiver then flushes its volume. */
static int finish_disks(struct warm_move *w, struct err *e)
{
	for (const struct moved_disk *d = w->disks; d < w->disks + w->machine->n_disks; d++) {
		int rc;

		CHECK(w->source == SOURCE_IS_OFF);
		while ((rc = receiver_result(d->mirror.receiver, e)) == 0 && (rc = transfer_watch(0, e)) == 0)
			(void)usleep(POLL_US / 10);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int cut_over(struct warm_move *w, struct err *e)
{
	int rc = await_power_off(w, e);

	if (rc < 0)
		return rc;
	w->source = SOURCE_IS_OFF;
	rc = w->has_other_disks ? err_set(e, PROTO_E_CONFLICT, DISKS_CHANGED)
				: qemu_host_run(&w->host, HOST_BLOCK, name_of_move(w), NULL, NULL, e);
	if (rc == 0 && w->im->has_variables) /* the guest may have changed them since */
		read_variables(w);
	return rc < 0 ? rc : finish_disks(w, e);
}

/* The connection may be what has failed. */
static int restart_source(struct warm_move *w, struct err *e)
{
	usec_t deadline = clock_boottime() + LATE_MAX;
	int rc;

	qemu_host_close(&w->host);
	rc = qemu_host_open(&w->host, e);
	while (rc == 0 && (rc = is_off(w, e)) == 0 && clock_boottime() < deadline)
		(void)usleep(COPY_POLLS * POLL_US);
	if (rc == 0)
		return err_set(e, PROTO_E_TIMED_OUT, "it still runs, but has been asked to shut down");
	if (rc > 0 && w->source == SOURCE_IS_OFF)
		(void)qemu_host_run(&w->host, HOST_UNBLOCK, NULL, NULL, NULL, &(struct err){0});
	return rc < 0 ? rc : qemu_host_run(&w->host, HOST_START, NULL, NULL, NULL, e);
}

static int give_back(struct warm_move *w, int rc, struct err *e)
{
	struct buf command = {0};
	struct err why = {0};
	bool runs;

	deadline_clear();
	runs = w->source == SOURCE_RUNS || restart_source(w, &why) == 0;
	qemu_host_way_back(&w->host, &command);
	if (!runs)
		print_warning("check the source, and start it if it is off: %s", why.text);
	if (!runs && w->source == SOURCE_IS_OFF)
		print_warning("if it does not start, run this on its host: %.*s", (int)command.len,
			      (char *)command.data);
	buf_free(&command);
	import_undo(w->im);
	if (!runs)
		return rc;
	return err_wrap(e, rc,
			w->source == SOURCE_RUNS ? "the source keeps running" : "the source has been started again");
}

static int start(const struct warm_move *w, struct err *e)
{
	const struct args *args = &w->im->args;
	struct rpc_answer answer = {0};
	struct buf command = {0};
	int rc = ask_call(args, ASK_CHANGE, "vm.start", ARGS(ARG_STR("name", w->machine->name)), &answer, e);

	qemu_host_way_back(&w->host, &command);
	(void)fprintf(stderr,
		      "The source is off, and cannot start. To go back, run `kedge vm stop %s --wait` here, and then "
		      "`%.*s` there.\n",
		      w->machine->name, (int)command.len, (char *)command.data);
	buf_free(&command);
	rpc_free(&answer);
	rc = rc < 0 ? rc : wait_until_so(args, "vm", w->machine->name, e);
	return rc < 0 ? err_wrap(e, rc, "the VM has been moved, but does not run yet")
		      : import_check_replicas(w->im, e);
}

static int move(struct warm_move *w, struct err *e)
{
	int rc = import_check_cluster(w->im, e);

	if (rc == 0)
		rc = check_start(w, false, e);
	if (rc == 0)
		rc = import_confirm(w->im, e);
	if (rc < 0)
		return rc;
	w->accepts_stand_in = check_start(w, true, &(struct err){0}) == 0;
	transfer_catch_signals();
	rc = copy(w, e);
	rc = end_disks(w, rc < 0 ? rc : cut_over(w, e), e);
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = import_unexport(w->im, w->im->disks[0][i].volume, e);
	if (rc == 0)
		rc = import_create_machines(w->im, e);
	return transfer_end(rc, e) < 0 ? give_back(w, rc, e) : start(w, e);
}

int import_warm(struct import *im, struct err *e)
{
	struct warm_move *w = xcalloc(1, sizeof *w);
	int rc;

	w->im = im;
	w->machine = im->appliance.machines;
	rc = import_read_host(im, &w->host, e);
	if (rc == 0)
		rc = qemu_host_open(&w->host, e);
	if (rc == 0)
		rc = read_definition(w, &im->appliance, e);
	w->n_defined = w->machine->n_disks;
	if (rc == 0)
		rc = import_select_disks(im, e);
	if (rc == 0)
		rc = measure_disks(w, e);
	if (rc == 0) {
		read_variables(w);
		rc = import_adapt(im, e);
	}
	if (rc == 0 && im->args.dry_run)
		import_choose_hardware(im);
	else if (rc == 0)
		rc = move(w, e);
	qemu_host_close(&w->host);
	free(w);
	return rc;
}
