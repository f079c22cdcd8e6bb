/* SPDX-License-Identifier: Apache-2.0
 * The commands that move a recovery plan between two sites.
 *
 * The clusters have no connection, so a planned failover with --from creates a job at each. They wait for each other,
 * and need no client after that. */
#include "features/second_site/cli/site.h"

#include "cli/objects/dry_run.h"
#include "cli/output/times.h"
#include "features/backup/cli/backup.h"
#include "features/second_site/cli/site_state.h"
#include "features/second_site/cli/site_wait.h"

#include <stdio.h>
#include <string.h>

/* ---- reading the plan's state ---- */

/* Returns the number of the plan's members that have @state in @site. A NULL @state counts all members. */
static size_t count_members(const struct args *args, const struct rpc_answer *site, const char *state)
{
	const struct msgpack_object *row;
	size_t n = 0;

	for (size_t i = 0; (row = row_at(site, i)); i++)
		n += row_is_listed(args, row) && (!state || row_has(row, "state", state));
	return n;
}

/* Calls site.vms, and fails if the plan named in @args has no members there. The caller frees @ret. */
static int ask_plan(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	int rc = site_ask_vms(args, ret, e);

	if (rc == 0 && count_members(args, ret, NULL) == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "recovery-plan '%s' not found (kedge recovery-plan ls)",
			       args->words[0]);
	return rc;
}

/* Gets the spec of the plan named in @args. The caller frees @ret. */
static int ask_spec(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, "resource.get",
			ARGS(ARG_STR("kind", "recovery-plan"), ARG_STR("name", args->words[0])), ret, e);
}

/* ---- earlier backups (--at) ---- */

/* Sets @ret if --at could be a time, but names a snapshot of one of the standbys. */
static int find_named_snapshot(const struct args *args, bool *ret, struct err *e)
{
	char subject[NAME_BYTES_MAX], target[NAME_BYTES_MAX], peer[NAME_BYTES_MAX];
	struct rpc_answer here = {0}, plan = {0};
	const struct msgpack_object *row;
	struct args where = *args;
	int rc = ask_plan(args, &here, e) < 0 ? e->code : ask_spec(args, &plan, e);

	CHECK(option_set(&where, "--target",
			 text_of(unpack_key(plan.result, "spec"), "target", target, sizeof target)));
	where.cluster = text_of(unpack_key(plan.result, "spec"), "peer", peer, sizeof peer);
	for (size_t i = 0; rc == 0 && !*ret && (row = row_at(&here, i)); i++)
		if (row_is_listed(args, row) && !row_has(row, "state", "active"))
			rc = backup_names_snapshot(&where, row_subject(row, subject), option_value(args, "--at"), ret,
						   e);
	rpc_free(&plan);
	rpc_free(&here);
	return rc;
}

/* Replaces a time in --at by its UTC form, which is kept in @utc. */
static int resolve_at(struct args *args, char utc[TIME_BYTES], struct err *e)
{
	const char *at = option_value(args, "--at");
	bool is_name = false;

	if ((time_may_be_name(at) && find_named_snapshot(args, &is_name, e) < 0) ||
	    (!is_name && time_check_point(at, e) < 0))
		return e->code;
	if (at && !is_name)
		CHECK(option_set(args, "--at", time_in_utc(at, utc)));
	return 0;
}

/* Looks up the backup that --at selects for the member @row, and describes it or the error in @ret. */
static void describe_point(const struct args *args, const struct msgpack_object *spec, const struct msgpack_object *row,
			   char *ret, size_t size)
{
	char subject[NAME_BYTES_MAX], target[NAME_BYTES_MAX], peer[NAME_BYTES_MAX], id[CELL_BYTES], time[32];
	const struct msgpack_object *point;
	struct rpc_answer answer = {0};
	struct err e = {0};
	int rc = ask_call(args, ASK_READ, "backup.points",
			  ARGS(ARG_STR("name", row_subject(row, subject)), ARG_STR("at", option_value(args, "--at")),
			       ARG_STR("target", text_of(spec, "target", target, sizeof target)),
			       ARG_STR("cluster", text_of(spec, "peer", peer, sizeof peer))),
			  &answer, &e);

	point = unpack_at(unpack_key(answer.result, "points"), 0);
	if (rc < 0)
		(void)snprintf(ret, size, "cannot use that point: %.400s", e.text);
	else
		(void)snprintf(ret, size, "returns to point %.12s of %s", text_of(point, "id", id, sizeof id),
			       text_of(point, "time", time, sizeof time));
	rpc_free(&answer);
}

