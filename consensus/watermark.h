/* SPDX-License-Identifier: Apache-2.0
 * The watermark: a lower bound on what the Raft log holds durably, stored outside the log (docs/internals/members.md,
 * M15).
 *
 * It rises only after a write has completed, and is lowered durably before the log is truncated. No crash can therefore
 * leave a log below its watermark. Everything is [loop]. */
#ifndef KEDGE_CONSENSUS_WATERMARK_H
#define KEDGE_CONSENSUS_WATERMARK_H

#include "consensus/backend.h"

#include <raft/uv.h>

struct watermark {
	uint64_t server; /* 0: there is no watermark */
	uint64_t term, vote;
	uint64_t last_term, last_index;
	uint64_t last_command;                 /* no later entry changes the state */
	uint64_t snapshot_index, snapshot_crc; /* libraft does not checksum snapshot data */
};

/* Little-endian. It fits in one sector, so it is overwritten in place. */
struct watermark_record {
	uint64_t magic, fields[sizeof(struct watermark) / sizeof(uint64_t)], crc;
};

/* The results of raft_io.load. */
struct log_content {
	raft_term term;
	raft_id vote;
	struct raft_snapshot *snapshot;
	raft_index start;
	struct raft_entry *entries;
	size_t n;
};

struct log_cipher {
	struct raft_io inner; /* the wrapped functions */
	uint8_t key[32];
	bool accepts_plaintext; /* only during the conversion */
	uv_loop_t *loop;
	unsigned n_working; /* snapshots on a worker, for which closing waits */
	bool is_closing, is_closed;
	raft_io_close_cb close_cb;
};

/* libraft's uv backend. */
struct disk {
	struct raft_io io;
	struct raft_uv_transport transport;
	struct watermark_writer *writer;
	struct log_cipher cipher;
	bool (*synced)(struct disk *d, unsigned ms); /* see election_note_sync(); NULL: the disk is not measured */
	bool (*has_leader)(struct disk *d);          /* set together with @synced */
};

/* The log on a private loop, before Raft runs. */
struct log_session {
	uv_loop_t loop;
	struct disk disk;
};

/* disk.c: set up @d on config->dir, without reading it. */
[[nodiscard]] int disk_init(struct disk *d, uv_loop_t *loop, const struct consensus_config *config, struct err *e);
void disk_release(struct disk *d);

/* log_cipher.c: wrap d->io so that its files are encrypted. */
void log_cipher_attach(struct disk *d, uv_loop_t *loop, const uint8_t *storage_key);

/* integrity.c. Loading discards a torn tail. -EUCLEAN: the log is damaged, and s->disk.io.errmsg says how. */
[[nodiscard]] int log_session_open(struct log_session *s, const struct consensus_config *config, struct err *e);
[[nodiscard]] int log_session_load(struct log_session *s, const struct consensus_config *config,
				   struct log_content *ret, struct err *e);
void log_session_close(struct log_session *s);
void log_content_free(struct log_content *log);

/* All zero if @path is missing or damaged. */
struct watermark watermark_read(const char *path);
[[nodiscard]] int watermark_write(const char *path, const struct watermark *mark, struct err *e);
struct watermark watermark_of(uint64_t server, const struct log_content *log);
struct watermark_record watermark_encode(const struct watermark *mark);
uint32_t watermark_snapshot_crc(const struct raft_snapshot *snapshot);
uint64_t watermark_snapshot_last_command(const struct raft_snapshot *snapshot);

/* Wrap d->io so that config->watermark follows the log once that is loaded. */
void watermark_attach(struct disk *d, const struct consensus_config *config, const struct consensus_callbacks *cb);
/* Valid until it is detached. */
const struct log_pace *watermark_pace(const struct disk *d);
/* After d->io has closed. The loop must run on to release the writer. */
void watermark_detach(struct disk *d);

#endif
