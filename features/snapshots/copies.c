/* SPDX-License-Identifier: Apache-2.0
 * Chooses the nodes that hold a repository (B14, steps 1 to 3). The owner builds a set of nodes: first the present
 * holders, then others until there are enough. A node joins the set only if kedge-backup can make all copies in the set
 * equal. The owner verifies the copies before it discards one, and commits the set as the new list of holders. */
#include "features/snapshots/builtin.h"

#include "store/backups/former_copies.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_AFTER USEC_PER_SEC
#define SPARE_BYTES (64ULL << 20) /* a node with less free space counts as full; exceeds one pack file */

int builtin_commit(struct task *t, struct command_snapshot_copies *command)
{
	memcpy(command->uuid, t->spec.source.key.uuid, sizeof command->uuid);
	command->gen = t->gen;
	return task_commit_one(t, &command_snapshot_copies_type, command);
}

int builtin_end_ownership(struct task *t, enum snapshot_action action)
{
	int rc = builtin_commit(t, &(struct command_snapshot_copies){.action = action});

	t->gen = 0;
	return rc;
}

/* ---- placing ---- */

struct placement {
	struct task *task;
	bool is_last_try;
	node_set_t avoided; /* the holders that are full, and are treated as leaving the cluster */
	struct builtin_view view;
	struct copy_set set;
	struct err problem; /* why a node could not be used; a lack of space takes precedence */
	bool is_following;  /* the nodes that are being added must support reflinks */
	bool is_full;
	bool may_change;  /* a node failed for another reason than space, so a retry may help */
	bool has_refusal; /* a node that is up could not be used */
	bool has_absent;  /* a node that holds a copy is down */
	bool has_silent;  /* a node that holds a copy is down, but may only be restarting */
	bool has_doubt;   /* a holder that is up could not be used, but may still have its copy */
};

static size_t count_staying(const struct copy_set *set)
{
	size_t n = 0;

	for (size_t i = 0; i < set->n; i++)
		n += !set->of[i].row.leaving;
	return n;
}

/* Returns true if the job may lose snapshots. For a rollback, accept_loss covers only the content of the disks. */
static bool gives_up_snapshots(const struct task *t)
{
	return t->spec.accept_loss && strcmp(t->job.kind, BACKUP_JOB_ROLLBACK) != 0;
}

/* Returns true if missing files may count as lost: no unusable holder could have them, or the job accepts the loss. */
static bool accepts_loss(const struct placement *p)
{
	return !(p->has_absent || p->has_doubt) || gives_up_snapshots(p->task);
}

/* Reads and repairs the new copies in the set, before they count (B25). They have taken files and blocks from their
 * nodes unread. Damage that no copy can repair is only recorded, because leaving out a new copy would not help. */
static int verify_new(struct placement *p, struct operation *ret)
{
	int rc;

	*ret = (struct operation){.task = p->task,
				  .request = {.operation = REPOSITORY_MIRROR,
					      .read_percent = 100,
					      .reads_new = true,
					      .accept_loss = true},
				  .copies = &p->set,
				  .shows_progress = true};
	rc = operation_run(ret);
	operation_close(ret);
	repository_note_damage(p->task, ret);
	return rc;
}

/* Adds @node to the set, and returns true, if all copies can then be made equal. A new copy must have space for @growth
 * more bytes. One connection carries a limited amount of data, so a run that has made progress is repeated. */
