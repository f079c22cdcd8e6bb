/* SPDX-License-Identifier: Apache-2.0
 * A running VM on a Proxmox VE or libvirt host, reached over one SSH connection. [worker] */
#ifndef KEDGE_CONVERT_QEMU_HOST_H
#define KEDGE_CONVERT_QEMU_HOST_H

#include "base/base.h"

#include <jansson.h>
#include <sys/types.h>

/* Set the first four fields. */
struct qemu_host {
	bool is_proxmox;
	char destination[PATH_BYTES_MAX], port[8]; /* [USER@]HOST; "": the usual port */
	char vm[PATH_BYTES_MAX];                   /* its ID or name */
	char directory[32];                        /* private to this process, on this machine */
	char control[48];
};

enum qemu_host_action {
	HOST_DESCRIBE,  /* prints the definition; fails unless the VM runs and can be moved */
	HOST_READ_FILE, /* of a location and a format: prints its raw content */
	HOST_QMP,       /* of a command: prints the response */
	HOST_WATCH,     /* of a name for a file: records how the copy ends, for HOST_WATCH_SECONDS */
	HOST_SHUT_DOWN, /* asks the guest, and may wait up to a minute for it */
	HOST_IS_OFF,    /* prints "off" if QEMU has exited */
	HOST_BLOCK,     /* of the same name: the VM can no longer start; fails unless it is off */
	HOST_UNBLOCK,
	HOST_START, /* unless it runs */
	HOST_ACTIONS
};

#define HOST_WATCH_SECONDS 600

/* An action that runs in the background. Zero-initialize. */
struct qemu_host_call {
	pid_t pid; /* 0: none runs */
	int fds[3];
};

/* ssh may prompt on the terminal. Call qemu_host_close() in any case. */
int qemu_host_open(struct qemu_host *h, struct err *e);
void qemu_host_close(struct qemu_host *h);

/* @first and @second are the action's arguments, or NULL. @ret may be NULL. Once the connection is lost, all calls
 * fail. */
int qemu_host_run(const struct qemu_host *h, enum qemu_host_action action, const char *first, const char *second,
		  struct buf *ret, struct err *e);
/* Start an action without arguments. */
int qemu_host_begin(const struct qemu_host *h, enum qemu_host_action action, struct qemu_host_call *ret, struct err *e);
/* 0: it is running. 1: it has succeeded. An error has the host's answer. */
int qemu_host_poll(const struct qemu_host *h, struct qemu_host_call *call, struct err *e);
/* Stop waiting for it, if it runs. */
void qemu_host_abandon(const struct qemu_host *h, struct qemu_host_call *call);

/* Takes @arguments, which may be NULL. @ret, which may be NULL, gets the result, for json_decref(). */
int qemu_host_qmp(const struct qemu_host *h, const char *command, json_t *arguments, json_t **ret, struct err *e);
/* Returns a port on the host's loopback interface that leads to the local socket @path. */
int qemu_host_forward(const struct qemu_host *h, const char *path, struct err *e);
/* The command with which an administrator of the host lets the VM start again. */
void qemu_host_way_back(const struct qemu_host *h, struct buf *ret);

#endif
