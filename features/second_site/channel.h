/* SPDX-License-Identifier: Apache-2.0
 * A *channel* writes or reads the heartbeats between this site and one peer, for all recovery plans with the same
 * target and peer (docs/internals/sites.md, H1). Each channel is a task on the leader, and has one direction. The
 * conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_CHANNEL_H
#define KEDGE_BACKUP_SITE_CHANNEL_H

#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/deltas.h"
#include "features/second_site/heartbeat.h"

struct channel {
	struct task task; /* must be first: task_free() frees the whole channel */
	char peer[CLUSTER_ID_BYTES];
	uint64_t target_revision;
	usec_t period, started;

	/* Only the event loop uses these fields. */
	const struct site_plans *plans;
	char error[BACKUP_TEXT_BYTES_MAX];
	usec_t failing_since;

	/* In a writer: the period of a peer's heartbeat that still needs an answer, or 0. The reader sets it. */
	_Atomic usec_t prompt;

	/* Only the task's thread uses these fields. */
	struct task *borrower; /* the job in whose thread a borrowed channel runs, or NULL */
	struct operation op;
	int file;
	struct heartbeat heartbeat;
	uint64_t number;
};

/* ---- channel.c ---- */

/* [loop] Returns the channel for @target and @peer whose task runs @run (channel_read or channel_write), or NULL. */
struct channel *channel_find(const struct backups *b, task_run run, const char *target, const char *peer);
/* [loop] Returns -ECANCELED if the channel was cancelled or this node is no longer the leader, and otherwise 0. */
[[nodiscard]] int channel_check(struct channel *c);
/* Has kedge-backup perform @action, an enum repository_action, on the heartbeat with @number. A write sends
 * c->heartbeat, and a read replaces it; both store the heartbeat's number in c->number. Returns the `is_found` of the
 * answer (0 or 1), or a negative error. */
[[nodiscard]] int channel_step(struct channel *c, uint32_t action, uint64_t number);
/* Lets kedge-backup exit if its next use, at the boot time @end, is far off. */
void channel_rest(struct channel *c, usec_t end);
/* Sleeps until the boot time @end, or until *@is_interrupted is not 0. That pointer may be NULL. Returns 0, or
 * -ECANCELED if the task is cancelled. */
int channel_sleep(struct channel *c, usec_t end, const _Atomic usec_t *is_interrupted);
/* Calls @attempt repeatedly until the task is cancelled. @attempt returns 1 if it has made progress; after 0 or an
 * error, the next call is delayed with a back-off. */
void channel_run(struct task *t, int (*attempt)(struct channel *c));
/* Returns a reading channel for the thread of the job @t. The caller sets its peer and its task's source, and passes it
 * to channel_return(). */
struct channel *channel_borrow(struct task *t);
void channel_return(struct channel *c);
/* Replaces the heartbeat of the borrowed @c by the newest one on the target, if there is one and it can be read. */
[[nodiscard]] int channel_peek(struct channel *c);
/* [any] Returns the ID by which both sites identify the member of @row. */
const char *channel_identity(const struct site_vm *row);

/* ---- channel_reader.c, channel_writer.c ---- */

/* Runs the task that reads the other site's heartbeats and commits their reports. */
void channel_read(struct task *t);
/* Runs the task that writes this site's heartbeats. */
void channel_write(struct task *t);

#endif
