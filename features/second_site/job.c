/* SPDX-License-Identifier: Apache-2.0
 * Runs the jobs of a recovery plan: handover, failover, test and sync. A job visits the members in turn, changes their
 * roles, and waits for sync passes. Each step follows from the stored rows, so any node can repeat a job. */
#include "features/second_site/move.h"

#include "agent/node/placement.h"
#include "features/second_site/handshake.h"
#include "features/second_site/objects.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLL_EVERY (50 * USEC_PER_MS)

/* ---- visiting the members ---- */

static int reload_member_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct move *m = arg;
	const struct store_vm *vm;
	char state[16] = "", active[NAME_BYTES_MAX];
	int rc = move_load_plan(t, m);

	if (rc < 0 || !m->vm)
		return rc;
	if (!store_site_job(config->store, t->job.object, active) || strcmp(active, t->job.id) != 0)
		return task_cancelled(t); /* S8: the standbys have left the job's earlier backup */
	site_view_of(config->store, config->node, &m->plan, m->member, &m->view);
	vm = node_find_vm(config->node, m->vm);
	if (vm)
		node_vm_status(config->node, vm, state, m->reason);
	m->is_wanted = vm && vm->spec.run;
	m->is_running =
		strcmp(state, "running") == 0 || (vm && !m->is_wanted && strcmp(vm->reason, REASON_COMPLETED) == 0);
	move_classify(m);
	m->fate = peer_state_start_blockers(config->store, &m->view.row, &t->spec);
	m->leads = node_leads(config->node);
	site_find_stall(config->store, config->node, &m->view, &m->stall);
	if (!m->stall.is_certain)
		m->unhindered = clock_boottime();
	return 0;
}

static int reload_member(struct move *m)
{
	return task_call(m->task, reload_member_cb, m);
}

static int poll_member(struct move *m)
{
	int rc = task_sleep(m->task, POLL_EVERY);

	return rc < 0 ? rc : reload_member(m);
}

/* Fails with the current member's error. A stall takes precedence, because it causes any error of the sync pass. */
static int fail_member(struct move *m)
{
	return err_set(&m->task->error, -EINVAL, "%s '%s': %s", m->view.noun, m->view.name,
		       m->stall.is_certain ? m->stall.text : m->view.row.error);
}

/* Polls the member once, and fails if it has stalled for too long: a stalled sync pass would block all members. */
static int await_pass(struct move *m)
{
	int rc = poll_member(m);

	if (rc < 0 || !m->leads)
		return rc < 0 ? rc : -EREMOTE;
	if (!m->stall.is_certain || (!m->has_waited && clock_boottime() <= m->unhindered + m->plan.timeout))
		return 0;
	m->has_waited = true;
	return fail_member(m);
}

static void skip_failed_member(struct move *m, size_t vm)
{
	m->is_left[vm] = true;
	if (m->n_left++ > 0)
		return;
	m->late = m->task->error;
	m->late.code = -EINVAL;
	if (m->action == SITE_FAIL_OVER_UNPLANNED && m->view.state == SITE_IS_READY && !m->task->spec.point[0] &&
	    !m->stall.is_certain)
		(void)err_wrap(&m->late, -EINVAL, "cannot update the standby (--skip-sync starts it as it is)");
}

/* Runs @step for each member, and stops at the first error. With m->is_partial, -EINVAL only skips that member. */
static int for_each_member(struct move *m, bool is_reversed, int (*step)(struct move *m))
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->plan.n_members; i++) {
		size_t vm = is_reversed ? m->plan.n_members - 1 - i : i;

		if (m->is_left[vm])
			continue;
		m->member = vm;
		m->vm = m->plan.members[vm];
		m->unhindered = clock_boottime();
		rc = reload_member(m);
		if (rc < 0)
			return rc;
		rc = step(m);
		if (rc == -EINVAL && m->is_partial) {
			skip_failed_member(m, vm);
			rc = 0;
		}
	}
	return rc;
}

static int check_action(struct move *m)
{
	struct backup_job job = m->task->spec;

	job.site_action = m->action;
	return site_check_action(&m->view, &job, &m->task->error) < 0 ? -EINVAL : 0;
}

static bool reads_target(const struct move *m)
{
	return m->action != SITE_HAND_OVER && m->action != SITE_KEEP_LOCAL && m->action != SITE_FAIL_OVER_WITHOUT_SYNC;
}

static bool is_standby(const struct move *m)
{
	return !m->view.exists || m->view.row.role == SITE_STANDBY;
}

