/* SPDX-License-Identifier: Apache-2.0
 * kedge image catalog. */
#include "cli/feature.h"
#include "features/builds/kinds/kinds.h"

#include <stdio.h>

static int command_catalog(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "image.catalog", NULL, &answer, e);
	const struct msgpack_object *images = unpack_key(answer.result, "images");
	char name[NAME_BYTES_MAX], description[NAME_BYTES_MAX];

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%-14s %s\n", "NAME", "DESCRIPTION");
	for (size_t i = 0; !args->json && i < unpack_count(images); i++)
		(void)printf("%-14s %s\n", text_of(unpack_at(images, i), "name", name, sizeof name),
			     text_of(unpack_at(images, i), "description", description, sizeof description));
	rpc_free(&answer);
	return rc;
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
