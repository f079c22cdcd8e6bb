/* SPDX-License-Identifier: Apache-2.0
 * Lists backups and snapshots. */
#include "features/backup/cli/backup.h"
#include "features/backup/kinds/skipped_disks.h"

#include "base/date.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"
#include "features/backup/kinds/backup_target.h"
#include "cli/output/result_table.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define VOLUME_PREFIX "volume:"

/* Only `backup ls` has --limit and --before. A node of the previous release refuses them. */
static int call_points(const struct args *args, const char *vm, const char *at, struct rpc_answer *ret, struct err *e)
{
	struct time_period period = {};
	uint64_t limit = 0;

	if (args->limit && !size_parse(args->limit, &limit))
		return err_set(e, PROTO_E_INVALID, "--limit must be a number");
	if (option_value(args, "--before") && time_read_period(args, "--before", &period, e) < 0)
		return e->code;
	return ask_call(args, ASK_READ, "backup.points",
			ARGS(ARG_STR("name", vm), ARG_STR("at", at), ARG_STR("target", option_value(args, "--target")),
			     ARG_STR("cluster", args->cluster), ARG_STR("before", period.until),
			     ARG_IF(args->limit, ARG_U64("limit", limit))),
			ret, e);
}

int backup_names_snapshot(const struct args *where, const char *vm, const char *at, bool *ret, struct err *e)
{
	const struct msgpack_object *point;
	struct rpc_answer all = {0};
	char name[NAME_BYTES_MAX];
	int rc;

	if (!at || !time_may_be_name(at))
		return 0;
	rc = call_points(where, vm, NULL, &all, e);
	for (size_t i = 0; (point = unpack_at(unpack_key(all.result, "points"), i)); i++)
		*ret |= strcmp(text_of(point, "snapshot", name, sizeof name), at) == 0;
	rpc_free(&all);
	return rc;
}

int backup_ask_points(const struct args *args, const char *vm, const char *at, struct rpc_answer *ret, struct err *e)
{
	char utc[TIME_BYTES];
	bool is_name = false;
	int rc;

	if (backup_names_snapshot(args, vm, at, &is_name, e) < 0 || (!is_name && time_check_point(at, e) < 0))
		return e->code;
	rc = call_points(args, vm, is_name ? at : time_in_utc(at, utc), ret, e);
	backup_print_warnings(ret->result);
	return rc;
}

const char *backup_skipped_text(const struct msgpack_object *map, char ret[CELL_BYTES])
{
	const struct skipped_disks skipped = skipped_unpack(map);

	text_fit(ret, CELL_BYTES, skipped_describe(&skipped).text);
	return ret;
}

/* Adds a cell with at most @width characters of the string @key in @map, or "-" if that is empty. */
static void add_text(struct table *t, const struct msgpack_object *map, const char *key, int width)
{
	char text[CELL_BYTES];

	table_cell(t, "%.*s", width, *text_of(map, key, text, sizeof text) ? text : "-");
}

static void add_size(struct table *t, const struct msgpack_object *map, const char *key)
{
	char text[32];

	size_format(number_of(map, key), text, sizeof text);
	table_cell(t, "%s", text);
}

/* ---- the summary of this cluster's backups ---- */

static void add_deleted(struct table *t, const struct msgpack_object *row)
{
	char name[NAME_BYTES_MAX];

	table_cell(t, "%sdeleted", strchr(text_of(row, "vm", name, sizeof name), ':') ? "" : "VM ");
}

/* Adds the STATE cell if the repository @row has backups on hold, and returns whether it did. */
static bool add_hold(struct table *t, const struct msgpack_object *row)
{
	char text[CELL_BYTES];

	if (*text_of(row, "hold", text, sizeof text))
		table_cell(t, "on hold: %s", text);
	return text[0] != '\0';
}

/* Adds the STATE cell of a repository that has no problem, and names the disks that its backups leave out. */
static void add_normal_state(struct table *t, const struct msgpack_object *row)
{
	const char *state = number_of(row, "points") > 0 ? "ok" : "scheduled";
	char skipped[CELL_BYTES];

	(void)backup_skipped_text(row, skipped);
	table_cell(t, "%s%s%s", flag_of(row, "scheduled") ? state : "no policy", skipped[0] ? ", without " : "",
		   skipped);
}

