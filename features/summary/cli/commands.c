/* SPDX-License-Identifier: Apache-2.0
 * `kedge site summary`: what a successor must know about the site, as Markdown.
 *
 * Most sections are the output of a command that lists something, so a new kind appears by itself. Lists show no
 * secret but a webhook's URL. Whole definitions can hold more, as in a container's variables, so they are left to
 * `kedge get all`. */
#include "cli/feature.h"

#include "cli/objects/set.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct summary {
	const struct args *args;
	json_t *sections; /* by their commands */
	json_t *objects;  /* what the lists do not show */
	json_t *outside;  /* strings */
	json_t *missing;  /* the error of each section that could not be read */
};

/* What is kept outside the cluster if it has an object of the kind. */
static const struct {
	const char *kind, *what;
} kept_outside[] = {
	{"backup-target", "The key of each backup target; without it, no backup can be read (kedge backup key export)"},
	{"encryption-policy", "The recovery key of the encrypted nodes"},
	{"secret", "The values of the secrets, which cannot be read back"},
	{"source", "Access to the git repositories that manage objects"},
	{"identity-provider", "Access to the identity provider"},
};

static void note_missing(struct summary *s, const char *words, const struct err *e)
{
	(void)json_object_set_new(s->missing, words, json_string(e->text));
}

static const struct command *find_command(const char *words)
{
	for (const struct command *c = commands; c < commands + n_commands; c++)
		if (strcmp(c->words, words) == 0)
			return c;
	return nullptr;
}

/* Overwrites all that follows the host of each URL in @text. A webhook's path is often its credential. */
static void mask_url_paths(char *text)
{
	while ((text = strstr(text, "://"))) {
		text += strlen("://");
		text += strcspn(text, "/? \n\"");
		memset(text, '*', strcspn(text, " \n\""));
	}
}

static void add_section(struct summary *s, const char *words, const struct kind *kind)
{
	const struct command *c = find_command(words);
	struct args args = *s->args;
	struct err e = {0};
	char *text = nullptr;

	if (!c || json_object_get(s->sections, words))
		return;
	args.kind = kind;
	if (command_capture(c, &args, &text, &e) < 0) {
		note_missing(s, words, &e);
	} else {
		if (strcmp(words, "notification ls") == 0)
			mask_url_paths(text);
		(void)json_object_set_new(s->sections, words,
					  args.json ? json_loads(text, 0, nullptr) : json_string(text));
	}
	free(text);
}

static void copy_key(const struct msgpack_object *from, const char *key, json_t *to)
{
	const struct msgpack_object *value = unpack_key(from, key);
	char empty[1];

	if (unpack_count(value) > 0 || (unpack_is_str(value) && !unpack_str(value, empty, sizeof empty)))
		(void)json_object_set_new(to, key, set_to_json(value, 0));
}

/* Adds what another system may know the VM by. Only its status has the generated values. */
static void add_identity(struct summary *s, const char *name, json_t *ret)
{
	static const char *const keys[] = {"uuid", "bios-uuid", "bios-serial", "disk_serials", "passthrough"};
	const struct msgpack_object *vm, *nic;
	struct rpc_answer answer = {0};
	json_t *nics = json_array();
	struct err e = {0};

	if (ask_call(s->args, ASK_READ, "vm.show", ARGS(ARG_STR("name", name)), &answer, &e) < 0)
		note_missing(s, "vm show", &e);
	vm = unpack_key(answer.result, "vm");
	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		copy_key(vm, keys[i], ret);
	for (size_t i = 0; (nic = unpack_at(unpack_key(vm, "networks"), i)); i++) {
		char network[NAME_BYTES_MAX], mac[NAME_BYTES_MAX], address[NAME_BYTES_MAX];

		(void)text_copy(unpack_at(unpack_key(vm, "macs"), i), mac, sizeof mac);
		(void)text_of(nic, "address", address, sizeof address);
		(void)json_array_append_new(nics, json_sprintf("%s in %s%s%s", mac,
							       text_of(nic, "network", network, sizeof network),
							       address[0] ? " at " : "", address));
	}
	if (json_array_size(nics) > 0)
		(void)json_object_set(ret, "nics", nics);
	json_decref(nics);
	rpc_free(&answer);
}

static void add_object(struct summary *s, const struct kind *kind, const struct msgpack_object *item)
{
	char name[NAME_BYTES_MAX], title[2 * NAME_BYTES_MAX];
	json_t *facts = json_object();

	(void)snprintf(title, sizeof title, "%s %s", kind->name, text_of(item, "name", name, sizeof name));
	copy_key(unpack_key(item, "spec"), "description", facts);
	if (kind == &vm_kind)
		add_identity(s, name, facts);
	copy_key(unpack_key(item, "spec"), "notes", facts);
	if (json_object_size(facts) > 0)
		(void)json_object_set(s->objects, title, facts);
	json_decref(facts);
}

