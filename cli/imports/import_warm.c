/* SPDX-License-Identifier: Apache-2.0
 * Moves a running VM here from a Proxmox VE or libvirt host.
 *
 * The source's QEMU mirrors each disk into a new volume while the guest runs. At the cutover, the mirrors become
 * synchronous and the guest is shut down. The volumes are complete only if every mirror has lasted until QEMU's exit.
 * The source is then blocked from starting, and only after that is the VM created and started here. Any failure before
 * that start deletes the volumes, and leaves the source running or starts it again. */
#include "cli/imports/import.h"

#include "cli/output/transfer.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US      100000
#define COPY_POLLS   5                   /* pauses between two looks at a long copy */
#define LATE_MAX     (30 * USEC_PER_SEC) /* after a failure, for a guest that is already shutting down */
#define SHUTDOWN_MAX (600 * USEC_PER_SEC)

struct moved_disk {
	struct mirror mirror;
	struct import_link link;
	bool is_linked;
	struct target *target;
};

struct warm_move {
	struct import *im;
	struct machine *machine;
	size_t n_defined; /* disks, with those that are left out */
	struct qemu_host host;
	struct moved_disk disks[VM_DISKS_MAX];
	enum { SOURCE_RUNS, SOURCE_SHUTS_DOWN, SOURCE_IS_OFF } source;
};

/* ---- the definition ---- */

static int read_definition(const struct warm_move *w, struct appliance *ret, struct err *e)
{
	struct buf text = {0};
	int rc = qemu_host_run(&w->host, HOST_DESCRIBE, NULL, NULL, &text, e);

	buf_append(&text, "", 1);
	text.len--;
	if (rc == 0)
		rc = w->host.is_proxmox ? proxmox_parse((char *)text.data, w->host.vm, ret, e)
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
static int check_unchanged(const struct warm_move *w, struct err *e)
{
	struct appliance *now = xcalloc(1, sizeof *now);
	json_t *blocks = NULL;
	int rc = read_definition(w, now, e);
	bool is_same = now->machines[0].n_disks == w->n_defined;

	if (rc == 0)
		rc = qemu_host_qmp(&w->host, "query-block", NULL, &blocks, e);
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++) {
		struct mirror found = {0};

		rc = mirror_find(&found, blocks, w->machine->disks[i].id, i, e);
		is_same &= found.size == w->disks[i].mirror.size;
	}
	if (rc == 0 && !is_same)
		rc = err_set(e, PROTO_E_CONFLICT, "the source's disks have changed; repeat the command");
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

/* Until all disks are copied once, or with @in_step, until the volumes have every completed write. */
static int await_mirrors(struct warm_move *w, bool in_step, struct err *e)
{
	for (;;) {
		uint64_t copied = 0, size = 1;
		bool is_done = true;
		json_t *jobs = NULL;
		int rc = qemu_host_qmp(&w->host, "query-block-jobs", NULL, &jobs, e);

		rc = rc < 0 ? rc : follow(w, jobs, e);
		json_decref(jobs);
		for (const struct moved_disk *d = w->disks; d < w->disks + w->machine->n_disks; d++) {
			is_done &= in_step ? d->mirror.is_in_step : d->mirror.is_copied;
			copied += d->mirror.copied >> 10;
			size += d->mirror.size >> 10;
		}
		if (rc == 0)
			rc = transfer_watch((unsigned)(100 * copied / size), e);
		if (rc < 0 || is_done)
			return rc;
		(void)usleep(COPY_POLLS * POLL_US);
	}
}

/* The mirrors are followed meanwhile. Another answer asks again, because refusing would discard the copy. */
static int await_consent(struct warm_move *w, struct err *e)
{
	char line[64] = "";

	(void)transfer_end(0, e);
	(void)fprintf(
		stderr,
		"The disks are copied, and follow the source. The cutover shuts it down, and starts the VM here.\n");
	while (strcmp(line, "cutover\n") != 0) {
		(void)fprintf(stderr, "Type 'cutover' to continue, or press Ctrl-C to give up: ");
		while (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 2000) <= 0)
			if (await_mirrors(w, false, e) < 0)
				return e->code;
		if (!fgets(line, sizeof line, stdin))
			return err_set(e, PROTO_E_INVALID, "the cutover was not confirmed");
	}
	return 0;
}

