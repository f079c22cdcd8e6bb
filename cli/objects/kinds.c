/* SPDX-License-Identifier: Apache-2.0
 * `kedge KIND ls|show|create|set|rm` for every registered kind that has no command of its own, and paginated reads. */
#include "cli/command.h"
#include "cli/feature.h"
#include "cli/output/times.h"
#include "proto/resource/resource.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define PAGE_OBJECTS 500
#define FIELDS_HELP                                                                              \
	"A field can also be given as --FIELD VALUE. kedge explain KIND lists the fields, and\n" \
	"kedge vm set --help has the syntax."

const struct command *commands;
size_t n_commands;

static int ask_page(const struct args *args, const char *method, const char *kind, const char *after, const char *label,
		    struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, method,
			ARGS(ARG_STR("kind", kind), ARG_STR("after", after), ARG_STR("label", label),
			     ARG_U64("limit", PAGE_OBJECTS)),
			ret, e);
}

int ask_all_pages(const struct args *args, const char *method, const char *kind, const char *key,
		  struct rpc_answer *ret, struct err *e)
{
	struct pack all = {.out = &ret->bytes};
	char after[NAME_BYTES_MAX] = "";
	int rc;

	pack_map(&all);
	pack_key(&all, key);
	pack_array(&all);
	do {
		struct rpc_answer page = {0};
		const struct msgpack_object *items;

		rc = ask_page(args, method, kind, after, args->n_labels ? args->labels[0] : NULL, &page, e);
		items = unpack_key(page.result, key);
		for (size_t i = 0; unpack_at(items, i); i++)
			if (labels_match(args, unpack_key(unpack_at(items, i), "spec")))
				pack_copy(&all, unpack_at(items, i));
		(void)text_of(page.result, "next", after, sizeof after);
		rpc_free(&page);
	} while (rc == 0 && after[0]);
	pack_end(&all);
	pack_end(&all);
	CHECK(unpack_open(&ret->unpacked, ret->bytes.data, ret->bytes.len) == 0);
	ret->result = ret->unpacked.root;
	return rc;
}

static void write_value(const struct msgpack_object *value, struct buf *text);

/* "n1: id=0529:0001 serial=A, n2: id=0529:0001" */
static void write_map(const struct msgpack_object *map, struct buf *text)
{
	const struct msgpack_object *key, *value;
	const char *separator = "";

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		if (unpack_is_nil(value))
			continue;
		buf_printf(text, "%s", separator);
		write_value(key, text);
		buf_printf(text, "%s", unpack_is_map(value) ? ": " : "=");
		write_value(value, text);
		separator = unpack_is_map(value) ? ", " : " ";
	}
}

/* A string of several lines is quoted. */
static void write_value(const struct msgpack_object *value, struct buf *text)
{
	char *string = (char *)buf_reserve(text, FIELD_LINES_BYTES_MAX + 1);

	if (unpack_str(value, string, FIELD_LINES_BYTES_MAX + 1) && !strchr(string, '\n')) {
		text->len += strlen(time_localize(string, FIELD_LINES_BYTES_MAX + 1));
	} else if (unpack_is_map(value)) {
		write_map(value, text);
	} else if (unpack_is_array(value)) {
		for (size_t i = 0; unpack_at(value, i); i++) {
			buf_printf(text, "%s", i ? ", " : "");
			write_value(unpack_at(value, i), text);
		}
	} else if (value && !unpack_is_nil(value)) {
		unpack_json(value, -1, text);
	}
}

/* Appends a terminated line that is safe for a terminal. */
static const char *format_value(const struct msgpack_object *value, struct buf *text)
{
	write_value(value, text);
	buf_append(text, "", 1);
	return text_plain((char *)text->data);
}

static void add_cell(struct table *t, const struct msgpack_object *value)
{
	char cell[CELL_BYTES];
	struct buf text = {0};

	text_fit(cell, sizeof cell, format_value(value, &text));
	table_cell(t, "%s", cell);
	buf_free(&text);
}

/* NULL for a default that does not apply: another field replaces it, or it is the zero that stands for no limit. */
static const struct msgpack_object *applicable(const struct kind *k, const struct msgpack_object *map, const char *key)
{
	const struct msgpack_object *value = unpack_key(map, key);
	const struct field *f = k ? kind_field(k, key) : NULL;
	char text[sizeof "0s"];

	if (!f || !f->preset)
		return value;
	if (f->instead && unpack_key(map, f->instead))
		return NULL;
	if (f->type == FIELD_SIZE)
		return strcmp(f->preset, "0") == 0 && number_of(map, key) == 0 ? NULL : value;
	return strcmp(f->preset, "0s") == 0 && unpack_str(value, text, sizeof text) && strcmp(text, "0s") == 0 ? NULL
													       : value;
}

