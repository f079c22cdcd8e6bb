/* SPDX-License-Identifier: Apache-2.0
 * The commands that show: status, nodes, VMs. */
#include "cli/command.h"

#include "cli/vms/inside.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"
#include "cli/output/wording.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>

#define MESSAGE_BYTES  1024
#define CONSOLES_SHOWN 3
#define EFFECTS_SHOWN  10 /* the consequences of one alert */
#define MEMBER_COLUMNS 4  /* of the nodes, for a user without a cluster-wide role */

int ask_and_maybe_print(const struct args *args, const char *method, struct rpc_answer *answer, struct err *e)
{
	int rc = labels_check(args, e);

	if (rc < 0)
		return rc;
	rc = ask_call(args, ASK_READ, method, ARGS(ARG_IF(args->n_words > 0, ARG_STR("name", args->words[0]))), answer,
		      e);
	if (rc == 0)
		labels_narrow(args, answer);
	if (rc < 0 || !args->json)
		return rc < 0 ? rc : 1;
	print_json(answer->result, 0);
	return 0;
}

/* ---- nodes ---- */

/* "-" if the node has not reported its @total_key, or runs a release without @key. */
static void add_size_cell(struct table *t, const struct msgpack_object *node, const char *key, const char *total_key)
{
	char size[32] = "-";
	uint64_t bytes;

	if (number_of(node, total_key) > 0 && unpack_u64(unpack_key(node, key), &bytes))
		size_format(bytes, size, sizeof size);
	table_cell(t, "%s", size);
}

static void add_node_row(struct table *t, const struct msgpack_object *node)
{
	char text[CELL_BYTES];
	uint64_t room = number_of(node, "disk_room_bytes");

	table_cell(t, "%s", text_of(node, "name", text, sizeof text));
	table_cell(t, "%s", text_of(node, "state", text, sizeof text));
	table_cell(t, "%s%s", wording_of(text_of(node, "role", text, sizeof text)),
		   flag_of(node, "leader") ? ", leader" : "");
	table_cell(t, "%s", text_of(node, "address", text, sizeof text));
	if (t->columns == MEMBER_COLUMNS)
		return;
	table_cell(t, "%llu", (unsigned long long)number_of(node, "vms"));
	add_size_cell(t, node, "memory_bytes", "memory_bytes");
	add_size_cell(t, node, "memory_free_bytes", "memory_bytes");
	table_cell(t, "%llu", (unsigned long long)number_of(node, "cpus"));
	table_cell(t, "%s", text_of(node, "accel", text, sizeof text)[0] ? text : "-");
	table_cell(t, "%s", text_of(node, "guard", text, sizeof text));
	add_size_cell(t, node, "disk_free_bytes", "disk_room_bytes");
	if (room > 100)
		table_cell(t, "%llu%%", (unsigned long long)(number_of(node, "disk_promised_bytes") / (room / 100)));
	else
		table_cell(t, "-");
}

static void print_nodes(const struct msgpack_object *nodes, const char *indent)
{
	static const char *const titles[] = {"NODE",     "STATE", "ROLE",  "ADDRESS", "VMS",       "MEMORY",
					     "FREE MEM", "CPUS",  "ACCEL", "GUARD",   "FREE DISK", "PROVISIONED"};
	struct table t;

	table_begin(&t,
		    unpack_at(nodes, 0) && !unpack_key(unpack_at(nodes, 0), "vms") ? MEMBER_COLUMNS : ARRAY_LEN(titles),
		    titles);
	for (size_t i = 0; i < unpack_count(nodes); i++)
		add_node_row(&t, unpack_at(nodes, i));
	table_print(&t, indent);
}

int command_node_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "node.list", &answer, e);

	if (rc > 0)
		print_nodes(unpack_key(answer.result, "nodes"), "");
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

int command_node_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "node.show", &answer, e);

	if (rc > 0)
		print_details(args, unpack_key(answer.result, "node"));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* ---- VMs ---- */

