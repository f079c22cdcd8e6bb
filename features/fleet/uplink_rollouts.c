/* SPDX-License-Identifier: Apache-2.0
 * Applies and judges rollouts at a site. Each state is committed to the site's own log before it is reported:
 *   pending (the alerts are noted) -> refused | soaking -> passed | alerted */
#include "features/fleet/uplink.h"
#include "features/fleet/files/rollout.h"
#include "features/policy/kinds/policy.h"
#include "features/sets/kinds/vm_set.h"

#include <stdio.h>
#include <string.h>

#define MARK_BYTES  10
#define REPORT_TIME (5 * USEC_PER_SEC) /* within which a node reports that a guest needs a restart */

struct alert_id {
	char code[NAME_BYTES_MAX], object[NAME_BYTES_MAX];
};

static void write_mark(const struct alert_id *key, char ret[MARK_BYTES])
{
	(void)snprintf(ret, MARK_BYTES, "%08x ", crc32c(0, key, sizeof *key));
}

/* False: the alert is about the fleet itself. */
static bool mark_of(const struct msgpack_object *alert, char ret[MARK_BYTES])
{
	struct alert_id key = {0};

	(void)unpack_str(unpack_key(alert, "code"), key.code, sizeof key.code);
	(void)unpack_str(unpack_key(alert, "object"), key.object, sizeof key.object);
	write_mark(&key, ret);
	return strncmp(key.code, "fleet-", strlen("fleet-")) != 0;
}

/* Alerts that do not fit will count as new. */
static void note_alerts(const struct msgpack_object *alerts, char ret[FLEET_ALERT_SET_BYTES])
{
	ret[0] = '\0';
	for (size_t i = 0; i < unpack_count(alerts) && strlen(ret) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++)
		(void)mark_of(unpack_at(alerts, i), ret + strlen(ret));
}

static void conclude(struct uplink *u, struct fleet_record *r, enum fleet_outcome outcome, const char *text)
{
	r->result.outcome = outcome;
	(void)snprintf(r->result.text, sizeof r->result.text, "%s%.380s",
		       outcome == FLEET_REFUSED   ? "refused: "
		       : outcome == FLEET_ALERTED ? "new alert: "
						  : "",
		       text);
	r->is_unproven = outcome == FLEET_REFUSED ? r->is_unproven : outcome != FLEET_PASSED;
	uplink_save(u);
	uplink_send(u, &fleet_result_type, &r->result);
}

/* The VMs and sets of a rollout are marked like alerts, with their kind as the code. */
static void note_workloads(const struct msgpack_object *changes, char marks[FLEET_ALERT_SET_BYTES])
{
	for (size_t i = 0; i < unpack_count(changes) && strlen(marks) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++) {
		struct alert_id key = {0};

		(void)unpack_str(unpack_key(unpack_at(changes, i), "kind"), key.code, sizeof key.code);
		(void)unpack_str(unpack_key(unpack_at(changes, i), "name"), key.object, sizeof key.object);
		if (strcmp(key.code, "vm") == 0 || strcmp(key.code, VM_SET_KIND) == 0)
			write_mark(&key, marks + strlen(marks));
	}
}

/* Completes @key with the name of @object. If the marks did not fit, every object counts. */
static bool defines(const struct fleet_record *r, const struct msgpack_object *object, struct alert_id *key)
{
	char mark[MARK_BYTES];

	(void)unpack_str(unpack_key(object, "name"), key->object, sizeof key->object);
	write_mark(key, mark);
	return strstr(r->before, mark) || strlen(r->before) + MARK_BYTES > FLEET_ALERT_SET_BYTES;
}