static void print_table(const struct kind *k, const struct msgpack_object *objects)
{
	const char *keys[TABLE_COLUMNS_MAX] = {"name"}, *titles[TABLE_COLUMNS_MAX];
	char upper[TABLE_COLUMNS_MAX][NAME_BYTES_MAX] = {{0}};
	struct table t;
	size_t n = 1, n_status, n_before_added;

	for (const char *const *key = cli_kind_of(k)->columns; *key; key++)
		keys[n++] = *key;
	n_status = n - 1; /* these columns follow the name */
	for (const struct field *f = k->fields; f < k->fields + k->n && n < TABLE_COLUMNS_MAX; f++)
		if (f->is_column)
			keys[n++] = f->name;
	n_before_added = n;
	for (const char *const *key = cli_kind_of(k)->added; *key && n < TABLE_COLUMNS_MAX; key++)
		keys[n++] = *key;
	for (size_t column = 0; column < n; column++) {
		const char *title = column == 0 ? k->name : keys[column];

		for (size_t i = 0; title[i]; i++)
			upper[column][i] = (char)toupper((unsigned char)title[i]);
		titles[column] = upper[column];
	}
	table_begin(&t, n, titles);
	for (size_t i = 0; i < unpack_count(objects); i++)
		for (size_t column = 0; column < n; column++) {
			const char *part =
				(column > 0 && column <= n_status) || column >= n_before_added ? "status" : "spec";

			add_cell(&t, applicable(k, unpack_key(unpack_at(objects, i), part), keys[column]));
		}
	table_add_projects(&t, objects);
	table_print(&t, "");
}

static int list(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = labels_check(args, e);

	if (rc == 0)
		rc = ask_all_pages(args, "resource.list", args->kind->name, "resources", &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_table(args->kind, unpack_key(answer.result, "resources"));
	rpc_free(&answer);
	return rc;
}

static void print_value(const char *title, const struct msgpack_object *value)
{
	struct buf text = {0};

	for (size_t i = 0; unpack_at(value, i); i++)
		print_value(i == 0 ? title : "", unpack_at(value, i));
	if (value && !unpack_is_nil(value) && !unpack_is_array(value))
		(void)printf("%-15s %s\n", title, format_value(value, &text));
	buf_free(&text);
}

static void print_map(const struct kind *k, const struct msgpack_object *map)
{
	const struct msgpack_object *key, *value;
	char title[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++)
		if (unpack_str(key, title, sizeof title) && applicable(k, map, title))
			print_value(text_plain(title), value);
}

static int show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "resource.get",
			  ARGS(ARG_STR("kind", args->kind->name), ARG_STR("name", args->words[0])), &answer, e);

	if (rc == PROTO_E_NOT_FOUND && args->kind == &network_kind) { /* the default network has no document */
		rc = show_listed(args, "network", e);
	} else if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		print_map(args->kind, unpack_key(answer.result, "spec"));
		if (!unpack_key(unpack_key(answer.result, "spec"), "project"))
			print_value("project", unpack_key(answer.result, "project"));
		print_value("revision", unpack_key(answer.result, "revision"));
		print_value("health", unpack_key(answer.result, "health"));
		print_value("owner", unpack_key(answer.result, "owner"));
		print_value("used by", unpack_key(answer.result, "used_by"));
		print_map(NULL, unpack_key(answer.result, "status"));
	}
	rpc_free(&answer);
	return rc;
}

int command_rm(const struct args *args, struct err *e)
{
	struct args full = *args;

	full.words[0] = args->kind->name;
	full.words[1] = args->words[0];
	full.n_words = 2;
	return command_delete(&full, e);
}

static const struct command templates[] = {
	{"ls", "[--label NAME[=VALUE]]... [--stale]", "list", "", "--label --stale", 0, list},
	{"show", "NAME [--stale]", "show", "", "--stale", 1, show},
	{"create", "NAME [FIELD=VALUE...] [--dry-run] [--wait]", "create", FIELDS_HELP, "--dry-run --wait",
	 MAY_LACK_REST, command_create},
	{"set", "NAME...|--label LABEL FIELD=VALUE... [--dry-run] [--wait]", "change fields of", FIELDS_HELP,
	 "--label --dry-run --wait", MAY_LACK_REST | FOR_EACH, command_set},
	{"rm", "NAME...|--label LABEL [--dry-run]", "delete", "", "--label --dry-run", 1 | FOR_EACH, command_rm},
};

static const char *join(const char *first, const char *second, const char *suffix)
{
	struct buf text = {0};

	buf_printf(&text, "%s %s%s", first, second, suffix);
	buf_append(&text, "", 1);
	return (const char *)text.data;
}

/* Insert the command after the others of its kind, unless the table has it. */
static void add_command(struct command *table, const struct kind *k, struct command c)
{
	size_t at = n_commands, length = strlen(k->name);

	for (size_t i = 0; i < n_commands; i++) {
		if (strncmp(table[i].words, k->name, length) != 0 || table[i].words[length] != ' ')
			continue;
		if (strcmp(table[i].words + length + 1, c.words) == 0)
			return;
		at = i + 1;
	}
	c.words = join(k->name, c.words, "");
	c.summary = c.n_words ? join(c.summary, k->article, "") : join(c.summary, k->name, " resources");
	memmove(table + at + 1, table + at, (n_commands++ - at) * sizeof c);
	table[at] = c;
}

void commands_init(void)
{
	struct buf fixed = {0};
	struct command *table;
	size_t n_kinds = 0;

	while (kind_at(n_kinds))
		n_kinds++;
	cli_collect_commands(&fixed);
	(void)buf_reserve(&fixed, n_kinds * sizeof templates);
	commands = table = (struct command *)(void *)fixed.data;
	n_commands = fixed.len / sizeof *table;
	for (size_t k = 0; k < n_kinds; k++)
		for (size_t i = 0; i < ARRAY_LEN(templates); i++)
			add_command(table, kind_at(k), templates[i]);
}
