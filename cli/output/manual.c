/* SPDX-License-Identifier: Apache-2.0
 * The manual page and the shell completion, from the tables of commands and options. */
#include "base/base.h"
#include "cli/arguments/aliases.h"
#include "cli/command.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

/* ---- the manual page ---- */

/* As troff prints it unchanged. */
static void print_text(const char *p, size_t n)
{
	if (n > 0 && (p[0] == '.' || p[0] == '\''))
		(void)printf("\\&");
	for (size_t i = 0; i < n; i++)
		if (p[i] == '\\')
			(void)printf("\\e");
		else if (p[i] == '-')
			(void)printf("\\-");
		else
			(void)putchar(p[i]);
}

/* Lines that are indented are examples or tables, and stay as they are. */
static void print_lines(const char *text)
{
	bool was_example = false;

	while (*text) {
		size_t n = strcspn(text, "\n");
		bool is_example = text[0] == ' ';

		if (is_example != was_example)
			(void)printf(is_example ? ".PP\n.nf\n" : ".fi\n.PP\n");
		was_example = is_example;
		print_text(text, n);
		(void)putchar('\n');
		text += n + (text[n] == '\n');
	}
	if (was_example)
		(void)printf(".fi\n");
}

static void print_command(const struct command *c)
{
	(void)printf(".SS \"kedge %s ", c->words);
	print_text(c->usage, strlen(c->usage));
	(void)printf("\"\n");
	print_text(c->summary, strlen(c->summary));
	(void)printf(".\n");
	print_lines(c->help);
}

int command_manual(const struct args *args, struct err *e)
{
	struct buf codes = {0};

	if (args->n_words > 0 && strcmp(args->words[0], "markdown") == 0) {
		markdown_print();
		return 0;
	}
	if (args->n_words > 0 && strcmp(args->words[0], "man") != 0)
		return err_set(e, PROTO_E_INVALID, "unknown format '%.40s': expected man or markdown", args->words[0]);
	help_exit_codes(&codes);
	(void)printf(".TH KEDGE 1 \"\" \"kedge %s\" \"Kedge\"\n"
		     ".SH NAME\nkedge \\- highly available virtual machines\n"
		     ".SH SYNOPSIS\n.B kedge\n.I COMMAND\n[\\fIOPTION\\fR...]\n"
		     ".SH COMMANDS\n",
		     version_own());
	for (size_t i = 0; i < n_commands; i++)
		print_command(&commands[i]);
	(void)printf(".SH \"GLOBAL OPTIONS\"\n");
	print_lines(help_options);
	(void)printf(".PP\n");
	print_lines(help_conventions);
	(void)printf(".SH \"EXIT STATUS\"\n");
	print_lines((const char *)codes.data);
	buf_free(&codes);
	return 0;
}

/* ---- the completion ---- */

static void print_options_with_value(void)
{
	const char *name;
	bool has_value;

	for (size_t i = 0, n = 0; (name = option_at(i, &has_value)) != NULL; i++)
		if (has_value)
			(void)printf("%s%s", n++ ? " | " : "", name);
}

/* What may follow @group; "": the first words, each once. */
static void print_next_words(const char *group)
{
	size_t skip = group[0] ? strlen(group) + 1 : 0, last = 0;
	const char *before = "";

	for (size_t i = 0; i < n_commands; i++) {
		const char *word = commands[i].words + strnlen(commands[i].words, skip);
		size_t n = strcspn(word, " ");

		if (group[0] &&
		    (strncmp(commands[i].words, group, skip - 1) != 0 || commands[i].words[skip - 1] != ' '))
			continue;
		if (n != last || strncmp(before, word, n) != 0)
			(void)printf(" %.*s", (int)n, word);
		before = word;
		last = n;
	}
}