static bool has_damage(const struct msgpack_object *row)
{
	char text[CELL_BYTES];

	return *text_of(row, "damage", text, sizeof text) != '\0';
}

/* Adds the STATE cell, which shows the most serious problem of the repository @row. */
static void add_state(struct table *t, const struct msgpack_object *row)
{
	char text[CELL_BYTES];

	if (*text_of(row, "paused_until", text, sizeof text) && !has_damage(row))
		table_cell(t, "paused until %s", time_localize(text, sizeof text));
	else if (*text_of(row, "error", text, sizeof text))
		table_cell(t, "%s: %s", flag_of(row, "overdue") ? "overdue" : "failing", text);
	else if (*text_of(row, "damage", text, sizeof text))
		table_cell(t, "damaged: %s", text);
	else if (!flag_of(row, "vm_exists"))
		add_deleted(t, row);
	else if (*text_of(row, "problem", text, sizeof text))
		table_cell(t, "%s: %s", flag_of(row, "overdue") ? "overdue" : "at risk", text);
	else if (flag_of(row, "overdue"))
		table_cell(t, "overdue");
	else if (*text_of(row, "prune_error", text, sizeof text))
		table_cell(t, "not pruned: %s", text);
	else if (*text_of(row, "earlier_retention", text, sizeof text))
		table_cell(t, "shortened: %s", text);
	else if (strcmp(text_of(row, "target", text, sizeof text), BACKUP_TARGET_BUILTIN) == 0)
		table_cell(t, "snapshots");
	else
		add_normal_state(t, row);
}

/* Adds the VERIFIED cell: the number of days within which all of the repository's data was verified or written. */
static void add_verified(struct table *t, const struct msgpack_object *row)
{
	const usec_t day = 86400 * USEC_PER_SEC, now = clock_wall();
	char text[32];
	usec_t since;

	if (date_parse_rfc3339(text_of(row, "verified_since", text, sizeof text), &since))
		table_cell(t, "within %llu d", (now > since ? now - since : 0) / day + 1ULL);
	else
		table_cell(t, "-");
}

/* Adds the LAST DRILL cell: the date and the duration of the last drill that passed, and its goal. */
static void add_drill(struct table *t, const struct msgpack_object *drill)
{
	unsigned long long seconds = number_of(drill, "goal_ms") / 1000;
	char passed[32], goal[40] = "";

	if (seconds)
		(void)snprintf(goal, sizeof goal, " (goal %llu s)", seconds);
	if (*text_of(drill, "passed", passed, sizeof passed))
		table_cell(t, "%.10s in %.1f s%s", passed,
			   (double)(number_of(drill, "restore_ms") + number_of(drill, "boot_ms")) / 1000, goal);
	else
		table_cell(t, "-");
}

/* Prints the data in @uncovered, which no policy backs up. */
static void print_uncovered(const struct msgpack_object *uncovered)
{
	const struct msgpack_object *item;
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];

	for (size_t i = 0; (item = unpack_at(uncovered, i)); i++)
		(void)printf("%s%s %s", i ? ", " : "\nIn no backup policy: ", text_of(item, "kind", kind, sizeof kind),
			     text_of(item, "name", name, sizeof name));
	if (unpack_count(uncovered) > 0)
		(void)putchar('\n');
}

static void add_summary_cell(struct table *t, const char *key, const struct msgpack_object *row)
{
	if (strcmp(key, "verified_since") == 0)
		add_verified(t, row);
	else if (strcmp(key, "drill") == 0)
		add_drill(t, unpack_key(row, key));
	else if (!add_hold(t, row))
		add_state(t, row);
}

/* Prints one line for each repository of this cluster. A terminal also gets the free space of the targets, and the data
 * without a policy. */
static int list_summary(const struct args *args, struct err *e)
{
	static const struct result_view view = {
		"backups", "Backup",
		"this cluster has made no backups; to search a target: kedge backup ls --target NAME",
		.add_own_cell = add_summary_cell};
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "backup.list", &answer, e);

	if (rc > 0)
		(void)result_view_print(&view, answer.result);
	if (rc > 0 && isatty(STDOUT_FILENO)) {
		backup_print_spaces(args);
		print_uncovered(unpack_key(answer.result, "uncovered"));
	}
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* ---- the repositories and restore points on the targets ---- */

