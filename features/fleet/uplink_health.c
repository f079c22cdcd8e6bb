/* SPDX-License-Identifier: Apache-2.0
 * The health of a rollout's objects at a site, and the restarts that put their definitions into effect. */
#include "features/fleet/uplink.h"
#include "features/patching/kinds/patch_plan.h"
#include "features/updates/kinds/host_update.h"

#include <stdio.h>
#include <string.h>

#define HOT_PLUG_TIME (3 * USEC_PER_SEC) /* during which a guest may only seem to need a restart */

/* The first object of the highest rank decides. So the next VM restarts only when the previous one is ready. */
enum rank { RANK_READY, RANK_WAITING, RANK_RESTARTABLE, RANK_BUSY, RANK_FAILED };

struct verdict {
	enum rank rank;
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], reason[ANSWER_BYTES_MAX];
};

static struct verdict named_by(const struct msgpack_object *object)
{
	struct verdict v = {0};

	(void)unpack_str(unpack_key(object, "kind"), v.kind, sizeof v.kind);
	(void)unpack_str(unpack_key(object, "name"), v.name, sizeof v.name);
	return v;
}

bool uplink_note_objects(struct fleet_record *r, const struct msgpack_object *changes)
{
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(changes) && n < sizeof r->objects; i++) {
		const struct verdict v = named_by(unpack_at(changes, i));

		n += (size_t)snprintf(r->objects + n, sizeof r->objects - n, "%s %s ", v.kind, v.name);
	}
	return n < sizeof r->objects;
}

static void mark_vm(const char *name, char ret[16])
{
	(void)snprintf(ret, 16, "%08x ", crc32c(0, name, strlen(name)));
}

/* A changed secret leaves the revision of a VM as it is, so that VM is restarted once. */
static bool may_gain(const struct verdict *vm, bool is_outdated, const char *restarted)
{
	char mark[16];

	mark_vm(vm->name, mark);
	return is_outdated || !strstr(restarted, mark);
}

static struct verdict judge(const struct msgpack_object *object, const char *restarted)
{
	const struct msgpack_object *health = unpack_key(object, "health");
	char state[NAME_BYTES_MAX] = "", needs[NAME_BYTES_MAX] = "";
	struct verdict v = named_by(object);
	uint64_t revision = 0, in_effect = 0;

	(void)unpack_str(unpack_key(health, "state"), state, sizeof state);
	(void)unpack_str(unpack_key(health, "needs"), needs, sizeof needs);
	(void)unpack_str(unpack_key(health, "reason"), v.reason, sizeof v.reason);
	(void)unpack_u64(unpack_key(health, "revision"), &in_effect);
	(void)unpack_u64(unpack_key(object, "revision"), &revision);
	/* One site's NAS that is switched off must not stop the rollout for all others. */
	if (strcmp(needs, "repair") == 0 && strcmp(v.kind, "backup-target") != 0)
		v.rank = RANK_FAILED;
	else if (strcmp(needs, "restart") == 0 && strcmp(v.kind, "vm") == 0 &&
		 may_gain(&v, in_effect != revision, restarted))
		v.rank = RANK_RESTARTABLE;
	else if (strcmp(state, "ready") != 0)
		v.rank = needs[0] ? RANK_WAITING : RANK_BUSY;
	return v;
}

static struct verdict find_worst(struct uplink *u, const char *list, struct soak *soak)
{
	const struct msgpack_object *objects;
	const char *all = list;
	struct verdict worst = {0}, v;
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	pack_key(&p, "objects");
	pack_array(&p);
	for (int n = 0; sscanf(list, "%63s %63s %n", v.kind, v.name, &n) == 2; list += n) {
		pack_map(&p);
		pack_kv_str(&p, "kind", v.kind);
		pack_kv_str(&p, "name", v.name);
		pack_end(&p);
	}
	pack_end(&p);
	objects = unpack_key(uplink_call(u, "report", NET_ROLE_ADMIN, "resource.health", &p, &answer), "objects");
	soak->awaits_turn = false;
	soak->is_updating = !objects && strstr(all, HOST_UPDATE_KIND " ");
	if (!objects) {
		worst = (struct verdict){RANK_BUSY, "health", "unknown", ""};
		text_fit(worst.reason, sizeof worst.reason, answer.error.text);
	}
	for (size_t i = 0; i < unpack_count(objects); i++) {
		v = judge(unpack_at(objects, i), soak->restarted);
		soak->awaits_turn |= unpack_key(unpack_key(unpack_at(objects, i), "health"), "awaits_turn") != nullptr;
		soak->is_updating |= (v.rank != RANK_READY && strcmp(v.kind, HOST_UPDATE_KIND) == 0) ||
				     (v.rank == RANK_BUSY && strcmp(v.kind, PATCH_PLAN_KIND) == 0);
		if (v.rank > worst.rank)
			worst = v;
	}
	uplink_answer_free(&answer);
	return worst;
}

static void restart(struct uplink *u, struct soak *soak, struct verdict *vm)
{
	char mark[16];
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	call_pack(&p, ARGS(ARG_STR("name", vm->name), ARG_NEW_SESSION));
	(void)uplink_call(u, "rollout", NET_ROLE_OPERATOR, "vm.restart", &p, &answer);
	text_fit(vm->reason, sizeof vm->reason, answer.error.code ? answer.error.text : "restarting");
	mark_vm(vm->name, mark);
	if (!answer.error.code && !strstr(soak->restarted, mark) &&
	    strlen(soak->restarted) + sizeof mark < sizeof soak->restarted)
		memcpy(soak->restarted + strlen(soak->restarted), mark, strlen(mark) + 1);
	vm->rank = answer.error.code == PROTO_E_DENIED ? RANK_FAILED : RANK_BUSY;
	uplink_answer_free(&answer);
}

bool uplink_check_objects(struct uplink *u, const struct fleet_record *r, struct fleet_result *ret)
{
	struct soak *soak = &u->soaks[r - u->records];
	struct verdict v = find_worst(u, r->objects, soak);
	usec_t now = clock_boottime();
	char text[sizeof v + 4] = "";

	if (v.rank == RANK_RESTARTABLE && r->result.wants_permit && now < soak->permit_ends)
		restart(u, soak, &v);
	if (v.rank != RANK_RESTARTABLE)
		soak->outdated_since = soak->permit_ends = 0;
	else if (!soak->outdated_since)
		soak->outdated_since = now;
	ret->wants_permit = soak->outdated_since && now >= soak->outdated_since + HOT_PLUG_TIME;
	if (v.rank != RANK_READY)
		(void)snprintf(text, sizeof text, "%s %s: %s", v.kind, v.name, v.reason);
	text_fit(ret->text, sizeof ret->text, text);
	return v.rank != RANK_FAILED;
}
