/* SPDX-License-Identifier: Apache-2.0
 * `kedge compliance report`: collects the results of all policies. */
#include "cli/feature.h"
#include "features/policy/cli/compliance.h"
#include "features/policy/kinds/policy.h"
#include "proto/resource/resource.h"

#include <string.h>

#define NOTICE                                                                                               \
	"This report is technical evidence. Control numbers show related topics; it is no certification or " \
	"attestation."

static const char *const standards[][2] = {{"pci-dss", "6.3.1, 6.3.3"}, {"iso-27001", "A.8.8"}, {"soc-2", "CC7.1"}};

static void copy_text(struct pack *p, const struct msgpack_object *map, const char *key)
{
	char text[DESCRIPTION_BYTES_MAX];

	pack_kv_str(p, key, text_of(map, key, text, sizeof text));
}

static int add_results(const struct args *args, const char *policy, struct pack *out, struct err *e)
{
	char after[NAME_BYTES_MAX] = "";
	int rc;

	do {
		const struct msgpack_object *row;
		struct rpc_answer answer = {0};

		rc = ask_call(args, ASK_READ, "compliance.results",
			      ARGS(ARG_STR("policy", policy), ARG_STR("after", after)), &answer, e);
		for (size_t i = 0; (row = unpack_at(unpack_key(answer.result, "results"), i)); i++)
			pack_copy(out, row);
		(void)text_of(answer.result, "next", after, sizeof after);
		rpc_free(&answer);
	} while (rc == 0 && after[0]);
	return rc < 0 ? err_wrap(e, rc, "policy '%s'", policy) : 0;
}

static int add_policy(const struct args *args, const struct msgpack_object *spec, struct pack *p, struct err *e)
{
	char name[NAME_BYTES_MAX];
	int rc;

	if (strcmp(text_of(spec, "effect", name, sizeof name), "default") == 0)
		return 0;
	pack_map(p);
	copy_text(p, spec, "name");
	copy_text(p, spec, "effect");
	copy_text(p, spec, "description");
	for (size_t i = 0; i < ARRAY_LEN(standards); i++)
		copy_text(p, unpack_key(spec, "controls"), standards[i][0]);
	pack_key(p, "results");
	pack_array(p);
	rc = add_results(args, text_of(spec, "name", name, sizeof name), p, e);
	pack_end(p);
	pack_end(p);
	return rc;
}

static int add_vulnerabilities(const struct args *args, const struct msgpack_object *status, struct pack *p,
			       struct err *e)
{
	int rc;

	pack_map(p);
	pack_kv_str(p, "name", "(vulnerabilities)");
	pack_kv_str(p, "effect", "audit");
	pack_kv_str(p, "description",
		    "Debian systems have installed all available security fixes, according to debsecan");
	for (size_t i = 0; i < ARRAY_LEN(standards); i++)
		pack_kv_str(p, standards[i][0], standards[i][1]);
	pack_key(p, "results");
	pack_array(p);
	rc = vulnerabilities_scan(args, status, p, e);
	pack_end(p);
	pack_end(p);
	return rc;
}

static int collect(const struct args *args, const struct msgpack_object *status, struct pack *p, struct err *e)
{
	const struct msgpack_object *policy;
	struct rpc_answer policies = {0};
	int rc = ask_all_pages(args, "resource.list", policy_kind.name, "resources", &policies, e);
	char now[40], name[NAME_BYTES_MAX];

	clock_format(clock_wall(), now, sizeof now);
	pack_map(p);
	pack_kv_str(p, "cluster", args->site ? args->site : text_of(status, "cluster", name, sizeof name));
	pack_kv_str(p, "time", now);
	pack_kv_str(p, "notice", NOTICE);
	pack_key(p, "policies");
	pack_array(p);
	for (size_t i = 0; rc == 0 && (policy = unpack_at(unpack_key(policies.result, "resources"), i)); i++)
		rc = add_policy(args, unpack_key(policy, "spec"), p, e);
	if (rc == 0 && option_flag(args, "--vulnerabilities"))
		rc = add_vulnerabilities(args, status, p, e);
	pack_end(p);
	pack_end(p);
	rpc_free(&policies);
	return rc;
}

static int print_report(const struct args *args, const struct buf *packed, struct err *e)
{
	struct unpack report = {0};

	if (unpack_open(&report, packed->data, packed->len) < 0)
		return err_set(e, PROTO_E_INVALID, "the cluster sent results that are nested too deeply");
	if (args->json)
		print_json(report.root, 0);
	else if (option_flag(args, "--csv"))
		compliance_print_csv(report.root);
	else if (option_flag(args, "--html"))
		compliance_print_html(report.root);
	else
		compliance_print_table(report.root);
	unpack_free(&report);
	return 0;
}

static int command_report(const struct args *args, struct err *e)
{
	struct buf report = {0};
	struct rpc_answer status = {0};
	int rc;

	if (args->json + option_flag(args, "--csv") + option_flag(args, "--html") > 1)
		return err_set(e, PROTO_E_INVALID, "specify only one of --html, --csv and --json");
	if (option_value(args, "--source") && !option_flag(args, "--vulnerabilities"))
		return err_set(e, PROTO_E_INVALID, "--source requires --vulnerabilities");
	rc = ask_call(args, ASK_READ, "status", NULL, &status, e);
	if (rc == 0)
		rc = collect(args, status.result, &(struct pack){.out = &report}, e);
	if (rc == 0)
		rc = print_report(args, &report, e);
	rpc_free(&status);
	buf_free(&report);
	return rc;
}

static const struct command compliance_commands[] = {
	{"compliance report", "[--html|--csv] [--label NAME[=TEXT]] [--vulnerabilities [--source URL]]",
	 "check all objects against the policies, with evidence",
	 "  kedge compliance report --vulnerabilities --html >report.html\n"
	 "--label selects policies. --vulnerabilities also checks the packages of nodes and Debian guests.\n"
	 "That needs debsecan on this machine, and Debian's feed or a copy of it at --source.",
	 "--html --csv --label --vulnerabilities --source", 0, command_report},
	{"compliance fix", "[POLICY] [--dry-run] [--yes]", "give existing VMs and volumes the defaults of policies",
	 "Shows the plan, and on a terminal asks before it is applied. Only fields that have their built-in\n"
	 "default change. The command restarts nothing.",
	 "--dry-run --yes", 1 | MAY_LACK_LAST, command_compliance_fix},
	{0},
};

static const struct cli_group cli_groups[] = {{compliance_commands, .before = "cert issue"}, {0}};

static const struct cli_option cli_options[] = {
	{.name = "--csv"},
	{.name = "--html"},
	{.name = "--vulnerabilities"},
	{.name = "--source", .has_value = true},
	{0},
};

static const struct cli_section cli_sections[] = {{"Policies", " compliance policy "}, {0}};

const struct cli_feature policy_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
}};
