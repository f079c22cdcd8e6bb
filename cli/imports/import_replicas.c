/* SPDX-License-Identifier: Apache-2.0
 * Waits until the replicas of an import's volumes are in sync, and names those that are not.
 *
 * A new volume starts with one replica in sync. The others join at no cost while it is blank, but need a throttled
 * resync once the import writes. An unreachable replica is not waited for, and a reachable one only while it makes
 * progress. */
#include "cli/imports/import.h"

#include "cli/client/follow.h"
#include "cli/output/transfer.h"

#include <string.h>

#define JOIN_STALL_MAX   (15 * USEC_PER_SEC)
#define RESYNC_STALL_MAX (60 * USEC_PER_SEC)
#define NO_LIMIT         (UINT32_MAX * USEC_PER_SEC)
#define LOOK_EVERY_MAX   (250 * USEC_PER_MS)

struct catch_up {
	usec_t stall_max, moved_at;
	uint64_t behind;
	bool has_stalled;
};

static bool lacks_data(const struct msgpack_object *replica)
{
	char state[16];

	(void)text_of(replica, "state", state, sizeof state);
	return strcmp(state, "in-sync") != 0 && strcmp(state, "leaving") != 0;
}

static int look(struct follow *f, struct err *e)
{
	const struct msgpack_object *replicas = unpack_key(unpack_key(f->result, "volume"), "replicas");
	struct catch_up *c = f->ctx;
	uint64_t behind = 0;
	bool is_late = false;

	for (size_t i = 0; i < unpack_count(replicas); i++) {
		const struct msgpack_object *r = unpack_at(replicas, i);

		if (lacks_data(r) && flag_of(r, "reachable")) {
			is_late = true;
			behind += number_of(r, "behind_bytes");
		}
	}
	if (behind < c->behind)
		c->moved_at = clock_boottime();
	c->behind = behind;
	c->has_stalled = is_late && follow_has_lasted(f, c->moved_at, c->stall_max);
	if (f->every < LOOK_EVERY_MAX)
		f->every += USEC_PER_MS;
	return is_late && !c->has_stalled ? err_set(e, PROTO_E_NOT_YET, "volume '%s' is not in sync", f->name) : 0;
}

/* @ret, which may be NULL, gets the last state. */
static int await(const struct import *im, const char *volume, struct catch_up *c, struct rpc_answer *ret, struct err *e)
{
	struct follow f = FOLLOW(&im->args, look, .method = "volume.show", .params = ARGS(ARG_STR("name", volume)),
				 .ctx = c, .name = volume, .answer = ret);

	c->moved_at = clock_boottime();
	return transfer_follow(&f, NO_LIMIT, e);
}

int import_await_replicas(const struct import *im, const char *volume, struct err *e)
{
	return await(im, volume, &(struct catch_up){.stall_max = JOIN_STALL_MAX}, NULL, e);
}

static void note_missing(struct import *im, const char *name, const struct msgpack_object *volume)
{
	const struct msgpack_object *replicas = unpack_key(volume, "replicas");
	uint64_t wanted = number_of(volume, "replicas_wanted");

	for (size_t i = 0; i < unpack_count(replicas); i++) {
		const struct msgpack_object *r = unpack_at(replicas, i);
		struct import_missing m = {.volume = name, .is_reachable = flag_of(r, "reachable")};

		if (!lacks_data(r))
			continue;
		(void)text_of(r, "node", m.node, sizeof m.node);
		buf_append(&im->missing, &m, sizeof m);
		transfer_warn("volume %s: the replica on %s lacks the data, and %s", name, m.node,
			      m.is_reachable ? "makes no progress" : "the node is unreachable");
	}
	for (size_t i = unpack_count(replicas); i < wanted && i < REPLICAS_MAX; i++)
		buf_append(&im->missing, &(struct import_missing){.volume = name}, sizeof(struct import_missing));
	if (unpack_count(replicas) < wanted)
		transfer_warn("volume %s has only %zu of %llu replicas (kedge volume show %s)", name,
			      unpack_count(replicas), (unsigned long long)wanted, name);
}

/* After one stall, the remaining volumes are only looked at. */
static int survey(struct import *im, const struct import_disk *d, struct catch_up *c, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = d->is_created ? await(im, d->volume, c, &answer, e) : 0;

	if (rc == 0 && d->is_created)
		note_missing(im, d->volume, unpack_key(answer.result, "volume"));
	if (c->has_stalled)
		c->stall_max = 0;
	rpc_free(&answer);
	return rc;
}

int import_survey_replicas(struct import *im, struct err *e)
{
	struct catch_up c = {.stall_max = RESYNC_STALL_MAX};
	int rc = 0;

	im->missing.len = 0;
	transfer_step("waiting for the replicas");
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; rc == 0 && k < im->appliance.machines[i].n_disks; k++)
			rc = survey(im, &im->disks[i][k], &c, e);
	return rc < 0 ? rc : survey(im, &im->firmware, &c, e);
}

int import_check_replicas(struct import *im, struct err *e)
{
	int rc = transfer_end(import_survey_replicas(im, e), e);
	const struct import_missing *missing = (const void *)im->missing.data;

	for (size_t i = 0; rc == 0 && i < im->missing.len / sizeof *missing; i++)
		if (missing[i].is_reachable)
			rc = err_set(e, PROTO_E_NOT_YET, "volume '%s' is not in sync on %s", missing[i].volume,
				     missing[i].node);
	if (rc == 0 && im->missing.len > 0)
		print_warning("keep the source until the VM has its replicas (kedge volume ls), or a backup");
	if (rc == 0)
		return 0;
	return err_wrap(e, PROTO_E_NOT_YET,
			"the VM is imported, but keep the source until `kedge volume ls` shows no problem");
}
