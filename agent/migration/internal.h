/* SPDX-License-Identifier: Apache-2.0
 * What the files of this directory share. */
#ifndef KEDGE_MIGRATION_INTERNAL_H
#define KEDGE_MIGRATION_INTERNAL_H

#include "agent/migration/migration.h"
#include "agent/migration/pace.h"

struct relay_run;

/* A socket pair between QEMU and kedge-migrate. Zero: there is none. */
struct stream {
	bool is_open;
	int fd;      /* the relay's end */
	int qemu_fd; /* QEMU's, until it is passed on; then -1 */
	struct relay_run *runs;
	char error[REASON_BYTES_MAX]; /* why the relay ended */
};

/* This node's part in one migration. Zero: there is none. */
struct attempt {
	struct peer_migration_report report; /* as the leader is told; the phase is 0 before the first */
	usec_t next_report;
	uint64_t gen; /* of the local instance */
	node_id_t peer;
	uint64_t token;
	char *description;
	struct stream stream;
	bool is_asking;    /* the hypervisor owes an answer */
	bool is_streaming; /* QEMU has the stream */
	usec_t next_query;
};

struct outgoing {
	struct attempt attempt;
	bool is_accepted;
	usec_t next_offer, deadline;
	usec_t switch_by; /* 0: the guest has not stopped yet */
	struct pace pace;
};

struct incoming {
	struct attempt attempt;
	usec_t ready_at;
};

/* The source can apply the migration's entry before the target does. */
struct early_offer {
	node_id_t from;
	struct buf frame; /* empty: there is none */
};

struct drain {
	usec_t since, limit, until;
	struct drained *vms;
	size_t n_vms;
};

struct migrations {
	struct migrations_config config;
	uint64_t changes; /* of the store, when it was searched for migrations */
	struct outgoing out;
	struct incoming in;
	struct early_offer early;
	struct drain drain;
};

/* stream.c */
[[nodiscard]] int stream_open(struct stream *s, struct err *e);
/* Start a relay: for the source with @peer_fd -1, or for a connection that the target accepted. Takes @peer_fd. */
void stream_relay(struct migrations *m, struct attempt *a, int peer_fd, const uint8_t *first, size_t n);
/* QEMU sees the end at once, whatever the relay does. */
void stream_close(struct stream *s);

/* migration.c */
void attempt_report(struct attempt *a, uint32_t phase);
void attempt_fail(struct migrations *m, struct attempt *a, const char *fmt, ...) KEDGE_PRINTF(3, 4);
/* Ask the hypervisor, unless it owes an answer or the guest is frozen. */
void attempt_ask(struct migrations *m, struct attempt *a, enum hypervisor_step step, uint32_t pause_ms);
void attempt_send(struct migrations *m, const struct attempt *a, const struct message_type *type);

/* source.c */
void source_begin(struct migrations *m, const struct store_vm *row);
void source_step(struct migrations *m, const struct store_vm *row, usec_t now);
void source_answered(struct migrations *m, const struct hypervisor_event *ev);
void source_stopped(struct migrations *m);

/* target.c */
void target_step(struct migrations *m, const struct store_vm *row, usec_t now);
void target_offered(struct migrations *m, const struct peer_migration_offer *offer);
void target_answered(struct migrations *m, const struct hypervisor_event *ev);

/* drain.c */
void drain_step(struct migrations *m, usec_t now);
/* Is the drain shutting @vm down instead? */
bool drain_gave_up(const struct migrations *m, const struct store_vm *vm);
/* Must the copy of @vm make way for guests that may still meet the drain's deadline? True once for each VM. */
bool drain_postpones(struct migrations *m, const struct store_vm *vm);

#endif
