/* SPDX-License-Identifier: Apache-2.0
 * The methods that pause and resume backup policies, and what shows a pause: the status, an alert and a metric. */
#include "features/backup/api/pause.h"

#include "agent/api/objects/effects.h"
#include "features/backup/api/backups.h"
#include "features/backup/backup.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/pause.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <string.h>

constexpr unsigned PAUSE_DAYS_MAX = 90;

/* clang-format off */
#define POLICY_PARAMS \
	{"name", PARAM_STRING, .help = "only this backup policy"}, \
	{"target", PARAM_STRING, .help = "only the policies for this target; a pause without both covers all but those for builtin"}
/* clang-format on */

const struct param params_backup_pause[] = {
	{"duration_sec", PARAM_INTEGER, "how long the pause lasts from now, at most 90 days", .required = true},
	POLICY_PARAMS,
	{"reason", PARAM_STRING, .help = "shown with the pause"},
	{0},
};

const struct param params_backup_resume[] = {POLICY_PARAMS, {0}};

/* The policies that a request names. */
struct selection {
	char name[NAME_BYTES_MAX], target[NAME_BYTES_MAX];
	char policies[BACKUP_POLICIES_MAX][NAME_BYTES_MAX];
	size_t n;
	usec_t until;
};

static void put_policies(const void *row, struct result_out *out)
{
	const struct selection *s = row;

	for (size_t i = 0; i < s->n; i++)
		result_put_text(out, s->policies[i]);
}

#define S struct selection
static const struct result_key pause_keys[] = {
	{"policies", RESULT_STRING | AS_LIST, .put = put_policies, .help = "that were paused or resumed"},
	{"until", RESULT_TIME | OR_ABSENT, FROM(until), .help = "the end of the pause"},
	{0},
};
#undef S
const struct result backup_pause_result = {"BackupPause", pause_keys};

/* Returns whether the request @s names @policy. Unless @is_resuming, it names one for snapshots only explicitly. */
static bool names_policy(struct api *api, const struct selection *s, const char *policy, bool is_resuming)
{
	char target[NAME_BYTES_MAX] = "";
	struct buf spec = {};
	struct unpack u = {};

	if (store_spec(api->store, BACKUP_POLICY_KIND, policy, &spec) && store_unpack(&u, &spec))
		(void)unpack_str(unpack_key(u.root, "target"), target, sizeof target);
	unpack_free(&u);
	buf_free(&spec);
	if (!s->name[0] && !s->target[0])
		return is_resuming || !store_target_is_builtin(target);
	return (!s->name[0] || strcmp(s->name, policy) == 0) && (!s->target[0] || strcmp(s->target, target) == 0);
}

/* Finds the policies that the request names, and fails if there is none. */
static int select_policies(struct api *api, const struct msgpack_object *params, bool is_resuming,
			   struct selection *ret, struct err *e)
{
	size_t all = store_resource_names(api->store, BACKUP_POLICY_KIND, "", ret->policies, BACKUP_POLICIES_MAX);

	if (backup_read_name(params, "name", ret->name, sizeof ret->name, e) < 0 ||
	    backup_read_name(params, "target", ret->target, sizeof ret->target, e) < 0)
		return e->code;
	for (size_t i = 0; i < all; i++)
		if (names_policy(api, ret, ret->policies[i], is_resuming))
			memmove(ret->policies[ret->n++], ret->policies[i], NAME_BYTES_MAX);
	if (ret->n > 0)
		return 0;
	return err_set(e, PROTO_E_NOT_FOUND, "there is no backup policy%s%s%s%s (kedge backup-policy ls)",
		       ret->name[0] ? " named " : "", ret->name, ret->target[0] ? " for the target " : "", ret->target);
}

/* Adds the commands that store @pause for @policy, and record @what has happened to it. */
static void add_pause(struct api *api, const char *policy, const struct backup_pause *pause, const char *what,
		      struct change *c)
{
	struct command_resource_event event = {.key = resource_key(BACKUP_POLICY_KIND, policy)};
	struct store_resource row;
	struct buf status = {};

	CHECK(store_resource(api->store, BACKUP_POLICY_KIND, policy, &row));
	change_require_level(c, FEATURE_DISK_RESTORE);
	backup_pause_pack(pause, &status);
	change_add(c, &command_resource_status_type,
		   &(struct command_resource_status){event.key, row.uid, {status.data, status.len}});
	(void)snprintf(event.text, sizeof event.text, "%.50s by %.63s", what, api->caller->name);
	change_add(c, &command_resource_event_type, &event);
	effect_add(c->effects, EFFECT_WARNING, BACKUP_POLICY_KIND, policy, "is %s", what);
	buf_free(&status);
}

