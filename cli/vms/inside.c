/* SPDX-License-Identifier: Apache-2.0
 * Prints the result of vm.inside. */
#include "cli/vms/inside.h"

#include "base/date.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"

#include <stdio.h>
#include <string.h>

#define CONSOLE_BYTES 2048
#define FRESH_FOR     (5 * USEC_PER_SEC)

static void print_console(const struct msgpack_object *inside, const char *title, const char *indent)
{
	char text[CONSOLE_BYTES] = "", *rest = NULL;

	(void)unpack_str(unpack_key(inside, "console"), text, sizeof text);
	for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest), title = indent)
		(void)printf("%s| %s\n", title, text_plain(line));
}

static void print_use(const char *title, const char *of, uint64_t used, uint64_t total)
{
	char used_text[32], total_text[32];

	size_format(used, used_text, sizeof used_text);
	size_format(total, total_text, sizeof total_text);
	(void)printf("%-15s %s%s%s of %s used\n", title, of, of[0] ? ": " : "", used_text, total_text);
}

void print_inside(const struct args *args, const char *vm)
{
	const struct msgpack_object *inside, *fs;
	struct rpc_answer answer = {0};
	char text[CELL_BYTES];
	uint64_t memory;
	usec_t sampled;

	(void)ask_call(args, ASK_READ, "vm.inside", ARGS(ARG_STR("name", vm), ARG_BOOL("fresh", true)), &answer,
		       &(struct err){0});
	inside = answer.result;
	memory = number_of(inside, "memory_bytes");
	if (text_of(inside, "os", text, sizeof text)[0])
		(void)printf("%-15s %s\n", "os", text);
	if (memory > 0)
		print_use("guest memory", "", memory - number_of(inside, "memory_available_bytes"), memory);
	for (size_t i = 0; (fs = unpack_at(unpack_key(inside, "file_systems"), i)); i++)
		print_use("file system", text_of(fs, "mount", text, sizeof text), number_of(fs, "used_bytes"),
			  number_of(fs, "total_bytes"));
	if (date_parse_rfc3339(text_of(inside, "time", text, sizeof text), &sampled) &&
	    sampled + FRESH_FOR < clock_wall())
		(void)printf("%-15s %s\n", "sampled", time_localize(text, sizeof text));
	print_console(inside, "console         ", "                ");
	rpc_free(&answer);
}

void print_last_lines(const struct args *args, const char *vm)
{
	struct rpc_answer answer = {0};

	(void)ask_call(args, ASK_READ, "vm.inside", ARGS(ARG_STR("name", vm)), &answer, &(struct err){0});
	print_console(answer.result, "    ", "    ");
	rpc_free(&answer);
}