static bool has_text(const struct msgpack_object *map, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, text, sizeof text), wanted) == 0;
}

/* NULL unless its QEMU runs, and its guest is not up. */
static const char *guest_problem(const struct msgpack_object *vm)
{
	if (!has_text(vm, "state", "running"))
		return NULL;
	return has_text(vm, "guest", "booting")          ? "booting"
	       : has_text(vm, "guest", "not-responding") ? "not responding"
							 : NULL;
}

static void add_reason(struct table *t, const char *, const struct msgpack_object *vm)
{
	char text[CELL_BYTES], reason[CELL_BYTES] = "";

	if (!flag_of(vm, "settled"))
		(void)text_of(vm, "reason", reason, sizeof reason);
	if (flag_of(vm, "isolated"))
		table_cell(t, "isolated%s%s", flag_of(vm, "settled") ? "" : "; ", reason);
	else if (text_of(vm, "next_start", text, sizeof text)[0])
		table_cell(t, "restart required: %s%s%s", text, guest_problem(vm) ? "; the guest is " : "",
			   guest_problem(vm) ? guest_problem(vm) : "");
	else if (guest_problem(vm))
		table_cell(t, "%s%sthe guest is %s", reason, reason[0] ? "; " : "", guest_problem(vm));
	else
		table_cell(t, "%s", reason);
}

static void print_vms(const struct msgpack_object *result, const char *indent)
{
	(void)result_view_print(&(struct result_view){"vms", "VmStatus", "no VMs yet: kedge vm create --help",
						      add_reason, .has_projects = true, .indent = indent},
				result);
}

int command_vm_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = args->node ? check_listed(args, "node", args->node, e) : 0;

	if (rc == 0)
		rc = ask_and_maybe_print(args, "vm.list", &answer, e);
	if (rc > 0 && (args->n_labels > 0 || args->node) && unpack_count(unpack_key(answer.result, "vms")) == 0)
		(void)printf("no VM %s%s\n", args->node ? "on this node" : "has these labels",
			     args->node && args->n_labels ? " has these labels" : "");
	else if (rc > 0)
		print_vms(answer.result, "");
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* Without a check, "ready" means only that the definition is in effect. A container's image may have a check. */
static const char *describe_ready(const struct msgpack_object *spec)
{
	const struct msgpack_object *container = unpack_key(spec, "container");
	char mode[16];

	if (unpack_is_str(unpack_key(unpack_key(unpack_key(spec, "ha"), "check"), "type")))
		return "passes its check";
	if (unpack_is_str(unpack_key(container, "image")) &&
	    strcmp(text_of(container, "healthcheck", mode, sizeof mode), "none") != 0)
		return "no failure reported";
	return "not checked";
}

static void print_health(const struct args *args, bool can_be_checked)
{
	char state[16], reason[MESSAGE_BYTES];
	const struct msgpack_object *health;
	struct rpc_answer answer = {0};
	struct err e = {0};
	int rc = ask_call(args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", "vm"), ARG_STR("name", args->words[0])),
			  &answer, &e);

	health = rc == 0 ? unpack_key(answer.result, "health") : NULL;
	(void)text_of(health, "reason", reason, sizeof reason);
	if (strcmp(text_of(health, "state", state, sizeof state), "ready") == 0)
		(void)printf("%-15s %s\n", "health",
			     can_be_checked ? describe_ready(unpack_key(answer.result, "spec")) : "not checked");
	else if (state[0])
		(void)printf("%-15s %s%s%s\n", "health", state, reason[0] ? ": " : "", reason);
	rpc_free(&answer);
}

