/* SPDX-License-Identifier: Apache-2.0
 * Prints an assessment for a terminal, as CSV or as a self-contained web page. */
#include "features/assessment/cli/assessment.h"

#include "cli/cluster/placement.h"
#include "cli/output/csv.h"
#include "cli/output/result_table.h"
#include "features/policy/cli/compliance.h"

#include <stdio.h>
#include <string.h>

#define TEXT_BYTES 1024

static const char *const keys[] = {"section", "id", "pci_dss", "title", "result", "evidence", "remedy"};
static const char *const results[] = {"passed", "failed", "manual"};

static const struct msgpack_object *check_at(const struct msgpack_object *site, size_t i)
{
	return unpack_at(unpack_key(site, "checks"), i);
}

static bool has_failed(const struct msgpack_object *check)
{
	char text[16];

	return strcmp(text_of(check, "result", text, sizeof text), "failed") == 0;
}

/* ---- for a terminal ---- */

static void print_text(const char *before, const struct msgpack_object *map, const char *key)
{
	char text[TEXT_BYTES];

	(void)text_of(map, key, text, sizeof text);
	(void)printf("%s%s", before, text_plain(text));
}

static void print_failures(const struct msgpack_object *site)
{
	const struct msgpack_object *check;

	for (size_t i = 0; (check = check_at(site, i)); i++) {
		if (!has_failed(check))
			continue;
		print_text("\n", site, "site");
		print_text(": ", check, "id");
		print_text(": ", check, "evidence");
		print_text("\n  remedy: ", check, "remedy");
		(void)putchar('\n');
	}
}

void assessment_print_site(const struct msgpack_object *site)
{
	(void)result_view_print(&(struct result_view){"checks", .result = "AssessmentCheck"}, site);
	print_failures(site);
	(void)printf("\n%u passed, %u failed, and %u are manual: Kedge cannot check them. --html shows all evidence.",
		     (unsigned)number_of(site, "passed"), (unsigned)number_of(site, "failed"),
		     (unsigned)number_of(site, "manual"));
	print_text("\n", site, "notice");
	(void)putchar('\n');
}

void assessment_print_fleet(const struct msgpack_object *sites)
{
	static const char *const titles[] = {"SITE", "PASSED", "FAILED", "MANUAL"};
	const struct msgpack_object *site;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (site = unpack_at(sites, i)); i++) {
		table_text_cell(&t, site, "site");
		for (size_t k = 0; k < ARRAY_LEN(results); k++)
			table_cell(&t, "%u", (unsigned)number_of(site, results[k]));
	}
	table_print(&t, "");
	for (size_t i = 0; (site = unpack_at(sites, i)); i++)
		print_failures(site);
	print_text("\n", unpack_at(sites, 0), "notice");
	(void)putchar('\n');
}

/* ---- files ---- */

void assessment_print_csv(const struct msgpack_object *sites)
{
	const struct msgpack_object *site, *check;
	char text[TEXT_BYTES];

	(void)printf("site,time,section,id,pci_dss,title,result,evidence,remedy\r\n");
	for (size_t i = 0; (site = unpack_at(sites, i)); i++)
		for (size_t k = 0; (check = check_at(site, k)); k++) {
			csv_print_text(text_of(site, "site", text, sizeof text));
			(void)putchar(',');
			csv_print_text(text_of(site, "time", text, sizeof text));
			for (size_t column = 0; column < ARRAY_LEN(keys); column++) {
				(void)putchar(',');
				csv_print_text(text_of(check, keys[column], text, sizeof text));
			}
			(void)printf("\r\n");
		}
}

static void html_site(const struct msgpack_object *site)
{
	const struct msgpack_object *check;

	compliance_html("<h2>", unpack_key(site, "site"));
	compliance_html("</h2>\n<p>", unpack_key(site, "time"));
	(void)printf(
		"\n<table><tr><th>Section<th>Check<th>PCI DSS 4.0.1<th>Requirement<th>Result<th>Evidence<th>Remedy");
	for (size_t i = 0; (check = check_at(site, i)); i++) {
		(void)printf("\n<tr%s>", has_failed(check) ? " class=violated" : "");
		for (size_t k = 0; k < ARRAY_LEN(keys); k++)
			compliance_html("<td>", unpack_key(check, keys[k]));
	}
	(void)printf("</table>\n");
}

void assessment_print_html(const struct msgpack_object *sites)
{
	const struct msgpack_object *site;

	compliance_html_head("Assessment");
	compliance_html("<h1>Assessment</h1>\n<p>", unpack_key(unpack_at(sites, 0), "notice"));
	(void)printf(" Kedge cannot check the requirements whose result is <i>manual</i>.\n"
		     "<table><tr><th>Site<th>Passed<th>Failed<th>Manual");
	for (size_t i = 0; (site = unpack_at(sites, i)); i++) {
		compliance_html(number_of(site, "failed") ? "\n<tr class=violated><td>" : "\n<tr><td>",
				unpack_key(site, "site"));
		for (size_t k = 0; k < ARRAY_LEN(results); k++)
			(void)printf("<td>%u", (unsigned)number_of(site, results[k]));
	}
	(void)printf("</table>\n");
	for (size_t i = 0; (site = unpack_at(sites, i)); i++)
		html_site(site);
}
