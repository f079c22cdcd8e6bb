/* SPDX-License-Identifier: Apache-2.0
 * kedge: the command line of a cluster. Parses the arguments and runs a command from cli/commands.c. */
#include "base/base.h"
#include "cli/aliases.h"
#include "cli/command.h"
#include "features/fleet/cli/fleet.h"
#include "proto/resource/resource.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum option_type { OPTION_FLAG, OPTION_VALUE, OPTION_LABEL, OPTION_CDROM, OPTION_REPEATED };

struct option_slot {
	const char *name;
	size_t offset;
	enum option_type type;
};

#define SLOT(option, field, type)                          \
	{                                                  \
		option, offsetof(struct args, field), type \
	}
#define VALUE(option, field) SLOT(option, field, OPTION_VALUE)
#define FLAG(option, field)  SLOT(option, field, OPTION_FLAG)

static const struct option_slot options[] = {
	FLAG("--json", json),
	VALUE("--dir", dir),
	VALUE("--context", context),
	VALUE("--timeout", timeout),
	VALUE("--project", project),
	VALUE("--site", site),
	VALUE("--name", name),
	VALUE("--listen", listen),
	VALUE("--zone", zone),
	VALUE("--cluster", cluster),
	VALUE("-f", file),
	VALUE("--expires", expires),
	VALUE("--role", role),
	VALUE("--reason", reason),
	FLAG("--group", group),
	VALUE("--replace", replace),
	VALUE("--address", address),
	VALUE("--limit", limit),
	FLAG("--stale", stale),
	FLAG("--dry-run", dry_run),
	FLAG("--hard", hard),
	FLAG("--follow", follow),
	VALUE("--node", node),
	FLAG("--primary-wins", primary_wins),
	FLAG("--check", check),
	FLAG("--wait", wait),
	FLAG("--yes", yes),
	FLAG("--force", force),
	FLAG("--accept-data-loss", accept_data_loss),
	VALUE("--from", from),
	FLAG("--unplanned", unplanned),
	FLAG("--skip-sync", skip_sync),
	FLAG("--keep-local", keep_local),
	FLAG("--test", test),
	FLAG("--end-test", end_test),
	FLAG("--no-start", no_start),
	VALUE("--image", image),
	SLOT("--cdrom", cdroms, OPTION_CDROM),
	FLAG("--windows", windows),
	FLAG("--forecast", forecast),
	FLAG("--csv", csv),
	FLAG("--html", html),
	FLAG("--vulnerabilities", vulnerabilities),
	VALUE("--by", by),
	VALUE("--size", size),
	VALUE("--disk", disk),
	VALUE("--memory", memory),
	VALUE("--vcpus", vcpus),
	VALUE("--network", network),
	VALUE("--ssh-key", ssh_key),
	VALUE("--entrypoint", entrypoint),
	SLOT("--env", env, OPTION_REPEATED),
	SLOT("--secret", secrets, OPTION_REPEATED),
	SLOT("--volume", volumes, OPTION_REPEATED),
	VALUE("--user", user),
	VALUE("--source", source),
	VALUE("--action", action),
	VALUE("--object", object),
	VALUE("--outcome", outcome),
	VALUE("--since", since),
	VALUE("--before", before),
	VALUE("--copies", copies),
	VALUE("--sha256", sha256),
	VALUE("--download", download),
	FLAG("--detach", detach),
	FLAG("--off", off),
	FLAG("--all", all),
	FLAG("--keep-on", keep_on),
	VALUE("--target", target),
	VALUE("--as", as),
	VALUE("--console", console),
	FLAG("--freeze", freeze),
	FLAG("--encrypt", encrypt),
	FLAG("--decrypt", decrypt),
	VALUE("--configuration", configuration),
	VALUE("--fingerprint", fingerprint),
	VALUE("--ca", ca),
	VALUE("--provider", provider),
	VALUE("--certificate", certificate),
	VALUE("--key", key),
	VALUE("--to", to),
	VALUE("--deadline", deadline),
	FLAG("--no-wait", no_wait),
	FLAG("--cancel", cancel),
	SLOT("--label", labels, OPTION_LABEL),
};

#define COMMON_OPTIONS 6 /* the first ones */

const char *option_at(size_t i, bool *ret_has_value)
{
	if (i >= ARRAY_LEN(options))
		return NULL;
	*ret_has_value = options[i].type != OPTION_FLAG;
	return options[i].name;
}

bool option_is_accepted(const struct command *c, size_t option)
{
	const char *name = options[option].name, *at;

	if (option < COMMON_OPTIONS)
		return true;
	for (at = strstr(c->options, name); at; at = strstr(at + 1, name))
		if ((at == c->options || at[-1] == ' ') && (at[strlen(name)] == ' ' || at[strlen(name)] == '\0'))
			return true;
	return false;
}

/* A command line as it was typed: options may stand before, between and behind the words. */
struct line {
	bool help;
	bool used[ARRAY_LEN(options)];
	const char *unknown;  /* an option that no command knows */
	const char *no_value; /* one that stands last and needs a value */
	bool too_many;
};