static bool try_node(struct placement *p, const struct builtin_node *node, uint64_t growth)
{
	struct task *t = p->task;
	struct operation op;
	int rc;

	p->set.of[p->set.n++] = *node;
	do {
		op = (struct operation){.task = t,
					.request = {.operation = REPOSITORY_MIRROR,
						    .quota_bytes = growth,
						    .wants_shadows = p->is_following,
						    .accept_loss = accepts_loss(p)},
					.copies = &p->set,
					.shows_progress = node->is_new};
		rc = operation_run(&op);
		operation_close(&op);
	} while (rc == -EAGAIN && op.result.outcome == REPOSITORY_RETRY && op.result.done > 0 && !t->control.cancel);
	repository_note_damage(t, &op);
	if (rc == 0 && node->is_new && p->view.row.points > 0)
		rc = verify_new(p, &op);
	if (rc == 0)
		return true;
	p->set.n--;
	if (!p->is_full && (node->is_up || !p->has_refusal))
		p->problem = t->error;
	p->has_refusal |= node->is_up;
	p->has_doubt |= node->is_up && !node->is_new && op.result.outcome != REPOSITORY_NO_COPY;
	p->is_full |= op.result.outcome == REPOSITORY_FULL;
	p->may_change |= op.result.outcome != REPOSITORY_FULL;
	return false;
}

static bool is_in_set(const struct copy_set *set, const struct builtin_node *node)
{
	for (size_t i = 0; i < set->n; i++)
		if (set->of[i].row.node == node->row.node)
			return true;
	return false;
}

/* Returns the rank of @node for a new copy: 0 (best) for this node, 1 for a node with a disk of the VM, else 2. */
static unsigned rank_of(const struct placement *p, const struct builtin_node *node)
{
	return node->row.node == p->task->backups->config.self ? 0 : node->has_disk ? 1 : 2;
}

/* Adds nodes that have space for @growth more bytes to the set, in the order of rank_of(), until there are enough. */
static void add_nodes(struct placement *p, uint64_t growth)
{
	for (size_t i = 0; i < 3 * p->view.n_nodes; i++) {
		struct builtin_node node = p->view.nodes[i % p->view.n_nodes];

		if (count_staying(&p->set) >= p->view.wanted || p->set.n == REPOSITORY_COPIES_MAX ||
		    p->task->control.cancel)
			return;
		if (rank_of(p, &node) != i / p->view.n_nodes || node.row.leaving || is_in_set(&p->set, &node))
			continue;
		node.copy = p->view.row.version;
		node.is_new = true;
		if (node.is_up) {
			(void)try_node(p, &node, growth);
		} else if (!p->problem.code) {
			(void)err_set(&p->problem, -EAGAIN, "node %s is down", node.row.name);
			p->may_change = true;
		}
	}
}

/* Adds the nodes with in-sync replicas to the set, if they are enough. Reflinks need a copy on each replica (B18). */
static void follow_replicas(struct placement *p)
{
	struct copy_set replicas = {0};

	for (const struct builtin_node *node = p->view.nodes; node < p->view.nodes + p->view.n_nodes; node++)
		if (node->is_in_sync && node->is_up && !node->row.leaving && replicas.n < SNAPSHOT_COPIES_MAX)
			replicas.of[replicas.n++] = *node;
	p->is_following = true;
	for (size_t i = 0; replicas.n >= p->view.wanted && i < replicas.n && p->set.n < REPOSITORY_COPIES_MAX; i++) {
		replicas.of[i].copy = p->view.row.version;
		replicas.of[i].is_new = true;
		if (!is_in_set(&p->set, &replicas.of[i]))
			(void)try_node(p, &replicas.of[i], 0);
	}
}

bool builtin_is_snapshot(const struct task *t)
{
	return store_target_is_builtin(t->spec.source.key.target) &&
	       (strcmp(t->job.kind, BACKUP_JOB_SNAPSHOT) == 0 || t->run == builtin_take_scheduled);
}

/* Counts the nodes outside the set that could take a copy once they are back, or their disk is repaired. */
static size_t count_absent(const struct placement *p)
{
	size_t n = 0;

	for (const struct builtin_node *node = p->view.nodes; node < p->view.nodes + p->view.n_nodes; node++)
		n += (node->is_gone || node->is_failing || (!node->is_up && p->is_last_try)) &&
		     !is_in_set(&p->set, node);
	return n;
}

/* Returns true if the set is large enough. A new snapshot needs all wanted copies, less one per absent node. Tidying is
 * never urgent, so it drops no copy that may come back without a replacement. Other jobs need only one copy, because
 * they must also work when space is short. */
