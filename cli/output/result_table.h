/* SPDX-License-Identifier: Apache-2.0
 * Prints a list of results with the columns that the result's table marks (proto/result.h). */
#ifndef KEDGE_CLI_RESULT_TABLE_H
#define KEDGE_CLI_RESULT_TABLE_H

#include "cli/command.h"
#include "proto/result.h"

struct result_column {
	const char *result, *title, *key;
	enum column_format format;
};

/* result_columns.c, which is generated. It ends with an empty row. */
extern const struct result_column result_columns[];

struct result_view {
	const char *key;    /* of the list in the response */
	const char *result; /* the name of the items' result */
	const char *none;   /* the line for an empty list; NULL: the table is printed all the same */
	/* Add the one cell of @item in the COLUMN_OWN column of @key. */
	void (*add_own_cell)(struct table *t, const char *key, const struct msgpack_object *item);
	bool has_projects; /* see table_add_projects() */
	const char *indent;
};

/* Print the list that @response has. Returns the number of its items. */
size_t result_view_print(const struct result_view *view, const struct msgpack_object *response);

/* Read @method, and print its result as JSON or as @view, narrowed by --label. @params may be NULL. */
int ask_and_list(const struct args *args, const char *method, const struct arg *params, const struct result_view *view,
		 struct err *e);

#endif
