/* SPDX-License-Identifier: Apache-2.0
 * Alternative spellings of commands, and suggestions for unknown ones. Suggestions are never executed. */
#include "cli/arguments/aliases.h"

#include "cli/arguments/field_options.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define WORDS_BYTES 64
#define MOVE_HINT   "use kedge vm move VM --to NODE"
#define COPY_HINT   "use kedge snapshot create VM NAME"
#define PAUSE_HINT  "a VM cannot be paused; kedge vm stop NAME shuts it down"
#define JOIN_HINT   "run kedge token here, then kedge join TOKEN on the new machine"

/* Commands of other VM managers. */
static const struct {
	const char *words, *hint;
} equivalents[] = {
	{"vm copy", "use kedge vm clone VM NAME, or kedge vm cp for files"},
	{"vm backup", "use kedge backup run VM"},
	{"vm restore", "use kedge restore VM"},
	{"vm migrate", MOVE_HINT},
	{"vm snapshot", COPY_HINT},
	{"volume snapshot", COPY_HINT},
	{"volume resize", RESIZE_HINT},
	{"volume grow", RESIZE_HINT},
	{"vm resize", "use kedge vm set NAME memory=SIZE vcpus=N"},
	{"vm reboot", "use kedge vm restart NAME"},
	{"vm reset", "use kedge vm restart NAME --hard"},
	{"vm shutdown", "use kedge vm stop NAME"},
	{"vm destroy", "kedge vm kill NAME forces a VM off; kedge vm rm NAME deletes it"},
	{"vm passwd", "use kedge vm password NAME"},
	{"vm rescue", "use kedge vm restart NAME --cdrom IMAGE"},
	{"vm info", "use kedge vm show NAME"},
	{"vm status", "use kedge vm show NAME"},
	{"maintenance ls", "use kedge maintenance-window ls"},
	{"incident ls", "use kedge incidents"},
	{"vm events", "use kedge events vm/NAME"},
	{"vm pause", PAUSE_HINT},
	{"vm suspend", PAUSE_HINT},
	{"vm template", "use kedge image capture NAME --vm VM, or kedge vm clone VM NAME"},
	{"volume move", "use kedge volume set NAME nodes=NODE,NODE, or kedge vm set VM disks.DISK.nodes=NODE,NODE"},
	{"node maintenance", "use kedge node drain NODE, and kedge node undrain NODE afterwards"},
	{"node create", JOIN_HINT},
	{"node add", JOIN_HINT},
	{"node events", "use kedge events node/NAME"},
	{"node replace", "for a dead node, run kedge token --replace NODE, then kedge join TOKEN on the new machine"},
	{"node uncordon", "use kedge node undrain NODE"},
};

