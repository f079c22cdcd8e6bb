/* SPDX-License-Identifier: Apache-2.0
 * Runs scheduled prunes, and lets any prune take turns with the other writers of its repository.
 *
 * A scheduled prune is a task of its own, so it uses none of the target's slots for backups. Whoever finds it in the
 * way sets its `is_awaited`. kedge-backup then stops after its current batch, and the prune waits until no other task
 * writes. A scheduled backup hands the repository straight back, so a prune advances even if backups are always due. */
#include "features/backup/prune_turns.h"

#include <errno.h>
#include <string.h>

constexpr size_t PRUNES_PER_TARGET = 3;
constexpr usec_t GIVE_WAY_FOR = 3 * USEC_PER_SEC; /* long enough for the waiting writer to start */
constexpr usec_t TURN_POLL = 200 * USEC_PER_MS;

static void prune_scheduled(struct task *t);

static bool share_repository(const struct task *a, const struct task *b)
{
	return memcmp(&a->spec.source.key, &b->spec.source.key, sizeof a->spec.source.key) == 0;
}

/* Returns whether the prune @t may work now, as far as the other scheduled prunes on its target are concerned. */
static bool has_slot(const struct backups *b, const struct task *t)
{
	size_t working = 0;

	for (const struct task *other = b->tasks; other; other = other->next)
		working += other->run == prune_scheduled && other->is_writer &&
			   strcmp(other->spec.source.key.target, t->spec.source.key.target) == 0;
	return t->run != prune_scheduled || working < PRUNES_PER_TARGET;
}

/* Makes the waiting prune @t the writer if nothing is in its way, and then returns CALL_YES. It continues with the
 * generation of this node's last claim, whose task has ended. The built-in target's copies know only the claim's own.
 */
static int take_turn_cb(struct task *t, void *)
{
	const struct backups_config *config = &t->backups->config;
	struct store_repository row;

	t->wants_turn = false;
	if (!store_repository(config->store, &t->spec.source.key, &row) || row.node != config->self ||
	    (store_target_is_builtin(row.key.target) && row.gen != t->gen)) {
		t->is_writer = false;
		t->gen = 0;
		return -EREMOTE;
	}
	t->wants_turn = !t->is_writer && (!has_slot(t->backups, t) || backups_have_writer(t->backups, &row.key));
	if (t->wants_turn)
		return 0;
	t->is_writer = true;
	t->is_awaited = false;
	t->gen = row.gen;
	return CALL_YES;
}

static int await_turn(struct task *t)
{
	int rc;

	while ((rc = task_call(t, take_turn_cb, nullptr)) == 0 && (rc = task_sleep(t, TURN_POLL)) == 0)
		continue;
	return rc < 0 ? rc : 0;
}

static int stop_writing_cb(struct task *t, void *)
{
	t->is_writer = false;
	return 0;
}

bool prune_must_give_way(const struct task *t)
{
	return t->is_awaited && !store_target_is_builtin(t->spec.source.key.target);
}

int prune_give_way(struct task *t)
{
	int rc = task_call(t, stop_writing_cb, nullptr);

	if (rc == 0)
		rc = task_sleep(t, GIVE_WAY_FOR);
	return rc < 0 ? rc : await_turn(t);
}

static void prune_and_log(struct task *t)
{
	const struct backup_source *source = &t->spec.source;
	int rc = repository_prune(t);

	if (rc < 0 && rc != -EREMOTE && !t->control.cancel)
		log_warning("vm %s: pruning of %s failed: %s", source->vm, source->key.target, t->error.text);
}

/* The task body of a scheduled prune. After a change of the owner, the new one prunes after its next backup. */
static void prune_scheduled(struct task *t)
{
	if (await_turn(t) == 0)
		prune_and_log(t);
}

static int hand_over_cb(struct task *t, void *is_due)
{
	struct task *prune = nullptr;
	bool exists = false;

	t->is_writer = false;
	for (struct task *other = t->backups->tasks; other; other = other->next) {
		if ((other->run != prune_scheduled && !other->wants_turn) || other->thread.has_ended ||
		    !share_repository(t, other))
			continue;
		exists = true;
		if (other->wants_turn && !prune && has_slot(t->backups, other))
			prune = other;
	}
	if (prune) {
		prune->is_writer = true;
	} else if (!exists && *(bool *)is_due) {
		prune = xcalloc(1, sizeof *prune);
		prune->run = prune_scheduled;
		prune->spec.source = t->spec.source;
		prune->rules = t->rules;
		prune->is_writer = has_slot(t->backups, prune);
		task_start(t->backups, prune);
	}
	return 0;
}

void prune_after_backup(struct task *t, bool is_due)
{
	/* The backup's task prunes the built-in target itself, because only it holds the claim on the copies. */
	if (is_due && store_target_is_builtin(t->spec.source.key.target)) {
		prune_and_log(t);
		is_due = false;
	}
	(void)!task_call(t, hand_over_cb, &is_due);
}
