/* SPDX-License-Identifier: Apache-2.0
 * Checks the Raft directory against its watermark, and repairs it (docs/internals/members.md, M15 and M16).
 * These functions block, and are called before consensus_open(). */
#ifndef KEDGE_CONSENSUS_INTEGRITY_H
#define KEDGE_CONSENSUS_INTEGRITY_H

#include "base/base.h"

struct consensus_config;

enum integrity_verdict {
	INTEGRITY_OK,
	INTEGRITY_VOTE_LOST,    /* the term or the vote; the entries are complete */
	INTEGRITY_ENTRIES_LOST, /* entries or the snapshot; what remains must not be used */
};

struct integrity {
	enum integrity_verdict verdict;
	char reason[300];
	uint64_t server;                /* that wrote the watermark; 0: there is none */
	uint64_t term;                  /* the highest that this node is known to have reached */
	uint64_t last_term, last_index; /* where the log ends, or ended before it was damaged */
	bool is_only_voter;             /* by the latest configuration in the log */
	bool state_is_complete;         /* the store has applied every change that the log had */
};

/* Discards a torn tail and unreadable metadata. @had_entries: an empty log is damage even without a watermark.
 * Fails only for causes other than damage, such as a full disk. */
[[nodiscard]] int integrity_check(const struct consensus_config *config, bool had_entries, struct integrity *ret,
				  struct err *e);

/* After INTEGRITY_VOTE_LOST, and once the node is durably quarantined: write a new term. */
[[nodiscard]] int integrity_reset_term(const struct consensus_config *config, const struct integrity *found,
				       struct err *e);

/* After INTEGRITY_ENTRIES_LOST: fill the emptied directory with a snapshot of the store, with this node as the only
 * voter. */
[[nodiscard]] int integrity_rebuild(const struct consensus_config *config, const struct integrity *found,
				    struct err *e);

/* Encrypt the log with config->storage_key, and remove its plaintext files. Repeat the call after a failure or a crash,
 * before anything else uses the log. The verdict of integrity_check() does not change. */
[[nodiscard]] int integrity_encrypt_log(const struct consensus_config *config, struct err *e);

#endif