/* ---- changing rows and requesting sync passes ---- */

/* Fills in the member's new row, and appends other commands to @ret. Returns 0, 1 to skip the change, or a negative
 * error. */
typedef int (*change_fn)(struct move *m, struct command_site_put *put, struct buf *ret);

/* Commits the change that @decide prepares for the current member. After a conflict, it reloads and tries again. */
static int change_row(struct move *m, change_fn decide)
{
	for (;;) {
		struct command_site_put put = {.row = m->view.row, .expected = m->view.row.version};
		struct buf commands = {0};
		int rc = decide(m, &put, &commands);

		put.row.version = site_random();
		site_put_encode(&put, &commands);
		if (rc == 0)
			rc = task_commit(m->task, &commands);
		buf_free(&commands);
		if (rc != PROTO_E_CONFLICT)
			return rc < 0 ? rc : reload_member(m);
		rc = poll_member(m);
		if (rc < 0)
			return rc;
	}
}

static void append_run_command(const struct move *m, bool run, bool hard, struct buf *ret)
{
	struct command_vm_want command = {.run = run, .hard = hard};

	text_fit(command.name, sizeof command.name, m->vm);
	if (!site_is_volume(m->vm))
		message_encode(&command_vm_want_type, &command, ret);
}

static int request_pass(struct move *m, enum site_request request)
{
	struct command_site_ask command = {.request = request, .serial = m->serial};

	text_fit(command.vm, sizeof command.vm, m->vm);
	return task_commit_one(m->task, &command_site_ask_type, &command);
}

/* Waits until the current member's sync pass has answered the job's request, and returns the pass's error. */
static int await_answer(struct move *m)
{
	int rc = 0;

	while (rc == 0 && m->view.row.request && m->view.row.serial == m->serial)
		rc = await_pass(m);
	if (rc < 0 || m->view.row.serial != m->serial || !m->view.row.error[0])
		return rc;
	if (m->action == SITE_FAIL_OVER_WITHOUT_SYNC && m->view.state == SITE_IS_READY) /* a test's snapshot was used */
		return 0;
	return fail_member(m);
}

/* Requests sync passes with @asks for all members, so that they run in parallel, and then waits for each. */
static int ask_all(struct move *m, int (*asks)(struct move *m))
{
	int rc;

	m->serial = site_random();
	rc = for_each_member(m, false, asks);
	return rc < 0 ? rc : for_each_member(m, false, await_answer);
}

/* Renames the standbys as at the other site, and reloads the renamed plan. Does nothing once a member was skipped. */
static int follow_names(struct move *m)
{
	int rc = m->n_left == 0 ? names_follow(m->task) : 0;

	m->vm = NULL;
	return rc < 0 || m->n_left > 0 ? rc : reload_member(m);
}

/* ---- starting VMs ---- */

static bool may_start(const struct move *m)
{
	if (m->fate && !m->task->spec.no_start)
		task_warn(m->task, "VM '%s' was not started, because it was %s", m->vm, peer_state_name(m->fate));
	return !m->fate && !m->task->spec.no_start;
}

static int record_duration(struct move *m, struct command_site_put *put, struct buf *ret)
{
	bool is_test = m->action == SITE_BEGIN_TEST;
	struct site_record *record = is_test ? &put->row.test : &put->row.failover;

	(void)ret;
	record->time = clock_cluster();
	record->duration = record->time > m->task->job.created ? record->time - m->task->job.created : 0;
	(void)snprintf(put->event, sizeof put->event, "%s %llu ms after the %s was requested",
		       site_is_volume(m->vm) ? "is available" : "runs",
		       (unsigned long long)(record->duration / USEC_PER_MS), is_test ? "test" : "failover");
	return 0;
}

/* Waits up to the plan's timeout for the VM to run. Returns -EREMOTE unless this node is the leader, which knows. */
static int await_running(struct move *m)
{
	usec_t end = clock_boottime() + m->plan.timeout;
	int rc = 0;

	while (rc == 0 && m->leads && !m->is_running && clock_boottime() < end)
		rc = poll_member(m);
	return rc == 0 && !m->leads ? -EREMOTE : rc;
}

