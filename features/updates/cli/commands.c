/* SPDX-License-Identifier: Apache-2.0
 * `kedge node update`, `kedge node versions` and `kedge node logs`. */
#include "cli/feature.h"
#include "cli/objects/dry_run.h"
#include "cli/client/follow.h"
#include "cli/cluster/placement.h"
#include "cli/arguments/size.h"
#include "features/updates/kinds/host_update.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MANUAL     "manual"    /* the host-update of `kedge node update` */
#define SCHEDULED  "scheduled" /* and with --schedule */
#define POLL_EVERY (500 * USEC_PER_MS)

/* ---- node versions ---- */

static void count_cell(struct table *t, const struct msgpack_object *node, const char *key)
{
	uint64_t count;

	if (unpack_u64(unpack_key(node, key), &count))
		table_cell(t, "%" PRIu64, count);
	else
		table_cell(t, "unknown");
}

static void print_versions(const struct msgpack_object *result)
{
	static const char *const titles[] = {"NODE",   "VERSION", "AVAILABLE", "UPDATES", "SECURITY",
					     "REBOOT", "KERNEL",  "QEMU",      "OS"};
	char name[NAME_BYTES_MAX], problem[REASON_BYTES_MAX];
	const struct msgpack_object *node;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (node = unpack_at(unpack_key(result, "nodes"), i)); i++) {
		table_text_cell(&t, node, "name");
		table_text_cell(&t, node, "version");
		table_text_cell(&t, node, "available");
		count_cell(&t, node, "pending");
		count_cell(&t, node, "security");
		table_cell(&t, "%s", flag_of(node, "needs_reboot") ? "required" : "-");
		table_text_cell(&t, node, "kernel");
		table_text_cell(&t, node, "qemu");
		table_text_cell(&t, node, "os");
		if (text_of(node, "problem", problem, sizeof problem)[0])
			print_warning("node %s: %s", text_of(node, "name", name, sizeof name), problem);
	}
	if ((node = unpack_key(result, "witness"))) {
		table_text_cell(&t, node, "name");
		table_text_cell(&t, node, "version");
		for (size_t i = 2; i < ARRAY_LEN(titles); i++)
			table_cell(&t, "%s", i + 1 < ARRAY_LEN(titles) ? "-" : "witness; upgrade it by hand");
	}
	table_print(&t, "");
}

/* Stops at the first result of @visit that is not 0. */
static int each_node(const struct args *args,
		     int (*visit)(const struct args *args, const char *name, const struct msgpack_object *node,
				  struct err *e),
		     struct err *e)
{
	const struct msgpack_object *node;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "site.versions", NULL, &answer, e);

	for (size_t i = 0; rc == 0 && (node = unpack_at(unpack_key(answer.result, "nodes"), i)); i++)
		rc = visit(args, text_of(node, "name", name, sizeof name), node, e);
	rpc_free(&answer);
	return rc;
}

static bool has_report(const struct msgpack_object *node)
{
	return unpack_is_str(unpack_key(node, "os"));
}

static int start_check(const struct args *args, const char *name, const struct msgpack_object *node, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = has_report(node)
			 ? ask_call(args, ASK_READ, "node.check_updates", ARGS(ARG_STR("node", name)), &answer, e)
			 : 0;

	rpc_free(&answer);
	return rc;
}

static int require_checked(const struct args *, const char *name, const struct msgpack_object *node, struct err *e)
{
	return flag_of(node, "is_checking") ? err_set(e, PROTO_E_NOT_YET, "node %s is still checking for updates", name)
					    : 0;
}

static int look_at_checks(struct follow *f, struct err *e)
{
	return each_node(f->args, require_checked, e);
}

static int check_all(const struct args *args, struct err *e)
{
	struct follow f = FOLLOW(args, look_at_checks, .every = POLL_EVERY, .pauses_first = true);
	int rc = each_node(args, start_check, e);

	return rc < 0 ? rc : cli_follow(&f, e);
}

static int node_versions(const struct args *args, struct err *e)
{
	int rc = option_flag(args, "--refresh") ? check_all(args, e) : 0;

	return rc < 0 ? rc : ask_and_print(args, "site.versions", NULL, print_versions, e);
}

/* ---- node update ---- */

static const char *name_of(const struct args *args)
{
	return option_value(args, "--schedule") ? SCHEDULED : MANUAL;
}

static int get_update(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	rpc_free(ret);
	return ask_call(args, ASK_READ, "resource.get",
			ARGS(ARG_STR("kind", HOST_UPDATE_KIND), ARG_STR("name", name_of(args))), ret, e);
}

