/* SPDX-License-Identifier: Apache-2.0
 * The output of the `show` commands: one field per line, sizes with units, and no empty fields. */
#include "base/date.h"
#include "cli/command.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"
#include "cli/output/wording.h"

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
	       (strip_suffix(ret, "_bytes") || strcmp(ret, "size") == 0 || strcmp(ret, "bytes") == 0 ||
		strcmp(ret, "grow_to") == 0 || strcmp(ret, "active-size") == 0);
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
		(void)text_copy(value, text, sizeof text);
		buf_printf(ret, "%s", time_localize(text, sizeof text));
	} else if (value && !unpack_is_nil(value)) {
		unpack_json(value, -1, ret);
	}
}

/* Recursion is bounded by UNPACK_DEPTH_MAX. */
void describe_value(const struct msgpack_object *value, bool is_size, struct buf *ret)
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
		describe_value(item, item_is_size, &text);
		if (text.len > 0)
			buf_printf(ret, "%s%s%s%.*s", ret->len > start ? ", " : "", name, name[0] ? "=" : "",
				   (int)text.len, (char *)text.data);
		buf_free(&text);
	}
}

static void print_field(const char *name, const struct msgpack_object *value, bool is_size)
{
	struct buf text = {0};

	describe_value(value, is_size, &text);
	if (text.len > 0)
		(void)printf("%-15s %.*s\n", name, (int)text.len, (char *)text.data);
	buf_free(&text);
}

static void print_pair(const char *name, const struct msgpack_object *value, bool is_size)
{
	if (!unpack_is_array(value))
		print_field(name, value, is_size);
	for (size_t k = 0; unpack_at(value, k); k++)
		print_field(k ? "" : name, unpack_at(value, k), false);
}

void print_fields(const struct msgpack_object *map)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char name[CELL_BYTES];
		bool is_size = read_key(key, value, name);

		print_pair(name, value, is_size);
	}
}

/* ---- what an administrator needs ---- */

static bool is_one_of(const char *name, const char *names)
{
	char word[CELL_BYTES + 2];

	(void)snprintf(word, sizeof word, " %s ", name);
	return strstr(names, word) != NULL;
}

static bool is_shown(const char *name, const struct msgpack_object *value)
{
	static const char internal[] =
		" id settled generation mac macs disk_serials kernel_digest initrd_digest next_start epoch led "
		"served applied silent_us attachments ";
	static const char if_set[] = " program_ended deleting fails leaving engine_unsound detaching filling "
				     "undecided_blocks unreadable_blocks repaired_blocks ";
	uint64_t number = 1;
	bool flag = true;

	(void)unpack_u64(value, &number);
	(void)unpack_bool(value, &flag);
	return !is_one_of(name, internal) && ((number && flag) || !is_one_of(name, if_set));
}

static void print_nics(const struct msgpack_object *vm)
{
	const struct msgpack_object *nic;
	char mac[NAME_BYTES_MAX];

	for (size_t i = 0; (nic = unpack_at(unpack_key(vm, "networks"), i)); i++) {
		struct buf text = {0};

		describe_value(nic, false, &text);
		if (!unpack_is_str(unpack_key(nic, "mac")) &&
		    *text_copy(unpack_at(unpack_key(vm, "macs"), i), mac, sizeof mac))
			buf_printf(&text, ", mac=%s", mac);
		(void)printf("%-15s %.*s\n", i ? "" : "networks", (int)text.len, (char *)text.data);
		buf_free(&text);
	}
}

static void print_replicas(const struct msgpack_object *replicas)
{
	char node[NAME_BYTES_MAX], problem[VALUE_BYTES];
	struct buf text = {0};

	describe_replicas(replicas, &text);
	(void)printf("%-15s %s\n", "replicas", (char *)text.data);
	for (size_t i = 0; unpack_at(replicas, i); i++)
		if (*text_of(unpack_at(replicas, i), "problem", problem, sizeof problem))
			(void)printf("%-15s %s: %s\n", "", text_of(unpack_at(replicas, i), "node", node, sizeof node),
				     problem);
	buf_free(&text);
}

static void print_uptime(const struct msgpack_object *booted)
{
	char time[TIME_BYTES], span[SPAN_TEXT_BYTES];
	usec_t since, now = clock_wall();

	if (date_parse_rfc3339(text_copy(booted, time, sizeof time), &since))
		(void)printf("%-15s %s\n", "uptime", span_text(now > since ? now - since : 0, span));
}