/* Shows the backup that --at selects for each standby: in @effects, or on stderr if @effects is NULL. */
static int show_points(const struct args *args, struct buf *effects, struct err *e)
{
	struct rpc_answer here = {0}, plan = {0};
	const struct msgpack_object *row;
	int rc = ask_plan(args, &here, e);

	if (rc == 0)
		rc = ask_spec(args, &plan, e);
	for (size_t i = 0; rc == 0 && (row = row_at(&here, i)); i++) {
		char name[NAME_BYTES_MAX], text[512];

		if (!row_is_listed(args, row) || row_has(row, "state", "active"))
			continue;
		(void)text_of(row, "name", name, sizeof name);
		describe_point(args, unpack_key(plan.result, "spec"), row, text, sizeof text);
		if (effects)
			dry_run_add(effects, "warning", row_kind(row), name, text);
		else
			(void)fprintf(stderr, "%s %s %s\n", row_kind(row), name, text);
	}
	rpc_free(&plan);
	rpc_free(&here);
	return rc;
}

/* ---- running jobs ---- */

/* Prints @consequence and asks for confirmation, unless --yes was given. Returns an error if the user declines. */
static int confirm(const struct args *args, const char *consequence, struct err *e)
{
	if (!args->yes)
		(void)fprintf(stderr, "%s\n", consequence);
	return confirmed(args, args->words[0])
		       ? 0
		       : err_set(e, PROTO_E_INVALID, "not confirmed, nothing was changed (use --yes to confirm)");
}

/* Calls @method for the plan, with the command's options and @more. */
static int ask_job(const struct args *args, enum ask_mode mode, const char *method, const struct arg *more,
		   struct rpc_answer *ret, struct err *e)
{
	const struct arg *options =
		ARGS(ARG_STR("adopt", option_value(args, "--adopt")), ARG_STR("at", option_value(args, "--at")),
		     ARG_IF(option_flag(args, "--no-start"), ARG_BOOL("no_start", true)));

	return ask_call(args, mode, method,
			ARGS(ARG_STR("name", args->words[0]),
			     ARG_IF(strcmp(method, "site.handover") != 0, ARG_ALL(options)), ARG_ALL(more)),
			ret, e);
}

/* Creates a job with @method, and prints @progress. */
static int create_job(const struct args *args, const char *method, const struct arg *more, const char *progress,
		      char ret_id[NAME_BYTES_MAX], struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_job(args, ASK_CHANGE, method, more, &answer, e);

	(void)text_of(answer.result, "id", ret_id, NAME_BYTES_MAX);
	rpc_free(&answer);
	if (rc == 0 && !args->json)
		(void)printf("%s (kedge job show %s)\n", progress, ret_id);
	(void)fflush(stdout);
	return rc;
}

/* Waits for the job @id unless --detach was given, and prints the result. */
static int finish_job(const struct args *args, const char *id, struct err *e)
{
	struct rpc_answer answer = {0};

	if (site_wait(args, id, args->detach, e) < 0)
		return e->code;
	if (args->json)
		(void)printf("{\"id\": \"%s\"}\n", id);
	else if (!args->detach && site_ask_vms(args, &answer, e) == 0)
		site_print_table(args, &answer);
	rpc_free(&answer);
	return 0;
}

static int run_job(const struct args *args, const char *method, const struct arg *more, const char *progress,
		   struct err *e)
{
	char id[NAME_BYTES_MAX];
	int rc = create_job(args, method, more, progress, id, e);

	return rc < 0 ? rc : finish_job(args, id, e);
}

int command_site_sync(const struct args *args, struct err *e)
{
	return run_job(args, "site.sync", nullptr, "updating the standbys", e);
}

int command_site_handover(const struct args *args, struct err *e)
{
	struct rpc_answer here = {0};
	int rc = ask_plan(args, &here, e);

	rpc_free(&here);
	if (rc == 0)
		rc = confirm(args, "The plan's VMs will be shut down here. They stay stopped until a failover.", e);
	return rc < 0 ? rc
		      : run_job(args, "site.handover", ARGS(ARG_IF(args->force, ARG_BOOL("force", true))),
				"stopping the VMs and taking their final points", e);
}

