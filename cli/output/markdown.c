/* SPDX-License-Identifier: Apache-2.0
 * Generates docs/reference/cli.md from the command table. */
#include "cli/command.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* Options become code spans. */
static void print_prose(const char *line, size_t length)
{
	for (size_t i = 0; i < length;) {
		bool is_option = strncmp(line + i, "--", 2) == 0;
		size_t n = is_option ? strspn(line + i, "-abcdefghijklmnopqrstuvwxyz0123456789") : 1;

		(void)printf(is_option ? "`%.*s`" : "%.*s", (int)n, line + i);
		i += n;
	}
}

/* Lines indented by two spaces become code blocks. */
static void print_blocks(const char *text)
{
	bool in_code = false;

	for (const char *line = text; *line;) {
		size_t n = strcspn(line, "\n");
		bool is_code = strncmp(line, "  ", 2) == 0;

		if (is_code != in_code || line == text)
			(void)printf("%s\n%s", in_code ? "```\n" : "", is_code ? "```text\n" : "");
		in_code = is_code;
		if (is_code)
			(void)printf("%.*s", (int)n - 2, line + 2);
		else
			print_prose(line, n);
		(void)putchar('\n');
		line += n + (line[n] == '\n');
	}
	if (in_code)
		(void)puts("```");
}

static void print_command(const struct command *c)
{
	(void)printf("\n### kedge %s\n\n`kedge %s%s%s`\n\n%c%s.\n", c->words, c->words, c->usage[0] ? " " : "",
		     c->usage, toupper((unsigned char)c->summary[0]), c->summary + 1);
	print_blocks(c->help);
}

static void print_anchor(const char *words)
{
	(void)printf("kedge-");
	for (const char *at = words; *at; at++)
		(void)putchar(*at == ' ' ? '-' : *at);
}

static void print_link(const char *text, const char *words)
{
	(void)printf("[%s](#", text);
	print_anchor(words);
	(void)putchar(')');
}

static bool have_same_first_word(const struct command *a, const struct command *b)
{
	size_t length = strcspn(a->words, " ");

	return length == strcspn(b->words, " ") && strncmp(a->words, b->words, length) == 0;
}

/* Prints the index row of all commands that share their first word with @first, unless an earlier one has done so. */
static void print_index_row(const struct command *first)
{
	size_t length = strcspn(first->words, " ");
	const struct command *alone = NULL;
	const char *separator = "";

	for (const struct command *c = commands; c < commands + n_commands; c++) {
		if (c < first && have_same_first_word(c, first))
			return;
		if (have_same_first_word(c, first) && !c->words[length])
			alone = c;
	}
	(void)printf("- ");
	if (alone)
		print_link(alone->words, alone->words);
	else
		(void)printf("%.*s", (int)length, first->words);
	(void)printf(": %s", alone ? alone->summary : "");
	for (const struct command *c = first; c < commands + n_commands; c++) {
		if (!have_same_first_word(c, first) || c == alone)
			continue;
		(void)printf("%s", alone && !separator[0] ? "; " : separator);
		print_link(c->words + length + 1, c->words);
		separator = ", ";
	}
	(void)putchar('\n');
}

static void print_index(void)
{
	(void)printf(
		"\n## Index\n\nSee also the [global options](#global-options) and the [exit codes](#exit-codes).\n");
	for (size_t s = 0; help_section_title(s); s++) {
		(void)printf("\n**%s**\n\n", help_section_title(s));
		for (size_t i = 0; i < n_commands; i++)
			if (help_section_of(&commands[i]) == s)
				print_index_row(&commands[i]);
	}
}

void markdown_print(void)
{
	(void)printf("# CLI reference\n\nGenerated from `cli/commands.c` with `kedge manual markdown "
		     ">docs/reference/cli.md`.\n");
	print_index();
	(void)printf("\n## Global options\n");
	print_blocks(help_options);
	print_blocks(help_conventions);
	for (size_t s = 0; help_section_title(s); s++) {
		(void)printf("\n## %s\n", help_section_title(s));
		for (size_t i = 0; i < n_commands; i++)
			if (help_section_of(&commands[i]) == s)
				print_command(&commands[i]);
	}
	(void)printf(
		"\n## Exit codes\n\n`status --check`, `diff`, `vm exec` and `vm ssh` have their own exit codes.\n\n"
		"| Code | Name | Meaning |\n|--:|---|---|\n| 0 | | success |\n| 1 | | other error |\n");
#define X(name, code, symbol, exit_code, text) (void)printf("| %d | `%s` | %s |\n", exit_code, symbol, text);
	PROTO_ERRORS(X)
#undef X
}
