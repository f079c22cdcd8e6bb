/* SPDX-License-Identifier: Apache-2.0
 * `kedge selftest`: checks the nodes one after the other, and prints a report with remedies. */
#include "features/selftest/cli/selftest.h"

#include "cli/feature.h"
#include "cli/output/transfer.h"
#include "net/leased.h"

#include <stdio.h>
#include <string.h>
#include <sys/timex.h>

#define CLOCK_SECONDS_MAX 2

void selftest_report(struct selftest *t, const char *node, const char *check, const char *result, const char *detail,
		     const char *remedy)
{
	if (strcmp(result, "failed") == 0)
		t->n_failed++;
	else if (strcmp(result, "ok") != 0)
		t->n_others++;
	pack_map(&t->report);
	pack_kv_str(&t->report, "node", node);
	pack_kv_str(&t->report, "check", check);
	pack_kv_str(&t->report, "result", result);
	pack_kv_str(&t->report, "detail", detail);
	pack_kv_str(&t->report, "remedy", remedy);
	pack_end(&t->report);
	if (t->args->json)
		return;
	(void)printf("%s  %-8s  %-7s  %s\n", node, check, result, detail);
	if (remedy)
		(void)printf("    remedy: %s\n", remedy);
	(void)fflush(stdout);
}

static void check_clock(struct selftest *t, const char *node, usec_t time)
{
	double seconds = (double)(int64_t)(time - clock_wall()) / USEC_PER_SEC;
	bool is_close = seconds >= -CLOCK_SECONDS_MAX && seconds <= CLOCK_SECONDS_MAX;
	int state = adjtimex(&(struct timex){0});
	bool is_synced = state >= 0 && state != TIME_ERROR;
	char detail[REASON_BYTES_MAX];

	(void)snprintf(detail, sizeof detail, "%+.1f s from this machine's%s", seconds,
		       is_synced ? "" : ", which is not synchronized");
	selftest_report(t, node, "clock",
			!is_close   ? "failed"
			: is_synced ? "ok"
				    : "unknown",
			detail, is_close && is_synced ? NULL : "run timedatectl set-ntp true on both");
}

/* Fails only for a role that may not run the self-test, which could not remove its snapshot either. */
static int check_hardware(struct selftest *t, const char *node, struct err *e)
{
	char check[NAME_BYTES_MAX], result[NAME_BYTES_MAX], detail[ANSWER_BYTES_MAX], remedy[ANSWER_BYTES_MAX];
	const struct msgpack_object *item;
	struct rpc_answer answer = {0};
	int rc = ask_call(t->args, ASK_READ, "node.selftest", ARGS(ARG_STR("node", node)), &answer, e);

	if (rc < 0 && rc != PROTO_E_DENIED)
		selftest_report(t, node, "node", "failed", e->text, "see kedge status");
	else if (rc == 0)
		check_clock(t, node, number_of(answer.result, "time_us"));
	for (size_t i = 0; (item = unpack_at(unpack_key(answer.result, "checks"), i)); i++)
		selftest_report(t, node, text_of(item, "check", check, sizeof check),
				text_of(item, "result", result, sizeof result),
				text_of(item, "detail", detail, sizeof detail),
				text_of(item, "remedy", remedy, sizeof remedy)[0] ? remedy : NULL);
	rpc_free(&answer);
	return rc == PROTO_E_DENIED ? rc : 0;
}

static bool has_text(const struct msgpack_object *map, const char *key, const char *text)
{
	char value[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, value, sizeof value), text) == 0;
}

/* A problem has the form "cause; remedy". One in a network that no VM uses is only a warning. */
static void check_network(struct selftest *t, const char *node, const struct msgpack_object *network, char *problem)
{
	char name[NAME_BYTES_MAX], detail[NAME_BYTES_MAX + ANSWER_BYTES_MAX + 2], *remedy = strstr(problem, "; ");

	if (remedy)
		*remedy = '\0';
	(void)snprintf(detail, sizeof detail, "%s: %s", text_of(network, "name", name, sizeof name), problem);
	selftest_report(t, node, "networks", unpack_count(unpack_key(network, "vms")) ? "failed" : "warning", detail,
			remedy ? remedy + 2 : "see kedge network ls");
}

/* The nodes test the networks all the time, and only the leader has the verdicts. */
static void check_networks(struct selftest *t, const char *node)
{
	const struct msgpack_object *network, *item;
	struct rpc_answer answer = {0};
	char problem[ANSWER_BYTES_MAX];
	struct err e = {0};
	size_t faults = 0;

	if (ask_call(t->args, ASK_READ, "network.list", NULL, &answer, &e) < 0)
		selftest_report(t, node, "networks", "unknown", e.text, "see kedge status");
	for (size_t i = 0; (network = unpack_at(unpack_key(answer.result, "networks"), i)); i++)
		for (size_t k = 0; (item = unpack_at(unpack_key(network, "nodes"), k)); k++)
			if (has_text(item, "node", node) && text_of(item, "problem", problem, sizeof problem)[0]) {
				check_network(t, node, network, problem);
				faults++;
			}
	if (faults == 0 && e.code == 0)
		selftest_report(t, node, "networks", "ok", "the node's tests have found no problem", NULL);
	rpc_free(&answer);
}