/* Waits for the VM to start, and records the duration. A failure goes to m->late, so that the others still start. */
static int await_start(struct move *m)
{
	const struct site_record *record = m->action == SITE_BEGIN_TEST ? &m->view.row.test : &m->view.row.failover;
	int rc;

	if (record->time >= m->view.row.since)
		return 0;
	if (!m->is_wanted)
		return site_is_volume(m->vm) ? change_row(m, record_duration) : 0;
	rc = await_running(m);
	if (rc == 0 && !m->is_running && !m->late.code)
		(void)err_set(&m->late, -EINVAL, "VM '%s' has not started: %s (kedge vm show %s)", m->vm,
			      m->reason[0] ? m->reason : "timed out", m->vm);
	if (rc < 0 || !m->is_running)
		return rc;
	if (m->action != SITE_BEGIN_TEST || !m->is_container)
		rc = change_row(m, record_duration);
	return rc < 0 || m->member + 1 == m->plan.n_members ? rc : task_sleep(m->task, m->plan.delay);
}

static int report_late_error(struct move *m, int rc)
{
	if (rc == 0 && m->late.code)
		m->task->error = m->late;
	return rc < 0 ? rc : m->late.code;
}

/* ---- handover (S4) ---- */

static int request_backup(struct move *m)
{
	bool may_change = !m->view.is_stopped || site_is_volume(m->vm);

	return m->view.exists && m->view.row.role == SITE_ACTIVE && may_change ? request_pass(m, SITE_COPY) : 0;
}

static int decide_leave(struct move *m, struct command_site_put *put, struct buf *ret)
{
	struct site_note note = {NOTE_POINT, .flags = m->is_wanted ? 0 : NOTE_STOPPED};
	struct site_vm *row = &put->row;

	if (!m->view.exists || row->role != SITE_ACTIVE)
		return 1;
	if (m->view.user[0])
		return check_action(m);
	row->role = SITE_LEAVING;
	row->since = clock_cluster();
	row->is_own = true;
	row->is_released = row->has_diverged = false;
	row->point[0] = row->error[0] = '\0';
	(void)snprintf(row->snapshot, sizeof row->snapshot, "handover-%llu-%llu", (unsigned long long)row->term,
		       (unsigned long long)(row->since / USEC_PER_SEC));
	text_fit(note.subject, sizeof note.subject, row->uuid);
	if (!site_is_volume(m->vm))
		site_note_put(&note, ret);
	if (m->is_wanted)
		append_run_command(m, false, false, ret);
	return 0;
}

static int stop_for_handover(struct move *m)
{
	int rc = change_row(m, decide_leave);

	while (rc == 0 && m->view.state == SITE_IS_LEAVING && !m->view.is_stopped)
		rc = poll_member(m);
	return rc;
}

static int request_final_backup(struct move *m)
{
	return m->view.state == SITE_IS_LEAVING ? request_pass(m, SITE_CHECK) : 0;
}

/* Hands the members over. They are first backed up while running, to test the target and shrink the final backup. The
 * other site's consent is checked again after that, which may take long. */
static int hand_over(struct move *m)
{
	int rc = move_prepare_handover(m);

	if (rc == 0)
		rc = ask_all(m, request_backup);
	if (rc == 0)
		rc = handshake_await_consent(m->task, true);
	if (rc == -EINVAL)
		return err_wrap(&m->task->error, rc, "no VM was stopped");
	if (rc == 0)
		rc = for_each_member(m, true, stop_for_handover);
	if (rc == 0)
		rc = dormant_hand_over(m->task, &m->plan);
	if (rc == 0)
		rc = ask_all(m, request_final_backup);
	return rc == -EINVAL ? err_wrap(&m->task->error, rc, "the VMs stay stopped; repeat the handover") : rc;
}

/* ---- tests (S7) ---- */

static int decide_end_test(struct move *m, struct command_site_put *put, struct buf *ret)
{
	if (m->view.state != SITE_IS_TESTING)
		return 1;
	put->row.role = SITE_STANDBY;
	text_fit(put->event, sizeof put->event, "test of the standby has ended");
	append_run_command(m, false, true, ret);
	return 0;
}

static int stop_test(struct move *m)
{
	return change_row(m, decide_end_test);
}

static int request_sync(struct move *m)
{
	return is_standby(m) || m->view.row.role == SITE_ACTIVE ? request_pass(m, SITE_CHECK) : 0;
}

static int request_test(struct move *m)
{
	int rc = is_standby(m) ? move_warn_of_removed_nic(m) : 0;

	return rc == 0 && is_standby(m) ? request_pass(m, SITE_TEST) : rc;
}

