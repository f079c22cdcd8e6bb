/* SPDX-License-Identifier: Apache-2.0
 * Prints the changes and effects in a result of apply. */
#include "cli/objects/apply_outcome.h"

#include "cli/cluster/placement.h"
#include "cli/arguments/size.h"

#include <stdio.h>
#include <string.h>

static void read_as_line(const struct msgpack_object *value, char *ret, size_t size)
{
	if (!unpack_str(value, ret, size))
		ret[0] = '\0';
	for (char *at = ret; (at = strchr(at, '\n'));)
		*at = ' ';
	(void)text_plain(ret);
}

/* "  memory: 96MiB -> 160MiB (when it starts next)" */
static void print_fields_of(const struct msgpack_object *change)
{
	const struct msgpack_object *fields = unpack_key(change, "fields");

	for (size_t i = 0; i < unpack_count(fields); i++) {
		const struct msgpack_object *f = unpack_at(fields, i);
		char field[200], from[200], to[200], counts[16];

		read_as_line(unpack_key(f, "from"), from, sizeof from);
		read_as_line(unpack_key(f, "to"), to, sizeof to);
		(void)printf("  %s: %s -> %s%s\n", text_of(f, "field", field, sizeof field), from[0] ? from : "(unset)",
			     to[0] ? to : "(unset)",
			     strcmp(text_of(f, "counts", counts, sizeof counts), "next start") == 0 &&
					     flag_of(change, "restart")
				     ? " (at the next start)"
				     : "");
	}
}

/* "  disk root: the volume till.root, with its data: last used 3 days ago" */
static void print_taken(const struct msgpack_object *change)
{
	const struct msgpack_object *taken = unpack_key(change, "taken");
	char uuid[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(taken); i++) {
		const struct msgpack_object *t = unpack_at(taken, i);
		char disk[NAME_BYTES_MAX], volume[NAME_BYTES_MAX], used[40], age[32];

		duration_format(number_of(t, "age_sec"), age, sizeof age);
		(void)printf("  disk %s: attaches existing volume %s with its %s: %s %s ago\n",
			     text_of(t, "disk", disk, sizeof disk), text_of(t, "volume", volume, sizeof volume),
			     flag_of(t, "firmware") ? "UEFI variables and TPM" : "data",
			     text_of(t, "used", used, sizeof used)[0] ? "last used" : "created", age);
	}
	if (text_of(change, "deleted_uuid", uuid, sizeof uuid)[0])
		(void)printf("  the deleted VM can return instead, while no other has its name or disks: "
			     "kedge vm undelete %s\n",
			     uuid);
}

/* "  networks: lan", where the file left it open. */
static void print_networks(const struct msgpack_object *change)
{
	const struct msgpack_object *networks = unpack_key(change, "networks");
	char name[NAME_BYTES_MAX] = "";

	if (networks && unpack_count(networks) == 0)
		(void)printf("  networks: none, because no node has the lan network, or the project may not use it "
			     "(kedge network ls)\n");
	else if (unpack_str(unpack_at(networks, 0), name, sizeof name))
		(void)printf("  networks: %s\n", name);
}

static void print_changes(const struct msgpack_object *changes, bool dry_run)
{
	for (size_t i = 0; i < unpack_count(changes); i++) {
		const struct msgpack_object *c = unpack_at(changes, i);
		char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], action[16];

		(void)text_of(c, "action", action, sizeof action);
		(void)printf("%s %s: %s%s\n", text_of(c, "kind", kind, sizeof kind),
			     text_of(c, "name", name, sizeof name),
			     dry_run && strcmp(action, "none") != 0 ? "would be " : "",
			     strcmp(action, "create") == 0   ? "created"
			     : strcmp(action, "update") == 0 ? "changed"
							     : "unchanged");
		print_fields_of(c);
		print_taken(c);
		print_networks(c);
		if (flag_of(c, "restart"))
			(void)printf("  a restart %s required: kedge vm restart %s\n", dry_run ? "would be" : "is",
				     name);
	}
}

static bool has_shown_restart(const struct msgpack_object *result, const char *name)
{
	const struct msgpack_object *change;
	char text[NAME_BYTES_MAX];

	for (size_t i = 0; (change = unpack_at(unpack_key(result, "changes"), i)); i++)
		if (strcmp(text_of(change, "name", text, sizeof text), name) == 0 && flag_of(change, "restart"))
			return true;
	return false;
}

void print_effects(const struct msgpack_object *result)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], effect[NAME_BYTES_MAX], text[ANSWER_BYTES_MAX];
	const struct msgpack_object *o;

	for (size_t i = 0; (o = unpack_at(unpack_key(result, "effects"), i)); i++) {
		(void)text_of(o, "kind", kind, sizeof kind);
		(void)text_of(o, "name", name, sizeof name);
		(void)text_of(o, "text", text, sizeof text);
		if (strcmp(text_of(o, "effect", effect, sizeof effect), "warning") == 0)
			print_warning("%s %s %s", kind, name, text);
		else if (strcmp(effect, "restart") != 0 || !has_shown_restart(result, name))
			(void)printf("! %s %s %s\n", kind, name, text);
	}
	if (number_of(result, "effects_omitted"))
		(void)printf("! and %u more effects\n", (unsigned)number_of(result, "effects_omitted"));
}

void print_plan(const struct msgpack_object *result, bool dry_run)
{
	const struct msgpack_object *prunes = unpack_key(result, "prunes");
	char text[2 * NAME_BYTES_MAX];

	if (unpack_key(result, "source"))
		(void)printf("as source %s would apply it%s:\n", text_of(result, "source", text, sizeof text),
			     prunes ? "" : ", except for pruning, which needs its whole directory in a git checkout");
	print_changes(unpack_key(result, "changes"), dry_run);
	for (size_t i = 0; i < unpack_count(prunes); i++)
		(void)printf("%s: would be pruned\n", text_copy(unpack_at(prunes, i), text, sizeof text));
	print_effects(result);
}
