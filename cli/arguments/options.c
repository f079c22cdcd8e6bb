/* SPDX-License-Identifier: Apache-2.0
 * The options of the core and of the features, and their parser. */
#include "cli/arguments/options.h"

#include "cli/feature.h"

#include <string.h>

enum option_type { OPTION_FLAG, OPTION_VALUE, OPTION_LABEL, OPTION_CDROM, OPTION_REPEATED };

struct option_slot {
	const char *name;
	size_t offset;
	enum option_type type;
	bool is_of_feature; /* it has no offset */
	bool is_used;
};

#define SLOT(option, field, kind) {option, offsetof(struct args, field), .type = (kind)}
#define VALUE(option, field)      SLOT(option, field, OPTION_VALUE)
#define FLAG(option, field)       SLOT(option, field, OPTION_FLAG)

static const struct option_slot core_options[] = {
	FLAG("--json", json),
	VALUE("--dir", dir),
	VALUE("--context", context),
	VALUE("--timeout", timeout),
	VALUE("--project", project),
	VALUE("--site", site),
	FLAG("--yes", yes),
	VALUE("--name", name),
	VALUE("--listen", listen),
	VALUE("--zone", zone),
	VALUE("--cluster", cluster),
	VALUE("-f", file),
	VALUE("--expires", expires),
	VALUE("--role", role),
	VALUE("--replace", replace),
	VALUE("--skip-entry", skip_entry),
	VALUE("--address", address),
	VALUE("--limit", limit),
	FLAG("--stale", stale),
	FLAG("--dry-run", dry_run),
	FLAG("--hard", hard),
	{"--shutdown-timeout", .type = OPTION_VALUE, .is_of_feature = true},
	FLAG("--follow", follow),
	{"--remove-last-admin", .type = OPTION_FLAG, .is_of_feature = true},
	{"--since", .type = OPTION_VALUE, .is_of_feature = true},
	{"--until", .type = OPTION_VALUE, .is_of_feature = true},
	{"--before", .type = OPTION_VALUE, .is_of_feature = true},
	{"--owner", .type = OPTION_VALUE, .is_of_feature = true},
	VALUE("--node", node),
	FLAG("--primary-wins", primary_wins),
	FLAG("--check", check),
	FLAG("--wait", wait),
	FLAG("--force", force),
	FLAG("--accept-data-loss", accept_data_loss),
	VALUE("--image", image),
	SLOT("--cdrom", cdroms, OPTION_CDROM),
	FLAG("--windows", windows),
	FLAG("--forecast", forecast),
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
	{"-i", .type = OPTION_FLAG, .is_of_feature = true},
	{"-t", .type = OPTION_FLAG, .is_of_feature = true},
	{"-it", .type = OPTION_FLAG, .is_of_feature = true},
	{"--service", .type = OPTION_VALUE, .is_of_feature = true},
	{"--tail", .type = OPTION_VALUE, .is_of_feature = true},
	{"--pool", .type = OPTION_VALUE, .is_of_feature = true},
	{"--replicas", .type = OPTION_VALUE, .is_of_feature = true},
	VALUE("--copies", copies),
	VALUE("--sha256", sha256),
	VALUE("--download", download),
	FLAG("--detach", detach),
	FLAG("--all", all),
	FLAG("--keep-on", keep_on),
	FLAG("--power-failure", power_failure),
	FLAG("--freeze", freeze),
	{"--crash-consistent", .type = OPTION_FLAG, .is_of_feature = true},
	FLAG("--encrypt", encrypt),
	FLAG("--decrypt", decrypt),
	VALUE("--configuration", configuration),
	VALUE("--fingerprint", fingerprint),
	VALUE("--to", to),
	VALUE("--output", output),
	VALUE("--deadline", deadline),
	FLAG("--merge", merge),
	{"--leftover-disks", .type = OPTION_VALUE, .is_of_feature = true},
	FLAG("--no-wait", no_wait),
	FLAG("--cancel", cancel),
	SLOT("--label", labels, OPTION_LABEL),
};

#define COMMON_OPTIONS 7 /* the first ones */

static struct option_slot *options;
static size_t n_options;

const char *option_at(size_t i, bool *ret_has_value)
{
	if (i >= n_options)
		return NULL;
	*ret_has_value = options[i].type != OPTION_FLAG;
	return options[i].name;
}

static bool is_in(const char *list, const char *name)
{
	for (const char *at = strstr(list, name); at; at = strstr(at + 1, name))
		if ((at == list || at[-1] == ' ') && (at[strlen(name)] == ' ' || at[strlen(name)] == '\0'))
			return true;
	return false;
}

bool command_is_list(const struct command *c)
{
	const char *verb = strrchr(c->words, ' ');

	return verb ? strcmp(verb, " ls") == 0 || strcmp(verb, " deleted") == 0 : strcmp(c->words, "incidents") == 0;
}

