/* SPDX-License-Identifier: Apache-2.0
 * Turns --FIELD VALUE into FIELD=VALUE. */
#include "cli/field_options.h"

#include "proto/resource/resource.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct kind *items_of(const char *vm_field)
{
	return kind_field(&vm_kind, vm_field)->of;
}

const struct kind *command_fields(const struct command *c)
{
	char noun[NAME_BYTES_MAX];

	if (c->run == command_vm_disk)
		return items_of("disks");
	if (c->run == command_vm_nic)
		return items_of("networks");
	if (c->run == command_vm_firewall)
		return items_of("firewall");
	(void)snprintf(noun, sizeof noun, "%.*s", (int)strcspn(c->words, " "), c->words);
	return strstr(c->usage, "FIELD=VALUE") ? kind_named(noun) : NULL;
}

static bool is_own_option(const struct command *c, const char *word, bool *ret_has_value)
{
	size_t length = strcspn(word, "=");
	const char *name;

	for (size_t i = 0; (name = option_at(i, ret_has_value)); i++)
		if (strlen(name) == length && strncmp(name, word, length) == 0 && option_is_accepted(c, i))
			return true;
	return false;
}

/* The field at the end of @path, such as "disks.root.size=1GiB"; that of the map for one of its entries. */
static const struct field *field_at(const struct kind *kind, const char *path)
{
	char copy[CELL_BYTES], *rest = copy;
	const struct field *f = NULL;

	(void)snprintf(copy, sizeof copy, "%.*s", (int)strcspn(path, "="), path);
	while (rest && kind && (f = kind_field(kind, strsep(&rest, ".")))) {
		if (f->type == FIELD_LIST && rest)
			(void)strsep(&rest, ".");
		kind = f->of;
	}
	return f;
}

static bool is_truth(const char *word)
{
	return word && (strcmp(word, "true") == 0 || strcmp(word, "false") == 0);
}

/* Is there an assignment to the same field as @word? */
static bool is_repeated(char **assignments, size_t n, const char *word)
{
	for (size_t i = 0; i < n; i++)
		if (strncmp(assignments[i], word, strcspn(word, "=") + 1) == 0)
			return true;
	return false;
}

/* The assignment for the option at *@at, which moves to its last word. NULL: it lacks a value. */
static char *assignment(const struct field *f, char ***at)
{
	const char *option = **at + strlen("--"), *next = (*at)[1];
	struct buf text = {0};

	if (strchr(option, '='))
		buf_printf(&text, "%s", option);
	else if (f->type == FIELD_BOOL && !is_truth(next))
		buf_printf(&text, "%s=true", option);
	else if (!next || (strncmp(next, "--", 2) == 0 && isalpha((unsigned char)next[2])))
		return NULL;
	else
		buf_printf(&text, "%s=%s", option, *++*at);
	buf_append(&text, "", 1);
	return (char *)text.data;
}

/* Where --label selects nothing, it sets a label. */
static const struct field *field_of_option(const struct kind *kind, char ***at)
{
	struct buf text = {0};

	if (strcmp(**at, "--label") == 0 && (*at)[1] && strchr((*at)[1], '=') && kind_field(kind, "labels")) {
		buf_printf(&text, "--labels.%s", *++*at);
		buf_append(&text, "", 1);
		**at = (char *)text.data;
	}
	return strncmp(**at, "--", 2) == 0 ? field_at(kind, **at + 2) : NULL;
}

int field_options_rewrite(const struct command *c, const struct kind *kind, char **argv, char ***ret, struct err *e)
{
	static char **lists; /* the result, the assignments and a copy of @argv */
	size_t argc = 0, n = 0, n_assignments = 0;
	char **assignments, **at;

	while (argv[argc])
		argc++;
	*ret = lists = xcalloc(3 * argc + 1, sizeof *lists);
	assignments = lists + argc;
	for (at = memcpy(lists + 2 * argc, argv, argc * sizeof *argv); *at && strcmp(*at, "--") != 0; at++) {
		bool has_value, is_own = is_own_option(c, *at, &has_value);
		const struct field *f = is_own ? NULL : field_of_option(kind, &at);
		const char *option = *at;

		if (!f) {
			lists[n++] = *at;
			if (is_own && has_value && !strchr(*at, '=') && at[1])
				lists[n++] = *++at;
			continue;
		}
		assignments[n_assignments] = assignment(f, &at);
		if (!assignments[n_assignments])
			return err_set(e, PROTO_E_INVALID, "%.80s requires a value (see kedge %s --help)", option,
				       c->words);
		if (is_repeated(assignments, n_assignments, assignments[n_assignments]))
			return err_set(e, PROTO_E_INVALID,
				       "%.*s is given twice: separate the items of a list with commas",
				       (int)strcspn(option, "="), option);
		n_assignments++;
	}
	while (*at)
		lists[n++] = *at++;
	memmove(lists + n, assignments, n_assignments * sizeof *lists);
	return (int)(n + n_assignments);
}
