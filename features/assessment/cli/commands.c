/* SPDX-License-Identifier: Apache-2.0
 * `kedge compliance assess`: collects the assessments of a site or a fleet. */
#include "features/assessment/cli/assessment.h"

#include "cli/feature.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define EXIT_FAILURES 1

static int add_assessment(const struct args *args, const char *name, struct pack *p, struct err *e)
{
	const struct msgpack_object *key, *value;
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_SLOW, "compliance.assess", NULL, &answer, e);

	if (rc == 0) {
		pack_map(p);
		for (size_t i = 0; unpack_pair(answer.result, i, &key, &value); i++) {
			pack_copy(p, key);
			if (name && value == unpack_key(answer.result, "site"))
				pack_str(p, name);
			else
				pack_copy(p, value);
		}
		pack_end(p);
	}
	rpc_free(&answer);
	return rc;
}

/* A site that cannot be assessed has one check, which has failed. */
static void add_unassessed(const char *name, const char *why, struct pack *p)
{
	char now[40];

	clock_format(clock_wall(), now, sizeof now);
	pack_map(p);
	call_pack(p, ARGS(ARG_STR("site", name), ARG_STR("time", now), ARG_U64("passed", 0), ARG_U64("failed", 1),
			  ARG_U64("manual", 0)));
	pack_key(p, "checks");
	pack_array(p);
	pack_map(p);
	call_pack(p,
		  ARGS(ARG_STR("section", "fleet"), ARG_STR("id", "assessed"), ARG_STR("pci_dss", ""),
		       ARG_STR("title", "The site was assessed"), ARG_STR("result", "failed"), ARG_STR("evidence", why),
		       ARG_STR("remedy", "repeat this when the site is online, and its link has the "
					 "role auditor or admin; or assess it at the site")));
	pack_end(p);
	pack_end(p);
	pack_end(p);
}

static void add_site(const struct args *args, const struct msgpack_object *site, struct pack *p)
{
	char name[NAME_BYTES_MAX], health[NAME_BYTES_MAX];
	struct err e = {0};

	(void)text_of(site, "name", name, sizeof name);
	(void)text_of(site, "health", health, sizeof health);
	if (isatty(STDERR_FILENO))
		(void)fprintf(stderr, "assessing %s\n", text_plain(name));
	rpc_relay_to(name);
	if (strcmp(health, "offline") == 0 || strcmp(health, "unenrolled") == 0)
		(void)err_set(&e, PROTO_E_UNREACHABLE, "the site is %s", health);
	if (e.code || add_assessment(args, name, p, &e) < 0)
		add_unassessed(name, e.text, p);
	rpc_relay_to(NULL);
}

static int add_fleet(const struct args *args, struct pack *p, struct err *e)
{
	char after[NAME_BYTES_MAX] = "";
	struct rpc_answer page = {0};
	size_t n = 0;
	int rc;

	do {
		const struct msgpack_object *site;

		rc = ask_call(args, ASK_READ, "fleet.status", ARGS(ARG_STR("after", after)), &page, e);
		for (size_t i = 0; (site = unpack_at(unpack_key(page.result, "sites"), i)); i++) {
			if (!labels_match(args, site))
				continue;
			add_site(args, site, p);
			n++;
		}
	} while (rc == 0 && text_of(page.result, "next", after, sizeof after)[0]);
	rpc_free(&page);
	if (rc == 0 && n == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "%s (kedge fleet status)",
			       args->n_labels ? "no site has these labels" : "this cluster is the hub of no site");
	return rc;
}

static int print_report(const struct args *args, const struct msgpack_object *report)
{
	const struct msgpack_object *sites = unpack_key(report, "sites");
	uint64_t failed = 0;

	if (args->json)
		print_json(report, 0);
	else if (option_flag(args, "--csv"))
		assessment_print_csv(sites);
	else if (option_flag(args, "--html"))
		assessment_print_html(sites);
	else if (option_flag(args, "--fleet"))
		assessment_print_fleet(sites);
	else
		assessment_print_site(unpack_at(sites, 0));
	for (size_t i = 0; i < unpack_count(sites); i++)
		failed += number_of(unpack_at(sites, i), "failed");
	return failed ? EXIT_FAILURES : 0;
}

static int command_assess(const struct args *args, struct err *e)
{
	const bool is_fleet = option_flag(args, "--fleet");
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack report = {0};
	int rc;

	if (args->json + option_flag(args, "--csv") + option_flag(args, "--html") > 1)
		return err_set(e, PROTO_E_INVALID, "specify only one of --html, --csv and --json");
	if (is_fleet ? args->site != NULL : args->n_labels > 0)
		return err_set(e, PROTO_E_INVALID, "specify either --site, or --fleet with any --label");
	if (labels_check(args, e) < 0)
		return e->code;
	pack_map(&p);
	pack_key(&p, "sites");
	pack_array(&p);
	rc = add_assessment(args, args->site, &p, e);
	if (rc == 0 && is_fleet)
		rc = add_fleet(args, &p, e);
	pack_end(&p);
	pack_end(&p);
	if (rc == 0)
		rc = unpack_open(&report, packed.data, packed.len) == 0
			     ? print_report(args, report.root)
			     : err_set(e, PROTO_E_INVALID, "a site sent a result that is nested too deeply");
	unpack_free(&report);
	buf_free(&packed);
	return rc;
}

static const struct command assessment_commands[] = {
	{"compliance assess", "[--html|--csv] [--fleet [--label NAME[=TEXT]]]",
	 "check logins, the audit trail, encryption and backups for an audit",
	 "  kedge compliance assess --fleet --html >assessment.html\n"
	 "Goes through PCI DSS requirements 8 and 10. --fleet covers this hub and its sites, and --label selects "
	 "sites.\n"
	 "It needs the role auditor or admin. The exit code is 1 if a check has failed.",
	 "--html --csv --fleet --label", 0, command_assess},
	{0},
};

static const struct cli_group cli_groups[] = {{assessment_commands, .before = "compliance fix"}, {0}};

static const struct cli_option cli_options[] = {{.name = "--csv"}, {.name = "--html"}, {.name = "--fleet"}, {0}};

const struct cli_feature assessment_cli[] = {{.groups = cli_groups, .options = cli_options}};
