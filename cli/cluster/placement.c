/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm explain`, `kedge capacity` and `kedge simulate fail`. */
#include "cli/cluster/placement.h"

#include "cli/feature.h"
#include "cli/output/wording.h"
#include "cli/output/result_table.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void print_admission_warning(const struct args *args, const struct msgpack_object *result)
{
	char text[ANSWER_BYTES_MAX];

	if (!args->json && text_of(result, "warning", text, sizeof text)[0])
		print_warning("%s", text);
}

int ask_and_print(const struct args *args, const char *method, const struct arg *params,
		  void (*print)(const struct msgpack_object *result), struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, method, params, &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print(answer.result);
	rpc_free(&answer);
	return rc;
}

void table_text_cell(struct table *t, const struct msgpack_object *row, const char *key)
{
	char text[CELL_BYTES];

	table_cell(t, "%s", text_of(row, key, text, sizeof text)[0] ? text : "-");
}

static void print_if_set(const char *prefix, const struct msgpack_object *map, const char *key)
{
	char text[CELL_BYTES];

	if (text_of(map, key, text, sizeof text)[0])
		(void)printf("%s%s", prefix, text);
}

static bool failover_is(const struct msgpack_object *map, const char *answer)
{
	char text[16];

	return strcmp(text_of(map, "failover", text, sizeof text), answer) == 0;
}

static void print_explanation(const struct msgpack_object *result)
{
	const struct msgpack_object *failover = unpack_key(result, "failover");

	print_if_set("VM ", result, "name");
	print_if_set(" is ", result, "state");
	print_if_set(" on ", result, "node");
	print_if_set(": ", result, "reason");
	print_if_set(".\nIf its node fails, it ", failover, "outcome");
	print_if_set(" on ", failover, "to");
	print_if_set(failover_is(failover, "unverified") ? ", but " : ": ", failover, "reason");
	(void)printf(".\n\n");
	(void)result_view_print(&(struct result_view){.key = "nodes", .result = "NodeVerdict"}, result);
}

int command_vm_explain(const struct args *args, struct err *e)
{
	return ask_and_print(args, "vm.explain", ARGS(ARG_STR("name", args->words[0])), print_explanation, e);
}

static void failure_cell(struct table *t, const struct msgpack_object *row)
{
	const struct msgpack_object *failure = unpack_key(row, "failure");
	uint64_t stopped = number_of(failure, "stopped_vms");

	if (!flag_of(failure, "quorum"))
		table_cell(t, "quorum is lost");
	else if (stopped > 0)
		table_cell(t, "%" PRIu64 " %s", stopped, stopped == 1 ? "VM stops" : "VMs stop");
	else if (number_of(failure, "shortfall_bytes") > 0)
		table_cell(t, "memory is overcommitted");
	else if (failover_is(failure, "no"))
		table_text_cell(t, failure, "cause");
	else
		table_cell(t, "%s", failover_is(failure, "unverified") ? "not verified yet" : "tolerated");
}

static void add_capacity_cell(struct table *t, const char *key, const struct msgpack_object *row)
{
	if (strcmp(key, "failure") == 0)
		failure_cell(t, row);
	else if (strcmp(key, "vcpus") == 0)
		table_cell(t, "%" PRIu64 "/%" PRIu64, number_of(row, "vcpus"), number_of(row, "vcpus_max"));
	else if (!flag_of(row, "available"))
		table_cell(t, "%s", flag_of(row, "witness") ? "witness" : "unavailable");
	else
		table_cell(t, "%s",
			   flag_of(row, "failing")    ? "failing"
			   : flag_of(row, "flapping") ? "flapping"
						      : "available");
}

static void print_capacity(const struct msgpack_object *result)
{
	(void)result_view_print(&(struct result_view){"nodes", "NodeCapacity", .add_own_cell = add_capacity_cell},
				result);
	if (unpack_count(unpack_key(result, "zones")) > 0) {
		(void)printf("\n");
		(void)result_view_print(
			&(struct result_view){"zones", "ZoneCapacity", .add_own_cell = add_capacity_cell}, result);
	}
	(void)printf("\nN+1: %s", failover_is(result, "unverified") ? "not verified yet"
				  : flag_of(result, "n_plus_1")     ? "yes"
								    : "no (see kedge simulate fail NODE)");
	if (!flag_of(result, "n_plus_1") || failover_is(result, "unverified")) {
		char may_fail[ANSWER_BYTES_MAX];

		if (text_of(result, "may_fail", may_fail, sizeof may_fail)[0])
			(void)printf("\n%s", wording_of(may_fail));
	}
	print_if_set("\nAdmission: ", result, "admission");
	(void)printf("\nVMs without a node: %" PRIu64 "\n", number_of(result, "waiting_vms"));
}

int command_capacity(const struct args *args, struct err *e)
{
	if (args->forecast)
		return cli_forecast(args, e);
	return ask_and_print(args, "capacity.show", NULL, print_capacity, e);
}

static bool has_stopping_vm(const struct msgpack_object *result)
{
	const struct msgpack_object *vm;
	char outcome[16];

	for (size_t i = 0; (vm = unpack_at(unpack_key(result, "vms"), i)); i++)
		if (strcmp(text_of(vm, "outcome", outcome, sizeof outcome), "stops") == 0)
			return true;
	return false;
}

/* The table below has the cause for each VM. */
static void print_tolerance(const struct msgpack_object *result)
{
	char cause[ANSWER_BYTES_MAX];

	(void)text_of(result, "cause", cause, sizeof cause);
	if (failover_is(result, "unverified"))
		(void)printf(" is not verified yet: %s", cause);
	else if (flag_of(result, "tolerated"))
		(void)printf(" is tolerated");
	else if (!flag_of(result, "quorum"))
		(void)printf(" is not tolerated: %s", cause[0] ? cause : "the cluster loses its quorum");
	else if (unpack_is_str(unpack_key(result, "overcommitted")))
		print_if_set(" is not tolerated: it overcommits the memory of ", result, "overcommitted");
	else if (!cause[0] || has_stopping_vm(result))
		(void)printf(" is not tolerated");
	else
		(void)printf(" is not tolerated: %s", cause);
	(void)printf(".\n");
}

static void print_simulation(const struct msgpack_object *result)
{
	const struct msgpack_object *failed = unpack_key(result, "failed"), *vms = unpack_key(result, "vms");
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(failed); i++)
		(void)printf("%s%s", i ? ", " : "A failure of ", text_copy(unpack_at(failed, i), name, sizeof name));
	print_tolerance(result);
	if (unpack_count(vms) == 0)
		return;
	(void)printf("\n");
	(void)result_view_print(&(struct result_view){.key = "vms", .result = "FailureOutcome"}, result);
}

int command_simulate_fail(const struct args *args, struct err *e)
{
	struct buf list = {0};
	int rc;

	for (size_t i = 0; i < args->n_words; i++)
		buf_printf(&list, "%s%s", i ? "," : "", args->words[i]);
	buf_append(&list, "", 1);
	rc = ask_and_print(args, "capacity.simulate", ARGS(ARG_STR("fail", (const char *)list.data)), print_simulation,
			   e);
	buf_free(&list);
	return rc;
}
