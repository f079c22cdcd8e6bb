/* SPDX-License-Identifier: Apache-2.0
 * The output of the `show` commands: one field per line, sizes with units, and no empty fields. */
#include "cli/command.h"
#include "cli/size.h"

#include <stdio.h>
#include <string.h>

#define VALUE_BYTES 4096

static bool strip_suffix(char *key, const char *suffix)
{
	size_t n = strlen(key), m = strlen(suffix);

	if (n <= m || strcmp(key + n - m, suffix) != 0)
		return false;
	key[n - m] = '\0';
	return true;
}

/* Copy @key without its unit. Returns whether the value is a size in bytes. */
static bool read_key(const struct msgpack_object *key, const struct msgpack_object *value, char ret[CELL_BYTES])
{
	uint64_t number;

	(void)text_copy(key, ret, CELL_BYTES);
	return unpack_u64(value, &number) &&
	       (strip_suffix(ret, "_bytes") || strcmp(ret, "size") == 0 || strcmp(ret, "grow_to") == 0);
}

static void describe_scalar(const struct msgpack_object *value, bool is_size, struct buf *ret)
{
	char text[VALUE_BYTES];
	uint64_t number;
	bool flag;

	if (is_size && unpack_u64(value, &number)) {
		size_format(number, text, sizeof text);
		buf_printf(ret, "%s", text);
	} else if (unpack_bool(value, &flag)) {
		buf_printf(ret, "%s", flag ? "yes" : "no");
	} else if (unpack_is_str(value)) {
		buf_printf(ret, "%s", text_copy(value, text, sizeof text));
	} else if (!unpack_is_nil(value)) {
		unpack_json(value, -1, ret);
	}
}

/* Recursion is bounded by UNPACK_DEPTH_MAX. */
static void describe(const struct msgpack_object *value, bool is_size, struct buf *ret)
{
	size_t start = ret->len;

	if (!unpack_is_map(value) && !unpack_is_array(value))
		describe_scalar(value, is_size, ret);
	for (size_t i = 0; i < unpack_count(value); i++) {
		const struct msgpack_object *key, *item = unpack_at(value, i);
		char name[CELL_BYTES] = "";
		struct buf text = {0};
		bool item_is_size = unpack_pair(value, i, &key, &item) && read_key(key, item, name);

		if (strcmp(name, "port") == 0 && unpack_count(value) == 1) /* an item of `ports` */
			name[0] = '\0';
		describe(item, item_is_size, &text);
		if (text.len > 0)
			buf_printf(ret, "%s%s%s%.*s", ret->len > start ? ", " : "", name, name[0] ? "=" : "",
				   (int)text.len, (char *)text.data);
		buf_free(&text);
	}
}

void print_field(const char *name, const struct msgpack_object *value, bool is_size)
{
	struct buf text = {0};

	describe(value, is_size, &text);
	if (text.len > 0)
		(void)printf("%-15s %.*s\n", name, (int)text.len, (char *)text.data);
	buf_free(&text);
}

void print_fields(const struct msgpack_object *map)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char name[CELL_BYTES];
		bool is_size = read_key(key, value, name);

		if (!unpack_is_array(value))
			print_field(name, value, is_size);
		for (size_t k = 0; unpack_at(value, k); k++)
			print_field(k ? "" : name, unpack_at(value, k), false);
	}
}

int print_vm_disks(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	const struct msgpack_object *volumes;
	const char *title = "disks";
	int rc = ask_call(args, ASK_READ, "volume.list", NULL, &answer, e);

	volumes = unpack_key(answer.result, "volumes");
	for (size_t i = 0; i < unpack_count(volumes); i++) {
		const struct msgpack_object *v = unpack_at(volumes, i);
		char name[NAME_BYTES_MAX], size[32], problem[VALUE_BYTES];
		struct buf replicas = {0};

		if (strcmp(text_of(v, "vm", name, sizeof name), args->words[0]) != 0)
			continue;
		size_format(number_of(v, "size"), size, sizeof size);
		describe_replicas(unpack_key(v, "replicas"), &replicas);
		(void)text_of(v, "problem", problem, sizeof problem);
		(void)printf("%-15s %s: %s, %s%sreplicas on %s%s%s\n", title, text_of(v, "name", name, sizeof name),
			     size, flag_of(v, "encrypted") ? "encrypted, " : "",
			     flag_of(v, "detaching") ? "being unplugged, " : "", (char *)replicas.data,
			     problem[0] ? "; " : "", problem);
		buf_free(&replicas);
		title = "";
	}
	rpc_free(&answer);
	return rc;
}