/* The next node that can run VMs, in a ring, so that each also receives one. */
static const char *find_target(const struct msgpack_object *nodes, size_t source, char ret[NAME_BYTES_MAX])
{
	for (size_t i = 1, n = unpack_count(nodes); i < n; i++) {
		const struct msgpack_object *node = unpack_at(nodes, (source + i) % n);

		if (has_text(node, "state", "up") && number_of(node, "memory_bytes") &&
		    !has_text(node, "role", "witness"))
			return text_of(node, "name", ret, NAME_BYTES_MAX);
	}
	return NULL;
}

/* By its last report to the leader, because it serves no requests. */
static void check_witness(struct selftest *t, const char *name, const struct msgpack_object *node)
{
	if (!unpack_key(node, "time_us")) {
		selftest_report(t, name, "clock", "unknown", "the leader has no report of it", "run this again");
		return;
	}
	check_clock(t, name, number_of(node, "time_us") + (clock_boottime() - t->listed_at));
	if (flag_of(node, "leased_address"))
		selftest_report(t, name, "address", "warning", "its address " NET_LEASED_TEXT, NET_LEASED_REMEDY);
}

static int check_nodes(struct selftest *t, const struct msgpack_object *nodes, struct err *e)
{
	char name[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	const struct msgpack_object *node;
	unsigned n = 0;

	for (size_t i = 0; (node = unpack_at(nodes, i)) && !t->has_stopped; i++) {
		if (t->args->n_words && !has_text(node, "name", t->args->words[0]))
			continue;
		n++;
		(void)text_of(node, "name", name, sizeof name);
		if (has_text(node, "state", "down")) {
			selftest_report(t, name, "node", "failed", "it is down", "start it");
			continue;
		}
		if (has_text(node, "state", "asleep") || has_text(node, "state", "waking")) {
			selftest_report(t, name, "node", "unknown", "it is asleep", "run kedge node wake");
			continue;
		}
		if (has_text(node, "role", "witness")) {
			check_witness(t, name, node);
			continue;
		}
		if (check_hardware(t, name, e) < 0)
			return PROTO_E_DENIED;
		check_networks(t, name);
		if (!has_text(node, "state", "up"))
			selftest_report(t, name, "boot", "unknown", text_of(node, "state", other, sizeof other),
					"undrain the node, or see kedge status");
		else if (!number_of(node, "memory_bytes"))
			selftest_report(t, name, "boot", "unknown", "the node offers no memory to VMs",
					"unless it only votes, see kedge node show");
		else
			trial_run(t, name, find_target(nodes, i, other));
	}
	return n ? 0 : err_set(e, PROTO_E_NOT_FOUND, "selftest: no such node (kedge node ls)");
}

static void print_summary(const struct selftest *t)
{
	struct unpack report;

	CHECK(unpack_open(&report, t->report.out->data, t->report.out->len) == 0);
	if (t->args->json)
		print_json(report.root, 0);
	else
		(void)printf("\nFailed checks: %u. Warnings and unknown results: %u.\n", t->n_failed, t->n_others);
	unpack_free(&report);
}

static int selftest(const struct args *args, struct err *e)
{
	struct buf report = {0};
	struct selftest t = {.args = args, .report.out = &report};
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "node.list", NULL, &answer, e);

	t.listed_at = clock_boottime();
	transfer_catch_signals();
	pack_map(&t.report);
	pack_key(&t.report, "checks");
	pack_array(&t.report);
	if (rc == 0)
		rc = check_nodes(&t, unpack_key(answer.result, "nodes"), e);
	if (t.has_stopped)
		selftest_report(&t, "-", "selftest", "failed", "it was interrupted or has timed out", "run it again");
	trial_finish(&t);
	pack_end(&t.report);
	pack_kv_u64(&t.report, "failed", t.n_failed);
	pack_end(&t.report);
	if (rc == 0)
		print_summary(&t);
	rpc_free(&answer);
	buf_free(&report);
	return rc < 0 ? rc : t.n_failed > 0;
}

static const struct command selftest_commands[] = {
	{"selftest", "[NODE]", "check the hardware of new nodes, and try a VM on each",
	 "Checks KVM, split-lock detection, the clock, file systems, sync latency, link speed, offloads,\n"
	 "the MTU and the guest networks. It then boots a throwaway VM\n"
	 "of 64 MiB on each node, lets it write, takes a snapshot, migrates it to the next node and removes it,\n"
	 "also after Ctrl-C. Other guests are left alone. Exits with 1 if a check has failed.\n"
	 "A sync fails above 50 ms and warns above 10 ms, a clock fails beyond 2 s, and a link warns below\n"
	 "1 Gbit/s. Of a witness, it checks the clock, the address and the round trip from each node. It\n"
	 "requires an admin.",
	 "", 1 | MAY_LACK_LAST, selftest},
	{0},
};

static const struct cli_group groups[] = {{.commands = selftest_commands}, {0}};
static const struct cli_section sections[] = {{"Nodes", " selftest "}, {0}};

const struct cli_feature selftest_cli[] = {{.groups = groups, .sections = sections}};