static bool has_enough_copies(const struct placement *p)
{
	if (p->set.n == 0)
		return false;
	if (p->task->builtin->is_tidying)
		return !(p->has_absent || p->has_doubt) || p->set.n >= p->view.wanted;
	return !builtin_is_snapshot(p->task) || p->set.n + count_absent(p) >= p->view.wanted;
}

/* Adds the usable present holders to the set, and returns false if the repository has no holders. A holder may have
 * failed only because another could not take its files, so after a failure the set is checked again for
 * completeness. */
static bool try_holders(struct placement *p)
{
	bool has_copies = false;

	for (const struct builtin_node *node = p->view.nodes; node < p->view.nodes + p->view.n_nodes; node++) {
		p->has_absent |= node->copy && !node->is_up;
		p->has_silent |= node->copy && !node->is_up && !node->is_gone;
	}
	for (const struct builtin_node *node = p->view.nodes; node < p->view.nodes + p->view.n_nodes; node++)
		if (node->copy) {
			has_copies = true;
			(void)try_node(p, node, 0);
		}
	if (p->has_doubt && p->set.n > 0) {
		struct builtin_node last = p->set.of[--p->set.n];

		if (!try_node(p, &last, 0))
			p->set.n = 0;
	}
	return has_copies;
}

/* Builds the set of holders, preferring nodes with space for the full size of the VM's disks. -EAGAIN: too few. */
static int choose_holders(struct placement *p)
{
	bool has_copies = try_holders(p);

	/* Give a failed or restarting holder time to recover before its copy is left out. */
	if ((has_copies && p->set.n == 0) || ((p->has_refusal || p->has_silent) && p->may_change && !p->is_last_try))
		return err_set(&p->task->error, -EAGAIN, "%s", p->problem.text);
	add_nodes(p, p->view.disk_bytes);
	p->is_full = false;
	add_nodes(p, p->avoided ? SPARE_BYTES : 0);
	if (has_enough_copies(p))
		return 0;
	if (p->is_full || p->set.n == 0)
		return err_set(&p->task->error, -EAGAIN, "%s", p->problem.text);
	return err_set(&p->task->error, -EAGAIN, "snapshots need two nodes, but %s; try again later, or use --target",
		       p->problem.text);
}

/* Returns a present holder whose copy is not among the @n copies @kept, or NULL. */
static const struct builtin_node *find_dropped(const struct placement *p, const struct snapshot_copy *kept, size_t n)
{
	for (const struct builtin_node *node = p->view.nodes; node < p->view.nodes + p->view.n_nodes; node++) {
		bool is_dropped = node->copy != 0;

		for (size_t i = 0; i < n; i++)
			is_dropped &= kept[i].number != node->row.number || kept[i].id != node->copy;
		if (is_dropped)
			return node;
	}
	return NULL;
}

static int verify_set(struct task *t, const struct copy_set *set, bool accept_loss, bool *ret_is_damaged)
{
	struct operation op = {
		.task = t,
		.request = {.operation = REPOSITORY_MIRROR, .read_percent = 100, .accept_loss = accept_loss},
		.copies = set,
		.shows_progress = true};
	int rc = operation_run(&op);

	operation_close(&op);
	repository_note_damage(t, &op);
	*ret_is_damaged = op.result.outcome == REPOSITORY_DAMAGED;
	return rc;
}

/* Returns true if a new snapshot need not wait until all others are read, because leaving out the absent holders gives
 * up nothing: their copies become the only former ones, and repair the others when their nodes return (B25). */
static bool only_keeps_absent(const struct placement *p, const struct copy_set *kept)
{
	bool ret = builtin_is_snapshot(p->task) && !p->task->builtin->is_tidying && !p->has_doubt &&
		   kept->n == p->set.n && !builtin_is_suspect(&p->view);

	for (size_t i = 0; i < kept->n; i++)
		ret &= !kept->of[i].is_new;
	for (size_t i = 0; i < p->view.n_nodes; i++)
		ret &= p->view.nodes[i].former == 0;
	return ret;
}