static void find_outdated_vm(const struct fleet_record *r, const struct msgpack_object *vms, char ret[ANSWER_BYTES_MAX])
{
	for (size_t i = 0; i < unpack_count(vms) && !ret[0]; i++) {
		struct alert_id key = {.code = "vm"};
		char fields[REASON_BYTES_MAX];

		if (unpack_str(unpack_key(unpack_at(vms, i), "next_start"), fields, sizeof fields) &&
		    defines(r, unpack_at(vms, i), &key))
			(void)snprintf(ret, ANSWER_BYTES_MAX, "waiting for a restart of vm %s (%s)", key.object,
				       fields);
	}
}

static void find_outdated_set(struct uplink *u, const struct fleet_record *r, char ret[ANSWER_BYTES_MAX])
{
	struct uplink_answer answer;
	const struct msgpack_object *sets =
		unpack_key(uplink_read(u, "resource.list", VM_SET_KIND, &answer), "resources");

	if (!sets)
		text_fit(ret, ANSWER_BYTES_MAX, "waiting for the state of the VM sets");
	for (size_t i = 0; i < unpack_count(sets) && !ret[0]; i++) {
		struct alert_id key = {.code = VM_SET_KIND};
		char state[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_key(unpack_at(sets, i), "status"), "state"), state, sizeof state);
		if ((strcmp(state, "pending") == 0 || strcmp(state, "updating") == 0) &&
		    defines(r, unpack_at(sets, i), &key))
			(void)snprintf(ret, ANSWER_BYTES_MAX, "waiting for the update of vm-set %s", key.object);
	}
	uplink_answer_free(&answer);
}

/* The soak starts once no guest runs an earlier definition. Until then, the result has the reason. */
static void delay_soak(struct uplink *u, struct fleet_record *r, const struct msgpack_object *status)
{
	char reason[ANSWER_BYTES_MAX] = "";

	find_outdated_vm(r, unpack_key(status, "vms"), reason);
	if (!reason[0])
		find_outdated_set(u, r, reason);
	if (reason[0] || r->result.text[0])
		u->soak_began[r - u->records] = clock_boottime();
	if (strcmp(reason, r->result.text) == 0)
		return;
	memcpy(r->result.text, reason, sizeof reason);
	uplink_send(u, &fleet_result_type, &r->result);
}

/* An alert that an earlier version caused has until the end of the soak to clear. One that the cluster has not recorded
 * yet may be transient, and extends the soak. */
static void judge(struct uplink *u, struct fleet_record *r, const struct msgpack_object *alerts)
{
	bool is_over = !r->result.text[0] && clock_boottime() - u->soak_began[r - u->records] >= r->soak,
	     is_clean = true;

	for (size_t i = 0; i < unpack_count(alerts); i++) {
		const struct msgpack_object *alert = unpack_at(alerts, i);
		char mark[MARK_BYTES], text[PATH_BYTES_MAX] = "";

		if (!mark_of(alert, mark) || (strstr(r->before, mark) && (!is_over || strstr(r->tolerated, mark))))
			continue;
		is_clean = false;
		if (unpack_is_str(unpack_key(alert, "since"))) {
			(void)unpack_str(unpack_key(alert, "text"), text, sizeof text);
			conclude(u, r, FLEET_ALERTED, text);
			return;
		}
	}
	if (is_over && is_clean)
		conclude(u, r, FLEET_PASSED, "");
}

/* Also forgets the rollouts that are not @listed. NULL: the list is too long. */
static struct fleet_record *find_record(struct uplink *u, uint64_t uid, const struct msgpack_object *listed)
{
	struct fleet_record *found = NULL;

	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++) {
		bool exists = false;
		uint64_t other;

		for (size_t i = 0; unpack_u64(unpack_at(listed, i), &other); i++)
			exists |= other == r->result.uid;
		if (!exists)
			*r = (struct fleet_record){0};
		if (r->result.uid == uid || (!found && !r->result.uid))
			found = r;
	}
	return found;
}

