/* SPDX-License-Identifier: Apache-2.0
 * Schedules the scrubs of snapshots (B22). A repository is scrubbed as often as volumes are, and also after a bad block
 * was found in a volume on one of its nodes. A scrub only records damage; tidying (upkeep.c) repairs it. */
#include "features/snapshots/builtin.h"

#include <string.h>

#define TRIES       3
#define PAUSE       (2 * USEC_PER_SEC)
#define RETRY_AFTER (600 * USEC_PER_SEC)

/* Returns true if the scrub @op has found real damage, so that a retry is pointless. Restore points that the owner
 * deletes during the scrub look lost, so a loss counts only if the repository has not changed meanwhile. */
static bool is_conclusive(struct task *t, const struct operation *op)
{
	struct store_repository row;

	return op->result.outcome == REPOSITORY_DAMAGED &&
	       (op->result.has_damage || (repository_row(t, &row) == 0 && row.revision == op->row.revision));
}

void builtin_scrub(struct task *t)
{
	struct operation op;
	int rc, tries = 0;

	do {
		op = (struct operation){.task = t,
					.request = {.operation = REPOSITORY_SCRUB,
						    .read_percent = 100,
						    .bytes_per_sec = t->backups->builtin->scrub_bytes_per_sec}};
		rc = operation_run(&op);
		operation_close(&op);
	} while (rc < 0 && !is_conclusive(t, &op) && ++tries < TRIES && task_sleep(t, PAUSE) == 0);
	if (t->control.cancel)
		return;
	if (rc < 0)
		log_warning("vm %s: scrub of its snapshots failed: %s", t->spec.source.vm, t->error.text);
	/* Record the scrub before its damage, so that the verification after the repair has the later time. */
	repository_note(t, rc == 0 ? BACKUP_SAMPLED : BACKUP_SAMPLE_STARTED, "");
	repository_note_damage(t, &op);
}

/* Counts the bad blocks of the volumes on each node. If a node's count has risen, all repositories on that node become
 * due for a scrub. Clones and images share blocks too, so a bad block may be in any snapshot on the node. */
static void track_bad_blocks(struct backups *b, size_t n_rows)
{
	struct scrub_round *round = &b->builtin->scrub;
	uint64_t bad_blocks[NODES_MAX + 1] = {0};
	size_t n;
	const struct store_volume *volumes = node_volumes(b->config.node, &n);

	for (const struct store_volume *v = volumes; v < volumes + n; v++)
		for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
			if (r->node <= NODES_MAX)
				bad_blocks[r->node] += v->findings.repaired + v->findings.damage.unreadable +
						       v->findings.damage.undecided;
	if (round->turns_left > 0 && n_rows > round->n_rows)
		round->turns_left += n_rows - round->n_rows;
	round->n_rows = n_rows;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (bad_blocks[node] > round->bad_blocks[node]) {
			round->suspects = (round->turns_left ? round->suspects : 0) | node_set_of(node);
			round->turns_left = n_rows;
		}
	memcpy(round->bad_blocks, bad_blocks, sizeof bad_blocks);
}

/* Returns true if the repository @row was not checked for the interval @every (0: no periodic scrubs), or if a scrub
 * that could not finish is due for a retry. @wall is the current time. */
static bool is_overdue(const struct store_repository *row, usec_t every, usec_t wall)
{
	if (backup_verification_has_failed(row, wall) && !row->damage[0])
		return backup_age(row->sample_started, wall) >= RETRY_AFTER;
	return every && backup_age(row->created, wall) >= every && backup_age(row->verified, wall) >= every &&
	       backup_age(row->sampled, wall) >= every && backup_age(row->sample_started, wall) >= every;
}

/* Returns true if this node should scrub the repository @row now. The first holder that is up scrubs. A periodic scrub
 * waits until all holders are up. A scrub because of bad blocks on the nodes @suspects does not wait: if it fails, the
 * recorded failure causes a retry. */
static bool is_due(const struct backups *b, const struct store_repository *row, node_set_t suspects)
{
	bool is_time = is_overdue(row, b->builtin->scrub_every, clock_cluster());
	struct builtin_holders holders;
	node_set_t nodes = 0;
	node_id_t first = 0;

	if (row->points == 0 || (!is_time && !suspects))
		return false;
	builtin_holders(b, row->key.uuid, &holders);
	for (size_t i = 0; i < holders.n; i++) {
		nodes |= node_set_of(holders.of[i].node);
		if (!first && holders.of[i].is_available)
			first = holders.of[i].node;
	}
	return first == b->config.self && (nodes & suspects || (is_time && holders.n_available == holders.n));
}

const struct store_repository *builtin_next_scrub(struct backups *b, const struct store_repository *rows, size_t n)
{
	struct scrub_round *round = &b->builtin->scrub;
	size_t next = 0;

	if (n == 0)
		return NULL;
	track_bad_blocks(b, n);
	while (next < n && strcmp(rows[next].key.uuid, round->last) <= 0)
		next++;
	for (size_t i = 0; i < n && i < BUILTIN_ROWS_PER_STEP; i++) {
		const struct store_repository *row = &rows[(next + i) % n];
		node_set_t suspects = round->turns_left ? round->suspects : 0;

		memcpy(round->last, row->key.uuid, sizeof round->last);
		round->turns_left -= round->turns_left > 0;
		if (is_due(b, row, suspects))
			return row;
	}
	return NULL;
}