static bool has_descriptions(const struct msgpack_object *rows)
{
	for (size_t i = 0; i < unpack_count(rows); i++)
		if (unpack_key(unpack_at(rows, i), "description"))
			return true;
	return false;
}

static void print_repositories(const struct msgpack_object *rows)
{
	static const char *const titles[] = {"VM", "TARGET", "REPOSITORY", "DESCRIPTION"};
	bool describes = has_descriptions(rows);
	struct table t;

	table_begin(&t, ARRAY_LEN(titles) - !describes, titles);
	for (size_t i = 0; i < unpack_count(rows); i++) {
		add_text(&t, unpack_at(rows, i), "vm", CELL_BYTES);
		add_text(&t, unpack_at(rows, i), "target", CELL_BYTES);
		add_text(&t, unpack_at(rows, i), "repository", CELL_BYTES);
		if (describes)
			add_text(&t, unpack_at(rows, i), "description", CELL_BYTES);
	}
	table_print(&t, "");
}

/* Adds the FROZEN cell of @point, and returns whether freezing the guest's file systems had failed. */
static bool add_frozen(struct table *t, const struct msgpack_object *point)
{
	bool has_failed = flag_of(point, "freeze_failed");

	table_cell(t, "%s", flag_of(point, "frozen") ? "yes" : has_failed ? "failed" : "no");
	return has_failed;
}

/* Adds a cell that tells apart the VMs that have had the same name: "current", or the beginning of the UUID. */
static void add_identity(struct table *t, const struct msgpack_object *point)
{
	if (flag_of(point, "vm_exists"))
		table_cell(t, "current");
	else
		add_text(t, point, "uuid", 8);
}

/* Warns of disks that restore points leave out, with one line for consecutive @points that leave out the same disks. */
static void print_skipped(const struct msgpack_object *points)
{
	for (size_t first = 0, end = 1; first < unpack_count(points); first = end++) {
		char skipped[CELL_BYTES], next[CELL_BYTES], from[DIGEST_BYTES_MAX], to[DIGEST_BYTES_MAX];

		(void)backup_skipped_text(unpack_at(points, first), skipped);
		while (end < unpack_count(points) &&
		       strcmp(backup_skipped_text(unpack_at(points, end), next), skipped) == 0)
			end++;
		(void)text_of(unpack_at(points, first), "id", from, sizeof from);
		(void)text_of(unpack_at(points, end - 1), "id", to, sizeof to);
		if (skipped[0] && end - first == 1)
			print_warning("point %.12s leaves out %s", from, skipped);
		else if (skipped[0])
			print_warning("points %.12s to %.12s leave out %s", from, to, skipped);
	}
}

/* Prints the table of @points, and then warns of skipped disks, failed freezes and unreadable data. */
static void print_table(struct table *t, const struct msgpack_object *points, bool has_failed_freeze)
{
	table_print(t, "");
	(void)fflush(stdout);
	print_skipped(points);
	if (has_failed_freeze)
		print_warning("points whose freeze failed are only crash-consistent; check the VM's guest agent");
	for (size_t i = 0; i < unpack_count(points); i++) {
		unsigned long long lost = number_of(unpack_at(points, i), "lost_bytes");
		char name[NAME_BYTES_MAX];

		if (lost)
			print_warning("snapshot '%s' lacks %llu KiB that were unreadable",
				      text_of(unpack_at(points, i), "snapshot", name, sizeof name), lost >> 10);
	}
}

static void print_points(const struct msgpack_object *points, const struct msgpack_object *repositories)
{
	static const char *const titles[] = {"POINT", "TIME",   "SNAPSHOT", "FROZEN", "SIZE",
					     "ADDED", "TARGET", "CLUSTER",  "VM"};
	bool has_failed = false;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(points); i++) {
		const struct msgpack_object *point = unpack_at(points, i);

		add_text(&t, point, "id", 12);
		add_text(&t, point, "time", CELL_BYTES);
		add_text(&t, point, "snapshot", CELL_BYTES);
		has_failed |= add_frozen(&t, point);
		add_size(&t, point, "bytes");
		add_size(&t, point, "added_bytes");
		add_text(&t, point, "target", CELL_BYTES);
		add_text(&t, point, "cluster", 8);
		add_identity(&t, point);
	}
	print_table(&t, points, has_failed);
	if (isatty(STDOUT_FILENO) && has_descriptions(repositories)) {
		(void)putchar('\n');
		print_repositories(repositories);
	}
}

