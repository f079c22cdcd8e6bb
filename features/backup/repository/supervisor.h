/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup's side of the control socket to kedged, its supervisor: messages, progress reports, the bandwidth limit,
 * and exiting. Also a small wrapper for threads. */
#ifndef KEDGE_REPOSITORY_SUPERVISOR_H
#define KEDGE_REPOSITORY_SUPERVISOR_H

#include "features/backup/repository/protocol.h"

#include <pthread.h>

/* Progress counters, which any thread may increase. While `activity` does not change, no progress is reported, so the
 * supervisor can detect a hang. */
struct progress {
	_Atomic uint64_t done, total, sent, received;
	_Atomic uint64_t activity;
};

extern struct progress progress;

/* [main] Sets the bandwidth limit, and starts the watchdog thread, which reports progress and exits the process on
 * cancellation. That thread calls @periodic about twice a second. @cleanup is called once, by the thread that exits the
 * process. */
void supervisor_watch(uint64_t bytes_per_sec, void (*periodic)(void *ctx), void (*cleanup)(void *ctx), void *ctx);

/* [any] Sends @message, with the descriptor @fd unless that is -1. Blocks. Exits the process if the supervisor is
 * gone. */
void supervisor_send(const struct message_type *type, const void *message, int fd);
/* [main] Waits for a message, replaces the content of @ret by it, and returns its ID, or 0 if it is invalid. Exits the
 * process if the supervisor is gone. */
uint32_t supervisor_receive(struct buf *ret, int *ret_fd);

/* [main] Sets whether the process is waiting for a client. Progress reports continue while it is idle, so that the
 * supervisor does not take it for hung. */
void supervisor_set_idle(bool is_idle);

/* [any] Adds @n transferred bytes to @counter, and sleeps as long as the bandwidth limit requires. */
void supervisor_transfer(_Atomic uint64_t *counter, size_t n);
/* [any] Sleeps for @duration, and then records activity, so that the pause is not taken for a hang. */
void supervisor_sleep(usec_t duration);

/* [any] Runs the cleanup callback, sends @result (may be NULL) with the outcome and text of @e, and exits. */
[[noreturn]] void supervisor_exit(struct repository_result *result, const struct err *e);

/* A function that runs in its own thread. Zero-initialize. */
struct task {
	int (*run)(struct task *t);
	struct err e;
	/* private */
	pthread_t thread;
	bool is_started;
	int rc;
};

/* Starts a thread that calls @run. The task must not be running. */
void task_start(struct task *t, int (*run)(struct task *t));
/* Waits for the task, and returns its result, or 0 if it was not started. Copies an error to @e, which may be NULL. */
int task_wait(struct task *t, struct err *e);

#endif
