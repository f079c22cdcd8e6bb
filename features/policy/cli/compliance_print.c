/* SPDX-License-Identifier: Apache-2.0
 * Prints a compliance report as a table, as CSV or as a self-contained web page. */
#include "features/policy/cli/compliance.h"
#include "cli/output/csv.h"
#include "cli/cluster/placement.h"

#include <stdio.h>
#include <string.h>

#define TEXT_BYTES 2048

static const char *const results[] = {"passed", "violated", "exempted", "unchecked"};
static const char *const policy_keys[] = {"name", "effect", "description", "pci-dss", "iso-27001", "soc-2"};
static const char *const row_keys[] = {"kind",     "name",         "project",         "result",
				       "evidence", "exempt_until", "exemption_reason"};

static const struct msgpack_object *item(const struct msgpack_object *map, const char *list, size_t i)
{
	return unpack_at(unpack_key(map, list), i);
}

static bool has_result(const struct msgpack_object *row, const char *result)
{
	char text[16];

	return strcmp(text_of(row, "result", text, sizeof text), result) == 0;
}

/* A result that has passed is one too, if it does not cover all disks. */
static bool is_finding(const struct msgpack_object *row)
{
	return !has_result(row, "passed") || unpack_key(row, "skipped_disks");
}

static size_t count(const struct msgpack_object *policy, const char *result)
{
	size_t n = 0;

	for (size_t i = 0; item(policy, "results", i); i++)
		n += has_result(item(policy, "results", i), result);
	return n;
}

void compliance_print_table(const struct msgpack_object *report)
{
	static const char *const titles[] = {"POLICY", "EFFECT", "PASSED", "VIOLATED", "EXEMPTED", "UNCHECKED"};
	static const char *const row_titles[] = {"POLICY", "KIND", "NAME", "PROJECT", "RESULT", "EVIDENCE"};
	const struct msgpack_object *policy, *row;
	struct table totals, findings;
	char text[TEXT_BYTES];

	if (!item(report, "policies", 0)) {
		(void)printf("No policy audits or denies anything. To start with the baseline:\n"
			     "  kedge apply -f /usr/share/kedge/policies/baseline.yaml\n");
		return;
	}
	table_begin(&totals, ARRAY_LEN(titles), titles);
	table_begin(&findings, ARRAY_LEN(row_titles), row_titles);
	for (size_t i = 0; (policy = item(report, "policies", i)); i++) {
		table_text_cell(&totals, policy, "name");
		table_text_cell(&totals, policy, "effect");
		for (size_t k = 0; k < ARRAY_LEN(results); k++)
			table_cell(&totals, "%zu", count(policy, results[k]));
		for (size_t k = 0; (row = item(policy, "results", k)); k++)
			for (size_t column = 0; column < ARRAY_LEN(row_titles) && is_finding(row); column++)
				table_text_cell(&findings, column ? row : policy,
						column ? row_keys[column - 1] : "name");
	}
	table_print(&totals, "");
	(void)printf("\n");
	table_print(&findings, "");
	(void)printf("\n%s\n", text_of(report, "notice", text, sizeof text));
}

/* ---- CSV ---- */

static void csv_fields(const struct msgpack_object *map, const char *const *keys, size_t n)
{
	char text[TEXT_BYTES];

	for (size_t i = 0; i < n; i++) {
		csv_print_text(text_of(map, keys[i], text, sizeof text));
		(void)putchar(',');
	}
}

/* A result is repeated for each of its vulnerabilities. */
void compliance_print_csv(const struct msgpack_object *report)
{
	static const char *const report_keys[] = {"cluster", "time"};
	const struct msgpack_object *policy, *row;
	char text[TEXT_BYTES];

	(void)printf("cluster,time,policy,effect,description,pci_dss,iso_27001,soc_2,kind,name,project,result,evidence,"
		     "exempt_until,exemption_reason,vulnerability\r\n");
	for (size_t i = 0; (policy = item(report, "policies", i)); i++)
		for (size_t k = 0; (row = item(policy, "results", k)); k++)
			for (size_t v = 0; v == 0 || item(row, "vulnerabilities", v); v++) {
				csv_fields(report, report_keys, ARRAY_LEN(report_keys));
				csv_fields(policy, policy_keys, ARRAY_LEN(policy_keys));
				csv_fields(row, row_keys, ARRAY_LEN(row_keys));
				csv_print_text(text_copy(item(row, "vulnerabilities", v), text, sizeof text));
				(void)printf("\r\n");
			}
}

/* ---- HTML ---- */

void compliance_html_head(const char *title)
{
	(void)printf("<!DOCTYPE html>\n<html lang=en><meta charset=utf-8><title>%s</title>\n"
		     "<style>body{font:14px sans-serif;margin:2em}table{border-collapse:collapse;width:100%%}"
		     "td,th{border:1px solid #ccc;padding:4px 8px;text-align:left;vertical-align:top}"
		     ".violated{background:#fee}</style>\n",
		     title);
}

void compliance_html(const char *markup, const struct msgpack_object *value)
{
	char text[TEXT_BYTES];

	(void)fputs(markup, stdout);
	for (const char *c = text_copy(value, text, sizeof text); *c; c++)
		(void)printf(strchr("&<>\"'", *c) ? "&#%d;" : "%c", *c);
}

static void html_policy(const struct msgpack_object *policy)
{
	const struct msgpack_object *row;

	compliance_html("<h2>", unpack_key(policy, "name"));
	(void)printf("</h2>\n<table><tr><th>Kind<th>Name<th>Project<th>Result<th>Evidence<th>Exempt until<th>Reason");
	for (size_t i = 0; (row = item(policy, "results", i)); i++) {
		(void)printf("\n<tr%s>", has_result(row, "violated") ? " class=violated" : "");
		for (size_t k = 0; k < ARRAY_LEN(row_keys); k++) {
			compliance_html("<td>", unpack_key(row, row_keys[k]));
			for (size_t v = 0; strcmp(row_keys[k], "evidence") == 0 && item(row, "vulnerabilities", v); v++)
				compliance_html("<br>", item(row, "vulnerabilities", v));
		}
	}
	(void)printf("</table>\n");
}

void compliance_print_html(const struct msgpack_object *report)
{
	const struct msgpack_object *policy;

	compliance_html_head("Compliance report");
	compliance_html("<h1>Compliance report: ", unpack_key(report, "cluster"));
	compliance_html("</h1>\n<p>", unpack_key(report, "time"));
	compliance_html("\n<p>", unpack_key(report, "notice"));
	(void)printf("\n<table><tr><th>Policy<th>Effect<th>Description<th>PCI DSS<th>ISO 27001<th>SOC 2"
		     "<th>Passed<th>Violated<th>Exempted<th>Unchecked");
	for (size_t i = 0; (policy = item(report, "policies", i)); i++) {
		for (size_t k = 0; k < ARRAY_LEN(policy_keys); k++)
			compliance_html(k ? "<td>" : "\n<tr><td>", unpack_key(policy, policy_keys[k]));
		for (size_t k = 0; k < ARRAY_LEN(results); k++)
			(void)printf("<td>%zu", count(policy, results[k]));
	}
	(void)printf("</table>\n");
	for (size_t i = 0; (policy = item(report, "policies", i)); i++)
		html_policy(policy);
}
