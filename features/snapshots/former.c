/* SPDX-License-Identifier: Apache-2.0
 * Handles former copies: snapshot copies that were left out while their node was down or failing (B14). Error messages
 * suggest such a copy as a fallback until it is discarded.
 *
 * The owner discards a former copy after it has read the current copies and found all restore points intact. Normally
 * the returned node has a new copy by then, which has linked most files of the former one. The discard loses none of
 * those, so they are not read (B25). If the node has no new copy, every file of the other holders is read. */
#include "features/snapshots/builtin.h"

#include "store/backups/former_copies.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

void builtin_load_former_copies(struct store *store, struct builtin_view *view)
{
	struct former_copy all[FORMER_COPIES_MAX];
	size_t n = store_former_copies(store, view->row.key.uuid, all);

	for (struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		for (size_t i = 0; i < n; i++)
			if (all[i].copy.number == node->row.number) {
				node->former = all[i].copy.id;
				node->former_since = all[i].since;
			}
}

const struct builtin_node *builtin_find_former(const struct builtin_view *view)
{
	const struct builtin_node *found = NULL;

	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		if (node->former && node->is_up && (!found || node->former_since > found->former_since))
			found = node;
	return found;
}

bool builtin_suggest_former(struct task *t, const struct builtin_view *view)
{
	const struct builtin_node *node = builtin_find_former(view);
	struct err reason = t->error;
	char since[32];

	if (!node)
		return false;
	clock_format(node->former_since, since, sizeof since);
	(void)err_set(&t->error, reason.code, "%s; %s has an older copy, of %s (kedge snapshot adopt %s)", reason.text,
		      node->row.name, since, view->row.vm);
	return true;
}

/* Returns true if only the files that were not linked from the former copies need to be verified. */
static bool may_skip_linked(const struct builtin_view *view)
{
	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		if (node->former && node->is_up && !node->copy)
			return false;
	return !builtin_is_suspect(view);
}

/* Reads and repairs the files in the copies @listed. If the damage is beyond repair, the error suggests a former
 * copy. */
static int verify_listed(struct task *t, const struct builtin_view *view, const struct copy_set *listed)
{
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_MIRROR,
					   .read_percent = 100,
					   .reads_changes = may_skip_linked(view)},
			       .copies = listed};
	int rc = operation_run(&op);

	operation_close(&op);
	repository_note_damage(t, &op);
	if (op.result.outcome == REPOSITORY_DAMAGED)
		(void)builtin_suggest_former(t, view);
	return rc;
}

/* Verifies the current copies, and then discards the former copies of the nodes that are up. Does nothing while there
 * are fewer current copies than wanted, unless a lack of space is the reason. */
static int verify_and_discard(struct task *t, const struct builtin_view *view)
{
	struct command_snapshot_copies command = {.action = SNAPSHOT_DISCARD};
	struct copy_set listed = {0};
	size_t n = 0;
	int rc;

	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		if (node->copy)
			listed.of[listed.n++] = *node;
		if (node->former && node->is_up)
			command.copies[n++] = (struct snapshot_copy){node->row.number, node->former};
	}
	CHECK(listed.n <= SNAPSHOT_COPIES_MAX && n <= FORMER_COPIES_MAX);
	if (n == 0 || listed.n == 0 || (listed.n < view->wanted && !t->builtin->lacks_space))
		return 0;
	rc = verify_listed(t, view, &listed);
	return rc < 0 ? rc : builtin_commit(t, &command);
}

int builtin_discard_former(struct task *t)
{
	struct builtin_view *view = xcalloc(1, sizeof *view);
	int rc = task_call(t, builtin_load_view_cb, view);

	if (rc == 0)
		rc = verify_and_discard(t, view);
	free(view);
	return rc;
}