/* A policy of the rollout only reveals violations, so its alert is no fault. */
static void accept_policies(const struct msgpack_object *changes, char marks[FLEET_ALERT_SET_BYTES])
{
	for (size_t i = 0; i < unpack_count(changes) && strlen(marks) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++) {
		struct alert_id key = {.code = "policy-violated"};
		char kind[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(changes, i), "kind"), kind, sizeof kind);
		(void)unpack_str(unpack_key(unpack_at(changes, i), "name"), key.object, sizeof key.object);
		if (strcmp(kind, policy_kind.name) == 0)
			write_mark(&key, marks + strlen(marks));
	}
}

static bool needs_restart(const struct msgpack_object *changes)
{
	bool found = false;

	for (size_t i = 0; i < unpack_count(changes) && !found; i++)
		(void)unpack_bool(unpack_key(unpack_at(changes, i), "restart"), &found);
	return found;
}

static int apply(struct uplink *u, struct fleet_record *r, const struct fleet_offer *offer,
		 const struct msgpack_object *values, struct err *e)
{
	const struct msgpack_object *changes;
	char user[2 * NAME_BYTES_MAX];
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	if (fleet_render(offer->documents, values, &p, e) < 0) {
		buf_free(&params);
		return PROTO_E_INVALID;
	}
	pack_kv_u64(&p, "session", random_u64());
	pack_kv_u64(&p, "num", 1);
	(void)snprintf(user, sizeof user, "rollout:%s", offer->rollout);
	changes = unpack_key(uplink_call(u, user, NET_ROLE_ADMIN, "resource.apply", &p, &answer), "changes");
	accept_policies(changes, r->before);
	accept_policies(changes, r->tolerated);
	note_workloads(changes, r->before);
	if (r->soak < REPORT_TIME && needs_restart(changes))
		r->soak = REPORT_TIME;
	*e = answer.error;
	uplink_answer_free(&answer);
	return e->code;
}

/* False: try again. */
static bool take_offer(struct uplink *u, const struct fleet_offer *offer, const struct msgpack_object *context,
		       const struct msgpack_object *alerts)
{
	struct fleet_record *r = find_record(u, offer->uid, unpack_key(context, "rollouts"));
	struct err e = {0};
	int rc;

	if (!r || (r->result.digest == offer->digest && r->result.outcome != FLEET_PENDING))
		return true;
	if (r->result.digest != offer->digest) {
		r->result = (struct fleet_result){.uid = offer->uid, .digest = offer->digest};
		r->soak = offer->soak;
		note_alerts(alerts, r->before);
		if (!r->is_unproven)
			note_alerts(alerts, r->tolerated);
		uplink_save(u);
	}
	rc = apply(u, r, offer, unpack_key(context, "values"), &e);
	if (rc == PROTO_E_NO_LEADER || rc == PROTO_E_UNKNOWN_OUTCOME || rc == PROTO_E_TIMED_OUT)
		return false;
	u->soak_began[r - u->records] = clock_boottime();
	conclude(u, r, rc < 0 ? FLEET_REFUSED : FLEET_SOAKING, e.text);
	return true;
}

bool uplink_step_rollouts(struct uplink *u, const struct msgpack_object *status)
{
	const struct msgpack_object *alerts = unpack_key(status, "alerts");
	struct fleet_offer offer;
	struct buf copy = {0}; /* the queue can grow meanwhile */
	struct unpack context;
	bool is_soaking = false;
	size_t used;

	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++)
		if (r->result.outcome == FLEET_SOAKING) {
			delay_soak(u, r, status);
			judge(u, r, alerts);
			is_soaking = true;
		}
	if (u->offers.len == 0)
		return is_soaking;
	buf_append(&copy, u->offers.data, u->offers.len);
	CHECK(message_decode(&fleet_offer_type, copy.data, copy.len, &offer, &used) == 0);
	if (take_offer(u, &offer, fleet_open(&context, offer.context), alerts))
		buf_consume(&u->offers, used);
	unpack_free(&context);
	buf_free(&copy);
	return true;
}
