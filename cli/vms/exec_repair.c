/* SPDX-License-Identifier: Apache-2.0
 * The client's side of vm.repair. If this process is killed, the cluster ends the repair by itself. */
#include "cli/vms/exec_repair.h"

#include "cli/client/follow.h"

#include <stdio.h>
#include <string.h>

#define RENEW_EVERY (30 * USEC_PER_SEC)
#define LOOK_EVERY  (300 * USEC_PER_MS)
#define BOOT_MAX    (600 * USEC_PER_SEC)
#define STAYS_UP    (120 * USEC_PER_SEC) /* a program that has run for this long is not in a loop */
#define RECOVERS_IN (10 * USEC_PER_SEC)
#define CRASHES     2 /* in a row */

static struct {
	const char *vm; /* NULL: there is no repair */
	uint64_t holder, generation;
	usec_t renewed;
} repair;

static bool has_text(const struct msgpack_object *map, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, text, sizeof text), wanted) == 0;
}

static bool is_in_repair(const struct msgpack_object *vm)
{
	const struct msgpack_object *container = unpack_key(vm, "container");

	return has_text(container, "repair", "stopped") || has_text(container, "repair", "running");
}

bool repair_is_needed(const struct msgpack_object *vm)
{
	char since[NAME_BYTES_MAX], recently[NAME_BYTES_MAX];

	if (has_text(vm, "want", "stopped") || is_in_repair(vm))
		return true;
	if (!has_text(vm, "state", "running"))
		return number_of(vm, "fails") > 0 && flag_of(vm, "program_ended");
	clock_format(clock_cluster() - STAYS_UP, recently, sizeof recently);
	return number_of(vm, "fails") >= CRASHES && strcmp(text_of(vm, "since", since, sizeof since), recently) > 0;
}

static int request(const struct args *args, const char *flag, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(
		args, ASK_CHANGE, "vm.repair",
		ARGS(ARG_STR("name", repair.vm), ARG_U64("holder", repair.holder), ARG_IF(flag, ARG_BOOL(flag, true))),
		&answer, e);

	rpc_free(&answer);
	repair.renewed = clock_boottime();
	return rc;
}

void repair_renew(const struct args *args)
{
	if (repair.vm && clock_boottime() >= repair.renewed + RENEW_EVERY)
		(void)request(args, "renew", &(struct err){0}); /* the cluster waits for three */
}

static int try_begin(struct follow *f, struct err *e)
{
	return request(f->args, NULL, e);
}

static int look_at_boot(struct follow *f, struct err *e)
{
	const struct msgpack_object *vm = unpack_key(f->result, "vm");
	char state[NAME_BYTES_MAX], reason[REASON_BYTES_MAX];
	json_t *pong;

	repair_renew(f->args);
	(void)text_of(vm, "reason", reason, sizeof reason);
	if (!is_in_repair(vm) || has_text(vm, "want", "stopped") || number_of(vm, "fails") >= CRASHES)
		return err_set(
			e, PROTO_E_CONFLICT,
			"vm %s does not stay up without its program: %s; see kedge vm logs. If an earlier release "
			"pulled it, run kedge vm pull",
			repair.vm, reason);
	if (number_of(vm, "generation") == repair.generation || !has_text(vm, "state", "running"))
		return err_set(e, PROTO_E_NOT_YET, "%s%s%s", text_of(vm, "state", state, sizeof state),
			       reason[0] ? ": " : "", reason);
	pong = ask_guest(f->ctx, "kedge-ping", NULL, &(struct err){0});
	json_decref(pong);
	return pong ? 0 : err_set(e, PROTO_E_NOT_YET, "booting");
}

struct recovery {
	const struct guest *guest;
	usec_t up_since;
};

static int look_at_recovery(struct follow *f, struct err *e)
{
	struct recovery *r = f->ctx;
	struct err failure = {0};
	json_t *pong = ask_guest(r->guest, "kedge-ping", NULL, &failure);

	json_decref(pong);
	if (!pong && (r->up_since || failure.code != PROTO_E_UNREACHABLE))
		return err_set(e, PROTO_E_CONFLICT, "it has crashed again");
	if (pong && !r->up_since)
		r->up_since = clock_boottime();
	return pong && clock_boottime() >= r->up_since + RECOVERS_IN ? 0 : err_set(e, PROTO_E_NOT_YET, "starting");
}

/* A service may have crashed only until its database was up. */
static bool has_recovered(const struct args *args, const struct guest *g)
{
	return cli_follow(&FOLLOW(args, look_at_recovery, .ctx = &(struct recovery){.guest = g}, .every = LOOK_EVERY,
				  .end = wait_end(args, STAYS_UP)),
			  &(struct err){0}) == 0;
}

int repair_begin(const struct args *args, const struct guest *g, const struct msgpack_object *vm, struct err *e)
{
	int rc;

	if (has_text(vm, "want", "running") && has_text(vm, "state", "running") && !is_in_repair(vm) &&
	    has_recovered(args, g))
		return 0;
	repair.vm = g->vm;
	repair.holder = random_u64() >> 12;
	repair.generation = is_in_repair(vm) ? UINT64_MAX : number_of(vm, "generation");
	rc = cli_follow(&FOLLOW(args, try_begin, .every = LOOK_EVERY, .end = wait_end(args, BOOT_MAX)), e);
	if (rc < 0)
		repair.vm = NULL;
	if (rc < 0)
		return rc;
	if (!is_in_repair(vm))
		(void)fprintf(stderr, "vm %s is %s, and boots without its program meanwhile\n", g->vm,
			      has_text(vm, "want", "stopped") ? "stopped" : "crashing");
	return cli_follow(&FOLLOW(args, look_at_boot, .method = "vm.show", .params = ARGS(ARG_STR("name", g->vm)),
				  .ctx = (void *)g, .kind = "vm", .name = g->vm, .every = LOOK_EVERY,
				  .end = wait_end(args, BOOT_MAX), .display = FOLLOW_LINES_ON_TERMINAL),
			  e);
}

static int look_at_end(struct follow *f, struct err *e)
{
	const struct msgpack_object *vm = unpack_key(f->result, "vm");

	return has_text(vm, "want", "stopped") && !has_text(vm, "state", "stopped")
		       ? err_set(e, PROTO_E_NOT_YET, "stopping")
		       : 0;
}

/* A start that follows at once would otherwise find the VM still running without its program. */
void repair_end(const struct args *args)
{
	struct err e = {0};

	if (!repair.vm)
		return;
	if (request(args, "end", &e) < 0)
		print_warning("vm %s returns to its state in two minutes: %s", repair.vm, e.text);
	else
		(void)cli_follow(&FOLLOW(args, look_at_end, .method = "vm.show",
					 .params = ARGS(ARG_STR("name", repair.vm)), .every = LOOK_EVERY,
					 .end = clock_boottime() + STAYS_UP),
				 &e);
	repair.vm = NULL;
}
