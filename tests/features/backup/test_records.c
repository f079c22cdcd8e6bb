/* SPDX-License-Identifier: Apache-2.0
 * Which rows the store drops near its limit of repositories. A row's name says what the rest of kedged would report. */
#include "features/backup/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

bool subject_exists(struct store *, const struct node *, const struct store_repository *row)
{
	return strcmp(row->vm, "exists") == 0;
}

int backups_check_destroy(const struct backups *, const char *, const struct store_repository *row, struct err *)
{
	return strcmp(row->vm, "held") == 0 ? PROTO_E_CONFLICT : 0;
}

/* Adds a row that is newer than all others. Its generation tells it apart. */
static void add_row(struct backup_plan *plan, const char *target, const char *vm)
{
	static uint64_t count;

	assert_true(plan->n_rows < REPOSITORIES_MAX);
	count++;
	plan->rows[plan->n_rows] =
		(struct store_repository){.key = repository_key(target, ""), .gen = count, .attempted = count};
	text_fit(plan->rows[plan->n_rows++].vm, NAME_BYTES_MAX, vm);
}

/* Applies the leader's next proposal to the rows, and returns the generation of the dropped one, or 0. */
static uint64_t drop_next(struct backups *b)
{
	struct command_backup_note note = {};
	struct buf commands = {};

	records_make_room(b, &commands);
	if (commands.len == 0)
		return 0;
	assert_int_equal(message_decode(&command_backup_note_type, commands.data, commands.len, &note, nullptr), 0);
	buf_free(&commands);
	assert_true(note.event == BACKUP_DESTROYED && note.text[0]);
	for (size_t i = 0; i < b->plan.n_rows; i++)
		if (b->plan.rows[i].gen == note.gen)
			b->plan.rows[i] = b->plan.rows[--b->plan.n_rows];
	return note.gen;
}

static void the_oldest_deleted_subjects_make_room(void **)
{
	struct backups *b = xcalloc(1, sizeof *b);

	b->plan.rows = xcalloc(REPOSITORIES_MAX, sizeof *b->plan.rows);
	b->plan.level = FEATURE_DISK_RESTORE;
	add_row(&b->plan, "nas", "exists");
	add_row(&b->plan, "nas", "held");
	add_row(&b->plan, BUILTIN_TARGET, "deleted");
	while (b->plan.n_rows < BACKUP_RECORDS_KEPT)
		add_row(&b->plan, "nas", "deleted");
	for (uint64_t oldest = 4; oldest < REPOSITORIES_MAX - BACKUP_RECORDS_KEPT + 50; oldest++) {
		assert_int_equal(drop_next(b), 0);
		add_row(&b->plan, "nas", "deleted");
		assert_int_equal(drop_next(b), oldest);
	}
	add_row(&b->plan, "nas", "deleted");
	b->plan.level--;
	assert_int_equal(drop_next(b), 0);
	free(b->plan.rows);
	free(b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_oldest_deleted_subjects_make_room)};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
