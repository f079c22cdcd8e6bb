/* SPDX-License-Identifier: Apache-2.0
 * The record of scheduled backups and live migrations. */
#include "features/metrics/internal.h"

#include <string.h>

#define REPORT_ENDED_FOR (6 * SAMPLE_EVERY) /* reports may be lost */
#define SAVE_AFTER       (300 * USEC_PER_SEC)

static struct run *first_of(const struct buf *runs)
{
	return (struct run *)(void *)runs->data;
}

static size_t count_of(const struct buf *runs)
{
	return runs->len / sizeof(struct run);
}

static void remove_at(struct buf *runs, size_t i)
{
	memmove(first_of(runs) + i, first_of(runs) + i + 1, (count_of(runs) - i - 1) * sizeof(struct run));
	runs->len -= sizeof(struct run);
}

static bool has_same_subject(const struct run *a, const struct run *b)
{
	return a->kind == b->kind && strcmp(a->object, b->object) == 0 && strcmp(a->target, b->target) == 0;
}

/* Of the same run, the record that ends last is kept. */
static void add_ended(struct runs *all, const struct run *run)
{
	size_t n, at;

	for (size_t i = count_of(&all->ended); i-- > 0;) {
		const struct run *other = &first_of(&all->ended)[i];

		if (other->started != run->started || !has_same_subject(other, run))
			continue;
		if (other->ended >= run->ended)
			return;
		remove_at(&all->ended, i);
	}
	at = n = count_of(&all->ended);
	while (at > 0 && first_of(&all->ended)[at - 1].ended > run->ended)
		at--;
	if (at == 0 && n == RUNS_MAX)
		return;
	buf_append(&all->ended, run, sizeof *run);
	memmove(first_of(&all->ended) + at + 1, first_of(&all->ended) + at, (n - at) * sizeof *run);
	first_of(&all->ended)[at] = *run;
	if (n == RUNS_MAX)
		remove_at(&all->ended, 0);
	if (!all->save_at)
		all->save_at = clock_boottime() + SAVE_AFTER;
}

/* ---- backups ---- */

/* Retries would otherwise displace the whole record while a target is down. */
static void continue_failure(const struct runs *all, struct run *run)
{
	for (size_t i = count_of(&all->ended); i-- > 0;) {
		const struct run *last = &first_of(&all->ended)[i];

		if (!has_same_subject(last, run))
			continue;
		if (last->has_failed) {
			run->started = last->started;
			run->repeats = last->repeats + 1;
		}
		return;
	}
}

void metrics_note_run(struct metrics *m, const struct run *run)
{
	struct buf *own = &m->runs.own;
	struct run noted = *run;
	size_t i = 0;

	while (i < count_of(own) && (first_of(own)[i].ended || !has_same_subject(&first_of(own)[i], run)))
		i++;
	m->sampler.has_news |= i == count_of(own) || run->ended;
	noted.started = i < count_of(own) ? first_of(own)[i].started : clock_cluster();
	if (i < count_of(own))
		remove_at(own, i);
	if (run->ended == RUN_ABANDONED)
		return;
	if (run->ended && run->ended < noted.started)
		noted.started = run->ended;
	if (run->has_failed)
		continue_failure(&m->runs, &noted);
	buf_append(own, &noted, sizeof noted);
	if (run->ended)
		add_ended(&m->runs, &noted);
}

/* A run that has ended in the future, before the clock was set back, is dropped too. */
void runs_report(struct metrics *m, struct buf *ret)
{
	struct buf *own = &m->runs.own;
	usec_t wall = clock_cluster();

	for (size_t i = count_of(own); i-- > 0;) {
		message_encode(&run_type, &first_of(own)[i], ret);
		if (first_of(own)[i].ended && wall - first_of(own)[i].ended > REPORT_ENDED_FOR)
			remove_at(own, i);
	}
}