static bool is(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

/* ---- aliases ---- */

static bool is_noun(const char *word)
{
	return help_is_group(word) || kind_named(word);
}

/* "vm" for "vms". The result is valid until the next call. */
static const char *singular(const char *word)
{
	static char stem[WORDS_BYTES];
	size_t n = strlen(word);

	if (n < 2 || n >= sizeof stem || word[n - 1] != 's')
		return word;
	(void)snprintf(stem, sizeof stem, "%.*s", (int)n - 1, word);
	if (!is_noun(stem) && n > 3 && word[n - 2] == 'e') /* "policies", "management-addresses" */
		(void)snprintf(stem, sizeof stem, "%.*s%c", (int)n - 3, word, word[n - 3] == 'i' ? 'y' : word[n - 3]);
	return is_noun(stem) ? stem : word;
}

static void set_words(struct args *args, const char *first, const char *second)
{
	args->words[0] = first;
	args->words[1] = second;
}

bool aliases_is_rm(const char *verb)
{
	return is(verb, "rm") || is(verb, "delete") || is(verb, "remove");
}

bool aliases_is_add(const char *verb)
{
	return is(verb, "add") || is(verb, "create");
}

/* The verb by which objects of @noun are made, or NULL. */
static const char *verb_that_adds(const char *noun)
{
	size_t n = strlen(noun);

	if (is(noun, "backup"))
		return "run";
	if (is(noun, "cert"))
		return "issue";
	for (const struct command *c = commands; c < commands + n_commands; c++)
		if (strncmp(c->words, noun, n) == 0 && c->words[n] == ' ' && aliases_is_add(c->words + n + 1))
			return c->words + n + 1;
	return NULL;
}

static void resolve_verb(struct args *args, const char *noun, const char *verb)
{
	bool deletes = aliases_is_rm(verb);

	if (is(verb, "list"))
		set_words(args, noun, "ls");
	else if (aliases_is_add(verb) && verb_that_adds(noun))
		set_words(args, noun, verb_that_adds(noun));
	else if (is(noun, "backup") && is(verb, "restore"))
		memmove(args->words, args->words + 1, --args->n_words * sizeof *args->words);
	else if (deletes && help_is_group(noun))
		set_words(args, noun, is(noun, "node") ? "remove" : "rm");
	else if (deletes)
		set_words(args, "delete", noun);
	else if (kind_named(noun) && (is(verb, "edit") || is(verb, "get")))
		set_words(args, verb, noun);
}

void aliases_resolve(struct args *args)
{
	if (args->n_words > 0 && is(args->words[0], "ls"))
		args->words[0] = "list";
	if (args->n_words < 2)
		return;
	if (is(args->words[0], "list") && is_noun(singular(args->words[1])))
		set_words(args, singular(args->words[1]), "ls");
	else if ((is(args->words[0], "get") || is(args->words[0], "events") || is(args->words[0], "wait")) &&
		 kind_named(singular(args->words[1])))
		args->words[1] = singular(args->words[1]);
	else if (is_noun(args->words[0]))
		resolve_verb(args, args->words[0], args->words[1]);
}

/* Known kinds were rewritten by aliases_resolve(). */
int command_list(const struct args *args, struct err *e)
{
	if (args->n_words > 0)
		return err_set(e, PROTO_E_INVALID, "list: unknown kind '%.40s' (kedge explain lists the kinds)",
			       args->words[0]);
	return command_vm_ls(args, e);
}

/* ---- suggestions ---- */

static size_t smaller(size_t a, size_t b)
{
	return a < b ? a : b;
}

/* Edit distance in which swapping two adjacent characters is one edit. */
static size_t distance(const char *a, const char *b)
{
	size_t n = strnlen(a, WORDS_BYTES - 1), m = strnlen(b, WORDS_BYTES - 1);
	size_t d[WORDS_BYTES][WORDS_BYTES] = {{0}};

	for (size_t i = 0; i < WORDS_BYTES; i++)
		d[i][0] = d[0][i] = i;
	for (size_t i = 1; i <= n; i++)
		for (size_t j = 1; j <= m; j++) {
			d[i][j] = smaller(smaller(d[i - 1][j], d[i][j - 1]) + 1,
					  d[i - 1][j - 1] + (a[i - 1] != b[j - 1]));
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				d[i][j] = smaller(d[i][j], d[i - 2][j - 2] + 1);
		}
	return d[n][m];
}

struct match {
	const char *name;
	size_t distance;
};

/* Two edits make another word of a short one, or of one that begins differently: "since" and "site", "report" and
 * "import". */
static size_t edits_tolerated(const char *typed, const char *spelling)
{
	const char *word = spelling + strspn(spelling, "-");

	return strlen(word) > 5 && typed[strspn(typed, "-")] == word[0] ? 2 : 1;
}

/* Suggest @name if @typed is closer to @spelling than to anything so far. */
static void consider(struct match *best, const char *typed, const char *spelling, const char *name)
{
	size_t d = distance(typed, spelling);

	if (d <= edits_tolerated(typed, spelling) && (!best->name || d < best->distance))
		*best = (struct match){name, d};
}

/* Whether @c can delete or overwrite data, or interrupt a guest. A guess must not lead there. */
static bool is_destructive(const struct command *c)
{
	static const char verbs[] =
		" abandon abandon-restore adopt cancel decrypt delete detach discard-kept drain eject end "
		"erase fail failback failover fence-ack force handover isolate kill logout prune reboot "
		"rebuild recover remove reset reset-totp restart revert revoke rm rollback rotate-ca "
		"shutdown silence sleep stop take-back unexport ";
	const char *last = strrchr(c->words, ' ');
	char verb[WORDS_BYTES];

	(void)snprintf(verb, sizeof verb, " %s ", last ? last + 1 : c->words);
	return (c->n_words & ERASES) || strstr(verbs, verb);
}

static const char *closest_command(const char *first, const char *second, const char *both)
{
	struct match best = {0};
	char swapped[WORDS_BYTES];

	(void)snprintf(swapped, sizeof swapped, "%.30s %.30s", second, first);
	for (const struct command *c = commands; c < commands + n_commands; c++) {
		consider(&best, strchr(c->words, ' ') ? both : first, c->words, c->words);
		consider(&best, swapped, c->words, c->words);
	}
	for (const struct command *c = commands; c < commands + n_commands && !help_is_group(first); c++)
		if (strncmp(c->words, "vm ", 3) == 0) /* "kedge start web" */
			consider(&best, first, c->words + 3, c->words);
	for (const struct command *c = commands; best.name && c < commands + n_commands; c++)
		if (c->words == best.name && is_destructive(c)) /* the next closest can be its opposite */
			return NULL;
	return best.name;
}

int aliases_suggest(const struct args *args, struct err *e)
{
	const char *first = args->words[0], *second = args->n_words > 1 ? args->words[1] : "", *closest;
	const char *group = singular(first);
	char both[WORDS_BYTES];

	(void)snprintf(both, sizeof both, "%.30s%s%.30s", first, second[0] ? " " : "", second);
	for (size_t i = 0; i < ARRAY_LEN(equivalents); i++)
		if (is(both, equivalents[i].words))
			return err_set(e, PROTO_E_INVALID, "unknown command '%s': %s", both, equivalents[i].hint);
	closest = closest_command(first, second, both);
	if (closest)
		return err_set(e, PROTO_E_INVALID, "unknown command '%s': did you mean 'kedge %s'?", both, closest);
	if (help_is_group(group))
		return err_set(e, PROTO_E_INVALID, "unknown command '%s' (see kedge %s --help)", both, group);
	return err_set(e, PROTO_E_INVALID, "unknown command '%s' (see kedge --help)", both);
}

const char *aliases_suggest_option(const struct command *c, const char *typed)
{
	static char field[WORDS_BYTES];
	const struct kind *kind = command_fields(c);
	struct match best = {0};
	const char *name;
	bool has_value;

	for (size_t i = 0; kind && i < kind->n; i++)
		consider(&best, typed + strspn(typed, "-"), kind->fields[i].name, kind->fields[i].name);
	if (best.name) {
		(void)snprintf(field, sizeof field, "--%s", best.name);
		best.name = field;
	}
	for (size_t i = 0; (name = option_at(i, &has_value)) != NULL; i++)
		if (option_is_accepted(c, i))
			consider(&best, typed, name, name);
	return best.name;
}
