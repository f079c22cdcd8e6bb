/* SPDX-License-Identifier: Apache-2.0
 * apply --wait for fleet rollouts. */
#include "features/fleet/cli/fleet.h"
#include "features/fleet/kinds/fleet.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS    500
#define WAIT_USUAL (86400 * USEC_PER_SEC)

static int read_revision(const struct args *args, const char *name, uint64_t *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "resource.get", PARAMS({"kind", FLEET_ROLLOUT_KIND}, {"name", name}), &answer,
			  e);

	*ret = number_of(answer.result, "revision");
	rpc_free(&answer);
	return rc;
}

/* 1: there is nothing to wait for. */
static int judge(const char *name, const struct msgpack_object *rollout, char ret_progress[CELL_BYTES], struct err *e)
{
	char state[NAME_BYTES_MAX], reason[ANSWER_BYTES_MAX];

	(void)text_of(rollout, "reason", reason, sizeof reason);
	(void)snprintf(ret_progress, CELL_BYTES, "%u of %u sites have passed; %.60s",
		       (unsigned)number_of(rollout, "passed"), (unsigned)number_of(rollout, "sites"), reason);
	if (strcmp(text_of(rollout, "state", state, sizeof state), "stopped") == 0)
		return err_set(e, PROTO_E_CONFLICT, "rollout %s has stopped: %s", name, reason);
	return strcmp(state, "running") != 0;
}

/* The hub learns of a change shortly after the store, and shows the previous revision until then. */
static int look(const struct args *args, const char *name, char ret_progress[CELL_BYTES], struct err *e)
{
	const struct msgpack_object *rollout;
	struct rpc_answer answer = {0};
	char other[NAME_BYTES_MAX];
	struct buf params = {0};
	uint64_t revision;
	struct pack p;
	int rc = read_revision(args, name, &revision, e);

	if (rc < 0)
		return rc;
	ask_begin(&p, &params);
	pack_kv_str(&p, "name", name); /* lists at most one site */
	rc = ask_read(args, "fleet.status", &p, &answer, e);
	for (size_t i = 0; (rollout = unpack_at(unpack_key(answer.result, "rollouts"), i)); i++)
		if (strcmp(text_of(rollout, "name", other, sizeof other), name) == 0 &&
		    number_of(rollout, "revision") == revision)
			rc = judge(name, rollout, ret_progress, e);
	rpc_free(&answer);
	return rc;
}

int wait_for_rollout(const struct args *args, const char *name, struct err *e)
{
	char progress[CELL_BYTES] = "starting", shown[CELL_BYTES] = "";
	usec_t end = wait_end(args, WAIT_USUAL);
	int rc;

	while ((rc = look(args, name, progress, e)) == 0) {
		if (clock_boottime() >= end)
			return err_set(e, PROTO_E_NOT_YET, "rollout %s: %s (timed out; kedge fleet status)", name,
				       progress);
		if (isatty(STDERR_FILENO) && strcmp(progress, shown) != 0)
			(void)fprintf(stderr, "rollout %s: %s\n", name, progress);
		memcpy(shown, progress, sizeof shown);
		(void)poll(NULL, 0, POLL_MS);
	}
	return rc < 0 ? rc : 0;
}
