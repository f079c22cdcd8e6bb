/* SPDX-License-Identifier: Apache-2.0
 * kedge stack ls and kedge stack show. */
#include "features/compose/cli/stack.h"

#include "cli/vms/exec.h"
#include "cli/arguments/size.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int stack_open(const struct args *args, struct stack *ret, struct err *e)
{
	int rc;

	*ret = (struct stack){.name = args->words[0]};
	if (!name_is_valid(ret->name))
		return err_set(e, PROTO_E_INVALID, "'%.64s' is not the name of a stack", ret->name);
	rc = ask_call(args, ASK_READ, "stack.list", ARGS(ARG_STR("name", ret->name)), &ret->answer, e);
	ret->row = unpack_at(unpack_key(ret->answer.result, "stacks"), 0);
	ret->vms = unpack_key(ret->row, "vms");
	ret->n_vms = unpack_count(ret->vms);
	if (rc == 0 && !ret->row)
		return err_set(e, PROTO_E_NOT_FOUND, "stack '%s' not found (kedge stack ls)", ret->name);
	if (rc == 0 && unpack_count(unpack_key(ret->answer.result, "stacks")) > 1)
		return err_set(e, PROTO_E_INVALID, "several projects have a stack '%s'; choose one with --project",
			       ret->name);
	return rc;
}

void stack_close(struct stack *s)
{
	rpc_free(&s->answer);
}

const char *stack_vm(const struct stack *s, size_t i, char ret[NAME_BYTES_MAX])
{
	return text_of(unpack_at(s->vms, i), "name", ret, NAME_BYTES_MAX);
}

static const char *text_or(const struct msgpack_object *map, const char *key, const char *otherwise,
			   char ret[CELL_BYTES])
{
	return *text_of(map, key, ret, CELL_BYTES) ? ret : otherwise;
}

static const char *reserved_by(const struct msgpack_object *stack, char ret[CELL_BYTES])
{
	size_format(number_of(stack, "reserved_bytes"), ret, CELL_BYTES);
	return ret;
}

static void add_cell(struct table *t, const char *key, const struct msgpack_object *stack)
{
	char text[CELL_BYTES];

	if (strcmp(key, "ready_vms") == 0)
		table_cell(t, "%llu/%zu", (unsigned long long)number_of(stack, key),
			   unpack_count(unpack_key(stack, "vms")));
	else
		table_cell(t, "%s", text_or(stack, key, "never", text));
}

int command_stack_ls(const struct args *args, struct err *e)
{
	static const struct result_view view = {"stacks", "Stack", "no stacks (kedge import compose.yaml)", add_cell,
						.has_projects = true};

	return ask_and_list(args, "stack.list", nullptr, &view, e);
}

/* ---- one stack ---- */

/* What the container itself says, or NULL. */
static json_t *ask_services(const struct args *args, const struct msgpack_object *vm)
{
	char name[NAME_BYTES_MAX], state[NAME_BYTES_MAX];
	struct guest g = {.vm = text_of(vm, "name", name, sizeof name)};
	json_t *reports = NULL;
	struct err ignored = {0};

	if (flag_of(vm, "reports_services") && strcmp(text_of(vm, "state", state, sizeof state), "running") == 0 &&
	    ask_connect(args, &g.client, &ignored) == 0)
		reports = ask_guest(&g, "kedge-services", NULL, &ignored);
	(void)net_client_close(g.client);
	return reports;
}

static const char *member(const json_t *object, const char *key, char ret[CELL_BYTES])
{
	const char *text = json_string_value(json_object_get(object, key));

	text_fit(ret, CELL_BYTES, text ? text : "");
	return text_plain(ret);
}

