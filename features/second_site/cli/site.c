/* SPDX-License-Identifier: Apache-2.0
 * The commands that move a recovery plan between two sites.
 *
 * Each step is a job in one cluster. The clusters have no connection, so for a planned failover with --from, the CLI
 * runs the steps in turn: a sync here, a handover at the other site, and the failover here. */
#include "features/second_site/cli/site.h"

#include "cli/objects/dry_run.h"
#include "cli/output/times.h"
#include "features/backup/cli/backup.h"
#include "features/rehearsals/cli/rehearsals.h"
#include "features/second_site/cli/site_state.h"
#include "features/second_site/cli/site_wait.h"

#include <stdio.h>
#include <string.h>

/* ---- reading the plan's state ---- */

/* Returns the entry in the @other site's site.vms result for the same member as @row, or NULL. Members are matched by
 * UUID, or else by name. */
static const struct msgpack_object *find_row(const struct rpc_answer *other, const struct msgpack_object *row)
{
	char subject[NAME_BYTES_MAX], candidate[NAME_BYTES_MAX];
	const struct msgpack_object *found;

	for (size_t i = 0; *text_of(row, "uuid", subject, sizeof subject) && (found = row_at(other, i)); i++)
		if (row_has(found, "uuid", subject))
			return found;
	(void)row_subject(row, subject);
	for (size_t i = 0; (found = row_at(other, i)); i++)
		if (strcmp(row_subject(found, candidate), subject) == 0)
			break;
	return found;
}

/* Returns the number of the plan's members that have @state in @site, and also in @other unless that is NULL. A NULL
 * @state counts all members. */
static size_t count_members(const struct args *args, const struct rpc_answer *site, const char *state,
			    const struct rpc_answer *other)
{
	const struct msgpack_object *row;
	size_t n = 0;

	for (size_t i = 0; (row = row_at(site, i)); i++)
		n += row_is_listed(args, row) && (!state || row_has(row, "state", state)) &&
		     (!other || row_has(find_row(other, row), "state", state));
	return n;
}