/* Snapshots inside the cluster do not count. */
static void print_last_backup(const struct args *args)
{
	char newest[TIME_BYTES] = "", time[TIME_BYTES], name[NAME_BYTES_MAX];
	const struct msgpack_object *row;
	struct rpc_answer answer = {0};
	struct err e = {0};
	int rc = ask_call(args, ASK_READ, "backup.list", NULL, &answer, &e);

	for (size_t i = 0; (row = unpack_at(unpack_key(answer.result, "backups"), i)); i++)
		if (flag_of(row, "vm_exists") && strcmp(text_of(row, "vm", name, sizeof name), args->words[0]) == 0 &&
		    strcmp(text_of(row, "target", name, sizeof name), "builtin") != 0 &&
		    strcmp(text_of(row, "newest", time, sizeof time), newest) > 0)
			memcpy(newest, time, sizeof newest);
	if (rc == 0)
		(void)printf("%-15s %s\n", "last backup", newest[0] ? time_localize(newest, sizeof newest) : "never");
	rpc_free(&answer);
}

static void print_spoofed(const struct args *args, const char *name)
{
	const struct msgpack_object *vm;
	struct rpc_answer answer = {0};
	char text[NAME_BYTES_MAX];

	(void)ask_call(args, ASK_READ, "metrics.top", ARGS(ARG_STR("kind", "vm")), &answer, &(struct err){0});
	for (size_t i = 0; (vm = unpack_at(unpack_key(answer.result, "vms"), i)); i++)
		if (strcmp(text_of(vm, "name", text, sizeof text), name) == 0 && number_of(vm, "spoofed_frames") > 0)
			(void)printf(
				"%-15s dropped %llu of its frames for a foreign address or VLAN; see the NIC fields "
				"any-mac, trunk and address\n",
				"anti-spoofing", (unsigned long long)number_of(vm, "spoofed_frames"));
	rpc_free(&answer);
}

int command_vm_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char state[16];
	int rc = ask_and_maybe_print(args, "vm.show", &answer, e);
	const struct msgpack_object *vm = unpack_key(answer.result, "vm");
	bool is_running = strcmp(text_of(vm, "state", state, sizeof state), "running") == 0;

	if (rc > 0) {
		print_details(args, vm);
		print_health(args, is_running && !flag_of(vm, "isolated"));
		print_last_backup(args);
	}
	if (rc > 0 && print_vm_disks(args, e) < 0)
		print_warning("cannot list the disks: %s", e->text);
	if (rc > 0 && is_running) {
		print_spoofed(args, args->words[0]);
		print_inside(args, args->words[0]);
	}
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* ---- status ---- */

static void print_silence(const struct msgpack_object *alert)
{
	const struct msgpack_object *silence = unpack_key(alert, "silence");
	char until[TIME_BYTES], by[CELL_BYTES], reason[CELL_BYTES];

	if (text_of(silence, "until", until, sizeof until)[0])
		(void)printf("    silenced until %s by %s: %s\n", time_localize(until, sizeof until),
			     text_of(silence, "by", by, sizeof by), text_of(silence, "reason", reason, sizeof reason));
}

static bool is_consequence(const struct msgpack_object *alert)
{
	return unpack_key(alert, "caused_by") != NULL;
}

/* Returns the first of @alerts that @consequence names as its cause, or NULL. */
static const struct msgpack_object *cause_of(const struct msgpack_object *alerts,
					     const struct msgpack_object *consequence)
{
	char code[NAME_BYTES_MAX], object[NAME_BYTES_MAX];
	const struct msgpack_object *a;

	(void)text_of(unpack_key(consequence, "caused_by"), "code", code, sizeof code);
	(void)text_of(unpack_key(consequence, "caused_by"), "object", object, sizeof object);
	for (size_t i = 0; code[0] && (a = unpack_at(alerts, i)); i++)
		if (has_text(a, "code", code) && has_text(a, "object", object) && !is_consequence(a))
			return a;
	return NULL;
}

