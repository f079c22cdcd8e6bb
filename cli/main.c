/* SPDX-License-Identifier: Apache-2.0
 * kedge: the command line of a cluster. Parses the arguments and runs a command from cli/commands.c. */
#include "base/base.h"
#include "cli/arguments/aliases.h"
#include "cli/command.h"
#include "cli/output/csv.h"
#include "cli/feature.h"
#include "cli/arguments/field_options.h"
#include "cli/arguments/options.h"
#include "proto/resource/resource.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void drop_words(struct args *args, size_t n)
{
	args->n_words -= n;
	memmove(args->words, args->words + n, args->n_words * sizeof args->words[0]);
}

/* The command that the first words name, which are dropped then; NULL: none. */
static const struct command *find_command(struct args *args)
{
	for (size_t i = 0; i < n_commands; i++) {
		size_t n = strchr(commands[i].words, ' ') ? 2 : 1;
		char words[64];

		if (args->n_words < n)
			continue;
		(void)snprintf(words, sizeof words, n == 2 ? "%.40s %.20s" : "%.20s", args->words[0],
			       n == 2 ? args->words[1] : "");
		if (strcmp(words, commands[i].words) != 0)
			continue;
		args->kind = kind_named(args->words[0]);
		drop_words(args, n);
		return &commands[i];
	}
	return NULL;
}

static bool takes(const struct command *c, const struct args *args)
{
	size_t words = args->n_words, most = c->n_words & WORDS_MASK;

	if (c->n_words & MAY_LACK_REST)
		return words > 0 ? !(c->n_words & FOR_EACH) || strchr(args->words[words - 1], '=')
				 : (c->n_words & MAY_LACK_LAST) != 0;
	if (c->n_words & FOR_EACH)
		return words + (args->n_labels > 0) >= most;
	return words == most || ((c->n_words & MAY_LACK_LAST) && words + 1 == most);
}

static int unknown_option(const struct command *c, const char *option, struct err *e)
{
	const char *closest;
	char typed[41];

	(void)snprintf(typed, sizeof typed, "%.*s", (int)strcspn(option, "="), option); /* its value may be secret */
	closest = aliases_suggest_option(c, typed);
	if (closest && strcmp(closest, typed) == 0)
		return err_set(e, PROTO_E_INVALID, "%s: %s takes no value", c->words, typed);
	if (closest)
		return err_set(e, PROTO_E_INVALID, "%s: unknown option '%s': did you mean '%s'?", c->words, typed,
			       closest);
	return err_set(e, PROTO_E_INVALID, "%s: unknown option '%s' (see kedge %s --help)", c->words, typed, c->words);
}

static int check(const struct command *c, const struct args *args, const struct line *line, struct err *e)
{
	const char *unknown = line->unknown ? line->unknown : options_refused(c);

	if (unknown)
		return unknown_option(c, unknown, e);
	if (line->no_value)
		return err_set(e, PROTO_E_INVALID, "%s requires a value (see kedge %s --help)", line->no_value,
			       c->words);
	if (args->project && !name_is_valid(args->project))
		return err_set(e, PROTO_E_INVALID, "--project: invalid name '%.64s' (kedge project ls)", args->project);
	if (args->encrypt && args->decrypt)
		return err_set(e, PROTO_E_INVALID, "--encrypt and --decrypt exclude each other");
	if (args->json && option_flag(args, "--csv") && command_is_list(c))
		return err_set(e, PROTO_E_INVALID, "specify either --csv or --json");
	if (line->too_many)
		return err_set(e, PROTO_E_INVALID, "too many arguments (see kedge %s --help)", c->words);
	if (!line->help && !takes(c, args))
		return err_set(e, PROTO_E_INVALID, "usage: kedge %s %s", c->words, c->usage);
	return 0;
}

/* What calls `diff` looks for 1. */
static int exit_of(const struct command *c, const struct args *args, int rc)
{
	if (c->run == command_status && args->check && rc == PROTO_E_TIMED_OUT)
		return CHECK_UNKNOWN;
	return c->run == command_diff ? 1 : proto_error_exit(rc);
}