/* Which nodes need a restart is only known once they have installed their updates. */
static int preview(const struct args *args, struct pack *p, struct err *e)
{
	const struct msgpack_object *node;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	struct buf effects = {0};
	int rc = dry_run_ask(args, "resource.apply", p, &answer, e);

	dry_run_add_all(&effects, answer.result);
	if (rc == 0)
		rc = ask_call(args, ASK_READ, "site.versions", NULL, &answer, e);
	for (size_t i = 0; rc == 0 && (node = unpack_at(unpack_key(answer.result, "nodes"), i)); i++) {
		(void)text_of(node, "name", name, sizeof name);
		if (args->all || strcmp(name, args->words[0]) == 0)
			dry_run_add(&effects, "restart", "node", name,
				    "is drained, updated and, if necessary, rebooted (kedge node drain --dry-run)");
	}
	if (rc == 0)
		rc = dry_run_report_effects(args, &effects, e);
	buf_free(&effects);
	rpc_free(&answer);
	return rc;
}

/* Nodes that have returned already, or were not updated, have no other version to name. */
static int find_previous(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e)
{
	char name[NAME_BYTES_MAX], version[NAME_BYTES_MAX], found[NAME_BYTES_MAX] = "";
	const struct msgpack_object *node;
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "site.versions", NULL, &answer, e);

	for (size_t i = 0; rc == 0 && (node = unpack_at(unpack_key(answer.result, "nodes"), i)); i++) {
		if (!text_of(node, "previous", version, sizeof version)[0] ||
		    (!args->all && strcmp(text_of(node, "name", name, sizeof name), args->words[0]) != 0))
			continue;
		if (found[0] && strcmp(found, version) != 0)
			rc = err_set(e, PROTO_E_CONFLICT,
				     "node update: the previous images are %s and %s: specify one node", found,
				     version);
		memcpy(found, version, sizeof found);
	}
	rpc_free(&answer);
	if (rc == 0 && !found[0])
		return err_set(
			e, PROTO_E_CONFLICT,
			"node update: there is no previous host image that supports the cluster's feature level");
	memcpy(ret, found, sizeof found);
	return rc;
}

static int start(const struct args *args, const char *version, struct rpc_answer *answer, struct err *e)
{
	const char *schedule = option_value(args, "--schedule");
	const struct arg *fields =
		ARGS(ARG_STR("kind", HOST_UPDATE_KIND), ARG_STR("name", name_of(args)), ARG_STR("schedule", schedule),
		     ARG_STR("where", "node update"), ARG_STR("node", args->all ? NULL : args->words[0]),
		     ARG_STR("version", version), ARG_STR("window", option_value(args, "--window")),
		     ARG_STR("deadline", args->deadline));
	int rc = get_update(args, answer, e);
	uint64_t attempt = rc == 0;
	struct buf params = {0};
	struct pack p;

	if (rc < 0 && rc != PROTO_E_NOT_FOUND)
		return rc;
	(void)unpack_u64(unpack_key(unpack_key(answer->result, "spec"), "attempt"), &attempt);
	rpc_free(answer);
	ask_begin(&p, &params);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_map(&p);
	call_pack(&p, fields);
	pack_kv_bool(&p, "allow-restart", option_flag(args, "--allow-restart"));
	pack_kv_u64(&p, "attempt", schedule && attempt ? attempt : attempt + 1);
	pack_end(&p);
	pack_end(&p);
	return args->previews ? preview(args, &p, e) : ask_change(args, "resource.apply", &p, answer, e);
}

static int look_at_update(struct follow *f, struct err *e)
{
	const struct msgpack_object *health = unpack_key(f->result, "health");
	char state[NAME_BYTES_MAX], reason[ANSWER_BYTES_MAX];

	if (strcmp(text_of(health, "state", state, sizeof state), "ready") == 0)
		return 0;
	return err_set(e, strcmp(state, "failed") == 0 ? -ECANCELED : PROTO_E_NOT_YET, "%s",
		       text_of(health, "reason", reason, sizeof reason));
}

/* The update also restarts the node that is asked. */
static int follow(const struct args *args, struct rpc_answer *answer, struct err *e)
{
	struct follow f =
		FOLLOW(args, look_at_update, .method = "resource.get",
		       .params = ARGS(ARG_STR("kind", HOST_UPDATE_KIND), ARG_STR("name", MANUAL)), .answer = answer,
		       .every = POLL_EVERY, .outage_max = USEC_INFINITY, .display = FOLLOW_LINES);
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		(void)err_wrap(e, rc, "timed out while waiting; the update continues (kedge host-update ls)");
	return rc;
}

static int confirm(const struct args *args, struct err *e)
{
	if (args->n_words + args->all != 1)
		return err_set(e, PROTO_E_INVALID, "node update: specify either NODE or --all");
	if (option_value(args, "--schedule") && (args->insists_on_waiting || !option_value(args, "--schedule")[0]))
		return err_set(e, PROTO_E_INVALID,
			       "node update: --schedule needs a time, such as 'Sun 02:00', and cannot wait");
	if (!args->all && check_listed(args, "node", args->words[0], e) < 0)
		return e->code;
	if (!args->yes)
		(void)fprintf(stderr, "%s will be drained, updated and, if necessary, rebooted%s.\n",
			      args->all ? "One node after another" : args->words[0],
			      option_value(args, "--schedule") ? " at each scheduled time" : "");
	if (!confirmed(args, "update"))
		return err_set(e, PROTO_E_INVALID,
			       "node update: not confirmed, nothing was changed (use --yes to confirm)");
	return 0;
}