static void print_last_restart(const struct msgpack_object *restart)
{
	char time[TIME_BYTES], text[CELL_BYTES];

	if (*text_of(restart, "time", time, sizeof time))
		(void)printf("%-15s %s, because %s\n", "last restart", time_localize(time, sizeof time),
			     text_of(restart, "text", text, sizeof text));
}

static void print_detail(const struct msgpack_object *map, const char *name, const struct msgpack_object *value,
			 bool is_size)
{
	if (strcmp(name, "networks") == 0)
		print_nics(map);
	else if (strcmp(name, "replicas") == 0)
		print_replicas(value);
	else if (strcmp(name, "answers_at") == 0)
		print_field("address", value, false);
	else if (strcmp(name, "booted") == 0)
		print_uptime(value);
	else if (strcmp(name, "last_restart") == 0)
		print_last_restart(value);
	else if (strcmp(name, "fails") == 0)
		print_field("failed starts", value, false);
	else
		print_pair(is_size ? wording_of(name) : name, value, is_size);
	if (strcmp(name, "state") == 0)
		print_field("needs restart", unpack_key(map, "next_start"), false);
}

void print_details(const struct args *args, const struct msgpack_object *map)
{
	const struct msgpack_object *key, *value;

	if (args->all)
		print_fields(map);
	for (size_t i = 0; !args->all && unpack_pair(map, i, &key, &value); i++) {
		char name[CELL_BYTES];
		bool is_size = read_key(key, value, name);

		if (is_shown(name, value))
			print_detail(map, name, value, is_size);
	}
}

/* @attachment may be NULL. */
static void describe_attachment(const struct msgpack_object *attachment, char ret[VALUE_BYTES])
{
	char owner[NAME_BYTES_MAX];

	ret[0] = '\0';
	if (attachment)
		(void)snprintf(ret, VALUE_BYTES, "attached by %s, %s",
			       text_of(attachment, "owner", owner, sizeof owner),
			       flag_of(attachment, "plugged") ? "" : "not plugged in, ");
}

/* ---- objects without a method that reads one ---- */

/* @ret points into @answer. */
static int ask_listed(const struct args *args, const char *noun, const char *name, struct rpc_answer *answer,
		      const struct msgpack_object **ret, struct err *e)
{
	char method[NAME_BYTES_MAX], key[NAME_BYTES_MAX], listed[NAME_BYTES_MAX];
	int rc;

	(void)snprintf(method, sizeof method, "%s.list", noun);
	(void)snprintf(key, sizeof key, "%ss", noun);
	rc = ask_call(args, ASK_READ, method, NULL, answer, e);
	for (size_t i = 0; rc == 0 && (*ret = unpack_at(unpack_key(answer->result, key), i)); i++)
		if (strcmp(text_of(*ret, "name", listed, sizeof listed), name) == 0)
			return 0;
	return rc < 0 ? rc : err_set(e, PROTO_E_NOT_FOUND, "%s '%.80s' not found (kedge %s ls)", noun, name, noun);
}

int check_listed(const struct args *args, const char *noun, const char *name, struct err *e)
{
	const struct msgpack_object *item;
	struct rpc_answer answer = {0};
	int rc = ask_listed(args, noun, name, &answer, &item, e);

	rpc_free(&answer);
	return rc;
}

int show_listed(const struct args *args, const char *noun, struct err *e)
{
	const struct msgpack_object *item = NULL;
	struct rpc_answer answer = {0};
	int rc = ask_listed(args, noun, args->words[0], &answer, &item, e);

	if (rc == 0 && args->json)
		print_json(item, 0);
	else if (rc == 0)
		print_fields(item);
	rpc_free(&answer);
	return rc;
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
		char name[NAME_BYTES_MAX], size[32], problem[VALUE_BYTES], attachment[VALUE_BYTES];
		struct buf replicas = {0};

		if (strcmp(text_of(v, "vm", name, sizeof name), args->words[0]) != 0)
			continue;
		size_format(number_of(v, "size"), size, sizeof size);
		describe_replicas(unpack_key(v, "replicas"), &replicas);
		(void)text_of(v, "problem", problem, sizeof problem);
		describe_attachment(unpack_key(v, "attachment"), attachment);
		(void)printf("%-15s %s: %s, %s%s%sreplicas on %s%s%s\n", title, text_of(v, "name", name, sizeof name),
			     size, attachment, flag_of(v, "encrypted") ? "encrypted, " : "",
			     flag_of(v, "detaching") ? "being unplugged, " : "", (char *)replicas.data,
			     problem[0] ? "; " : "", problem);
		buf_free(&replicas);
		title = "";
	}
	rpc_free(&answer);
	return rc;
}
