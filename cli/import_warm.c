/* SPDX-License-Identifier: Apache-2.0
 * Moves a running VM here from a Proxmox VE or libvirt host.
 *
 * The source's QEMU mirrors each disk into a new volume while the guest runs. At the cutover, the mirrors become
 * synchronous and the guest is shut down. The volumes are complete only if every mirror has lasted until QEMU's exit.
 * The source is then blocked from starting, and only after that is the VM created and started here. Any failure before
 * that start deletes the volumes, and leaves the source running or starts it again. */
#include "cli/import.h"

#include "cli/convert/mirror.h"
#include "cli/transfer.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US      100000
#define COPY_POLLS   5 /* pauses between two looks at a long copy */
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
	struct qemu_host host;
	struct moved_disk disks[VM_DISKS_MAX];
	enum { SOURCE_RUNS, SOURCE_SHUTS_DOWN, SOURCE_IS_OFF } source;
};

/* ---- the definition ---- */

static int read_definition(struct warm_move *w, struct err *e)
{
	struct buf text = {0};
	char path[PATH_BYTES_MAX];
	int rc = qemu_host_run(&w->host, HOST_DESCRIBE, NULL, NULL, &text, e);

	(void)snprintf(path, sizeof path, "%s/definition", w->host.directory);
	if (rc == 0)
		rc = file_replace(path, text.data, text.len, 0600, e);
	if (rc == 0)
		rc = package_from_directory(path, transfer_watch, &w->im->package, e);
	buf_append(&text, "", 1);
	text.len--;
	if (rc == 0)
		rc = w->host.is_proxmox ? proxmox_parse((char *)text.data, w->host.vm, &w->im->appliance, e)
					: libvirt_parse(&text, &w->im->appliance, e);
	buf_free(&text);
	return rc;
}

static int measure_disks(struct warm_move *w, struct err *e)
{
	json_t *blocks = NULL;
	int rc = qemu_host_qmp(&w->host, "query-block", NULL, &blocks, e);

	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++) {
		rc = mirror_find(&w->disks[i].mirror, blocks, w->machine->disks[i].id, i, e);
		w->machine->disks[i].size = w->disks[i].mirror.size;
	}
	json_decref(blocks);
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
	int rc = import_create_volume(w->im, 0, volume, d->mirror.size, e);

	if (rc == 0)
		rc = import_export(w->im, 0, volume, e);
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

static int copy(struct warm_move *w, struct err *e)
{
	int rc = 0;

	transfer_step("copying the disks");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = begin_disk(w, i, e);
	rc = rc < 0 ? rc : await_mirrors(w, false, e);
	if (rc < 0 || w->im->args.yes)
		return rc;
	(void)transfer_end(0, e);
	(void)fprintf(
		stderr,
		"The disks are copied, and follow the source. The cutover shuts it down, and starts the VM here.\n");
	if (!confirmed(&w->im->args, "cutover"))
		return err_set(e, PROTO_E_INVALID, "the cutover was not confirmed");
	transfer_catch_signals();
	return 0;
}

/* ---- the cutover ---- */

/* 1: QEMU has exited. It ends the jobs when it does, so a missing job is a failure only if QEMU still responds after.
 */
static int look_at_shutdown(struct warm_move *w, struct err *e)
{
	struct buf state = {0};
	json_t *jobs = NULL;
	int rc = 0;

	if (qemu_host_qmp(&w->host, "query-block-jobs", NULL, &jobs, &(struct err){0}) < 0) {
		rc = qemu_host_run(&w->host, HOST_IS_OFF, NULL, NULL, &state, e);
		rc = rc < 0 ? rc : state.len >= strlen("off") && memmem(state.data, state.len, "off", strlen("off"));
	} else if (follow(w, jobs, e) < 0 &&
		   qemu_host_qmp(&w->host, "query-status", NULL, NULL, &(struct err){0}) == 0) {
		rc = PROTO_E_INVALID;
	}
	json_decref(jobs);
	buf_free(&state);
	return rc;
}

static int shut_down(struct warm_move *w, struct err *e)
{
	usec_t deadline = clock_boottime() + SHUTDOWN_MAX;
	int rc;

	transfer_step("shutting the source down");
	w->source = SOURCE_SHUTS_DOWN;
	rc = qemu_host_run(&w->host, HOST_SHUT_DOWN, NULL, NULL, NULL, e);
	while (rc == 0 && (rc = look_at_shutdown(w, e)) == 0) {
		rc = clock_boottime() < deadline
			     ? transfer_watch(0, e)
			     : err_set(e, PROTO_E_TIMED_OUT, "the guest has not shut down within 10 minutes");
		(void)usleep(POLL_US);
	}
	if (rc > 0)
		w->source = SOURCE_IS_OFF;
	return rc < 0 ? rc : qemu_host_run(&w->host, HOST_BLOCK, NULL, NULL, NULL, e);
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
	int rc = 0;

	transfer_step("catching up");
	for (size_t i = 0; rc == 0 && i < w->machine->n_disks; i++)
		rc = mirror_make_synchronous(&w->disks[i].mirror, &w->host, e);
	if (rc == 0)
		rc = await_mirrors(w, true, e);
	if (rc == 0)
		rc = shut_down(w, e);
	if (rc == 0 && w->im->has_variables) /* the guest may have changed them since */
		read_variables(w);
	return rc < 0 ? rc : finish_disks(w, e);
}

static int give_back(struct warm_move *w, int rc, struct err *e)
{
	struct err why = {0};
	struct buf command = {0};

	deadline_clear();
	import_undo(w->im);
	if (w->source == SOURCE_RUNS)
		return err_wrap(e, rc, "the source keeps running");
	if (qemu_host_run(&w->host, HOST_RESTART, NULL, NULL, NULL, &why) == 0)
		return err_wrap(e, rc,
				w->source == SOURCE_IS_OFF ? "the source has been started again"
							   : "check whether the source has shut down");
	qemu_host_way_back(&w->host, &command);
	print_warning("cannot start the source again: %s; on its host, run `%.*s`, and start it", why.text,
		      (int)command.len, (char *)command.data);
	buf_free(&command);
	return rc;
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
	return rc < 0 ? err_wrap(e, rc, "the VM has been moved, but does not run yet") : 0;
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
		rc = read_definition(w, e);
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
