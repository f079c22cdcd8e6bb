/* SPDX-License-Identifier: Apache-2.0
 * kedge vm-set scale and wait. */
#include "cli/vm_set.h"

#include "resource/resource.h"

#include <ctype.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS    500
#define WAIT_USUAL (3600 * USEC_PER_SEC)

/* 1: there is nothing to wait for. */
static int look(const struct args *args, const char *name, char ret_progress[CELL_BYTES], struct err *e)
{
	char state[NAME_BYTES_MAX], error[ANSWER_BYTES_MAX];
	const struct msgpack_object *status;
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	pack_kv_str(&p, "kind", VM_SET_KIND);
	pack_kv_str(&p, "name", name);
	rc = ask_read(args, "resource.get", &p, &answer, e);
	status = unpack_key(answer.result, "status");
	(void)snprintf(ret_progress, CELL_BYTES, "%s: %u desired, %u ready, %u updated",
		       text_of(status, "state", state, sizeof state), (unsigned)number_of(status, "desired"),
		       (unsigned)number_of(status, "ready"), (unsigned)number_of(status, "updated"));
	if (strcmp(state, "halted") == 0)
		rc = err_set(e, PROTO_E_CONFLICT,
			     "vm-set %s: a new member failed, and the update is halted (kedge vm-set show %s)", name,
			     name);
	else if (strcmp(state, "refused") == 0)
		rc = err_set(e, PROTO_E_CONFLICT, "vm-set %s: %s", name, text_of(status, "error", error, sizeof error));
	rpc_free(&answer);
	return rc < 0 ? rc : strcmp(state, "ready") == 0 || strcmp(state, "paused") == 0;
}

int vm_set_wait(const struct args *args, const char *name, struct err *e)
{
	char progress[CELL_BYTES], shown[CELL_BYTES] = "";
	usec_t end = wait_end(args, WAIT_USUAL);
	int rc;

	while ((rc = look(args, name, progress, e)) == 0) {
		if (clock_boottime() >= end)
			return err_set(e, PROTO_E_NOT_YET, "vm-set %s is still %s (timed out; kedge vm-set show %s)",
				       name, progress, name);
		if (isatty(STDERR_FILENO) && strcmp(progress, shown) != 0)
			(void)fprintf(stderr, "vm-set %s: %s\n", name, progress);
		memcpy(shown, progress, sizeof shown);
		(void)poll(NULL, 0, POLL_MS);
	}
	return rc < 0 ? rc : 0;
}

static int command_wait(const struct args *args, struct err *e)
{
	int rc = vm_set_wait(args, args->words[0], e);

	if (rc == 0 && args->json)
		(void)printf("{}\n");
	return rc;
}

static int command_scale(const struct args *args, struct err *e)
{
	struct args conditional = *args;
	struct document *doc = NULL;
	struct buf text = {0};
	char *end;
	unsigned long count = strtoul(args->words[1], &end, 10);
	size_t n;
	int rc;

	if (*end || !isdigit((unsigned char)args->words[1][0]) || count > VM_SET_COUNT_MAX)
		return err_set(e, PROTO_E_INVALID, "COUNT must be the total number of members, from 0 to %d",
			       VM_SET_COUNT_MAX);
	rc = edit_fetch(&conditional, VM_SET_KIND, args->words[0], &text, e);
	if (rc == 0 && documents_read("<vm-set>", "/", &text, NULL, &doc, &n, e) < 0)
		rc = PROTO_E_INVALID;
	if (rc == 0 && doc->vm_set.scale.max)
		rc = err_set(e, PROTO_E_CONFLICT,
			     "the set scales automatically: change scale with kedge edit vm-set %s", args->words[0]);
	if (rc == 0) {
		doc->vm_set.count = (uint32_t)count;
		text.len = 0;
		kind_write(&vm_set_kind, doc->spec, &text);
		rc = edit_apply(&conditional, "<vm-set>", &text, e);
	}
	free(doc);
	buf_free(&text);
	return rc;
}

const struct command vm_set_commands[] = {
	{"vm-set scale", "NAME COUNT [--wait] [--dry-run]", "change the number of members",
	 "The disks of removed members are erased, unless the set has keep-disks.", "--wait --dry-run", 2,
	 command_scale},
	{"vm-set wait", "NAME", "wait until all members are ready and updated",
	 "Fails if the update is halted or a member is refused.", "", 1, command_wait},
	{0},
};