/* The kind that the first argument of @c names, by its usage; "" for none. */
static const char *named_kind(const struct command *c, const char *group)
{
	const char *usage = c->usage + (c->usage[0] == '[');
	const char *verb = c->words + strlen(group) + (c->words[strlen(group)] == ' ');
	size_t n = strspn(usage, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
	bool is_listed = kind_named(group) || strcmp(group, "node") == 0 || strcmp(group, "image") == 0;

	if (n == strlen("VM") && strncmp(usage, "VM", n) == 0)
		return "vm";
	if (n == strlen("NODE") && strncmp(usage, "NODE", n) == 0)
		return "node";
	if (n == strlen("WINDOW") && strncmp(usage, "WINDOW", n) == 0)
		return "maintenance-window";
	return is_listed && n == strlen("NAME") && strncmp(usage, "NAME", n) == 0 && !aliases_is_add(verb) ? group : "";
}

static void print_cases(void)
{
	char before[32] = "", group[32];

	(void)printf("\t'')\n\t\tnext='");
	print_next_words("");
	(void)printf("'\n\t\t;;\n");
	for (size_t i = 0; i < n_commands; i++) {
		const struct command *c = &commands[i];

		(void)snprintf(group, sizeof group, "%.*s", (int)strcspn(c->words, " "), c->words);
		if (strchr(c->words, ' ') && strcmp(group, before) != 0) {
			(void)printf("\t' %s')\n\t\tnext='", group);
			print_next_words(group);
			(void)printf("'\n\t\t;;\n");
		}
		memcpy(before, group, sizeof before);
		if (named_kind(c, group)[0])
			(void)printf("\t' %s'%s) flags+=' %s' kind=%s ;;\n", c->words, c->n_words & FOR_EACH ? "*" : "",
				     c->options, named_kind(c, group));
		(void)printf("\t' %s'*) flags+=' %s' ;;\n", c->words, c->options);
	}
}

/* Shell code for both shells: from the array $typed it sets $next and $flags, and $value after an option that has one.
 */
static void print_candidates(void)
{
	(void)printf(
		"\tlocal seen='' next='' flags='--json --dir --context --timeout --yes --help' word value='' kind=''\n"
		"\tlocal -a where=()\n"
		"\tfor word in \"${typed[@]}\"; do\n"
		"\t\tif [ -n \"$value\" ]; then\n"
		"\t\t\tcase $value in --dir | --context | --project | --site) where+=(\"$value\" "
		"\"${word/#\\~/$HOME}\") ;; esac\n"
		"\t\t\tvalue=''\n\t\t\tcontinue\n\t\tfi\n"
		"\t\tcase $word in\n\t\t");
	print_options_with_value();
	(void)printf(") value=$word ;;\n\t\t-* | '') ;;\n\t\t*) seen+=\" $word\" ;;\n\t\tesac\n\tdone\n"
		     "\tcase $seen in\n"
		     "\t' get' | ' edit' | ' delete' | ' list' | ' explain') next='");
	for (size_t i = 0; kind_at(i); i++)
		(void)printf(" %s", kind_at(i)->name);
	(void)printf("' ;;\n");
	(void)printf("\t' vm disk' | ' vm nic' | ' vm firewall') next='add ls rm' ;;\n");
	print_cases();
	(void)printf("\tesac\n"
		     "\tcase $value in\n\t'') ;;\n\t--node | --replace) kind=node ;;\n"
		     "\t--to) [ \"$kind\" = vm ] && kind=node || kind='' ;;\n"
		     "\t--image) kind=image ;;\n\t--network) kind=network ;;\n\t--project) kind=project ;;\n\t*) "
		     "kind='' ;;\n\tesac\n"
		     "\tif [ -n \"$kind\" ] && [[ $now != -* ]]; then\n"
		     "\t\tnext=$(\"$program\" completion names \"$kind\" --timeout 2s \"${where[@]}\" 2>/dev/null "
		     "</dev/null) value=''\n"
		     "\tfi\n");
}

static void print_bash(void)
{
	(void)printf("# Generated by `kedge completion bash`.\n"
		     "_kedge()\n{\n"
		     "\tlocal program=${COMP_WORDS[0]} now=${COMP_WORDS[COMP_CWORD]} "
		     "typed=(\"${COMP_WORDS[@]:1:COMP_CWORD-1}\")\n");
	print_candidates();
	(void)printf("\tCOMPREPLY=()\n"
		     "\t[ -z \"$value\" ] || return 0 # files, by default\n"
		     "\tcase $now in\n"
		     "\t-*) mapfile -t COMPREPLY < <(compgen -W \"$flags\" -- \"$now\") ;;\n"
		     "\t*) mapfile -t COMPREPLY < <(compgen -W \"$next\" -- \"$now\") ;;\n"
		     "\tesac\n}\n"
		     "complete -o default -F _kedge kedge\n");
}

/* Works both when sourced and when autoloaded from $fpath. */
static void print_zsh(void)
{
	(void)printf("#compdef kedge\n"
		     "# Generated by `kedge completion zsh`.\n"
		     "_kedge()\n{\n"
		     "\tlocal program=$words[1] now=$PREFIX\n"
		     "\tlocal -a typed=(\"${(@)words[2,CURRENT-1]}\")\n");
	print_candidates();
	(void)printf("\t[[ $PREFIX != -* ]] || next=$flags\n"
		     "\tif [[ -n $value || -z $next ]]; then _files; else compadd -- ${=next}; fi\n"
		     "}\n"
		     "if [[ $zsh_eval_context[-1] = loadautofunc ]]; then _kedge; else compdef _kedge kedge; fi\n");
}

/* The shell expands the result, so it has only valid names. The local state is enough, and needs no quorum. */
static int print_names(const struct args *args, const char *kind, struct err *e)
{
	bool is_resource = kind_named(kind) && strcmp(kind, "vm") != 0 && strcmp(kind, "volume") != 0;
	char method[NAME_BYTES_MAX], key[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	const struct msgpack_object *item;
	struct rpc_answer answer = {0};
	struct args local = *args;
	int rc;

	local.stale = true;
	(void)snprintf(method, sizeof method, "%.40s.list", is_resource ? "resource" : kind);
	(void)snprintf(key, sizeof key, "%.40ss", is_resource ? "resource" : kind);
	rc = is_resource ? ask_all_pages(&local, method, kind, key, &answer, e)
			 : ask_call(&local, ASK_READ, method, NULL, &answer, e);
	for (size_t i = 0; rc == 0 && (item = unpack_at(unpack_key(answer.result, key), i)); i++)
		if (name_is_valid(text_of(item, "name", name, sizeof name)))
			(void)puts(name);
	rpc_free(&answer);
	return rc;
}

int command_completion(const struct args *args, struct err *e)
{
	const char *shell = args->n_words > 0 ? args->words[0] : "bash";

	if (args->n_words == 2 && strcmp(shell, "names") == 0)
		return print_names(args, args->words[1], e);
	if (args->n_words > 1)
		return err_set(e, PROTO_E_INVALID, "usage: kedge completion [bash|zsh]");
	if (strcmp(shell, "bash") == 0)
		print_bash();
	else if (strcmp(shell, "zsh") == 0)
		print_zsh();
	else
		return err_set(e, PROTO_E_INVALID, "unsupported shell '%.40s': expected bash or zsh", shell);
	return 0;
}