/* Fails a listing of @what that is empty on a node without a quorum, which may have missed the first restore point. */
static int refuse_outdated(const char *what, struct err *e)
{
	return err_set(
		e, PROTO_E_NO_LEADER,
		"this node knows of no %s, but may have missed some; ask a node that has a quorum (kedge status)",
		what);
}

/* Fetches the restore points of @name. If the name has no repository, fails unless such a VM or volume exists, because
 * the name is then probably mistyped. */
static int list_points(const struct args *args, const char *name, struct rpc_answer *ret, struct err *e)
{
	int rc = backup_ask_points(args, name, NULL, ret, e);
	struct rpc_answer answer = {0};
	struct args local = *args;
	bool is_volume;

	if (rc < 0 || !name || unpack_count(unpack_key(ret->result, "repositories")) > 0)
		return rc;
	if (flag_of(ret->result, "outdated"))
		return refuse_outdated("backups or snapshots with that name", e);
	is_volume = strncmp(name, VOLUME_PREFIX, strlen(VOLUME_PREFIX)) == 0;
	if (!is_volume && strchr(name, ':'))
		return 0;
	name += is_volume ? strlen(VOLUME_PREFIX) : 0;
	local.stale = true; /* a listing needs no quorum */
	rc = ask_call(&local, ASK_READ, is_volume ? "volume.show" : "vm.show", ARGS(ARG_STR("name", name)), &answer,
		      &(struct err){0});
	rpc_free(&answer);
	if (rc != PROTO_E_NOT_FOUND)
		return 0;
	return err_set(e, rc, "%s '%s' not found, and no backup has that name (kedge backup ls)",
		       is_volume ? "volume" : "VM", name);
}

/* Says how many points the page @result leaves out, and how to get the next page. */
static void print_omitted(const struct msgpack_object *result)
{
	unsigned long long omitted = number_of(result, "omitted");
	char next[TIME_BYTES];

	(void)fflush(stdout);
	if (omitted && *text_of(result, "next", next, sizeof next))
		print_warning("%llu older points are not shown; list them with --before %s", omitted, next);
	else if (omitted)
		print_warning("%llu older points are not shown; they can still be selected by time", omitted);
}

static bool is_paged(const struct args *args)
{
	return args->limit || option_value(args, "--before");
}

int command_backup_ls(const struct args *args, struct err *e)
{
	const char *vm = args->n_words ? args->words[0] : NULL;
	const struct msgpack_object *rows;
	struct rpc_answer answer = {0};
	int rc;

	if (!vm && is_paged(args))
		return err_set(e, PROTO_E_INVALID, "backup ls: --limit and --before need a VM");
	if (!vm && !option_value(args, "--target") && !args->cluster)
		return list_summary(args, e);
	rc = list_points(args, vm, &answer, e);
	rows = unpack_key(answer.result, vm ? "points" : "repositories");
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && unpack_count(rows) == 0)
		(void)printf("no backups\n");
	else if (rc == 0 && vm)
		print_points(rows, unpack_key(answer.result, "repositories"));
	else if (rc == 0)
		print_repositories(rows);
	print_omitted(answer.result);
	rpc_free(&answer);
	return rc;
}

/* Packs the snapshots of @name: its named restore points, and all points in the built-in storage. Returns 1 if the
 * node's state may be out of date, and otherwise 0 or an error code. */
static int pack_snapshots_of(const struct args *args, const char *name, struct pack *p, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = args->n_words ? list_points(args, name, &answer, e) : backup_ask_points(args, name, NULL, &answer, e);
	const struct msgpack_object *point;

	for (size_t i = 0; (point = unpack_at(unpack_key(answer.result, "points"), i)); i++)
		if (unpack_is_str(unpack_key(point, "snapshot")) || unpack_key(point, "holders"))
			pack_copy(p, point);
	if (rc == 0)
		rc = flag_of(answer.result, "outdated");
	rpc_free(&answer);
	return rc;
}

/* Packs the snapshots of every VM and volume that has restore points, including deleted ones. Returns 1 if any
 * response may be out of date, and otherwise 0 or an error code. */
