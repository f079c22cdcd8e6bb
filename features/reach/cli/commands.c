/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm reach` and `kedge vm drops`. */
#include "cli/feature.h"
#include "cli/output/result_table.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct target {
	char host[256], protocol[8];
	uint64_t port; /* 0: a ping */
};

/* HOST, HOST:PORT or HOST:PORT/udp. An IPv6 address needs brackets before a port. */
static int read_target(const char *text, struct target *ret, struct err *e)
{
	const char *host = text + (text[0] == '['), *colon = strchr(text, ':');
	const bool is_bare = host == text && colon != strrchr(text, ':');
	const size_t length = is_bare ? strlen(text) : strcspn(host, host == text ? ":" : "]");
	const char *rest = host + length + (host[length] == ']');
	char *end = NULL;

	*ret = (struct target){.protocol = "tcp"};
	(void)snprintf(ret->host, sizeof ret->host, "%.*s", (int)length, host);
	if (rest[0] == ':' && isdigit((unsigned char)rest[1]))
		ret->port = strtoull(rest + 1, &end, 10);
	if (end && ret->port)
		rest = end;
	if (ret->port && *rest == '/')
		text_fit(ret->protocol, sizeof ret->protocol, rest + 1);
	else if (*rest)
		return err_set(e, PROTO_E_INVALID, "invalid target '%.80s'; expected HOST, HOST:PORT or HOST:PORT/udp",
			       text);
	return 0;
}

static int ask_node(const struct args *args, const struct target *t, struct rpc_answer *answer, struct err *e)
{
	const char *nic = option_value(args, "--nic");

	if (nic && (!nic[0] || nic[strspn(nic, "0123456789")]))
		return err_set(e, PROTO_E_INVALID, "invalid --nic; expected an index from kedge vm nic ls %s",
			       args->words[0]);
	return ask_call(args, ASK_SLOW, "vm.reach",
			ARGS(ARG_STR("name", args->words[0]), ARG_STR("host", t->host),
			     ARG_BOOL("inbound", option_value(args, "--from")),
			     ARG_IF(nic, ARG_U64("nic", nic ? strtoull(nic, NULL, 10) : 0)),
			     ARG_IF(t->port, ARG_U64("port", t->port)),
			     ARG_IF(t->port, ARG_STR("protocol", t->protocol))),
			answer, e);
}

static int conclude(const struct args *args, const char *target, const struct msgpack_object *result, struct err *e)
{
	const char *way = option_value(args, "--from") ? "from" : "to", *vm = args->words[0];
	char verdict[16], step[16];

	if (args->json)
		print_json(result, 0);
	else
		(void)result_view_print(&(struct result_view){"steps", .result = "ReachStep"}, result);
	(void)text_of(result, "step", step, sizeof step);
	if (strcmp(text_of(result, "reachable", verdict, sizeof verdict), "no") == 0)
		return err_set(e, PROTO_E_CONFLICT, "vm %s: traffic %s %s fails at the step '%s'", vm, way, target,
			       step);
	if (strcmp(verdict, "yes") != 0)
		return err_set(e, PROTO_E_NOT_YET, "vm %s: no step fails for traffic %s %s, but '%s' is unverified", vm,
			       way, target, step);
	if (!args->json)
		(void)printf("vm %s: traffic %s %s passes\n", vm, way, target);
	return 0;
}

static int reach(const struct args *args, struct err *e)
{
	const char *from = option_value(args, "--from"), *text = args->n_words > 1 ? args->words[1] : from;
	struct rpc_answer answer = {0};
	struct target target;
	int rc;

	if (!text || (from && args->n_words > 1))
		return err_set(
			e, PROTO_E_INVALID,
			"give either HOST[:PORT] or --from HOST[:PORT], as in kedge vm reach %s 192.168.1.20:443",
			args->words[0]);
	rc = read_target(text, &target, e);
	if (rc == 0)
		rc = ask_node(args, &target, &answer, e);
	if (rc == 0)
		rc = conclude(args, text, answer.result, e);
	rpc_free(&answer);
	return rc;
}

static void add_age(struct table *t, const char *key, const struct msgpack_object *drop)
{
	const unsigned age = (unsigned)number_of(drop, key);

	table_cell(t, age < 120 ? "%u s ago" : "%u min ago", age < 120 ? age : age / 60);
}

static int drops(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_SLOW, "vm.drops", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && unpack_count(unpack_key(answer.result, "drops")) == 0)
		(void)printf("vm %s: no recent drops\n", args->words[0]);
	else if (rc == 0)
		(void)result_view_print(&(struct result_view){"drops", "DroppedPacket", .add_own_cell = add_age},
					answer.result);
	rpc_free(&answer);
	return rc;
}

static const struct command reach_commands[] = {
	{"vm reach", "VM HOST[:PORT[/udp]] | VM --from HOST[:PORT[/udp]] [--nic INDEX]",
	 "find out why a VM cannot reach a host, or the reverse",
	 "  kedge vm reach till 192.168.1.20:443\n"
	 "  kedge vm reach web --from 192.168.1.7:22\n"
	 "HOST is an IP address, a VM or a DNS name. With --from, PORT is the VM's. Without a port, it tests\n"
	 "a ping. Exits with 5 if a step fails, and with 15 if one is unverified.",
	 "--from --nic", 2 | MAY_LACK_LAST, reach},
	{"vm drops", "VM", "list the last packets that a VM's NICs have dropped, with the reason",
	 "Drops are kept for an hour, or until the VM moves, its rules change, or kedged restarts.", "", 1, drops},
	{0},
};

static const struct cli_group groups[] = {{reach_commands, .before = "vm insert"}, {0}};
static const struct cli_option options[] = {
	{.name = "--from", .has_value = true}, {.name = "--nic", .has_value = true}, {0}};

const struct cli_feature reach_cli[] = {{.groups = groups, .options = options}};