/* ---- failover ---- */

static int check_options(const struct args *args, struct err *e)
{
	int modes = !!option_value(args, "--from") + option_flag(args, "--unplanned") +
		    option_flag(args, "--keep-local") + option_flag(args, "--test") + option_flag(args, "--end-test");

	if (modes > 1)
		return err_set(e, PROTO_E_INVALID,
			       "choose one of --from, --unplanned, --keep-local, --test and --end-test");
	if (option_flag(args, "--skip-sync") && !option_flag(args, "--unplanned"))
		return err_set(e, PROTO_E_INVALID, "--skip-sync requires --unplanned");
	if (option_value(args, "--at") && !option_flag(args, "--unplanned") && !option_flag(args, "--test"))
		return err_set(e, PROTO_E_INVALID, "--at loses writes, and requires --unplanned or --test");
	if (option_value(args, "--at") && option_flag(args, "--skip-sync"))
		return err_set(e, PROTO_E_INVALID, "--at reads the point from the target; remove --skip-sync");
	if (option_flag(args, "--no-start") && option_flag(args, "--end-test"))
		return err_set(e, PROTO_E_INVALID, "--end-test starts nothing; remove --no-start");
	return 0;
}

/* Returns the warning that the user must confirm before a failover, or NULL if no confirmation is needed. */
static const char *consequence_of(const struct args *args, bool gives_way)
{
	if (option_flag(args, "--keep-local"))
		return "This site's version of the VMs will run. Make sure that the other site does not run them.";
	if (option_value(args, "--at"))
		return "The VMs will start from these points, without later writes. Make sure that the other site\n"
		       "does not run them: Kedge cannot stop them there.";
	if (option_flag(args, "--unplanned"))
		return "The VMs will start from their standbys, without later writes. Make sure that the other "
		       "site\n"
		       "does not run them: Kedge cannot stop them there.";
	if (gives_way)
		return "If the other site has taken the VMs over, they will be shut down here, kept as snapshots, and\n"
		       "replaced by that site's version.";
	return option_value(args, "--from") ? "The VMs will be shut down at the other site, and started here." : NULL;
}

/* Prints how many seconds or minutes of writes each member loses in an unplanned failover. */
static void print_losses(const struct args *args, const struct rpc_answer *site)
{
	const struct msgpack_object *row;
	char name[NAME_BYTES_MAX], loss[CELL_BYTES];

	if (!option_flag(args, "--unplanned") || option_value(args, "--at") || args->previews || args->json)
		return;
	for (size_t i = 0; (row = row_at(site, i)); i++)
		if (row_is_listed(args, row) && *text_of(row, "loss", loss, sizeof loss))
			(void)printf("%s %s will lose %s\n", row_is_volume(row) ? "volume" : "vm",
				     text_of(row, "name", name, sizeof name), loss);
	(void)fflush(stdout);
}

/* Calls @method as a dry run, and adds its effects to @effects. */
static int try_job(const struct args *args, const char *method, const struct arg *more, struct buf *effects,
		   struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_job(args, ASK_DRY_RUN, method, more, &answer, e);

	dry_run_add_all(effects, answer.result);
	rpc_free(&answer);
	return rc;
}

/* Prints the dry run of a failover or test, after the @effects at the other site, which it frees. */
static int preview(const struct args *args, const char *method, const struct arg *more, struct buf *effects,
		   struct err *e)
{
	int rc = try_job(args, method, more, effects, e);

	if (rc == 0 && option_value(args, "--at"))
		rc = show_points(args, effects, e);
	if (rc == 0)
		return dry_run_report_effects(args, effects, e);
	buf_free(effects);
	return rc;
}

/* Refuses a site whose nodes may be of a release that does not know the parameter `wait`. */
static int check_level(const struct args *site, struct err *e)
{
	struct rpc_answer status = {0};
	int rc = ask_call(site, ASK_READ, "status", ARGS(ARG_BOOL("level_only", true)), &status, e);

	if (rc == 0 && number_of(status.result, "level") < FEATURE_PROCEDURE_JOBS)
		rc = err_set(e, PROTO_E_CONFLICT,
			     "--from requires cluster feature level %d at both sites: run `kedge site handover` there, "
			     "and then this command without --from",
			     FEATURE_PROCEDURE_JOBS);
	rpc_free(&status);
	return rc;
}