/* Calls site.vms, and fails if the plan named in @args has no members there. The caller frees @ret. */
static int ask_plan(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	int rc = site_ask_vms(args, ret, e);

	if (rc == 0 && count_members(args, ret, NULL, NULL) == 0)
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

/* Calls @method for the plan, with the command's options. --no-start is passed only if @is_last. */
static int ask_step(const struct args *args, enum ask_mode mode, const char *method, bool is_last,
		    struct rpc_answer *ret, struct err *e)
{
	const struct arg *failover = ARGS(ARG_BOOL("unplanned", option_flag(args, "--unplanned")),
					  ARG_BOOL("skip_sync", option_flag(args, "--skip-sync")),
					  ARG_BOOL("keep_local", option_flag(args, "--keep-local")));

	return ask_call(args, mode, method,
			ARGS(ARG_STR("name", args->words[0]), ARG_STR("adopt", option_value(args, "--adopt")),
			     ARG_STR("at", option_value(args, "--at")),
			     ARG_IF(strcmp(method, "site.failover") == 0, ARG_ALL(failover)),
			     ARG_IF(option_flag(args, "--no-start") && is_last, ARG_BOOL("no_start", true))),
			ret, e);
}

/* Creates a job with @method, prints @progress, and waits for the job. Only the command's last step (@is_last) honors
 * --detach and prints the result. */
static int run_step(const struct args *args, const char *method, const char *progress, bool is_last, struct err *e)
{
	char id[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = ask_step(args, ASK_CHANGE, method, is_last, &answer, e);

	(void)text_of(answer.result, "id", id, sizeof id);
	rpc_free(&answer);
	if (rc == 0 && !args->json)
		(void)printf("%s (kedge job show %s)\n", progress, id);
	(void)fflush(stdout);
	if (rc == 0)
		rc = site_wait(args, id, is_last && args->detach, e);
	if (rc < 0 || !is_last)
		return rc;
	if (args->json)
		(void)printf("{\"id\": \"%s\"}\n", id);
	else if (!args->detach && site_ask_vms(args, &answer, e) == 0)
		site_print_table(args, &answer);
	rpc_free(&answer);
	return 0;
}

int command_site_sync(const struct args *args, struct err *e)
{
	return run_step(args, "site.sync", "updating the standbys", true, e);
}

int command_site_handover(const struct args *args, struct err *e)
{
	struct rpc_answer here = {0};
	int rc = ask_plan(args, &here, e);

	rpc_free(&here);
	if (rc == 0)
		rc = confirm(args, "The plan's VMs will be shut down here. They stay stopped until a failover.", e);
	return rc < 0 ? rc : run_step(args, "site.handover", "stopping the VMs and taking their final points", true, e);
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

/* Returns true for the dry run of a failback. The real command would begin with a sync, which may reveal that the other
 * site has taken over; the dry run omits that sync. */
static bool omits_sync(const struct args *args, bool is_failback)
{
	return args->previews && is_failback && !option_flag(args, "--skip-sync");
}

/* Checks that the other site's plan has every member that this site expects it to hand over. Otherwise the failover
 * would fail for that member after the others have been stopped. */
static int check_members(const struct args *args, const struct rpc_answer *here, const struct rpc_answer *other,
			 struct err *e)
{
	const struct msgpack_object *row;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; (row = row_at(here, i)); i++)
		if (row_is_listed(args, row) && !row_has(row, "state", "active") && !flag_of(row, "released") &&
		    !row_has(find_row(other, row), "plan", args->words[0]))
			return err_set(e, PROTO_E_CONFLICT,
				       "the other site's plan would not hand over %s '%s'; add it there", row_kind(row),
				       text_of(row, "name", name, sizeof name));
	return 0;
}

/* Checks the cluster that --from names, before anything is stopped there. It must be the plan's peer, its plan must
 * have all members, and no VM may be active at both sites without a known conflict. */
static int check_peer(const struct args *args, const struct rpc_answer *here, const struct args *there,
		      bool is_failback, struct err *e)
{
	struct rpc_answer other = {0}, plan = {0};
	char cluster[NAME_BYTES_MAX];
	int rc = ask_plan(there, &other, e);

	if (rc < 0) {
		rpc_free(&other);
		return err_wrap(e, rc, "the other site (if it is lost, use --unplanned)");
	}
	rc = ask_spec(args, &plan, e);
	if (rc == 0 && !row_has(unpack_key(plan.result, "spec"), "peer",
				text_of(other.result, "cluster", cluster, sizeof cluster)))
		rc = err_set(e, PROTO_E_INVALID, "--from leads to cluster %s, which is not the plan's peer", cluster);
	if (rc == 0 && !omits_sync(args, is_failback) && count_members(args, here, "active", &other) > 0)
		rc = err_set(e, PROTO_E_CONFLICT,
			     "a VM is active at both sites, and no backup shows yet which took over; run `kedge backup "
			     "run` for it at "
			     "the other site, and repeat the command");
	if (rc == 0)
		rc = check_members(args, here, &other, e);
	rpc_free(&plan);
	rpc_free(&other);
	return rc;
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
		return "The VMs will be shut down here, kept as snapshots, and replaced by the other site's version.";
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

/* Checks that the failover can run, shows what it loses, and asks for confirmation. Sets @ret_gives_way if both sites
 * are active, and this site's version must be stopped first. */
static int prepare(const struct args *args, const struct args *there, bool is_failback, bool *ret_gives_way,
		   struct err *e)
{
	struct rpc_answer here = {0};
	bool has_conflict;
	int rc = ask_plan(args, &here, e);

	has_conflict = count_members(args, &here, "conflict", NULL) > 0;
	*ret_gives_way = has_conflict && is_failback;
	if (rc == 0 && option_value(args, "--from"))
		rc = check_peer(args, &here, there, is_failback, e);
	print_losses(args, &here);
	rpc_free(&here);
	if (rc == 0 && has_conflict && !is_failback && !option_flag(args, "--keep-local"))
		return err_set(e, PROTO_E_CONFLICT,
			       "the VMs are active at both sites; take the other site's version with `kedge site "
			       "failback %s`, or "
			       "keep this one with --keep-local",
			       args->words[0]);
	if (rc == 0 && option_value(args, "--at") && !args->yes && !args->previews)
		rc = show_points(args, NULL, e);
	return rc == 0 && consequence_of(args, *ret_gives_way) ? confirm(args, consequence_of(args, *ret_gives_way), e)
							       : rc;
}

/* Fails if a standby is stalled or would not start here. This runs before the other site stops its VMs, which would
 * otherwise stay stopped at both sites. */
static int check_obstacles(const struct args *args, struct err *e)
{
	struct rpc_answer here = {0};
	int rc = site_ask_vms(args, &here, e);
	const struct msgpack_object *row;

	for (size_t i = 0; rc == 0 && (row = row_at(&here, i)); i++) {
		char name[NAME_BYTES_MAX], obstacle[CELL_BYTES];

		if (!row_is_listed(args, row))
			continue;
		if (*text_of(row, "stall", obstacle, sizeof obstacle))
			rc = err_set(e, PROTO_E_CONFLICT, "nothing was stopped at the other site: %s '%s': %s",
				     row_kind(row), text_of(row, "name", name, sizeof name), obstacle);
		else if (!option_flag(args, "--no-start") && *text_of(row, "obstacle", obstacle, sizeof obstacle))
			rc = err_set(e, PROTO_E_CONFLICT,
				     "VM '%s' would not start here, so nothing was stopped at the other site: %s; "
				     "correct that, or use --no-start",
				     text_of(row, "name", name, sizeof name), obstacle);
	}
	rpc_free(&here);
	return rc;
}

/* Calls @method as a dry run, and adds its effects to @effects. */
static int try_step(const struct args *args, const char *method, struct buf *effects, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_step(args, ASK_DRY_RUN, method, strcmp(method, "site.handover") != 0, &answer, e);

	dry_run_add_all(effects, answer.result);
	rpc_free(&answer);
	return rc;
}

/* Adds two kinds of effects that the cluster's dry run cannot show: what the failover does after this site's own
 * handover, and what depends on the synchronization, which a dry run skips. */
static int add_later_effects(const struct args *args, bool is_failback, bool gives_way, struct buf *effects,
			     struct err *e)
{
	struct rpc_answer here = {0};
	const struct msgpack_object *row;
	char name[NAME_BYTES_MAX];
	int rc = site_ask_vms(args, &here, e);

	for (size_t i = 0; (row = row_at(&here, i)); i++) {
		if (!row_is_listed(args, row))
			continue;
		(void)text_of(row, "name", name, sizeof name);
		if (gives_way)
			dry_run_add(effects, "erase", row_kind(row), name,
				    "is replaced by the other site's version; a snapshot keeps this site's");
		if (gives_way && !row_is_volume(row) && !option_flag(args, "--no-start"))
			dry_run_add(effects, "start", "vm", name, "is started here");
		if (!gives_way && omits_sync(args, is_failback) && row_has(row, "state", "active"))
			dry_run_add(effects, "warning", row_kind(row), name,
				    "is active here, and is shut down and replaced if the other site's newest point "
				    "shows a takeover; to find out, run kedge site sync first");
	}
	rpc_free(&here);
	return rc;
}

/* Prints the dry run of a failover, failback or test, with the effects at both sites. */
static int preview(const struct args *args, const struct args *there, bool is_failback, bool gives_way, struct err *e)
{
	struct buf effects = {0};
	int rc = gives_way ? try_step(args, "site.handover", &effects, e) : 0;

	if (rc == 0 && there->context)
		rc = check_obstacles(args, e);
	if (rc == 0 && there->context)
		rc = try_step(there, "site.handover", &effects, e);
	if (rc == 0 && !gives_way)
		rc = try_step(args, option_flag(args, "--test") ? "site.test" : "site.failover", &effects, e);
	if (rc == 0 && option_value(args, "--at"))
		rc = show_points(args, &effects, e);
	if (rc == 0)
		rc = add_later_effects(args, is_failback, gives_way, &effects, e);
	if (rc == 0)
		return dry_run_report_effects(args, &effects, e);
	buf_free(&effects);
	return rc;
}

/* Rehearses the start of each standby, so that check_obstacles() has fresh results. If the rehearsal cannot be run,
 * this only warns: a trial may hang, and only a failed trial refuses the failover. */
static void rehearse(const struct args *args)
{
	struct rpc_answer answer = {0};
	struct err e = {0};

	if (option_flag(args, "--no-start"))
		return;
	if (!args->json)
		(void)printf("rehearsing the start of the standbys\n");
	(void)fflush(stdout);
	if (rehearsals_run(args, &answer, &e) < 0)
		print_warning("the start of the standbys is not verified: %s", e.text);
	rpc_free(&answer);
}

/* Runs the jobs of a failover in order. With --from, the standbys are updated while the other site still runs the VMs,
 * which keeps the downtime short. */
static int run_steps(const struct args *args, const struct args *there, bool gives_way, struct err *e)
{
	int rc = 0;

	if (gives_way)
		rc = run_step(args, "site.handover", "stopping this site's version and keeping it as snapshots", false,
			      e);
	if (rc == 0 && there->context)
		rc = run_step(args, "site.sync", "updating the standbys", false, e);
	if (rc == 0 && there->context) {
		rehearse(args);
		rc = check_obstacles(args, e);
	}
	if (rc == 0 && there->context)
		rc = run_step(there, "site.handover", "stopping the VMs at the other site", false, e);
	return rc < 0 ? rc : run_step(args, "site.failover", "taking over the VMs", true, e);
}

/* Runs a failover or a failback, or its dry run. A failback begins with a sync, to detect whether both sites are
 * active. */
static int take_over(const struct args *args, bool is_failback, struct err *e)
{
	struct args there = *args;
	bool gives_way = false;
	int rc = is_failback && !option_flag(args, "--skip-sync") && !args->previews
			 ? run_step(args, "site.sync", "checking the other site", false, e)
			 : 0;

	there.context = option_value(args, "--from");
	there.dir = NULL;
	if (rc == 0)
		rc = prepare(args, &there, is_failback, &gives_way, e);
	if (rc < 0)
		return rc;
	return args->previews ? preview(args, &there, is_failback, gives_way, e)
			      : run_steps(args, &there, gives_way, e);
}

int command_site_failover(const struct args *given, struct err *e)
{
	struct args copy = *given, *args = &copy;
	char utc[TIME_BYTES];

	if (check_options(args, e) < 0 || resolve_at(args, utc, e) < 0)
		return e->code;
	if (option_flag(args, "--test") && args->previews)
		return preview(args, &(struct args){0}, false, false, e);
	if (option_flag(args, "--test"))
		return run_step(args, "site.test", "starting the test; to end it, use --end-test", true, e);
	if (option_flag(args, "--end-test"))
		return run_step(args, "site.end_test", "stopping the test and resetting the disks", true, e);
	return take_over(args, false, e);
}

int command_site_failback(const struct args *args, struct err *e)
{
	int rc = check_options(args, e);

	return rc < 0 ? rc : take_over(args, true, e);
}