static json_t *describe_service(const struct msgpack_object *vm, const struct msgpack_object *service, json_t *reports)
{
	const struct msgpack_object *health = unpack_key(vm, "health");
	char name[CELL_BYTES], text[5][CELL_BYTES];
	json_t *row = json_pack(
		"{ss ss ss ss ss ss}", "name", text_of(service, "name", name, sizeof name), "vm",
		text_of(vm, "name", text[0], CELL_BYTES), "image", text_of(service, "image", text[1], CELL_BYTES),
		"state", text_of(vm, "state", text[2], CELL_BYTES), "health",
		text_of(health, "state", text[3], CELL_BYTES), "note", text_of(health, "reason", text[4], CELL_BYTES));

	for (size_t i = 0; row && i < json_array_size(reports); i++) {
		json_t *report = json_array_get(reports, i);

		if (*member(report, "name", text[0]) && strcmp(text[0], name) != 0)
			continue;
		(void)json_object_del(report, "name");
		(void)json_object_update(row, report);
		(void)json_array_remove(reports, i);
		break;
	}
	return row;
}

static json_t *describe_services(const struct args *args, const struct stack *s)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < s->n_vms; i++) {
		const struct msgpack_object *vm = unpack_at(s->vms, i), *service;
		json_t *reports = ask_services(args, vm);

		for (size_t k = 0; (service = unpack_at(unpack_key(vm, "services"), k)); k++)
			(void)json_array_append_new(rows, describe_service(vm, service, reports));
		json_decref(reports);
	}
	return rows;
}

static void print_services(const json_t *rows)
{
	static const char *const titles[] = {"SERVICE", "VM", "STATE", "HEALTH", "RESTARTS", "NOTE"};
	static const char *const keys[] = {"name", "vm", "state", "health"};
	char text[CELL_BYTES];
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const json_t *row = json_array_get(rows, i), *restarts = json_object_get(row, "restarts");
		bool is_healthy = strcmp(member(row, "health", text), "healthy") == 0;

		for (size_t k = 0; k < ARRAY_LEN(keys); k++)
			table_cell(&t, "%s", member(row, keys[k], text));
		table_cell(&t, restarts ? "%lld" : "-", (long long)json_integer_value(restarts));
		if (!is_healthy && *member(row, "check-output", text))
			table_cell(&t, "check: %s", text);
		else if (!is_healthy && json_integer_value(json_object_get(row, "exit-status")))
			table_cell(&t, "exited with status %lld",
				   (long long)json_integer_value(json_object_get(row, "exit-status")));
		else
			table_cell(&t, "%s", !is_healthy && *member(row, "note", text) ? text : "-");
	}
	table_print(&t, "");
}

static void print_stack(const struct stack *s, const json_t *rows)
{
	static const struct {
		const char *label, *key, *otherwise;
	} facts[] = {{"name", "name", "-"},
		     {"project", "project", "-"},
		     {"state", "state", "-"},
		     {"address", "address", "none"},
		     {"last backup", "last_backup", "never, for at least one VM"},
		     {"last drill", "last_drill", "never, for at least one VM"},
		     {"recovery plan", "recovery_plan", "none"}};
	char text[CELL_BYTES];

	for (size_t i = 0; i < ARRAY_LEN(facts); i++)
		(void)printf("%-15s %s\n", facts[i].label, text_or(s->row, facts[i].key, facts[i].otherwise, text));
	(void)printf("%-15s %s on each replica\n\n", "reserved", reserved_by(s->row, text));
	print_services(rows);
	if (!flag_of(s->row, "has_configuration_backup") && *text_of(s->row, "last_backup", text, sizeof text))
		print_warning("its network and secrets are in no backup; give its VMs a backup policy without include: "
			      "[none]");
}

static void print_as_json(const struct stack *s, json_t *rows)
{
	struct buf text = {0};
	json_t *whole;

	unpack_json(s->row, -1, &text);
	whole = json_loadb((const char *)text.data, text.len, 0, NULL);
	(void)json_object_set(whole, "services", rows);
	(void)json_dumpf(whole, stdout, JSON_INDENT(2));
	(void)putchar('\n');
	json_decref(whole);
	buf_free(&text);
}

int command_stack_show(const struct args *args, struct err *e)
{
	struct stack s;
	int rc = stack_open(args, &s, e);
	json_t *rows = rc == 0 ? describe_services(args, &s) : NULL;

	if (rc == 0 && args->json)
		print_as_json(&s, rows);
	else if (rc == 0)
		print_stack(&s, rows);
	json_decref(rows);
	stack_close(&s);
	return rc;
}