/* The remedy of the cause covers its consequences. Only a symptom, which is about the same object, adds its own. */
static void print_consequences(const struct msgpack_object *alerts, const struct msgpack_object *cause)
{
	char text[MESSAGE_BYTES], remedy[MESSAGE_BYTES];
	const struct msgpack_object *a;
	size_t count = 0;

	for (size_t i = 0; (a = unpack_at(alerts, i)); i++) {
		if (cause_of(alerts, a) != cause || count++ >= EFFECTS_SHOWN)
			continue;
		(void)text_of(a, "text", text, sizeof text);
		(void)text_of(a, "remedy", remedy, sizeof remedy);
		if (unpack_key(a, "symptom_of"))
			(void)printf("    symptom: %s%s%s\n", text, remedy[0] ? ": " : "", remedy);
		else
			(void)printf("    consequence: %s\n", text);
	}
	if (count > EFFECTS_SHOWN)
		(void)printf("    and %zu more (kedge alert ls)\n", count - EFFECTS_SHOWN);
}

/* A guest that is within its time to boot is no problem yet, but all is not well either. */
static void print_verdict(const struct msgpack_object *s)
{
	const struct msgpack_object *vm, *first = NULL;
	char text[MESSAGE_BYTES];
	size_t count = 0;

	for (size_t i = 0; (vm = unpack_at(unpack_key(s, "vms"), i)); i++)
		if (guest_problem(vm) && count++ == 0)
			first = vm;
	if (first)
		(void)printf("No alerts, but the guest of %s is %s", text_of(first, "name", text, sizeof text),
			     guest_problem(first));
	if (count > 1)
		(void)printf(", and %zu more are not up yet", count - 1);
	(void)text_of(s, "may_fail", text, sizeof text);
	(void)printf("%s.%s%s\n", first ? "" : "All is well", text[0] ? " " : "", wording_of(text));
}

/* Names the members that may fail, where the sentence before it names one that may not. */
static void print_survivable(const struct msgpack_object *s)
{
	const struct msgpack_object *names = unpack_key(s, "survives_failure_of");
	char text[NAME_BYTES_MAX];
	size_t n = unpack_count(names);

	if (n == 0 || !has_text(s, "failover", "no") || text_of(s, "only_voter", text, sizeof text)[0])
		return;
	(void)printf("The cluster survives the failure of ");
	for (size_t i = 0; i < n; i++)
		(void)printf("%s%s", text_copy(unpack_at(names, i), text, sizeof text),
			     i + 1 == n   ? ".\n"
			     : i + 2 == n ? " or "
					  : ", ");
}

static void print_problems(const struct args *args, const struct msgpack_object *s)
{
	const struct msgpack_object *problems = unpack_key(s, "problems"), *alerts = unpack_key(s, "alerts");
	char text[MESSAGE_BYTES], remedy[MESSAGE_BYTES], may_fail[MESSAGE_BYTES];

	(void)text_of(s, "may_fail", may_fail, sizeof may_fail);
	if (unpack_count(problems) == 0) {
		(void)printf("\n");
		print_verdict(s);
		print_survivable(s);
		return;
	}
	(void)printf("\nwhat is wrong:\n");
	for (size_t i = 0, shown = 0; i < unpack_count(problems); i++) { /* each has its alert at the same place */
		if (is_consequence(unpack_at(alerts, i)))
			continue;
		(void)text_of(unpack_at(alerts, i), "remedy", remedy, sizeof remedy);
		(void)printf("  - %s%s%s\n", text_copy(unpack_at(problems, i), text, sizeof text),
			     remedy[0] ? "\n    " : "", remedy);
		print_consequences(alerts, unpack_at(alerts, i));
		print_silence(unpack_at(alerts, i));
		if (has_text(unpack_at(alerts, i), "code", "vm-not-responding") && shown++ < CONSOLES_SHOWN)
			print_last_lines(args, text_of(unpack_at(alerts, i), "object", text, NAME_BYTES_MAX));
	}
	if (may_fail[0])
		(void)printf("%s\n", wording_of(may_fail));
	print_survivable(s);
}

