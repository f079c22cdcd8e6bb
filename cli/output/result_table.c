/* SPDX-License-Identifier: Apache-2.0
 * Turns the items of a response into the cells of a table. */
#include "cli/output/result_table.h"

#include "cli/arguments/size.h"

#include <stdio.h>
#include <string.h>

static void append_scalar(const struct msgpack_object *value, struct buf *ret)
{
	char text[CELL_BYTES];
	double number;
	bool flag;

	if (unpack_is_str(value))
		buf_printf(ret, "%s", text_copy(value, text, sizeof text));
	else if (unpack_bool(value, &flag))
		buf_printf(ret, "%s", flag ? "yes" : "no");
	else if (unpack_double(value, &number))
		unpack_json(value, -1, ret);
}

static void add_cell(struct table *t, const struct result_column *column, const struct msgpack_object *value)
{
	struct buf text = {0};
	char size[32];
	uint64_t bytes;

	if (column->format == COLUMN_SIZE && unpack_u64(value, &bytes)) {
		size_format(bytes, size, sizeof size);
		buf_printf(&text, "%s", size);
	} else if (unpack_is_array(value)) {
		for (size_t i = 0; i < unpack_count(value) && text.len < CELL_BYTES; i++) {
			buf_printf(&text, "%s", i > 0 ? ", " : "");
			append_scalar(unpack_at(value, i), &text);
		}
	} else {
		append_scalar(value, &text);
	}
	table_cell(t, "%.*s", text.len ? (int)text.len : 1, text.len ? (const char *)text.data : "-");
	buf_free(&text);
}

size_t result_view_print(const struct result_view *view, const struct msgpack_object *response)
{
	const struct msgpack_object *items = unpack_key(response, view->key), *item;
	const struct result_column *columns[TABLE_COLUMNS_MAX];
	const char *titles[TABLE_COLUMNS_MAX];
	struct table t;
	size_t n = 0;

	if (unpack_count(items) == 0 && view->none) {
		(void)printf("%s%s\n", view->indent ? view->indent : "", view->none);
		return 0;
	}
	for (const struct result_column *column = result_columns; column->result; column++)
		if (strcmp(column->result, view->result) == 0) {
			CHECK(n < TABLE_COLUMNS_MAX && (column->format != COLUMN_OWN || view->add_own_cell));
			titles[n] = column->title;
			columns[n++] = column;
		}
	table_begin(&t, n, titles);
	for (size_t i = 0; (item = unpack_at(items, i)); i++)
		for (size_t k = 0; k < n; k++)
			if (columns[k]->format == COLUMN_OWN)
				view->add_own_cell(&t, columns[k]->key, item);
			else
				add_cell(&t, columns[k], unpack_key(item, columns[k]->key));
	if (view->has_projects)
		table_add_projects(&t, items);
	table_print(&t, view->indent ? view->indent : "");
	return unpack_count(items);
}

int ask_and_list(const struct args *args, const char *method, const struct arg *params, const struct result_view *view,
		 struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = labels_check(args, e);

	if (rc == 0)
		rc = ask_call(args, ASK_READ, method, params, &answer, e);
	if (rc == 0)
		labels_narrow(args, &answer);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)result_view_print(view, answer.result);
	rpc_free(&answer);
	return rc;
}
