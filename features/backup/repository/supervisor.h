/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup's end of the control socket: messages, progress, the bandwidth limit, and the end of the process. */
#ifndef KEDGE_REPOSITORY_SUPERVISOR_H
#define KEDGE_REPOSITORY_SUPERVISOR_H

#include "features/backup/repository/protocol.h"

#include <pthread.h>

/* Any thread may add to these. Reports stop while `activity` does not change. */
struct progress {
	_Atomic uint64_t done, total, sent, received;
	_Atomic uint64_t activity;
};

extern struct progress progress;

/* [main] Start the thread that reports progress and exits on cancellation. It calls @periodic about twice a second.
 * @cleanup is called once, by the thread that ends the process. */
void supervisor_watch(uint64_t bytes_per_sec, void (*periodic)(void *ctx), void (*cleanup)(void *ctx), void *ctx);

/* [any] Both block. Without a supervisor they end the process. */
void supervisor_send(const struct message_type *type, const void *message, int fd);
/* [main] Replaces the content of @ret, and returns the message's id. */
uint32_t supervisor_receive(struct buf *ret, int *ret_fd);

/* [main] While the process waits for a client, silence does not mean that it hangs. */
void supervisor_set_idle(bool is_idle);

/* [any] Count @n bytes in @counter, and wait as long as the bandwidth limit requires. */
void supervisor_transfer(_Atomic uint64_t *counter, size_t n);
void supervisor_sleep(usec_t duration);

/* [any] Clean up, send @result with the outcome of @e, and exit. @result may be NULL. */
_Noreturn void supervisor_exit(struct repository_result *result, const struct err *e);

/* A function that runs in its own thread. Zero-initialize. */
struct task {
	int (*run)(struct task *t);
	struct err e;
	/* private */
	pthread_t thread;
	bool is_started;
	int rc;
};

void task_start(struct task *t, int (*run)(struct task *t));
/* What it returned, with its error in @e (may be NULL); 0 if it was not started. */
int task_wait(struct task *t, struct err *e);

#endif