static size_t find_option(const char *name)
{
	size_t i = 0;

	while (i < ARRAY_LEN(options) && strcmp(options[i].name, name) != 0)
		i++;
	return i;
}

static bool repeat(struct repeated *values, const char *value)
{
	if (values->n == ARRAY_LEN(values->v))
		return false;
	values->v[values->n++] = value;
	return true;
}

/* The option at argv[*at], with its value. */
static void take_option(int argc, char **argv, int *at, struct args *args, struct line *line)
{
	size_t i = find_option(argv[*at]);
	char *member;

	if (i == ARRAY_LEN(options)) {
		line->unknown = line->unknown ? line->unknown : argv[*at];
		return;
	}
	line->used[i] = true;
	member = (char *)args + options[i].offset;
	if (options[i].type == OPTION_FLAG)
		*(bool *)member = true;
	else if (*at + 1 >= argc)
		line->no_value = argv[*at];
	else if (options[i].type == OPTION_VALUE)
		*(const char **)(void *)member = argv[++*at];
	else if (options[i].type == OPTION_CDROM)
		args->cdroms[args->n_cdroms++ % VM_CDROMS_MAX] = argv[++*at];
	else if (options[i].type == OPTION_REPEATED)
		line->too_many |= !repeat((struct repeated *)(void *)member, argv[++*at]);
	else if (args->n_labels == LABELS_ASKED)
		line->too_many = true;
	else
		args->labels[args->n_labels++] = argv[++*at];
}

static void take_apart(int argc, char **argv, struct args *args, struct line *line)
{
	bool only_words = false; /* behind -- */

	for (int i = 0; i < argc; i++) {
		if (!only_words && strcmp(argv[i], "--") == 0)
			only_words = true;
		else if (!only_words && (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0))
			line->help = true;
		else if (!only_words && argv[i][0] == '-' && argv[i][1])
			take_option(argc, argv, &i, args, line);
		else if (args->n_words == ARGS_MAX)
			line->too_many = true;
		else
			args->words[args->n_words++] = argv[i];
	}
}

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

static bool takes(const struct command *c, size_t words)
{
	size_t most = c->n_words & ~(size_t)MAY_LACK_LAST;

	if (c->n_words & MAY_LACK_REST)
		return words > 0;
	return words == most || (c->n_words != most && words + 1 == most);
}

static int unknown_option(const struct command *c, const char *option, struct err *e)
{
	const char *closest = aliases_suggest_option(c, option);

	if (closest)
		return err_set(e, PROTO_E_INVALID, "%s: unknown option '%.40s': did you mean '%s'?", c->words, option,
			       closest);
	return err_set(e, PROTO_E_INVALID, "%s: unknown option '%.40s' (see kedge %s --help)", c->words, option,
		       c->words);
}

static int check(const struct command *c, const struct args *args, const struct line *line, struct err *e)
{
	const char *unknown = line->unknown;

	for (size_t i = 0; i < ARRAY_LEN(options) && !unknown; i++)
		if (line->used[i] && !option_is_accepted(c, i))
			unknown = options[i].name;
	if (unknown)
		return unknown_option(c, unknown, e);
	if (line->no_value)
		return err_set(e, PROTO_E_INVALID, "%s requires a value (see kedge %s --help)", line->no_value,
			       c->words);
	if (args->project && !name_is_valid(args->project))
		return err_set(e, PROTO_E_INVALID, "--project: invalid name '%.64s' (kedge project ls)", args->project);
	if (args->encrypt && args->decrypt)
		return err_set(e, PROTO_E_INVALID, "--encrypt and --decrypt exclude each other");
	if (line->too_many)
		return err_set(e, PROTO_E_INVALID, "too many arguments (see kedge %s --help)", c->words);
	if (!line->help && !takes(c, args->n_words))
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

static int fail(int rc, const struct err *e)
{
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
		help_print();
		return 0;
	} else if (group && args->n_words == 1 && line->help) {
		help_print_group(first);
		return 0;
	} else if (group && args->n_words == 1) {
		(void)err_set(&e, PROTO_E_INVALID, "%s: missing subcommand (see kedge %s --help)", first, first);
	} else {
		(void)aliases_suggest(args, &e);
	}
	return fail(PROTO_E_INVALID, &e);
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
	take_apart(argc - 1, argv + 1, &args, &line);
	if (args.n_words > 0 && strcmp(args.words[0], "help") == 0) {
		drop_words(&args, 1);
		line.help = true;
	}
	aliases_resolve(&args);
	c = find_command(&args);
	if (!c)
		return no_command(&args, &line);
	rc = check(c, &args, &line, &e);
	if (rc == 0 && args.site && !line.help)
		rc = fleet_select_site(c, &args, &e);
	if (rc == 0)
		rc = deadline_start(args.timeout, exit_of(c, &args, PROTO_E_TIMED_OUT), &e);
	if (rc == 0 && line.help)
		help_print_command(c);
	else if (rc == 0)
		rc = c->run(&args, &e);
	if (rc < 0)
		(void)fail(rc, &e);
	return rc < 0 ? exit_of(c, &args, rc) : rc;
}
