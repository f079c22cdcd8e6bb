/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm disk|nic|firewall add|rm|ls`: one item of a list in a VM's document, leaving the others as they are. */
#include "cli/arguments/aliases.h"
#include "cli/objects/set.h"
#include "proto/resource/resource.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct items {
	const char *command; /* "disk" */
	const struct field *field;
	json_t *list;
};

/* An item may be written as the value of its first field alone. */
static void expand(const struct field *f, json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (json_is_string(json_array_get(list, i)))
			(void)json_array_set_new(list, i,
						 json_pack("{s:O}", f->of->fields[0].name, json_array_get(list, i)));
		for (const struct field *inner = f->of->fields; inner < f->of->fields + f->of->n; inner++)
			if (inner->type == FIELD_LIST)
				expand(inner, json_object_get(json_array_get(list, i), inner->name));
	}
}

/* As from an unset shell variable. Without its ports, a rule would allow all. */
static bool is_empty_assignment(const char *word)
{
	const char *sign = strchr(word, '=');

	return sign && sign[strspn(sign, "= ")] == '\0';
}

/* The item that the words after the VM's name describe, as the only one of @ret. */
static int describe(const struct args *args, const struct field *f, json_t *ret, struct err *e)
{
	bool is_named = !strchr(args->words[2], '=');
	json_t *item = json_object();
	int rc = 0;

	(void)json_array_append_new(ret, item);
	if (is_named)
		(void)json_object_set_new(item, f->of->fields[0].name, json_string(args->words[2]));
	if (args->size)
		(void)json_object_set_new(item, "size", json_string(args->size));
	for (size_t i = 2 + is_named; i < args->n_words && rc == 0; i++)
		rc = is_empty_assignment(args->words[i])
			     ? err_set(e, PROTO_E_INVALID, "%.60s has no value", args->words[i])
			     : set_assign(f->of, item, args->words[i], e);
	expand(f, ret);
	return rc == 0 && json_object_size(item) == 0 ? err_set(e, PROTO_E_INVALID, "a value is missing") : rc;
}

/* Without a suffix that changes nothing. */
static size_t significant_length(const char *text)
{
	const char *suffix = strrchr(text, '/');
	bool is_default =
		suffix && (strcmp(suffix, "/tcp") == 0 || strcmp(suffix, strchr(text, ':') ? "/128" : "/32") == 0);

	return is_default ? (size_t)(suffix - text) : strlen(text);
}

/* Does @value have all that @wanted states? Lists are equal in any order. */
static bool has_all(json_t *value, json_t *wanted)
{
	const char *a = json_string_value(value), *b = json_string_value(wanted);

	if (b)
		return a && significant_length(a) == significant_length(b) &&
		       strncasecmp(a, b, significant_length(a)) == 0;
	for (void *at = json_object_iter(wanted); at; at = json_object_iter_next(wanted, at))
		if (!has_all(json_object_get(value, json_object_iter_key(at)), json_object_iter_value(at)))
			return false;
	for (size_t i = 0, k; i < json_array_size(wanted); i++) {
		for (k = 0; k < json_array_size(value) && !has_all(json_array_get(value, k), json_array_get(wanted, i));
		     k++)
			;
		if (k == json_array_size(value))
			return false;
	}
	return json_array_size(value) == json_array_size(wanted);
}

/* A second NIC in a network is another one, but a second equal rule is not. */
static int add_item(const struct args *args, const struct items *items, json_t *item, struct err *e)
{
	const char *before = option_value(args, "--before");
	const size_t n = json_array_size(items->list), at = before ? strtoul(before, NULL, 10) : n;

	if (before && (!before[0] || before[strspn(before, "0123456789")] || at > n))
		return err_set(e, PROTO_E_INVALID, "invalid --before; give an index from kedge vm firewall ls %s",
			       args->words[1]);
	for (size_t i = 0; i < n && strcmp(items->command, "firewall") == 0; i++)
		if (has_all(json_array_get(items->list, i), item) && has_all(item, json_array_get(items->list, i)))
			return at >= i ? 0
				       : err_set(e, PROTO_E_EXISTS,
						 "the rule exists at index %zu; remove it first to move it", i);
	(void)json_array_insert(items->list, at, item);
	return 0;
}

static int remove_item(const struct args *args, const struct items *items, json_t *wanted, struct err *e)
{
	size_t matches = 0, index = 0;
	char *end;

	for (size_t i = 0; i < json_array_size(items->list); i++)
		if (has_all(json_array_get(items->list, i), wanted)) {
			matches++;
			index = i;
		}
	if (matches == 0 && args->n_words == 3 && isdigit((unsigned char)args->words[2][0])) {
		index = strtoul(args->words[2], &end, 10);
		matches = !*end && index < json_array_size(items->list);
	}
	if (matches != 1)
		return err_set(e, matches ? PROTO_E_INVALID : PROTO_E_NOT_FOUND,
			       "%s; give an index from kedge vm %s ls %s",
			       matches ? "several items match" : "no item matches", items->command, args->words[1]);
	(void)json_array_remove(items->list, index);
	return 0;
}

static int change(const struct args *args, const struct items *items, struct err *e)
{
	json_t *described = json_array();
	int rc = describe(args, items->field, described, e);

	if (rc == 0 && aliases_is_add(args->words[0]))
		rc = add_item(args, items, json_array_get(described, 0), e);
	else if (rc == 0)
		rc = remove_item(args, items, json_array_get(described, 0), e);
	json_decref(described);
	return rc;
}

/* ---- ls ---- */

/* Without a value that says nothing, such as "no" or 0. */
static const char *format_cell(const struct field *f, const struct msgpack_object *item, char ret[CELL_BYTES])
{
	struct buf text = {0};

	describe_value(unpack_key(item, f->name), f->type == FIELD_SIZE, &text);
	buf_append(&text, "", 1);
	text_fit(ret, CELL_BYTES, (char *)text.data);
	buf_free(&text);
	if ((f->type == FIELD_BOOL && !flag_of(item, f->name)) || (f->type == FIELD_U32 && !number_of(item, f->name)))
		ret[0] = '\0';
	return ret;
}

/* @vm is a result of vm.show, for NICs. It knows the addresses of a guest, but not which NIC has which. */
static const char *cell_of(const struct field *f, const struct msgpack_object *list, size_t i,
			   const struct msgpack_object *vm, char ret[CELL_BYTES])
{
	if (*format_cell(f, unpack_at(list, i), ret))
		return ret;
	if (strcmp(f->name, "mac") == 0)
		return text_copy(unpack_at(unpack_key(vm, "macs"), i), ret, CELL_BYTES);
	return strcmp(f->name, "address") == 0 && unpack_count(list) == 1 ? text_of(vm, "answers_at", ret, CELL_BYTES)
									  : ret;
}

static bool is_column(const struct field *f, const struct msgpack_object *list, const struct msgpack_object *vm)
{
	char cell[CELL_BYTES];

	for (size_t i = 0; i < unpack_count(list); i++)
		if (*cell_of(f, list, i, vm, cell))
			return true;
	return strcmp(f->name, "address") == 0;
}

static void print_items(const struct kind *kind, const struct msgpack_object *list, const struct msgpack_object *vm)
{
	char upper[TABLE_COLUMNS_MAX][NAME_BYTES_MAX] = {{0}}, cell[CELL_BYTES];
	const char *titles[TABLE_COLUMNS_MAX] = {"INDEX"};
	const struct field *columns[TABLE_COLUMNS_MAX];
	struct table t;
	size_t n = 1;

	for (const struct field *f = kind->fields; f < kind->fields + kind->n && n < TABLE_COLUMNS_MAX; f++) {
		if (!is_column(f, list, vm))
			continue;
		for (size_t i = 0; f->name[i]; i++)
			upper[n][i] = (char)toupper((unsigned char)f->name[i]);
		titles[n] = upper[n];
		columns[n++] = f;
	}
	table_begin(&t, n, titles);
	for (size_t i = 0; i < unpack_count(list); i++) {
		table_cell(&t, "%zu", i);
		for (size_t k = 1; k < n; k++)
			table_cell(&t, "%s", *cell_of(columns[k], list, i, vm, cell) ? cell : "-");
	}
	table_print(&t, "");
	if (unpack_count(list) > 1 && *text_of(vm, "answers_at", cell, sizeof cell))
		(void)printf("The guest responds at %s.\n", cell);
}

/* They have no index, because the document does not list them. */
static void print_attachments(const struct msgpack_object *list)
{
	static const char *const titles[] = {"ATTACHED VOLUME", "OWNER", "SERIAL", "PLUGGED IN"};
	char cell[CELL_BYTES];
	struct table t;

	if (unpack_count(list) == 0)
		return;
	(void)putchar('\n');
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(list); i++) {
		table_cell(&t, "%s", text_of(unpack_at(list, i), "volume", cell, sizeof cell));
		table_cell(&t, "%s", text_of(unpack_at(list, i), "owner", cell, sizeof cell));
		table_cell(&t, "%s", text_of(unpack_at(list, i), "serial", cell, sizeof cell));
		table_cell(&t, "%s", flag_of(unpack_at(list, i), "plugged") ? "yes" : "no");
	}
	table_print(&t, "");
}

static int list_items(const struct args *args, const struct field *f, struct err *e)
{
	struct rpc_answer answer = {0}, state = {0};
	int rc = ask_call(args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", "vm"), ARG_STR("name", args->words[1])),
			  &answer, e);
	const struct msgpack_object *list = unpack_key(unpack_key(answer.result, "spec"), f->name);

	if (rc == 0 && !args->json && strcmp(f->name, "networks") == 0)
		rc = ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[1])), &state, e);
	if (rc == 0 && unpack_count(list) == 0)
		(void)puts(args->json ? "[]" : "none");
	else if (rc == 0 && args->json)
		print_json(list, 0);
	else if (rc == 0)
		print_items(f->of, list, unpack_key(state.result, "vm"));
	if (rc == 0 && !args->json && strcmp(f->name, "disks") == 0)
		print_attachments(unpack_key(unpack_key(answer.result, "status"), "attachments"));
	rpc_free(&answer);
	rpc_free(&state);
	return rc;
}

/* ---- the commands ---- */

static int run(const struct args *args, const char *command, const char *field, struct err *e)
{
	struct items items = {command, kind_field(&vm_kind, field), NULL};
	const char *verb = args->words[0];
	struct args conditional = *args;
	json_t *doc;

	if ((strcmp(verb, "ls") == 0 || strcmp(verb, "list") == 0) && args->n_words == 2)
		return list_items(args, items.field, e);
	if (strcmp(command, "disk") == 0 && (strcmp(verb, "resize") == 0 || strcmp(verb, "grow") == 0))
		return err_set(e, PROTO_E_INVALID, "unknown command 'vm disk %s': " RESIZE_HINT, verb);
	if ((!aliases_is_add(verb) && !aliases_is_rm(verb)) || args->n_words < 3)
		return err_set(e, PROTO_E_INVALID,
			       "usage: kedge vm %s add|rm VM ITEM, or ls VM (see kedge vm %s --help)", command,
			       command);
	doc = set_fetch(&conditional, args->words[1], e);
	if (!doc)
		return e->code;
	if (!json_object_get(doc, field))
		(void)json_object_set_new(doc, field, json_array());
	items.list = json_object_get(doc, field);
	expand(items.field, items.list);
	return set_apply(&conditional, command, doc, change(args, &items, e), e);
}

int command_vm_disk(const struct args *args, struct err *e)
{
	return run(args, "disk", "disks", e);
}

int command_vm_nic(const struct args *args, struct err *e)
{
	return run(args, "nic", "networks", e);
}

int command_vm_firewall(const struct args *args, struct err *e)
{
	return run(args, "firewall", "firewall", e);
}
