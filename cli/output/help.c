/* SPDX-License-Identifier: Apache-2.0
 * What `kedge --help` prints, from the table of commands. */
#include "base/base.h"
#include "cli/command.h"
#include "cli/feature.h"
#include "proto/resource/resource.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DAILY_WIDTH 14

const char help_options[] =
	"  --json               print the result as JSON\n"
	"  --json-errors        print an error as one line of JSON on stderr, with its code, detail and field\n"
	"  --dir DIR            the local node's data directory (default: KEDGE_DIR, then /var/lib/kedge)\n"
	"  --context NAME|FILE  connect to a remote cluster (see kedge context --help)\n"
	"  --project NAME       show and change only this project, and create objects in it\n"
	"  --site NAME          run the command at this site of the fleet, through its hub\n"
	"  --timeout DURATION   time limit for the whole command, such as 30s or 5m\n"
	"  --yes                skip the confirmation prompt\n"
	"  --help               show help for a command or group: kedge vm --help\n";

const char help_conventions[] =
	"Options may precede or follow the command, and --NAME=VALUE is the same as --NAME VALUE. `list` is an\n"
	"alias for `ls`, `delete` and `remove` for `rm`, and `add` and `create` for each other.\n"
	"Wherever FIELD=VALUE works, so does --FIELD VALUE, unless the command has an option of that name.\n"
	"--FIELD alone means true. --stale reads the node's local state, which works without a quorum.\n"
	"A terminal shows times in the local zone; pipes and JSON get UTC. A time that you give is local,\n"
	"unless it has Z or an offset: '2026-03-01 19:34', 2026-03-01T19:34+01:00, 8:00, 'yesterday 22:00'.\n"
	"12h means that long ago. If the output is not a terminal and the local zone is not UTC, a date or\n"
	"time that selects a restore point or starts a maintenance window must have Z or an offset.\n"
	"Every `ls` command and `incidents` accept --csv.\n"
	"Without --timeout, each request is retried for 30 s. With it, a request in progress gets up to 4 s\n"
	"more, and the clock restarts after a prompt or an editor. A timeout never undoes a committed change.\n"
	"A command with one of --wait, --no-wait and --detach accepts all three; the last two are the same.\n"
	"A command that waits continues through a change of leader, and through an outage of up to 2 minutes.\n"
	"On a terminal, a command prompts before it erases data or detaches a disk.\n"
	"NAME... stands for several names, or for --label NAME[=VALUE]. If all names exist, the command runs\n"
	"for each object in turn, and exits with the code of the first failure. --json then prints `results`,\n"
	"a list of `name`, `result` and `error`.\n";

/* A command belongs to the section that lists its first word, here or in its feature. */
static const struct {
	const char *title, *first_words;
} sections[] = {
	{"Cluster", " init token join recover timing status events job "},
	{"Monitoring", " support-bundle "},
	{"Virtual machines", " vm "},
	{"Storage", " volume image image-source download-policy "},
	{"Containers", " run registry "},
	{"VM sets", ""},
	{"Import and export", " import export "},
	{"Backups", ""},
	{"Networks", " network "},
	{"Nodes", " node site device "},
	{"Placement", " capacity simulate node-profile placement-policy "},
	{"Planning", ""},
	{"Policies", ""},
	{"Resources", " apply diff validate list get edit delete wait explain schema secret project "},
	{"Encryption", ""},
	{"Fleet", ""},
	{"Remote access", " cert context "},
	{"This program", " version completion manual "},
};

const char *help_section_title(size_t section)
{
	return section < ARRAY_LEN(sections) ? sections[section].title : NULL;
}

size_t help_section_of(const struct command *c)
{
	char word[NAME_BYTES_MAX];
	size_t i = 0;

	(void)snprintf(word, sizeof word, " %.*s ", (int)strcspn(c->words, " "), c->words);
	while (i < ARRAY_LEN(sections) && !strstr(sections[i].first_words, word) &&
	       !cli_section_has(sections[i].title, word))
		i++;
	CHECK(i < ARRAY_LEN(sections));
	return i;
}

int command_version(const struct args *args, struct err *)
{
	(void)printf(args->json ? "{\"version\": \"%s\"}\n" : "kedge %s\n", version_own());
	return 0;
}

void help_exit_codes(struct buf *ret)
{
	buf_printf(ret, "0 success, 1 other error");
	for (int code = PROTO_E_INVALID; code >= PROTO_E_NOT_YET; code--)
		buf_printf(ret, ", %d %s", proto_error_exit(code), proto_error_symbol(code));
	buf_append(ret, ".", 2); /* with its end */
}