/* Finds the cluster ID of the other site, and adds the @effects of its handover. */
static int try_handover(const struct args *there, char ret_peer[NAME_BYTES_MAX], struct buf *effects, struct err *e)
{
	struct rpc_answer other = {0};
	int rc = ask_plan(there, &other, e);

	(void)text_of(other.result, "cluster", ret_peer, NAME_BYTES_MAX);
	rpc_free(&other);
	if (rc < 0)
		return err_wrap(e, rc, "the other site (if it is lost, use --unplanned)");
	if (check_level(there, e) < 0)
		return e->code;
	rc = try_job(there, "site.handover", ARGS(ARG_BOOL("wait", true)), effects, e);
	return rc < 0 ? err_wrap(e, rc, "the other site") : 0;
}

/* Creates the jobs at both sites, and follows them. The failover ends soon after a handover that has failed. */
static int run_both_jobs(const struct args *args, const struct args *there, const struct arg *failover, struct err *e)
{
	char id[NAME_BYTES_MAX], other[NAME_BYTES_MAX];

	if (create_job(args, "site.failover", failover, "preparing the standbys, and then taking over", id, e) < 0 ||
	    create_job(there, "site.handover", ARGS(ARG_BOOL("wait", true)), "then stopping the VMs at the other site",
		       other, e) < 0)
		return e->code;
	if (args->detach || site_wait(there, other, false, e) == 0)
		return finish_job(args, id, e);
	site_wait_briefly(args, id);
	return err_wrap(e, e->code, "the other site");
}

/* Shows what the failover loses, and asks for confirmation. */
static int confirm_failover(const struct args *args, const struct rpc_answer *here, bool gives_way, struct err *e)
{
	print_losses(args, here);
	if (option_value(args, "--at") && !args->yes && show_points(args, NULL, e) < 0)
		return e->code;
	return consequence_of(args, gives_way) ? confirm(args, consequence_of(args, gives_way), e) : 0;
}

/* Runs a failover or a failback, or its dry run. */
static int take_over(const struct args *args, bool is_failback, struct err *e)
{
	char peer[NAME_BYTES_MAX] = "";
	struct rpc_answer here = {0};
	struct buf effects = {0};
	struct args there = *args;
	int rc = ask_plan(args, &here, e);
	bool gives_way =
		is_failback && count_members(args, &here, "active") + count_members(args, &here, "conflict") > 0;
	const struct arg *failover = ARGS(ARG_BOOL("unplanned", option_flag(args, "--unplanned")),
					  ARG_BOOL("skip_sync", option_flag(args, "--skip-sync")),
					  ARG_BOOL("keep_local", option_flag(args, "--keep-local")),
					  ARG_IF(gives_way, ARG_BOOL("give_way", true)),
					  ARG_IF(option_value(args, "--from"), ARG_BOOL("wait", true)),
					  ARG_IF(option_value(args, "--from"), ARG_STR("peer", peer)));

	there.context = option_value(args, "--from");
	there.dir = NULL;
	if (rc == 0 && there.context)
		rc = check_level(args, e) < 0 ? e->code : try_handover(&there, peer, &effects, e);
	if (rc == 0 && !args->previews)
		rc = confirm_failover(args, &here, gives_way, e);
	rpc_free(&here);
	if (rc == 0 && args->previews)
		return preview(args, "site.failover", failover, &effects, e);
	buf_free(&effects);
	if (rc < 0)
		return rc;
	return there.context ? run_both_jobs(args, &there, failover, e)
			     : run_job(args, "site.failover", failover, "taking over the VMs", e);
}

int command_site_failover(const struct args *given, struct err *e)
{
	struct args copy = *given, *args = &copy;
	char utc[TIME_BYTES];

	if (check_options(args, e) < 0 || resolve_at(args, utc, e) < 0)
		return e->code;
	if (option_flag(args, "--test") && args->previews)
		return preview(args, "site.test", nullptr, &(struct buf){0}, e);
	if (option_flag(args, "--test"))
		return run_job(args, "site.test", nullptr, "starting the test; to end it, use --end-test", e);
	if (option_flag(args, "--end-test"))
		return run_job(args, "site.end_test", nullptr, "stopping the test and resetting the disks", e);
	return take_over(args, false, e);
}

int command_site_failback(const struct args *args, struct err *e)
{
	int rc = check_options(args, e);

	return rc < 0 ? rc : take_over(args, true, e);
}