/* The status has the lists of VMs and volumes. The previous release may lack the kind. */
static void add_kind(struct summary *s, const struct kind *kind)
{
	const struct msgpack_object *items;
	struct rpc_answer answer = {0};
	char words[2 * NAME_BYTES_MAX];
	struct err e = {0};

	(void)snprintf(words, sizeof words, "%s ls", kind->name);
	if (ask_all_pages(s->args, "resource.list", kind->name, "resources", &answer, &e) < 0 &&
	    !err_is(&e, DETAIL_UNKNOWN_KIND))
		note_missing(s, words, &e);
	items = unpack_key(answer.result, "resources");
	if (unpack_count(items) > 0 && kind != &vm_kind && kind != &volume_kind)
		add_section(s, words, kind);
	for (size_t i = 0; i < unpack_count(items); i++)
		add_object(s, kind, unpack_at(items, i));
	for (size_t i = 0; i < ARRAY_LEN(kept_outside) && unpack_count(items) > 0; i++)
		if (strcmp(kept_outside[i].kind, kind->name) == 0)
			(void)json_array_append_new(s->outside, json_string(kept_outside[i].what));
	rpc_free(&answer);
}

/* ---- Markdown ---- */

/* Prints @text as a block of code, in which no character has a meaning. */
static void print_block(const char *text)
{
	for (size_t n; *text; text += n + (text[n] == '\n')) {
		char *line = strndup(text, n = strcspn(text, "\n"));

		CHECK(line != nullptr);
		(void)printf("%s%s\n", n > 0 ? "    " : "", text_plain(line));
		free(line);
	}
}

static void print_facts(const char *title, json_t *facts)
{
	struct buf text = {0};
	const char *key;
	json_t *value;

	json_object_foreach(facts, key, value)
	{
		buf_printf(&text, "%s: %s", strcmp(key, "disk_serials") == 0 ? "disk serials" : key,
			   json_is_string(value) ? json_string_value(value) : "");
		for (size_t i = 0; json_is_string(json_array_get(value, i)); i++)
			buf_printf(&text, "%s%s", i ? ", " : "", json_string_value(json_array_get(value, i)));
		buf_printf(&text, "%s", text.data[text.len - 1] == '\n' ? "" : "\n");
	}
	buf_append(&text, "", 1);
	(void)printf("\n## %s\n\n", title);
	print_block((const char *)text.data);
	buf_free(&text);
}

static void print_markdown(const struct summary *s)
{
	char now[32];
	const char *key;
	json_t *value;

	clock_format(clock_wall(), now, sizeof now);
	(void)printf("# Summary of the site\n\nAs of %s. `kedge get all` prints the complete definitions.\n\n"
		     "## To hand over separately\n\n",
		     now);
	for (size_t i = 0; i < json_array_size(s->outside); i++)
		(void)printf("- %s\n", json_string_value(json_array_get(s->outside, i)));
	json_object_foreach(s->sections, key, value)
	{
		(void)printf("\n## kedge %s\n\n", key);
		print_block(json_string_value(value));
	}
	json_object_foreach(s->objects, key, value) print_facts(key, value);
	if (json_object_size(s->missing) > 0)
		print_facts("Missing from this summary", s->missing);
}

static int summarize(const struct args *args, struct err *e)
{
	static const char *const lists[] = {"status", "network ls", "image ls", "backup ls", "access ls"};
	struct summary s = {args, json_object(), json_object(), json_array(), json_object()};
	json_t *all = json_pack("{s:o, s:o, s:o, s:o}", "kept_outside", s.outside, "sections", s.sections, "objects",
				s.objects, "missing", s.missing);
	struct rpc_answer nodes = {0};
	int rc = ask_call(args, ASK_READ, "node.list", nullptr, &nodes, e); /* fails as every section would */

	(void)json_array_append_new(s.outside, json_string("Root access to each node, and an admin's login"));
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(lists); i++)
		add_section(&s, lists[i], nullptr);
	for (size_t i = 0; rc == 0 && kind_at(i); i++)
		add_kind(&s, kind_at(i));
	if (rc == 0 && args->json && json_dumpf(all, stdout, JSON_INDENT(2)) == 0)
		(void)printf("\n");
	else if (rc == 0)
		print_markdown(&s);
	if (json_object_size(s.missing) > 0)
		print_warning("%zu sections could not be read; the end of the summary says why",
			      json_object_size(s.missing));
	rpc_free(&nodes);
	json_decref(all);
	return rc;
}

static const struct command summary_commands[] = {
	{"site summary", "[--stale]", "print what a successor must know about the site, without secrets",
	 "  kedge site summary >site.md\n"
	 "Prints Markdown with the nodes, the witness, the VMs with their MAC addresses and serial numbers, images,\n"
	 "backups, who has access, all other objects, and their descriptions and notes. It names the keys that\n"
	 "must be handed over separately.",
	 "--stale", 0, summarize},
	{0},
};

static const struct cli_group groups[] = {{summary_commands, .before = "vm ls"}, {0}};

const struct cli_feature summary_cli[] = {{.groups = groups}};