static int decide_start_test(struct move *m, struct command_site_put *put, struct buf *ret)
{
	if (m->view.state != SITE_IS_TESTING || m->is_wanted || (!site_is_volume(m->vm) && !may_start(m)))
		return 1;
	put->row.since = clock_cluster();
	append_run_command(m, true, false, ret);
	return 0;
}

static int start_test(struct move *m)
{
	int rc = change_row(m, decide_start_test);

	return rc < 0 ? rc : await_start(m);
}

/* Waits for a tested container to become healthy. It runs after all starts, as a service may need later ones. */
static int check_test_health(struct move *m)
{
	int rc;

	if (!m->is_container || m->view.state != SITE_IS_TESTING || m->fate || m->task->spec.no_start ||
	    m->view.row.test.time >= m->view.row.since)
		return 0;
	rc = move_await_health(m);
	return rc == 1 ? change_row(m, record_duration) : rc;
}

static int cancel_test(struct move *m)
{
	int rc = await_answer(m);

	if (rc < 0 && rc != -EINVAL)
		return rc;
	return m->view.row.serial == m->serial ? stop_test(m) : 0;
}

static int begin_test(struct move *m)
{
	int rc = site_ends_test(&m->task->spec) ? for_each_member(m, true, stop_test) : 0;

	if (rc == 0)
		rc = ask_all(m, request_test);
	if (rc == -EINVAL) { /* end the test for all members, because a standby gets no updates during a test */
		m->late = m->task->error;
		return report_late_error(m, for_each_member(m, false, cancel_test));
	}
	m->vm = NULL; /* reload the plan: the dependencies of new standbys may change the start order */
	if (rc == 0)
		rc = reload_member(m);
	if (rc == 0)
		rc = for_each_member(m, false, start_test);
	return rc < 0 ? rc : report_late_error(m, for_each_member(m, false, check_test_health));
}

static int sync_all(struct move *m)
{
	int rc = m->action == SITE_END_TEST ? for_each_member(m, true, stop_test) : 0;

	if (rc == 0)
		rc = ask_all(m, request_sync);
	return rc < 0 ? rc : follow_names(m);
}

/* ---- failover (S5) ---- */

static int ask_for_failover(struct move *m)
{
	bool has_content = m->view.state == SITE_IS_READY || !is_standby(m);

	return m->action == SITE_KEEP_LOCAL || (m->action == SITE_FAIL_OVER_WITHOUT_SYNC && has_content)
		       ? 0
		       : request_sync(m);
}

/* Returns -EINVAL unless the member can be taken over (S5). First waits for an update that is still running. */
static int check_ready(struct move *m)
{
	int rc = 0;

	while (rc == 0 && m->view.state == SITE_IS_SYNCING && !m->view.row.error[0])
		rc = await_pass(m);
	if (rc == 0 && m->view.state == SITE_IS_TESTING)
		return err_set(&m->task->error, -EINVAL, "a test of %s '%s' has begun meanwhile; repeat the command",
			       m->view.noun, m->view.name);
	if (rc < 0 || !is_standby(m) || (m->action == SITE_KEEP_LOCAL && m->view.exists))
		return rc;
	if (m->view.state != SITE_IS_READY)
		return err_set(&m->task->error, -EINVAL, "%s '%s' has no complete point at this site: %s", m->view.noun,
			       m->view.name, m->view.row.error);
	if (m->action == SITE_FAIL_OVER && !m->view.row.is_released)
		return err_set(&m->task->error, -EINVAL,
			       "the other site has not handed over %s '%s'; run `kedge site handover %s` there, or use "
			       "--unplanned if that site is lost",
			       m->view.noun, m->view.name, m->plan.name);
	return 0;
}

/* Returns a term above all that this site has seen. The cluster with the lower ID uses even terms, the other odd. */
static uint64_t next_term(const struct move *m)
{
	const struct site_vm *row = &m->view.row;
	uint64_t highest = row->term > row->seen_term ? row->term : row->seen_term;

	return (highest / 2 + 1) * 2 + (strcmp(m->task->backups->config.cluster, m->plan.peer) > 0);
}

