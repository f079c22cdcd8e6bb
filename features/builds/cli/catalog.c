/* SPDX-License-Identifier: Apache-2.0
 * kedge image catalog. */
#include "cli/feature.h"
#include "cli/output/result_table.h"
#include "features/builds/kinds/kinds.h"

static int command_catalog(const struct args *args, struct err *e)
{
	return ask_and_list(args, "image.catalog", nullptr,
			    &(struct result_view){.key = "images", .result = "CatalogImage"}, e);
}

static const struct command catalog_commands[] = {
	{"image catalog", "", "list the images that kedge image add finds by name",
	 "--json also shows where they come from.", "", 0, command_catalog},
	{0},
};

static const struct cli_group groups[] = {{catalog_commands, .before = "image ls"}, {0}};
static const struct cli_option options[] = {{.name = "--mirror", .has_value = true}, {0}};
static const struct cli_section sections[] = {
	{"Import and export", " ova-import "}, {"Containers", " container-registry "}, {0}};
static const struct cli_kind kinds[] = {{&import_kind, .columns = {"state"}}, {0}};

const struct cli_feature builds_cli[] = {{.groups = groups, .options = options, .sections = sections, .kinds = kinds}};
