/* SPDX-License-Identifier: Apache-2.0
 * A rehearsal takes the path of a real start up to the paused QEMU, and then kills that QEMU and removes its files. All
 * of it is one job on a lane of its own, so no other request can reach the process and resume it (L90). */
#include "hypervisor/rehearsal.h"

#include "hypervisor/jobs.h"
#include "hypervisor/roms.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SEED_BYTES      4096
#define FILE_PATH_BYTES (PATH_BYTES_MAX + NAME_BYTES_MAX + 32)

/* Create a blank cloud-init disk. The real one has secrets, which a standby need not store. */
static bool create_seed(const char *path, struct hypervisor_event *ev)
{
	static const char zeroes[SEED_BYTES];
	bool is_written;
	int fd;

	(void)unlink(path);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	is_written = fd >= 0 && write(fd, zeroes, sizeof zeroes) == (ssize_t)sizeof zeroes;
	if (!is_written)
		(void)snprintf(ev->text, sizeof ev->text, "write %.160s: %s", path, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return is_written;
}

static void remove_files(const struct hypervisor *h, const struct hypervisor_vm *vm)
{
	char path[FILE_PATH_BYTES];

	if (vm->seed[0])
		(void)unlink(vm->seed);
	(void)snprintf(path, sizeof path, "%s/%s.log", h->config.console_dir, vm->name);
	(void)unlink(path);
	(void)snprintf(path, sizeof path, "%s/%s.sock", h->config.console_dir, vm->uuid);
	(void)unlink(path);
	(void)snprintf(path, sizeof path, "%s/log/qemu/%s.log", h->config.root, vm->name);
	(void)unlink(path);
}

void job_rehearse(struct hypervisor *h, const struct hypervisor_vm *vm, const _Atomic bool *is_cancelled,
		  struct hypervisor_event *ev)
{
	struct hypervisor_event ignored = {0};
	struct err e = {0};

	CHECK(vm->is_rehearsal && !name_is_valid(vm->name) && vm->hostdevs.n == 0 && !vm->project[0]);
	ev->kind = HYPERVISOR_START_FAILED;
	if (!vm->seed[0] || create_seed(vm->seed, ev))
		job_start(h, vm, NULL, is_cancelled, ev);
	ev->code = ev->kind == HYPERVISOR_STARTED ? 0 : -EIO;
	if (ev->kind == HYPERVISOR_STARTED) {
		job_kill(h, vm->name, vm->uuid);
		job_forget(h, vm->name, &ignored);
	}
	remove_files(h, vm);
	if (!h->is_test && !*is_cancelled && roms_verify(vm, &e) < 0) { /* this names the cause better than QEMU does */
		ev->code = e.code;
		text_fit(ev->text, sizeof ev->text, e.text);
	}
	ev->kind = HYPERVISOR_REHEARSED;
	ev->pid = 0;
}
