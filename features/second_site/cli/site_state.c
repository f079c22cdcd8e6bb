/* SPDX-License-Identifier: Apache-2.0
 * kedge site vms: the members of recovery plans, and the objects that they need. */
#include "features/second_site/cli/site_state.h"

#include "features/backup/cli/backup.h"
#include "features/second_site/cli/site.h"

#include <stdio.h>
#include <string.h>

int site_ask_vms(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, "site.vms", NULL, ret, e);
}

bool row_has(const struct msgpack_object *map, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, text, sizeof text), wanted) == 0;
}

bool row_is_listed(const struct args *args, const struct msgpack_object *row)
{
	return args->n_words == 0 || row_has(row, "plan", args->words[0]);
}

const struct msgpack_object *row_at(const struct rpc_answer *site, size_t i)
{
	const struct msgpack_object *volumes = unpack_key(site->result, "volumes");

	return i < unpack_count(volumes) ? unpack_at(volumes, i)
					 : unpack_at(unpack_key(site->result, "vms"), i - unpack_count(volumes));
}

const char *row_subject(const struct msgpack_object *row, char ret[NAME_BYTES_MAX])
{
	return text_of(row, "subject", ret, NAME_BYTES_MAX);
}

bool row_is_volume(const struct msgpack_object *row)
{
	char subject[NAME_BYTES_MAX];

	return strchr(row_subject(row, subject), ':') != NULL;
}

const char *row_kind(const struct msgpack_object *row)
{
	return row_is_volume(row) ? "volume" : "vm";
}

/* Adds the table cell with the date and the duration of the last test or failover. */
static void add_record(struct table *t, const struct msgpack_object *record)
{
	char time[32];

	if (*text_of(record, "time", time, sizeof time))
		table_cell(t, "%.10s in %.1f s", time, (double)number_of(record, "duration_ms") / 1000);
	else
		table_cell(t, "-");
}

/* Adds the table cell with the member's lag. A leading "~" marks an estimate. */
static void add_lag(struct table *t, const struct msgpack_object *row)
{
	const char *sign = flag_of(row, "lag_is_estimate") ? "~" : "";
	uint64_t ms;

	if (!unpack_u64(unpack_key(row, "lag_ms"), &ms))
		table_cell(t, "-");
	else if (ms <= 120000)
		table_cell(t, "%s%.1f s", sign, (double)ms / 1000);
	else
		table_cell(t, "%s%.0f min", sign, (double)ms / 60000);
}

/* Adds the NOTE cell: the member's problem, or else the most important remark on its state. */
static void add_note(struct table *t, const struct msgpack_object *row)
{
	char text[CELL_BYTES];

	if (*text_of(row, "problem", text, sizeof text) || *text_of(row, "delta_error", text, sizeof text))
		table_cell(t, "%s", text);
	else if (row_has(row, "state", "conflict"))
		table_cell(t, "the other site has taken it over; see kedge site failback --help");
	else if (flag_of(row, "released") || flag_of(row, "handed_over"))
		table_cell(t, "handed over; %s",
			   flag_of(row, "released") ? "waits for a failover here" : "the other site may be running it");
	else if (flag_of(row, "diverged"))
		table_cell(t, "both sites ran it; snapshot %s has this site's version",
			   text_of(row, "snapshot", text, sizeof text));
	else
		table_cell(t, "%s", flag_of(row, "unverified") ? "its start is not verified yet" : "-");
}

/* Prints the table of the objects that the listed plans need, if there are any. */
static void print_objects(const struct args *args, const struct msgpack_object *objects)
{
	static const char *const titles[] = {"PLAN", "KIND", "NAME", "STATE", "NOTE"};
	static const char *const keys[] = {"plan", "kind", "name", "state", "problem"};
	const struct msgpack_object *row;
	char text[CELL_BYTES];
	size_t first = 0;
	struct table t;

	while ((row = unpack_at(objects, first)) && !row_is_listed(args, row))
		first++;
	if (!row)
		return;
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = first; (row = unpack_at(objects, i)); i++)
		for (size_t k = 0; row_is_listed(args, row) && k < ARRAY_LEN(keys); k++)
			table_cell(&t, "%s", *text_of(row, keys[k], text, sizeof text) ? text : "-");
	(void)putchar('\n');
	table_print(&t, "");
}

/* Prints a warning for each VM with disks that backups leave out, and for each remark on the listed plans. */
static void print_warnings(const struct args *args, const struct rpc_answer *site)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], text[CELL_BYTES];
	const struct msgpack_object *row;

	(void)fflush(stdout);
	for (size_t i = 0; (row = row_at(site, i)); i++)
		if (row_is_listed(args, row) && *backup_skipped_text(row, text))
			print_warning("vm %s: its standby begins with blank %s",
				      text_of(row, "name", name, sizeof name), text);
	for (size_t i = 0; (row = unpack_at(unpack_key(site->result, "remarks"), i)); i++)
		if (row_is_listed(args, row))
			print_warning("%s %s: %s", text_of(row, "kind", kind, sizeof kind),
				      text_of(row, "name", name, sizeof name),
				      text_of(row, "problem", text, sizeof text));
}

void site_print_table(const struct args *args, const struct rpc_answer *site)
{
	static const char *const titles[] = {"PLAN", "VM",        "STATE",         "POINT",
					     "LAG",  "LAST TEST", "LAST FAILOVER", "NOTE"};
	const struct msgpack_object *row;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (row = row_at(site, i)); i++) {
		bool is_blocked = row_has(row, "state", "ready") &&
				  (flag_of(row, "blocked") || unpack_is_str(unpack_key(row, "obstacle")));
		char text[NAME_BYTES_MAX];

		if (!row_is_listed(args, row))
			continue;
		table_cell(&t, "%s", text_of(row, "plan", text, sizeof text));
		table_cell(&t, "%s%s", row_is_volume(row) ? "volume:" : "", text_of(row, "name", text, sizeof text));
		table_cell(&t, "%s", is_blocked ? "blocked" : text_of(row, "state", text, sizeof text));
		table_cell(&t, "%s", *text_of(row, "point_time", text, sizeof text) ? text : "-");
		add_lag(&t, row);
		add_record(&t, unpack_key(row, "last_test"));
		add_record(&t, unpack_key(row, "last_failover"));
		add_note(&t, row);
	}
	table_print(&t, "");
	print_objects(args, unpack_key(site->result, "objects"));
	print_warnings(args, site);
}

int command_site_vms(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = site_ask_vms(args, &answer, e);
	char id[NAME_BYTES_MAX];

	if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		(void)printf("cluster ID: %s\n", text_of(answer.result, "cluster", id, sizeof id));
		if (row_at(&answer, 0))
			site_print_table(args, &answer);
		else
			(void)printf("no recovery plans; to begin: kedge explain recovery-plan\n");
	}
	rpc_free(&answer);
	return rc;
}