static int copy(struct warm_move *w, struct err *e)
{
	int rc = import_create_volumes(w->im, 0, e);

	transfer_step("copying the disks");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = begin_disk(w, i, e);
	rc = rc < 0 ? rc : await_mirrors(w, false, e);
	return rc < 0 || w->im->args.yes ? rc : await_consent(w, e);
}

/* ---- the cutover ---- */

static int is_off(const struct warm_move *w, struct err *e)
{
	struct buf state = {0};
	int rc = qemu_host_run(&w->host, HOST_IS_OFF, NULL, NULL, &state, e);

	rc = rc < 0 ? rc : state.len >= strlen("off") && memmem(state.data, state.len, "off", strlen("off"));
	buf_free(&state);
	return rc;
}

/* 1: QEMU has exited. It ends the jobs when it does, so a missing job is a failure only if QEMU still responds after.
 */
static int look_at_shutdown(struct warm_move *w, struct err *e)
{
	json_t *jobs = NULL;
	int rc = 0;

	if (qemu_host_qmp(&w->host, "query-block-jobs", NULL, &jobs, &(struct err){0}) < 0)
		rc = is_off(w, e);
	else if (follow(w, jobs, e) < 0 && qemu_host_qmp(&w->host, "query-status", NULL, NULL, &(struct err){0}) == 0)
		rc = PROTO_E_INVALID;
	json_decref(jobs);
	return rc;
}

static int shut_down(struct warm_move *w, struct err *e)
{
	const char *name = strrchr(w->host.directory, '/') + 1;
	usec_t deadline = clock_boottime() + SHUTDOWN_MAX;
	int rc;

	transfer_step("shutting the source down");
	w->source = SOURCE_SHUTS_DOWN;
	rc = qemu_host_run(&w->host, HOST_SHUT_DOWN, name, NULL, NULL, e);
	while (rc == 0 && (rc = look_at_shutdown(w, e)) == 0) {
		rc = clock_boottime() < deadline
			     ? transfer_watch(0, e)
			     : err_set(e, PROTO_E_TIMED_OUT, "the guest has not shut down within 10 minutes");
		(void)usleep(POLL_US);
	}
	if (rc > 0)
		w->source = SOURCE_IS_OFF;
	return rc < 0 ? rc : qemu_host_run(&w->host, HOST_BLOCK, name, NULL, NULL, e);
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

/* The source must not be shut down for a VM that the cluster would refuse to start. */
static int check_start(const struct warm_move *w, struct err *e)
{
	static const char stopped[] = "\nrun: false", started[] = "\nrun: true ";
	struct buf text = {0};
	uint8_t *run;
	int rc;

	import_documents(w->im, false, &text);
	run = memmem(text.data, text.len, stopped, strlen(stopped));
	CHECK(run != NULL);
	memcpy(run, started, sizeof started - 1);
	rc = import_apply(w->im, &text, true, e);
	buf_free(&text);
	return rc;
}

static int cut_over(struct warm_move *w, struct err *e)
{
	int rc = import_survey_replicas(w->im, e);

	transfer_step("catching up");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = mirror_make_synchronous(&w->disks[i].mirror, &w->host, e);
	if (rc == 0)
		rc = await_mirrors(w, true, e);
	if (rc == 0)
		rc = check_unchanged(w, e);
	if (rc == 0)
		rc = shut_down(w, e);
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
		rc = check_start(w, e);
	if (rc == 0)
		rc = import_confirm(w->im, e);
	if (rc < 0)
		return rc;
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
		import_choose_hardware(im, FEATURE_KEPT_HARDWARE);
	else if (rc == 0)
		rc = move(w, e);
	qemu_host_close(&w->host);
	free(w);
	return rc;
}
