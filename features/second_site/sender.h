/* SPDX-License-Identifier: Apache-2.0
 * The task that sends the deltas of one member of a recovery plan. */
#ifndef KEDGE_BACKUP_SITE_SENDER_H
#define KEDGE_BACKUP_SITE_SENDER_H

#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/deltas.h"
#include "features/second_site/heartbeat.h"

/* The state of a sender. The loop reads and writes it. The task's thread does so only through task_call(), except for
 * constant and atomic fields. */
struct sender {
	struct task task; /* must be first: task_free() frees the whole sender; job.object names the member */
	usec_t period, idle_period;
	char peer[CLUSTER_ID_BYTES];
	uint64_t term, target_revision;

	uint64_t chain;   /* the number of the running delta chain; 0: none */
	uint64_t marked;  /* the delta number of the last mark */
	uint64_t placed;  /* the last delta before the last backup; the next one is sent even if empty */
	usec_t peer_time; /* when the peer sent its last heartbeat, by the peer's clock */
	usec_t heard;     /* the boot time at which that heartbeat arrived; 0: before the sender started */
	uint32_t skipped;
	usec_t wants_point; /* the sender needs a backup taken at this cluster time or later */
	unsigned repairs;   /* the number of backups requested since the deltas last worked */
	_Atomic uint64_t sent;
	_Atomic bool is_urgent; /* take the next mark now, without waiting for the period */
	struct chain *marking;  /* receives the result of the mark that is in progress */
};

/* Runs the task of a sender: sends one chain of deltas after another, until the task is cancelled. */
void sender_run(struct task *t);

#endif