static int read_pause(struct api *api, const struct msgpack_object *params, struct backup_pause *ret, struct err *e)
{
	const struct msgpack_object *reason = unpack_key(params, "reason");
	uint64_t seconds = 0;

	(void)unpack_u64(unpack_key(params, "duration_sec"), &seconds);
	if (seconds == 0 || seconds > PAUSE_DAYS_MAX * 86400ULL)
		return err_set_in(e, PROTO_E_INVALID, "duration_sec", "a pause must last between 1 second and %u days",
				  PAUSE_DAYS_MAX);
	if (reason && (!unpack_str(reason, ret->reason, sizeof ret->reason) || text_mistake(ret->reason) ||
		       strpbrk(ret->reason, "\t\n")))
		return err_set_in(e, PROTO_E_INVALID, "reason", "the reason must be one line of at most %d bytes",
				  BACKUP_PAUSE_REASON_BYTES - 1);
	ret->until = clock_cluster() + seconds * USEC_PER_SEC;
	text_fit(ret->by, sizeof ret->by, api->caller->name);
	return 0;
}

/* A pause that replaces a lasting one keeps its beginning, so that all of their time is excused. */
int method_backup_pause(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const usec_t now = clock_cluster();
	struct backup_pause pause = {}, last;
	struct selection s = {};
	char until[32], what[64];

	if (read_pause(api, params, &pause, e) < 0 || select_policies(api, params, false, &s, e) < 0)
		return e->code;
	clock_format(pause.until, until, sizeof until);
	(void)snprintf(what, sizeof what, "paused until %s", until);
	for (size_t i = 0; i < s.n; i++) {
		backup_pause_load(api->store, s.policies[i], &last);
		pause.since = backup_pause_end(&last, now) ? last.since : now;
		add_pause(api, s.policies[i], &pause, what, c);
	}
	s.until = pause.until;
	result_encode(&backup_pause_result, &s, &c->result);
	return 0;
}

int method_backup_resume(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const usec_t now = clock_cluster();
	struct backup_pause pause;
	struct selection s = {};
	size_t resumed = 0;

	if (select_policies(api, params, true, &s, e) < 0)
		return e->code;
	for (size_t i = 0; i < s.n; i++) {
		backup_pause_load(api->store, s.policies[i], &pause);
		if (pause.until <= now)
			continue;
		pause.until = now;
		add_pause(api, s.policies[i], &pause, "resumed", c);
		memmove(s.policies[resumed++], s.policies[i], NAME_BYTES_MAX);
	}
	s.n = resumed;
	result_encode(&backup_pause_result, &s, &c->result);
	return 0;
}

/* ---- showing a pause ---- */

#define S struct backup_pause
static const struct result_key status_keys[] = {
	{"paused_until", RESULT_TIME | OR_ABSENT, FROM(until), .help = "while it is paused"},
	{"paused_by", RESULT_STRING | OR_ABSENT, FROM(by)},
	{"pause_reason", RESULT_STRING | OR_ABSENT, FROM(reason)},
	{0},
};
#undef S
const struct result backup_policy_status_result = {"BackupPolicyStatus", status_keys};

void backup_policy_pack_status(struct api *api, const char *policy, struct pack *p)
{
	struct backup_pause pause;

	backup_pause_load(api->store, policy, &pause);
	if (!backup_pause_end(&pause, clock_cluster()))
		pause = (struct backup_pause){};
	result_pack(p, &backup_policy_status_result, &pause);
}

void pauses_find_alerts(struct trouble_list *l)
{
	const struct backup_plan *plan = backups_plan(backup_state(l->api)->backups);
	char until[32];

	for (size_t i = 0; i < plan->n_policies; i++) {
		const struct backup_policy_spec *p = &plan->policies[i];

		if (!backup_pause_end(&p->pause, clock_cluster()))
			continue;
		clock_format(p->pause.until, until, sizeof until);
		trouble_add(l, &backup_alerts[ALERT_BACKUP_PAUSED], p->name,
			    "backup policy %s is paused until %s by %s%s%s", p->name, until, p->pause.by,
			    p->pause.reason[0] ? ": " : "", p->pause.reason)
			->at_once = true;
	}
}

void pauses_collect(struct api *api, struct buf *out, const struct metric *until)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);

	for (size_t i = 0; i < plan->n_policies; i++)
		if (backup_pause_end(&plan->policies[i].pause, clock_cluster()))
			metric_put(out, until, plan->policies[i].name, "",
				   metric_seconds(plan->policies[i].pause.until));
}