static int pack_all_snapshots(const struct args *args, struct pack *p, struct err *e)
{
	const char *wanted = option_value(args, "--target");
	char name[2 * NAME_BYTES_MAX], target[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	const struct msgpack_object *row;
	json_t *listed = json_object();
	bool is_outdated;
	/* With --target, a first request checks that the target exists. */
	int rc = wanted ? backup_ask_points(args, NULL, NULL, &answer, e) : 0;

	rpc_free(&answer);
	if (rc == 0)
		rc = ask_call(args, ASK_READ, "backup.list", NULL, &answer, e);
	is_outdated = flag_of(answer.result, "outdated");
	for (size_t i = 0; rc >= 0 && (row = unpack_at(unpack_key(answer.result, "backups"), i)); i++) {
		if (json_object_get(listed, text_of(row, "vm", name, sizeof name)) || number_of(row, "points") == 0 ||
		    (wanted && strcmp(text_of(row, "target", target, sizeof target), wanted) != 0))
			continue;
		CHECK(json_object_set_new(listed, name, json_true()) == 0);
		rc = pack_snapshots_of(args, name, p, e);
		is_outdated |= rc > 0;
	}
	json_decref(listed);
	rpc_free(&answer);
	return rc < 0 ? rc : is_outdated;
}

/* Adds the COPIES cell: the nodes that store a built-in snapshot, and which of them are down. */
static void add_holders(struct table *t, const struct msgpack_object *holders)
{
	struct buf text = {0};

	for (size_t i = 0; i < unpack_count(holders); i++) {
		char name[NAME_BYTES_MAX];

		buf_printf(&text, "%s%s%s", i ? ", " : "", text_of(unpack_at(holders, i), "node", name, sizeof name),
			   flag_of(unpack_at(holders, i), "available") ? "" : " (down)");
	}
	table_cell(t, "%.*s", text.len ? (int)text.len : 1, text.len ? (const char *)text.data : "-");
	buf_free(&text);
}

/* Adds the SNAPSHOT cell: the snapshot's name, or the beginning of the ID of a scheduled snapshot, which has no
 * name. */
static void add_snapshot(struct table *t, const struct msgpack_object *point)
{
	char id[DIGEST_BYTES_MAX];

	if (unpack_is_str(unpack_key(point, "snapshot")))
		add_text(t, point, "snapshot", CELL_BYTES);
	else
		table_cell(t, "%.12s", text_of(point, "id", id, sizeof id));
}

/* Prints the table of snapshots. With @names_vms, its first column has the name of the VM. */
static void print_snapshots(const struct msgpack_object *points, bool names_vms)
{
	const char *const titles[] = {
		"VM", "SNAPSHOT", "TIME", "FROZEN", "SIZE", "ADDED", names_vms ? "UUID" : "VM", "TARGET", "COPIES"};
	bool has_failed = false;
	struct table t;

	table_begin(&t, ARRAY_LEN(titles) - !names_vms, titles + !names_vms);
	for (size_t i = 0; i < unpack_count(points); i++) {
		const struct msgpack_object *point = unpack_at(points, i);

		if (names_vms)
			add_text(&t, point, "vm", CELL_BYTES);
		add_snapshot(&t, point);
		add_text(&t, point, "time", CELL_BYTES);
		has_failed |= add_frozen(&t, point);
		add_size(&t, point, "bytes");
		add_size(&t, point, "added_bytes");
		add_identity(&t, point);
		add_text(&t, point, "target", CELL_BYTES);
		add_holders(&t, unpack_key(point, "holders"));
	}
	print_table(&t, points, has_failed);
}

int command_snapshot_ls(const struct args *args, struct err *e)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_key(&p, "snapshots");
	pack_array(&p);
	rc = args->n_words ? pack_snapshots_of(args, args->words[0], &p, e) : pack_all_snapshots(args, &p, e);
	pack_end(&p);
	if (rc > 0)
		pack_kv_bool(&p, "outdated", true);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	if (rc > 0)
		rc = unpack_count(unpack_key(u.root, "snapshots")) > 0 ? 0 : refuse_outdated("snapshots", e);
	if (rc == 0 && args->json)
		print_json(u.root, 0);
	else if (rc == 0 && unpack_count(unpack_key(u.root, "snapshots")) == 0)
		(void)printf("no snapshots\n");
	else if (rc == 0)
		print_snapshots(unpack_key(u.root, "snapshots"), args->n_words == 0);
	unpack_free(&u);
	buf_free(&packed);
	return rc;
}