/* Prepares the change that makes the current member active in a new term, and starts its VM (S5). */
static int decide_activate(struct move *m, struct command_site_put *put, struct buf *ret)
{
	struct site_vm *row = &put->row;
	char time[32];
	int rc = check_ready(m);

	if (rc == 0)
		rc = check_action(m);
	if (rc < 0 || m->view.state == SITE_IS_ACTIVE)
		return rc < 0 ? rc : 1;
	CHECK(m->action == SITE_KEEP_LOCAL || m->view.state == SITE_IS_READY); /* S5: the disks are complete */
	CHECK(m->action != SITE_FAIL_OVER || m->view.row.is_released);         /* S5: planned, so the final backup */
	*row = m->view.row;
	put->expected = row->version;
	clock_format(row->point_time, time, sizeof time);
	(void)snprintf(put->event, sizeof put->event, "taken over by this site %s%s",
		       row->is_own ? "with its own version" : "from the point of ", row->is_own ? "" : time);
	text_fit(row->origin, sizeof row->origin, row->is_own ? "" : row->point);
	row->term = next_term(m);
	row->role = SITE_ACTIVE;
	row->since = clock_cluster();
	row->is_own = true;
	row->is_released = false;
	row->point[0] = row->error[0] = '\0';
	if (m->fate & NOTE_ISOLATED && !m->view.is_isolated)
		peer_state_isolate(m->vm, ret);
	if (!m->is_wanted && may_start(m))
		append_run_command(m, true, false, ret);
	return 0;
}

static int activate(struct move *m)
{
	bool was_adopted = m->view.state == SITE_IS_ACTIVE && m->view.row.term == 0;
	int rc = change_row(m, decide_activate);

	if (rc == 0)
		rc = dormant_wake(m->task, &m->plan, false);
	return rc < 0 || was_adopted ? rc : await_start(m);
}

/* Takes over all members and their dormant objects. Then fails if a needed object could not be created here. */
static int activate_all(struct move *m)
{
	int rc = for_each_member(m, false, activate);

	if (rc == 0)
		rc = dormant_wake(m->task, &m->plan, true);
	return rc < 0 || m->late.code ? report_late_error(m, rc) : config_watch_check(m->task, false);
}

/* Like check_ready(), but a planned failover also checks the objects, and skips members with this site's data. */
static int check_complete(struct move *m)
{
	int rc = check_ready(m);

	if (rc == -EINVAL && m->action == SITE_FAIL_OVER && m->view.state == SITE_IS_READY && m->view.row.is_own) {
		(void)err_set(&m->task->error, rc,
			      "the other site has not handed over %s '%s'; if it never took it over, use --keep-local",
			      m->view.noun, m->view.name);
		skip_failed_member(m, m->member);
		return 0;
	}
	return rc == 0 && m->action == SITE_FAIL_OVER && is_standby(m) ? config_watch_check(m->task, true) : rc;
}

static int fail_over(struct move *m)
{
	int rc = for_each_member(m, true, stop_test);

	m->is_partial = m->action == SITE_FAIL_OVER_UNPLANNED || m->action == SITE_FAIL_OVER_WITHOUT_SYNC;
	if (rc == 0)
		rc = ask_all(m, ask_for_failover);
	m->has_failed_sync = rc < 0 && (m->stall.is_certain || m->view.row.error[0]);
	if (rc == 0 && reads_target(m))
		rc = follow_names(m);
	if (rc == 0)
		rc = for_each_member(m, false, check_action);
	if (rc == 0)
		rc = for_each_member(m, false, check_complete);
	if (rc == 0)
		rc = activate_all(m);
	if (rc == -EINVAL && m->n_left > 0 && m->n_left < m->plan.n_members)
		return err_wrap(&m->task->error, rc, "%zu of %u %s were left behind (kedge site vms)", m->n_left,
				m->plan.n_members, m->plan.n_volumes ? "members" : "VMs");
	return rc;
}

static int run(struct move *m)
{
	int rc = config_watch_await(m->task, reads_target(m));

	if (rc == 0)
		rc = move_select(m);
	if (rc == 0)
		rc = reads_target(m) ? follow_names(m) : reload_member(m);
	if (rc == 0)
		rc = for_each_member(m, false, check_action);
	if (rc < 0)
		return rc;
	if (m->action == SITE_HAND_OVER)
		return hand_over(m);
	if (m->action == SITE_SYNC || m->action == SITE_END_TEST)
		return sync_all(m);
	if (m->action == SITE_BEGIN_TEST)
		return begin_test(m);
	return fail_over(m);
}

int move_run(struct task *t, enum site_action action, bool *ret_has_failed_sync)
{
	struct move *m = xcalloc(1, sizeof *m);
	int rc;

	m->task = t;
	m->action = action;
	rc = run(m);
	*ret_has_failed_sync = m->has_failed_sync;
	free(m);
	return rc;
}