/* Reads and repairs the copies @kept before the copy of @dropped (may be NULL) is discarded (B14). That copy helps with
 * repairs if it is in the set. If its disk is too faulty or full for that, intact copies in @kept are enough. */
static int verify_without(struct placement *p, const struct builtin_node *dropped, const struct copy_set *kept)
{
	struct task *t = p->task;
	bool is_damaged;
	int rc;

	if (!dropped || p->view.row.points == 0 || gives_up_snapshots(t) || only_keeps_absent(p, kept))
		return 0;
	rc = verify_set(t, &p->set, accepts_loss(p), &is_damaged);
	if (rc < 0 && !is_damaged && kept->n < p->set.n && !t->control.cancel)
		rc = verify_set(t, kept, false, &is_damaged);
	if (!is_damaged || accepts_loss(p))
		return rc;
	return err_set(&t->error, -EINVAL,
		       "the snapshots are damaged, and node %s may have the only intact copy; start that node",
		       dropped->row.name);
}

/* Commits the new list of holders. Nodes with a disk of the VM come first. Other nodes, and lastly nodes that are
 * leaving, keep their copies only while there would be too few without them. */
static int commit_set(struct placement *p)
{
	bool keeps = p->has_absent || p->has_doubt;
	struct command_snapshot_copies command = {.action = keeps ? (uint32_t)SNAPSHOT_SET_AND_KEEP
								  : (uint32_t)SNAPSHOT_SET};
	struct copy_set kept = {0};
	size_t n = 0;
	int rc;

	for (size_t i = 0; i < 3 * p->set.n && n < (i < p->set.n ? SNAPSHOT_COPIES_MAX : SNAPSHOT_COPIES); i++) {
		const struct builtin_node *node = &p->set.of[i % p->set.n];

		if ((node->row.leaving ? 2U : !node->has_disk) != i / p->set.n)
			continue;
		kept.of[kept.n++] = *node;
		command.copies[n++] = (struct snapshot_copy){node->row.number, node->copy};
	}
	CHECK(n > 0); /* B14: a repository keeps at least one holder */
	p->task->builtin->shortage =
		count_staying(&p->set) < p->view.wanted && p->has_refusal ? p->problem : (struct err){0};
	p->task->builtin->lacks_space = p->is_full;
	rc = verify_without(p, find_dropped(p, command.copies, n), &kept);
	return rc < 0 ? rc : builtin_commit(p->task, &command);
}

/* Handles a repository without a usable copy: drops it if it has no restore points, or if their loss is accepted. */
static int start_over(struct placement *p)
{
	struct task *t = p->task;
	struct err reason = t->error;
	int rc;

	if (p->view.row.points > 0 && p->has_doubt)
		return -EAGAIN;
	if (p->view.row.points > 0 && p->is_last_try && builtin_suggest_former(t, &p->view))
		return -EAGAIN;
	if (p->view.row.points > 0 && p->is_last_try && !gives_up_snapshots(t))
		return err_set(&t->error, -EAGAIN,
			       "%s; if all copies are lost for good: kedge backup prune %s --target builtin "
			       "--accept-data-loss",
			       reason.text, t->spec.source.vm);
	if (p->view.row.points > 0 && !p->is_last_try)
		return -EAGAIN;
	rc = builtin_end_ownership(t, SNAPSHOT_DROP);
	if (rc == 0 && gives_up_snapshots(t))
		return -ENOENT;
	if (rc == 0)
		rc = repository_claim(t);
	return rc < 0 ? rc : err_set(&t->error, -EAGAIN, "%s", reason.text);
}

static int place_once(struct placement *p)
{
	struct task *t = p->task;
	int rc = task_call(t, builtin_load_view_cb, &p->view);

	if (rc < 0)
		return rc;
	if (p->view.row.gen != t->gen)
		return err_set(&t->error, PROTO_E_CONFLICT, "another node has taken over the snapshots");
	for (size_t i = 0; i < p->view.n_nodes; i++)
		if (p->avoided & node_set_of(p->view.nodes[i].row.node))
			p->view.nodes[i].row.leaving = true;
	rc = choose_holders(p);
	if (rc == 0 && t->builtin->wants_shadows)
		follow_replicas(p);
	if (t->control.cancel)
		return task_cancelled(t);
	if (rc == 0)
		return commit_set(p);
	return p->set.n == 0 && p->may_change ? start_over(p) : rc;
}