/* "vm" for "vm ls". */
static bool is_in_group(const struct command *c, const char *group)
{
	return strncmp(c->words, group, strlen(group)) == 0 && c->words[strlen(group)] == ' ';
}

/* Returns the length of the longest command in @group, or of all commands if that is NULL. */
static int widest(const char *group)
{
	size_t width = 0;

	for (const struct command *c = commands; c < commands + n_commands; c++)
		if ((!group || is_in_group(c, group)) && strlen(c->words) > width)
			width = strlen(c->words);
	return (int)width;
}

static void print_row(int width, const char *words, const char *summary)
{
	(void)printf("  kedge %-*s  %s\n", width, words, summary);
}

void help_print(void)
{
	/* Those that this build lacks are left out. */
	static const char *const daily[] = {"status",    "incidents", "events",     "top",     "ui",
					    "vm ls",     "vm create", "vm start",   "vm stop", "vm console",
					    "backup ls", "restore",   "node drain", "apply"};

	(void)printf("usage: kedge COMMAND [OPTION...]        To get started: kedge init --help\n\n");
	for (size_t i = 0; i < ARRAY_LEN(daily); i++)
		for (const struct command *c = commands; c < commands + n_commands; c++)
			if (strcmp(c->words, daily[i]) == 0)
				print_row(DAILY_WIDTH, c->words, c->summary);
	(void)printf("\nEvery kind, such as volume, network or secret (kedge explain lists them):\n"
		     "  kedge KIND ls|show|create|set|rm\n"
		     "Global options: --json --dir --context --project --site --timeout --yes\n"
		     "All commands: kedge help --all\n"
		     "More: kedge vm --help, kedge node --help, kedge vm start --help, man kedge\n");
}

/* Returns the kind whose row stands for @c, or NULL if @c has a row of its own, as the commands of VMs and volumes do.
 */
static const struct kind *kind_with_row_for(const struct command *c)
{
	size_t length = strcspn(c->words, " ");
	char noun[NAME_BYTES_MAX], verb[NAME_BYTES_MAX];
	const struct kind *kind;

	(void)snprintf(noun, sizeof noun, "%.*s", (int)length, c->words);
	(void)snprintf(verb, sizeof verb, "%s ", c->words + length);
	kind = c->words[length] && strstr(" ls show create set rm ", verb) ? kind_named(noun) : NULL;
	return kind == &vm_kind || kind == &volume_kind ? NULL : kind;
}

static void print_section(size_t section, int width, bool has_kind_rows)
{
	char words[2 * NAME_BYTES_MAX];

	(void)printf("\n%s:\n", sections[section].title);
	for (const struct command *c = commands; c < commands + n_commands; c++) {
		const struct kind *kind = has_kind_rows ? kind_with_row_for(c) : NULL;

		if (help_section_of(c) != section)
			continue;
		if (!kind) {
			print_row(width, c->words, c->summary);
		} else if (strcmp(c->words + strlen(kind->name), " ls") == 0) {
			(void)snprintf(words, sizeof words, "%s VERB", kind->name);
			print_row(width, words, kind->help);
		}
	}
}

/* A terminal gets one row for each kind. A pipe gets one for each command, because scripts search for them. */
void help_print_all(void)
{
	bool has_kind_rows = isatty(STDOUT_FILENO);

	(void)printf("kedge %s: highly available virtual machines\n\nusage: kedge COMMAND [OPTION...]\n%s",
		     version_own(), has_kind_rows ? "VERB stands for ls, show, create, set or rm.\n" : "");
	for (size_t s = 0; s < ARRAY_LEN(sections); s++)
		print_section(s, widest(NULL), has_kind_rows);
	(void)printf("\nGlobal options:\n%s\nTo get started: kedge init --help. Aliases and exit codes: man kedge\n",
		     help_options);
}

void help_print_command(const struct command *c)
{
	(void)printf("usage: kedge %s %s\n\n%c%s.\n%s%s", c->words, c->usage, toupper((unsigned char)c->summary[0]),
		     c->summary + 1, c->help, c->help[0] ? "\n" : "");
}

bool help_is_group(const char *word)
{
	for (size_t i = 0; i < n_commands; i++)
		if (is_in_group(&commands[i], word))
			return true;
	return false;
}

void help_print_group(const char *group)
{
	for (size_t i = 0; i < n_commands; i++)
		if (is_in_group(&commands[i], group))
			print_row(widest(group), commands[i].words, commands[i].summary);
	(void)printf("\nDetails: kedge %s COMMAND --help. Global options: kedge help --all\n", group);
}
