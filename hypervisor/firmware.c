/* SPDX-License-Identifier: Apache-2.0
 * Starts, checks and stops the kedge-firmware process of a UEFI guest. The process outlives kedged, like QEMU. It is
 * found by its lock on run/VM.firmware, a file that stays empty unless the TPM fails. */
#include "hypervisor/firmware.h"

#include "hypervisor/jobs.h"
#include "hypervisor/scope.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define START_PATIENCE (60 * USEC_PER_SEC)
#define TEMPLATE       "/usr/share/OVMF/OVMF_VARS_4M.ms.fd" /* with Microsoft's and Debian's keys */
#define RUN_PATH_MAX   (PATH_BYTES_MAX + 48)

/* In the directory of the engine's socket, which QEMU can reach. */
static void run_path(const struct hypervisor *h, const char *name, const char *suffix, char ret[RUN_PATH_MAX])
{
	const char *socket = h->config.nbd_socket, *slash = strrchr(socket, '/');

	(void)snprintf(ret, RUN_PATH_MAX, "%.*s/%.63s.%s", slash ? (int)(slash - socket) : 0, socket, name, suffix);
}

/* The process that has locked @fd, or 0. */
static pid_t holder(int fd)
{
	struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

	return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : 0;
}

void firmware_stop(const struct hypervisor *h, const char *vm)
{
	char path[RUN_PATH_MAX];
	int fd, pidfd;
	pid_t pid;

	run_path(h, vm, "firmware", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	pid = holder(fd);
	pidfd = pid > 0 ? process_open(pid) : -1;
	if (pidfd >= 0 && holder(fd) == pid)
		(void)process_signal(pidfd, SIGKILL);
	if (pidfd >= 0)
		(void)close(pidfd);
	(void)unlink(path);
	(void)close(fd);
}

/* 0: it has none. */
static pid_t first_child(pid_t parent)
{
	struct buf text = {0};
	char path[64];
	pid_t ret = 0;

	(void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)parent, (int)parent);
	if (file_read(path, PATH_BYTES_MAX, &text, NULL) == 0) {
		buf_append(&text, "", 1);
		ret = (pid_t)strtol((const char *)text.data, NULL, 10);
	}
	buf_free(&text);
	return ret;
}

void firmware_join_guest(const struct hypervisor *h, const char *vm, int32_t qemu)
{
	char path[RUN_PATH_MAX];
	int fd;

	run_path(h, vm, "firmware", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	for (pid_t pid = holder(fd); pid > 0; pid = first_child(pid)) {
		job_reset_oom_score(pid);
		scope_add(qemu, pid);
	}
	(void)close(fd);
}

const char *firmware_failure(const struct hypervisor *h, const char *vm)
{
	char path[RUN_PATH_MAX];
	const char *ret = NULL;
	int fd;

	run_path(h, vm, "firmware", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return NULL;
	if (lseek(fd, 0, SEEK_END) > 0)
		ret = "swtpm exited";
	else if (holder(fd) == 0)
		ret = HYPERVISOR_FIRMWARE_PROGRAM " exited";
	(void)close(fd);
	return ret;
}

void firmware_remove_sockets(const struct domain_place *place)
{
	if (place->variables[0])
		(void)unlink(place->variables);
	if (place->tpm[0])
		(void)unlink(place->tpm);
}

bool firmware_start(struct hypervisor *h, const struct hypervisor_vm *vm, bool is_incoming, struct domain_place *place,
		    struct hypervisor_event *ev)
{
	const char *secure = vm->platform.is_version_3 ? "secure-2023" : "secure";
	const char *cold = vm->platform.has_secure_boot ? secure : "insecure";
	char lock[RUN_PATH_MAX], uid[24], mode[32];
	const char *const argv[] = {h->config.firmware_program,
				    uid,
				    is_incoming ? "incoming" : mode,
				    h->config.nbd_socket,
				    vm->firmware_volume,
				    TEMPLATE,
				    lock,
				    place->variables,
				    vm->platform.has_tpm ? place->tpm : NULL,
				    NULL};
	const struct child program = {.argv = argv, .patience = START_PATIENCE, .cancel = &h->stopping};
	struct buf said = {0};
	const char *text;
	int rc;

	firmware_stop(h, vm->name);
	if (!vm->platform.is_uefi)
		return true;
	(void)snprintf(mode, sizeof mode, "%s%s", cold, vm->platform.finds_loader ? "+loaders" : "");
	(void)snprintf(uid, sizeof uid, "--uid=%u", place->uid);
	run_path(h, vm->name, "firmware", lock);
	run_path(h, vm->uuid, "var", place->variables);
	if (vm->platform.has_tpm)
		run_path(h, vm->uuid, "tpm", place->tpm);
	rc = child_run(&program, &said);
	text = said.len > 1 ? (const char *)said.data : HYPERVISOR_FIRMWARE_PROGRAM " did not start";
	if (rc != 0) {
		(void)snprintf(ev->text, sizeof ev->text, "%.*s", (int)strcspn(text, "\n"), text);
		firmware_remove_sockets(place);
	}
	buf_free(&said);
	return rc == 0;
}
