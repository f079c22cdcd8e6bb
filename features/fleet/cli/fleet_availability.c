/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet availability. */
#include "features/fleet/cli/fleet.h"

#include "cli/cluster/placement.h"
#include "cli/output/csv.h"

#include <stdio.h>
#include <string.h>

static const struct msgpack_object *months_of(const struct msgpack_object *site)
{
	return unpack_key(unpack_key(site, "report"), "availability");
}

static double lowest_of(const struct msgpack_object *month)
{
	double percent = 0;

	(void)unpack_double(unpack_key(month, "lowest"), &percent);
	return percent;
}

/* @month is NULL for a site without figures. */
static void add_row(struct table *t, const struct msgpack_object *site, const struct msgpack_object *month)
{
	char text[NAME_BYTES_MAX];

	table_text_cell(t, site, "name");
	if (!month) {
		for (size_t i = 0; i < 5; i++)
			table_cell(t, "-");
		table_cell(t, "not reported");
		return;
	}
	table_text_cell(t, month, "month");
	table_cell(t, "%.4f%%", lowest_of(month));
	table_text_cell(t, month, "vm");
	table_cell(t, "%u/%u", (unsigned)number_of(month, "missed"), (unsigned)number_of(month, "vms"));
	table_cell(t, "%u", (unsigned)number_of(month, "incidents"));
	if (strcmp(text_of(site, "health", text, sizeof text), "offline") == 0)
		table_cell(t, "last seen %s", text_of(site, "seen", text, sizeof text));
	else
		table_cell(t, "-");
}

static void print_table(const struct msgpack_object *status)
{
	static const char *const titles[] = {"SITE", "MONTH", "LOWEST", "VM", "BELOW TARGET", "INCIDENTS", "NOTE"};
	const struct msgpack_object *site;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (site = unpack_at(unpack_key(status, "sites"), i)); i++)
		for (size_t k = 0; k == 0 || k < unpack_count(months_of(site)); k++)
			add_row(&t, site, unpack_at(months_of(site), k));
	table_print(&t, "");
}

static void print_csv_field(const struct msgpack_object *map, const char *key)
{
	char text[NAME_BYTES_MAX];

	csv_print_text(text_of(map, key, text, sizeof text));
	(void)putchar(',');
}

static void print_csv_row(const struct msgpack_object *site, const struct msgpack_object *month)
{
	print_csv_field(site, "name");
	print_csv_field(site, "health");
	print_csv_field(site, "seen");
	print_csv_field(month, "month");
	print_csv_field(month, "vm");
	if (month)
		(void)printf("%.4f,%u,%u,%u\r\n", lowest_of(month), (unsigned)number_of(month, "vms"),
			     (unsigned)number_of(month, "missed"), (unsigned)number_of(month, "incidents"));
	else
		(void)printf(",,,\r\n");
}

static void print_availability(const struct args *args, const struct msgpack_object *status)
{
	const struct msgpack_object *site;

	if (!option_flag(args, "--csv")) {
		print_table(status);
		return;
	}
	(void)printf("site,health,seen,month,vm,lowest,vms,missed,incidents\r\n");
	for (size_t i = 0; (site = unpack_at(unpack_key(status, "sites"), i)); i++)
		for (size_t k = 0; k == 0 || k < unpack_count(months_of(site)); k++)
			print_csv_row(site, unpack_at(months_of(site), k));
}

int command_fleet_availability(const struct args *args, struct err *e)
{
	return fleet_show(args, print_availability, e);
}