static void print_json_error(int rc, const struct err *e)
{
	struct buf packed = {0}, text = {0};
	struct pack p = {.out = &packed};
	struct unpack u;

	pack_map(&p);
	pack_key(&p, "error");
	proto_error_pack(&p, rc, e->text, &e->keys);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	unpack_json(u.root, -1, &text);
	(void)fprintf(stderr, "%.*s\n", (int)text.len, (const char *)text.data);
	unpack_free(&u);
	buf_free(&packed);
	buf_free(&text);
}

static int fail(const struct line *line, int rc, const struct err *e)
{
	if (line->json_errors)
		print_json_error(rc, e);
	else
		(void)fprintf(stderr, "kedge: %s\n", e->text[0] ? e->text : proto_error_text(rc));
	return proto_error_exit(rc);
}

/* All the help there is, or what is wrong. */
static int no_command(const struct args *args, const struct line *line)
{
	const char *first = args->n_words > 0 ? args->words[0] : "";
	bool group = help_is_group(first);
	struct err e = {0};

	if (line->unknown && args->n_words == 0) {
		(void)err_set(&e, PROTO_E_INVALID, "unknown option '%.40s' (see kedge --help)", line->unknown);
	} else if (args->n_words == 0) {
		(args->all ? help_print_all : help_print)();
		return 0;
	} else if (group && args->n_words == 1 && line->help) {
		help_print_group(first);
		return 0;
	} else if (group && args->n_words == 1) {
		(void)err_set(&e, PROTO_E_INVALID, "%s: missing subcommand (see kedge %s --help)", first, first);
	} else {
		(void)aliases_suggest(args, &e);
	}
	return fail(line, PROTO_E_INVALID, &e);
}

static const struct command *parse(int argc, char **argv, struct args *args, struct line *line)
{
	*args = (struct args){.argv = args->argv};
	*line = (struct line){0};
	options_parse(argc, argv, args, line);
	if (args->n_words > 0 && strcmp(args->words[0], "help") == 0) {
		drop_words(args, 1);
		line->help = true;
	}
	aliases_resolve(args);
	return find_command(args);
}

/* Which options are fields is known only with the command. */
static int parse_fields(const struct command *c, struct args *args, struct line *line, struct err *e)
{
	const struct kind *kind = command_fields(c);
	char **argv;
	int argc = kind ? field_options_rewrite(c, kind, args->argv + 1, &argv, e) : 0;

	if (argc > 0 && parse(argc, argv, args, line) != c)
		return err_set(e, PROTO_E_INVALID, "%s: fields must follow the command", c->words);
	return argc < 0 && !line->help ? argc : 0;
}

static int run(const struct command *c, const struct args *args, struct err *e)
{
	if (command_is_list(c) && option_flag(args, "--csv"))
		csv_export_tables();
	return command_run_all(c, args, e);
}

int main(int argc, char **argv)
{
	struct args args = {.argv = argv};
	struct line line = {0};
	const struct command *c;
	struct err e = {0};
	int rc;

	(void)signal(SIGPIPE, SIG_IGN);
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
		return command_version(&args, &e);
	commands_init();
	c = parse(argc - 1, argv + 1, &args, &line);
	if (!c)
		return no_command(&args, &line);
	rc = parse_fields(c, &args, &line, &e);
	if (rc == 0)
		rc = check(c, &args, &line, &e);
	options_settle_waiting(c, &args);
	if (rc == 0 && args.site && !line.help)
		rc = cli_select_site(c, &args, &e);
	if (rc == 0)
		rc = deadline_start(args.timeout, exit_of(c, &args, PROTO_E_TIMED_OUT), &e);
	if (rc == 0 && line.help)
		help_print_command(c);
	else if (rc == 0)
		rc = run(c, &args, &e);
	if (rc < 0)
		(void)fail(&line, rc, &e);
	return rc < 0 ? exit_of(c, &args, rc) : rc;
}