static int begin(const struct args *args, struct rpc_answer *answer, struct err *e)
{
	const char *version = option_value(args, "--to-version");
	bool is_return = version && strcmp(version, "previous") == 0;
	char previous[NAME_BYTES_MAX];
	int rc = confirm(args, e);

	if (rc == 0 && is_return)
		rc = find_previous(args, previous, e);
	return rc < 0 ? rc : start(args, is_return ? previous : version, answer, e);
}

static void print_next_run(const struct msgpack_object *status)
{
	char time[NAME_BYTES_MAX];

	if (text_of(status, "next_run", time, sizeof time)[0])
		(void)printf("scheduled; the next run is at %s\n", time);
	else
		(void)printf("scheduled, but no run is due: kedge host-update show " SCHEDULED "\n");
}

static int node_update(const struct args *args, struct err *e)
{
	bool is_scheduled = option_value(args, "--schedule") != NULL;
	bool waits = args->insists_on_waiting || (!args->no_wait && !is_scheduled && !option_value(args, "--window"));
	struct rpc_answer answer = {0};
	char text[NAME_BYTES_MAX];
	int rc = begin(args, &answer, e);

	if (rc == 0)
		rc = waits ? follow(args, &answer, e) : get_update(args, &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && waits)
		(void)printf("update complete at version %s\n",
			     text_of(unpack_key(answer.result, "status"), "target", text, sizeof text));
	else if (rc == 0 && is_scheduled)
		print_next_run(unpack_key(answer.result, "status"));
	else if (rc == 0)
		(void)printf("started; for its progress: kedge host-update show " MANUAL "\n");
	rpc_free(&answer);
	return rc;
}

/* ---- node logs ---- */

static int node_logs(const struct args *args, struct err *e)
{
	static char text[FRAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	uint64_t limit = 0;
	int rc;

	if (args->limit && !size_parse(args->limit, &limit))
		return err_set(e, PROTO_E_INVALID, "--limit: invalid number '%.40s'", args->limit);
	rc = ask_call(args, ASK_READ, "node.logs",
		      ARGS(ARG_STR("node", args->words[0]), ARG_IF(args->n_words > 1, ARG_STR("log", args->words[1])),
			   ARG_IF(args->limit, ARG_U64("limit", limit))),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && unpack_str(unpack_key(answer.result, "text"), text, sizeof text))
		(void)fputs(text, stdout);
	rpc_free(&answer);
	return rc;
}

static const struct command update_commands[] = {
	{"node versions", "[--refresh]", "show the software and pending updates of the nodes",
	 "Nodes fetch the list of updates daily; --refresh fetches it now.", "--refresh", 0, node_versions},
	{"node update",
	 "NODE|--all [--to-version VERSION] [--schedule TIMES] [--window WINDOW] [--allow-restart] [--deadline 2h] "
	 "[--no-wait] [--yes] [--dry-run]",
	 "update the operating system and Kedge, node by node",
	 "VMs migrate live, and the update stops at the first failure. --allow-restart proceeds although VMs\n"
	 "or the quorum are interrupted. The command applies the host-update '" MANUAL "'. To cancel it:\n"
	 "  kedge host-update rm " MANUAL "\n"
	 "With --schedule, it applies the host-update '" SCHEDULED "', which runs at those times instead of now.\n"
	 "--to-version previous returns nodes with the host image to the version that they ran before.",
	 "--all --to-version --schedule --window --allow-restart --deadline --no-wait --yes --dry-run",
	 1 | MAY_LACK_LAST | PREVIEWS, node_update},
	{"node logs", "NODE [kedge|updates|kernel|system] [--limit 200]", "print the end of a node's journal",
	 "The default is the log of Kedge's services. Through a hub:\n"
	 "  kedge --site shop-12 node logs n1 kernel",
	 "--limit", 2 | MAY_LACK_LAST, node_logs},
	{0},
};

static const struct cli_group groups[] = {{update_commands, .before = "node reboot"}, {0}};
static const struct cli_option options[] = {{.name = "--refresh"},
					    {.name = "--window", .has_value = true},
					    {.name = "--to-version", .has_value = true},
					    {.name = "--schedule", .has_value = true},
					    {.name = "--allow-restart"},
					    {0}};
static const struct cli_section sections[] = {{"Nodes", " " HOST_UPDATE_KIND " "}, {0}};
static const struct cli_kind kinds[] = {{&host_update_kind, {"state", "target", "error"}, .wait_sec = 86400}, {0}};

static const struct cli_report reports[] = {{"cluster/versions.json", "site.versions"}, {0}};

const struct cli_feature updates_cli[] = {
	{.groups = groups, .options = options, .sections = sections, .kinds = kinds, .reports = reports}};