static void print_for_check(const struct msgpack_object *alerts, const struct msgpack_object *a)
{
	char text[MESSAGE_BYTES];

	(void)printf("  %s", text_of(a, "text", text, sizeof text));
	if (!has_text(a, "code", "volume-degraded") &&
	    text_of(a, "since", text, sizeof text)[0]) /* its text has the time */
		(void)printf(", since %s", time_localize(text, sizeof text));
	if (text_of(a, "remedy", text, sizeof text)[0])
		(void)printf(": %s", text);
	(void)printf("\n");
	print_consequences(alerts, a);
	print_silence(a);
}

static int check(const struct msgpack_object *s, bool quiet)
{
	const struct msgpack_object *alerts = unpack_key(s, "alerts"), *a;
	int code = unpack_count(alerts) ? CHECK_WARNING : CHECK_OK;
	char text[MESSAGE_BYTES];
	size_t n = 0;

	for (size_t i = 0; (a = unpack_at(alerts, i)); i++) {
		n += !is_consequence(a);
		if (has_text(a, "severity", "critical"))
			code = CHECK_CRITICAL;
	}
	if (quiet)
		return code;
	(void)text_of(s, "may_fail", text, sizeof text);
	if (n == 0)
		print_verdict(s);
	else
		(void)printf("%zu problem%s.%s%s\n", n, n == 1 ? "" : "s", text[0] ? " " : "", wording_of(text));
	for (size_t i = 0; (a = unpack_at(alerts, i)); i++)
		if (!is_consequence(a))
			print_for_check(alerts, a);
	return code;
}

static void print_status(const struct args *args, const struct msgpack_object *s)
{
	char text[CELL_BYTES], leader[NAME_BYTES_MAX];
	bool quorum = flag_of(s, "quorum");

	(void)text_of(s, "leader", leader, sizeof leader);
	(void)printf("cluster %s", text_of(s, "cluster", text, sizeof text));
	(void)printf("   quorum: %s   leader: %s   term %llu   (reported by %s%s)\n", quorum ? "yes" : "NO",
		     leader[0] ? leader : "none", (unsigned long long)number_of(s, "term"),
		     text_of(s, "node", text, sizeof text), flag_of(s, "stale") ? ", from local state" : "");
	if (!quorum)
		(void)printf("NO LEADER. The following is this node's local state and may be out of date.\n");
	else if (flag_of(s, "outdated"))
		(void)printf("This node has no lease or is catching up. The following may be out of date.\n");
	(void)printf("\n");
	print_nodes(unpack_key(s, "nodes"), "  ");
	if (number_of(s, "level") >= CLUSTER_LEVEL_LOWEST ||
	    unpack_count(unpack_key(s, "vms")) > 0) { /* else unknown */
		(void)printf("\n");
		print_vms(s, "  ");
	}
	if (unpack_count(unpack_key(s, "volumes")) > 0) {
		(void)printf("\n");
		print_volumes(unpack_key(s, "volumes"), "  ");
	}
	print_problems(args, s);
	if (flag_of(unpack_key(s, "power"), "active"))
		(void)printf("in progress: %s\n", text_of(unpack_key(s, "power"), "text", text, sizeof text));
	if (text_of(s, "level_rises", text, sizeof text)[0])
		(void)printf("upgrade: rollback to the previous release is possible until %s\n",
			     time_localize(text, sizeof text));
	for (size_t i = 0; i < unpack_count(unpack_key(s, "level_waits_for")); i++)
		(void)printf("upgrade: waiting until %s runs the new release\n",
			     text_copy(unpack_at(unpack_key(s, "level_waits_for"), i), text, sizeof text));
}

int command_status(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "status", ARGS(ARG_IF(!args->json, ARG_BOOL("brief", true))), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	if (args->check && rc < 0) {
		(void)printf("unknown: %s\n", e->text);
		rc = CHECK_UNKNOWN;
	} else if (args->check) {
		rc = check(answer.result, args->json);
	} else if (rc == 0 && !args->json) {
		if (witness_answered(answer.result))
			witness_print_status(answer.result);
		else
			print_status(args, answer.result);
	}
	rpc_free(&answer);
	return rc;
}