void runs_receive(struct metrics *m, struct message_bin runs)
{
	struct run run;

	while (messages_next(&run_type, &runs, &run)) {
		run.has_failed |= run.error[0] != '\0'; /* a stored run may have only the text */
		if (run.ended && run.kind < RUN_KINDS)
			add_ended(&m->runs, &run);
	}
}

/* ---- migrations ---- */

static struct run run_of_migration(const struct metrics *m, const struct store_vm *vm)
{
	const struct store_migration *migration = &vm->migration;
	struct run run = {.kind = RUN_MIGRATION, .started = migration->started, .ended = migration->ended};
	struct store_node node;

	memcpy(run.object, vm->spec.name, sizeof run.object);
	(void)store_project_of(m->config.store, "vm", vm->spec.name, run.project);
	if (store_node(m->config.store, migration->source, &node))
		memcpy(run.node, node.name, sizeof run.node);
	if (store_node(m->config.store, migration->target, &node))
		memcpy(run.target, node.name, sizeof run.target);
	run.has_failed = migration->state == MIGRATION_FAILED;
	if (run.has_failed)
		text_fit(run.error, sizeof run.error,
			 migration->reason[0] ? migration->reason : "the migration failed");
	return run;
}

/* The store has only the last migration of each VM, so this looks after every change. */
static void note_migrations(struct metrics *m)
{
	struct runs *all = &m->runs;
	usec_t seen = all->last_migration < clock_cluster() ? all->last_migration : 0;
	size_t n;
	const struct store_vm *rows = node_vms(m->config.node, &n);

	all->changes = store_changes(m->config.store);
	all->last_migration = seen;
	for (const struct store_vm *vm = rows; vm < rows + n; vm++) {
		struct run run;

		if (vm->migration.ended <= seen)
			continue;
		run = run_of_migration(m, vm);
		add_ended(all, &run);
		if (run.ended > all->last_migration)
			all->last_migration = run.ended;
	}
}

/* ---- as a whole ---- */

static void list_reported(const struct metrics *m, node_id_t node, struct buf *ret)
{
	struct report report;
	struct run run;

	if (!metrics_report_of(m, node, &report))
		return;
	while (messages_next(&run_type, &report.runs, &run))
		if (!run.ended && run.kind < RUN_KINDS)
			buf_append(ret, &run, sizeof run);
}

void metrics_list_runs(const struct metrics *m, struct buf *ret)
{
	size_t n;
	const struct store_vm *rows = node_vms(m->config.node, &n);

	buf_append(ret, m->runs.ended.data, m->runs.ended.len);
	for (size_t i = 0; i < count_of(&m->runs.own); i++)
		if (!first_of(&m->runs.own)[i].ended)
			buf_append(ret, &first_of(&m->runs.own)[i], sizeof(struct run));
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (node != m->config.self)
			list_reported(m, node, ret);
	for (const struct store_vm *vm = rows; vm < rows + n; vm++) {
		struct run run;

		if (!migration_is_active(&vm->migration) && vm->migration.ended <= m->runs.last_migration)
			continue;
		run = run_of_migration(m, vm);
		buf_append(ret, &run, sizeof run);
	}
}

static void loaded_cb(struct metrics *m, struct message_bin content)
{
	usec_t save_at = m->runs.save_at;

	runs_receive(m, content);
	m->runs.save_at = save_at;
	m->runs.is_loaded = true;
}

void runs_load(struct metrics *m)
{
	metrics_load_file(m, "runs", loaded_cb);
}

void runs_save(struct metrics *m)
{
	struct runs *all = &m->runs;
	struct buf content = {0};

	if (!all->save_at || !all->is_loaded || !m->config.records_history)
		return;
	all->save_at = 0;
	for (size_t i = 0; i < count_of(&all->ended); i++)
		message_encode(&run_type, &first_of(&all->ended)[i], &content);
	metrics_save_file(m, "runs", &content);
}

void runs_step(struct metrics *m, usec_t now)
{
	struct runs *all = &m->runs;

	if (all->changes != store_changes(m->config.store))
		note_migrations(m);
	if (now >= all->save_at)
		runs_save(m);
}