/* A command that lists one spelling of waiting accepts them all. */
bool option_is_accepted(const struct command *c, size_t option)
{
	const char *name = options[option].name;

	if (is_in("--wait --no-wait --detach", name))
		return is_in(c->options, "--wait") || is_in(c->options, "--no-wait") || is_in(c->options, "--detach");
	if (strcmp(name, "--remove-last-admin") == 0) /* the refusal names it, so no help lists it */
		return is_in("apply edit delete", c->words) ||
		       is_in("user rm user set user password identity-provider rm identity-provider set", c->words);
	return option < COMMON_OPTIONS || is_in(c->options, name) || (strcmp(name, "--csv") == 0 && command_is_list(c));
}

void options_settle_waiting(const struct command *c, struct args *args)
{
	args->no_wait = args->detach = args->no_wait || args->detach;
	args->insists_on_waiting = args->wait && !args->no_wait;
	args->wait = args->insists_on_waiting && is_in(c->options, "--wait");
}

static size_t find_option(const char *name)
{
	size_t i = 0, length = strcspn(name, "=");

	while (i < n_options && (strncmp(options[i].name, name, length) != 0 || options[i].name[length]))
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

bool option_set(struct args *args, const char *name, const char *value)
{
	return repeat(&args->option_names, name) && repeat(&args->option_values, value);
}

const char *option_value(const struct args *args, const char *name)
{
	for (size_t i = args->option_names.n; i-- > 0;)
		if (strcmp(args->option_names.v[i], name) == 0)
			return args->option_values.v[i];
	return NULL;
}

bool option_flag(const struct args *args, const char *name)
{
	return option_value(args, name) != NULL;
}

static void add_option(const struct cli_option *o)
{
	enum option_type type = o->has_value ? OPTION_VALUE : OPTION_FLAG;
	size_t at = find_option(o->name);

	if (at < n_options) {
		CHECK(options[at].is_of_feature && options[at].type == type);
		return;
	}
	if (o->before)
		at = find_option(o->before);
	CHECK(at >= COMMON_OPTIONS);
	options = xrealloc(options, (n_options + 1) * sizeof *options);
	memmove(options + at + 1, options + at, (n_options++ - at) * sizeof *options);
	options[at] = (struct option_slot){o->name, .type = type, .is_of_feature = true};
}

static void collect_options(void)
{
	options = xrealloc(options, sizeof core_options);
	memcpy(options, core_options, sizeof core_options);
	n_options = ARRAY_LEN(core_options);
	for (const struct cli_feature *const *f = registered_cli; *f; f++)
		for (const struct cli_option *o = (*f)->options; o && o->name; o++)
			add_option(o);
}

static void set_option(const struct option_slot *o, const char *value, struct args *args, struct line *line)
{
	char *member = (char *)args + o->offset;

	if (o->is_of_feature)
		line->too_many |= !option_set(args, o->name, o->type == OPTION_FLAG ? "" : value);
	else if (o->type == OPTION_FLAG)
		*(bool *)member = true;
	else if (o->type == OPTION_VALUE)
		*(const char **)(void *)member = value;
	else if (o->type == OPTION_CDROM)
		args->cdroms[args->n_cdroms++ % VM_CDROMS_MAX] = value;
	else if (o->type == OPTION_REPEATED)
		line->too_many |= !repeat((struct repeated *)(void *)member, value);
	else if (args->n_labels == LABELS_ASKED)
		line->too_many = true;
	else
		args->labels[args->n_labels++] = value;
}

/* The option at argv[*at], with its value. */
static void take_option(int argc, char **argv, int *at, struct args *args, struct line *line)
{
	size_t i = find_option(argv[*at]);
	const char *attached = strchr(argv[*at], '='), *value = attached ? attached + 1 : NULL;

	if (i == n_options || (attached && options[i].type == OPTION_FLAG)) {
		line->unknown = line->unknown ? line->unknown : argv[*at];
		return;
	}
	options[i].is_used = true;
	if (!attached && options[i].type != OPTION_FLAG && *at + 1 < argc)
		value = argv[++*at];
	if (options[i].type != OPTION_FLAG && !value)
		line->no_value = argv[*at];
	else
		set_option(&options[i], value, args, line);
}

void options_parse(int argc, char **argv, struct args *args, struct line *line)
{
	bool only_words = false; /* behind -- */

	collect_options();
	for (int i = 0; i < argc; i++) {
		if (!only_words && strcmp(argv[i], "--") == 0)
			only_words = true;
		else if (!only_words && (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0))
			line->help = true;
		else if (!only_words && strcmp(argv[i], "--json-errors") == 0)
			line->json_errors = true;
		else if (!only_words && argv[i][0] == '-' && argv[i][1])
			take_option(argc, argv, &i, args, line);
		else if (args->n_words == ARGS_MAX)
			line->too_many = true;
		else
			args->words[args->n_words++] = argv[i];
	}
}

const char *options_refused(const struct command *c)
{
	for (size_t i = 0; i < n_options; i++)
		if (options[i].is_used && !option_is_accepted(c, i))
			return options[i].name;
	return NULL;
}