/* Implements builtin_place(), and retries for up to BUILTIN_PATIENCE. The nodes in @avoided are treated as leaving. */
static int place(struct task *t, node_set_t avoided)
{
	usec_t deadline = clock_boottime() + BUILTIN_PATIENCE;
	struct placement *p;
	int rc;

	if (t->gen && t->builtin->placed_gen == t->gen)
		return 0;
	p = xcalloc(1, sizeof *p);
	do {
		memset(p, 0, sizeof *p);
		p->task = t;
		p->avoided = avoided;
		p->is_last_try = clock_boottime() >= deadline;
		rc = place_once(p);
	} while (rc == -EAGAIN && p->may_change && !p->is_last_try && task_sleep(t, RETRY_AFTER) == 0);
	free(p);
	t->builtin->placed_gen = rc == 0 ? t->gen : 0;
	return rc == -EAGAIN ? -EINVAL : rc;
}

int builtin_place(struct task *t)
{
	return place(t, 0);
}

void builtin_warn_of_copies(struct task *t)
{
	struct builtin_view *view = xcalloc(1, sizeof *view);
	const char *absent = "another node";
	size_t copies = 0;

	if (task_call(t, builtin_load_view_cb, view) < 0)
		view->n_nodes = view->wanted = 0;
	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		copies += node->copy != 0;
		if (!node->copy && (!node->is_up || node->is_failing))
			absent = node->row.name;
	}
	if (copies > 0 && copies < view->wanted)
		task_warn(t,
			  "the snapshots have %zu of %zu copies, because %s is unavailable; the rest follows "
			  "automatically",
			  copies, view->wanted, absent);
	free(view);
}

/* ---- full holders ---- */

static node_set_t find_full_holders(struct task *t, const struct builtin_view *view)
{
	node_set_t full = 0;

	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		struct copy_set alone = {.n = 1, .of = {*node}};
		struct operation op = {
			.task = t,
			.request = {.operation = REPOSITORY_MIRROR, .quota_bytes = SPARE_BYTES, .accept_loss = true},
			.copies = &alone};

		if (!node->copy || !node->is_up)
			continue;
		if (operation_run(&op) < 0 && op.result.outcome == REPOSITORY_FULL)
			full |= node_set_of(node->row.node);
		operation_close(&op);
	}
	return full;
}

/* Replaces the full holders, and returns true if all were replaced. Holders are chosen once per generation, so this
 * claims the repository again. A new holder must also take the uploads of the failed snapshot. It thus has more space
 * than the holder that it replaces, and copies do not move back and forth. */
static bool replace_full(struct task *t, uint32_t points)
{
	struct builtin_view view;
	node_set_t full;

	if (task_call(t, builtin_load_view_cb, &view) < 0 || view.row.gen != t->gen || view.row.points != points ||
	    view.n_nodes <= view.wanted)
		return false;
	full = find_full_holders(t, &view);
	if (!full || t->control.cancel)
		return false;
	t->gen = 0;
	t->builtin->wants_shadows = false;
	if (repository_claim(t) < 0 || place(t, full) < 0 || task_call(t, builtin_load_view_cb, &view) < 0)
		return false;
	for (size_t i = 0; i < view.n_nodes; i++)
		if (view.nodes[i].copy && (full & node_set_of(view.nodes[i].row.node)))
			return false;
	return true;
}

bool builtin_leave_full_nodes(struct task *t, uint32_t points)
{
	struct err reason = t->error;
	bool has_moved = t->is_target_full && builtin_is_snapshot(t) && replace_full(t, points);

	if (has_moved)
		log_info("vm %s: its snapshots have moved off a full node", t->spec.source.vm);
	t->error = reason;
	return has_moved;
}
