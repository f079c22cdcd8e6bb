/* SPDX-License-Identifier: Apache-2.0
 * `kedge alert ls`, `kedge alert silence` and `kedge alert unsilence`. */
#include "cli/feature.h"

#include "base/shorten.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"

#include <stdio.h>

/* @keys has one entry for each of the @n @titles. */
static void print_rows(const struct msgpack_object *rows, size_t n, const char *const *titles, const char *const *keys)
{
	char text[1024], cell[CELL_BYTES];
	struct table t;

	table_begin(&t, n, titles);
	for (size_t i = 0; i < unpack_count(rows); i++) {
		const struct msgpack_object *row = unpack_at(rows, i);

		for (size_t k = 0; k < n; k++) {
			if (!*text_of(row, keys[k], text, sizeof text))
				(void)text_of(unpack_key(row, "silence"), keys[k], text, sizeof text);
			text_shorten(cell, sizeof cell, time_localize(text, sizeof text));
			table_cell(&t, "%s", cell[0] ? cell : "-");
		}
	}
	table_print(&t, "");
}

static void print_alerts(const struct msgpack_object *alerts)
{
	static const char *const titles[] = {"CODE", "OBJECT", "SEVERITY", "SILENCED UNTIL", "MESSAGE"};
	static const char *const keys[] = {"code", "object", "severity", "until", "text"};

	if (unpack_count(alerts) == 0)
		(void)printf("No alerts.\n");
	else
		print_rows(alerts, ARRAY_LEN(titles), titles, keys);
}

static void print_silences(const struct msgpack_object *silences)
{
	static const char *const titles[] = {"SILENCE", "OBJECT", "UNTIL", "BY", "REASON"};
	static const char *const keys[] = {"code", "object", "until", "by", "reason"};

	if (unpack_count(silences) == 0)
		return;
	(void)printf("\n");
	print_rows(silences, ARRAY_LEN(titles), titles, keys);
}

static void print_as_json(const struct msgpack_object *status)
{
	static const char *const keys[] = {"alerts", "silences"};
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u;

	pack_map(&p);
	for (size_t k = 0; k < ARRAY_LEN(keys); k++) {
		const struct msgpack_object *rows = unpack_key(status, keys[k]);

		pack_key(&p, keys[k]);
		pack_array(&p);
		for (size_t i = 0; i < unpack_count(rows); i++)
			pack_copy(&p, unpack_at(rows, i));
		pack_end(&p);
	}
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	print_json(u.root, 0);
	unpack_free(&u);
	buf_free(&packed);
}

static int list(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "status", NULL, &answer, e);

	if (rc == 0 && args->json) {
		print_as_json(answer.result);
	} else if (rc == 0) {
		print_alerts(unpack_key(answer.result, "alerts"));
		print_silences(unpack_key(answer.result, "silences"));
	}
	rpc_free(&answer);
	return rc;
}

static int request_change(const struct args *args, const char *method, const struct arg *terms, const char *done,
			  struct err *e)
{
	bool has_object = args->n_words > 1;
	const char *object = has_object ? args->words[1] : "";
	struct rpc_answer answer = {0};
	int rc = ask_call(
		args, ASK_CHANGE, method,
		ARGS(ARG_STR("alert", args->words[0]), ARG_IF(has_object, ARG_STR("object", object)), ARG_ALL(terms)),
		&answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("alert %s%s%s: %s\n", args->words[0], has_object ? " " : "", object, done);
	rpc_free(&answer);
	return rc;
}

static int silence(const struct args *args, struct err *e)
{
	const char *duration = option_value(args, "--for"), *reason = option_value(args, "--reason");
	uint64_t seconds = 0;

	if (!duration || !reason)
		return err_set(e, PROTO_E_INVALID, "a silence requires --for DURATION and --reason TEXT");
	if (!duration_parse(duration, &seconds))
		return err_set(e, PROTO_E_INVALID, "invalid --for '%.40s': use a duration such as 12h or 3d", duration);
	return request_change(args, "alert.silence", ARGS(ARG_U64("duration_sec", seconds), ARG_STR("reason", reason)),
			      "silenced", e);
}

static int unsilence(const struct args *args, struct err *e)
{
	return request_change(args, "alert.unsilence", NULL, "no longer silenced", e);
}

static const struct command alert_commands[] = {
	{"alert ls", "[--stale]", "list the active alerts and the silences", "", "--stale", 0, list},
	{"alert silence", "CODE [OBJECT] --for DURATION --reason TEXT [--dry-run]",
	 "stop the notifications of an alert for a time",
	 "  kedge alert silence node-down n3 --for 3d --reason \"new mainboard on Friday\"\n"
	 "The alert stays visible, and is sent if it outlasts the silence or becomes critical. Without OBJECT,\n"
	 "all alerts that have this code now are silenced. The limit is 90 days. The silence of an outage ends\n"
	 "with it, and that of a node covers the warnings that follow from its absence.",
	 "--for --reason --dry-run", 2 | MAY_LACK_LAST | PREVIEWS, silence},
	{"alert unsilence", "CODE [OBJECT] [--dry-run]", "end the silence of an alert", "", "--dry-run",
	 2 | MAY_LACK_LAST | PREVIEWS, unsilence},
	{0},
};

static const struct cli_group groups[] = {{alert_commands, .before = "notify test"}, {0}};

static const struct cli_section sections[] = {{"Monitoring", " alert "}, {0}};

static const struct cli_option options[] = {
	{.name = "--for", .has_value = true},
	{.name = "--reason", .has_value = true},
	{0},
};

const struct cli_feature silences_cli[] = {{.groups = groups, .options = options, .sections = sections}};
