/* SPDX-License-Identifier: Apache-2.0
 * The commands about volumes. */
#include "cli/command.h"

#include "cli/objects/apply_outcome.h"
#include "cli/client/follow.h"
#include "cli/arguments/size.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LOOK_EVERY  (200 * USEC_PER_MS)
#define SERVED_MAX  "5s"
#define RELEASE_MAX (5 * USEC_PER_SEC)
#define REPORT_WAIT (5 * USEC_PER_SEC)
#define BEGIN_MAX   (10 * USEC_PER_SEC) /* until the primary's engine has begun */
#define ASK_AGAIN   (5 * USEC_PER_SEC)  /* a pass is known after some 2 s: its node and its engine tell each second */

static void describe_replica(const struct msgpack_object *r, struct buf *ret)
{
	char node[NAME_BYTES_MAX], state[16], size[32];
	uint64_t behind = number_of(r, "behind_bytes"), left = number_of(r, "seconds_left");
	bool is_reachable = true;

	buf_printf(ret, "%s%s", text_of(r, "node", node, sizeof node), flag_of(r, "primary") ? "*" : "");
	(void)unpack_bool(unpack_key(r, "reachable"), &is_reachable);
	if (strcmp(text_of(r, "state", state, sizeof state), "in-sync") == 0) {
		buf_printf(ret, "%s", is_reachable ? "" : " (unreachable)");
		return;
	}
	buf_printf(ret, " (%s", flag_of(r, "lost_power") ? "lost power" : flag_of(r, "kept") ? "kept" : state);
	if (flag_of(r, "half_resynced") && strcmp(state, "stale") == 0)
		buf_printf(ret, ", half resynced");
	if (behind) {
		size_format(behind, size, sizeof size);
		buf_printf(ret, ", %s behind", size);
	}
	if (left)
		buf_printf(ret, ", %llu s", (unsigned long long)left);
	buf_printf(ret, ")");
}

void describe_replicas(const struct msgpack_object *replicas, struct buf *ret)
{
	for (size_t i = 0; i < unpack_count(replicas); i++) {
		if (i > 0)
			buf_printf(ret, ", ");
		describe_replica(unpack_at(replicas, i), ret);
	}
	buf_append(ret, "", 1);
}

static void add_row(struct table *t, const struct msgpack_object *v)
{
	char text[CELL_BYTES], size[32];
	struct buf list = {0};

	size_format(number_of(v, "size"), size, sizeof size);
	describe_replicas(unpack_key(v, "replicas"), &list);
	table_cell(t, "%s", text_of(v, "name", text, sizeof text));
	(void)text_of(v, "pool", text, sizeof text);
	table_cell(t, "%s%s%s%s", size, pool_stored(text)[0] ? " in " : "", pool_stored(text),
		   flag_of(v, "encrypted") ? " (encrypted)" : "");
	table_cell(t, "%s%s",
		   text_of(v, flag_of(v, "exported") ? "export_node" : "vm", text, sizeof text)[0] ? text : "-",
		   flag_of(v, "exported") ? " (export)" : "");
	table_cell(t, "%.190s", (char *)list.data);
	table_cell(t, "%s", text_of(v, "problem", text, sizeof text));
	buf_free(&list);
}

void print_volumes(const struct msgpack_object *volumes, const char *indent)
{
	static const char *const titles[] = {"VOLUME", "SIZE", "USED BY", "REPLICAS (* PRIMARY)", "PROBLEM"};
	struct table t;

	if (unpack_count(volumes) == 0) {
		(void)printf("%sno volumes yet: kedge apply --help\n", indent);
		return;
	}
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(volumes); i++)
		add_row(&t, unpack_at(volumes, i));
	table_add_projects(&t, volumes);
	table_print(&t, indent);
}

int command_volume_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "volume.list", &answer, e);

	if (rc > 0 && args->n_labels > 0 && unpack_count(unpack_key(answer.result, "volumes")) == 0)
		(void)printf("no volume has these labels\n");
	else if (rc > 0)
		print_volumes(unpack_key(answer.result, "volumes"), "");
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

int command_volume_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "volume.show", &answer, e);

	if (rc > 0)
		print_details(args, unpack_key(answer.result, "volume"));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* ---- attachments ---- */

int command_volume_attach(const struct args *args, struct err *e)
{
	const char *name = args->words[0], *vm = args->words[1];
	struct rpc_answer answer = {0};
	int rc = ask_call(
		args, ASK_CHANGE, "volume.attach",
		ARGS(ARG_STR("name", name), ARG_STR("vm", vm), ARG_STR("owner", option_value(args, "--owner"))),
		&answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("volume %s: attached to %s\n", name, vm);
	rpc_free(&answer);
	return rc == 0 && wait_is_wanted(args) ? wait_until_ready(args, "volume", name, e) : rc;
}

int command_volume_detach(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	struct rpc_answer answer = {0};
	int rc = confirm_on_terminal(args, name, e);

	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, "volume.detach",
			      ARGS(ARG_STR("name", name), ARG_STR("owner", option_value(args, "--owner"))), &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("volume %s: detached\n", name);
	rpc_free(&answer);
	return rc == 0 && wait_is_wanted(args) ? wait_until_so(args, "volume", name, e) : rc;
}

/* ---- exports ---- */

static int change(const struct args *args, const char *method, const char *done, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_STR("name", args->words[0]), ARG_STR("node", args->node)),
			  &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("volume %s: %s%s\n", args->words[0], done, args->node ? args->node : "");
	rpc_free(&answer);
	return rc;
}

int command_volume_export(const struct args *args, struct err *e)
{
	struct args brief = *args;
	struct err why = {0};
	int rc;

	if (!args->node)
		return err_set(e, PROTO_E_INVALID, "volume export: --node NODE is missing");
	rc = change(args, "volume.export", "exported on ", e);
	if (rc < 0 || args->no_wait)
		return rc;
	if (wait_is_wanted(args))
		return wait_until_so(args, "volume", args->words[0], e);
	/* A script's next line connects to it. Where it takes longer, the change stands all the same. */
	(void)fflush(stdout);
	brief.timeout = args->timeout ? args->timeout : SERVED_MAX;
	if (wait_until_so(&brief, "volume", args->words[0], &why) < 0)
		(void)fprintf(stderr, "kedge: warning: %s\n", why.text);
	return 0;
}

static int look_at_export(struct follow *f, struct err *)
{
	return flag_of(unpack_key(f->result, "volume"), "exported") ? PROTO_E_NOT_YET : 0;
}

int command_volume_unexport(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	struct follow f = FOLLOW(args, look_at_export, .method = "volume.show", .params = ARGS(ARG_STR("name", name)),
				 .every = LOOK_EVERY);
	struct err why = {0};
	int rc = change(args, "volume.unexport", "no longer exported", e);

	if (rc < 0)
		return rc;
	/* A script's next line deletes or attaches it, which is refused until the export's node has released it. */
	(void)fflush(stdout);
	f.end = wait_end(args, RELEASE_MAX);
	rc = cli_follow(&f, &why);
	if (rc < 0 && rc != PROTO_E_NOT_FOUND)
		print_warning("volume %s: its node may still hold the export (kedge volume show %s)", name, name);
	return 0;
}

/* ---- resync ---- */

static unsigned count_in_sync(const struct msgpack_object *replicas)
{
	unsigned n = 0;
	char state[16];

	for (size_t i = 0; i < unpack_count(replicas); i++)
		n += strcmp(text_of(unpack_at(replicas, i), "state", state, sizeof state), "in-sync") == 0;
	return n;
}

/* One look; true: nothing is left to wait for. */
static bool show_resync(const struct args *args, const struct msgpack_object *v)
{
	const struct msgpack_object *replicas = unpack_key(v, "replicas");
	bool done = count_in_sync(replicas) >= number_of(v, "replicas_wanted");
	struct buf list = {0};

	describe_replicas(replicas, &list);
	if (!args->json && (done || isatty(STDOUT_FILENO)))
		(void)printf("%s%s: %s%s", isatty(STDOUT_FILENO) ? "\r\033[K" : "", args->words[0], (char *)list.data,
			     done ? "\n" : "");
	(void)fflush(stdout);
	buf_free(&list);
	return done;
}

static int look_at_resync(struct follow *f, struct err *e)
{
	const struct msgpack_object *volume = unpack_key(f->result, "volume");
	const char *name = f->args->words[0];

	if (show_resync(f->args, volume)) {
		if (f->args->json)
			print_json(f->result, 0);
		return 0;
	}
	if (number_of(volume, "unreadable_blocks"))
		return err_set(e, PROTO_E_CONFLICT, "volume %s has unreadable blocks; see kedge status", name);
	return err_set(e, PROTO_E_NOT_YET, "volume %s: not all replicas are in sync yet (kedge volume show %s)", name,
		       name);
}

int command_volume_resync(const struct args *args, struct err *e)
{
	struct follow f = FOLLOW(args, look_at_resync, .method = "volume.show",
				 .params = ARGS(ARG_STR("name", args->words[0])), .every = LOOK_EVERY);

	return cli_follow(&f, e);
}

/* ---- verify ---- */

struct scrub {
	bool running;
	bool whole; /* no replica is out of sync, which would not be compared */
	uint64_t passes, bad, at, size;
	uint64_t unrepaired;
};

static int look_once(const struct args *args, const char *method, struct scrub *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	const struct msgpack_object *volume, *scrub;
	int rc = ask_call(args, strcmp(method, "volume.verify") == 0 ? ASK_ACTION : ASK_READ, method,
			  ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("primary_wins", args->primary_wins),
			       ARG_BOOL("accept_data_loss", args->accept_data_loss)),
			  &answer, e);

	volume = rc < 0 ? NULL : unpack_key(answer.result, "volume");
	scrub = volume ? unpack_key(volume, "scrub") : NULL;
	if (rc == 0 && !scrub)
		rc = err_set(e, PROTO_E_CONFLICT, "volume %s has no primary (kedge volume show %s)", args->words[0],
			     args->words[0]);
	if (rc == 0)
		*ret = (struct scrub){.running = flag_of(scrub, "running"),
				      .whole = count_in_sync(unpack_key(volume, "replicas")) ==
					       unpack_count(unpack_key(volume, "replicas")),
				      .passes = number_of(scrub, "passes"),
				      .bad = number_of(scrub, "bad_blocks"),
				      .unrepaired = number_of(volume, "undecided_blocks") +
						    number_of(volume, "unreadable_blocks"),
				      .at = number_of(scrub, "at_bytes"),
				      .size = number_of(volume, "size")};
	rpc_free(&answer);
	return rc;
}

struct pass {
	struct scrub *scrub;
	uint64_t before; /* passes */
	usec_t begun, next_ask, reported_at;
	bool is_seen;
};

/* A new leader has no report from the primary yet. */
static int read_scrub(struct follow *f, const char *method, struct err *e)
{
	struct pass *p = f->ctx;
	int rc = look_once(f->args, method, p->scrub, e);

	if (rc == 0)
		p->reported_at = clock_boottime();
	if (rc != PROTO_E_CONFLICT || follow_has_lasted(f, p->reported_at, REPORT_WAIT) || deadline_passed())
		return rc;
	*e = (struct err){0};
	return PROTO_E_NOT_YET;
}

static int look_for_report(struct follow *f, struct err *e)
{
	return read_scrub(f, "volume.show", e);
}

/* The request may be lost between two nodes: it is said again when no pass is seen. Not before one can be seen: the
 * next pass would find what the first one has repaired, and nobody would be told. */
static int look_at_pass(struct follow *f, struct err *e)
{
	const char *name = f->args->words[0];
	struct pass *p = f->ctx;
	const struct scrub *s = p->scrub;
	bool asks = !p->is_seen && clock_boottime() >= p->next_ask;
	int rc;

	if (asks)
		p->next_ask = clock_boottime() + ASK_AGAIN;
	rc = read_scrub(f, asks ? "volume.verify" : "volume.show", e);
	if (rc < 0 || (s->passes != p->before && !s->running))
		return rc;
	p->is_seen |= s->running;
	if (!p->is_seen && follow_has_lasted(f, p->begun, BEGIN_MAX))
		return err_set(e, PROTO_E_CONFLICT,
			       "volume %s: the primary did not start the scrub (kedge volume show %s)", name, name);
	if (!s->running || !s->size)
		return PROTO_E_NOT_YET;
	return err_set(e, PROTO_E_NOT_YET, "%3llu %% ", (unsigned long long)(s->at * 100 / s->size));
}

static int follow_scrub(const struct args *args, int (*look)(struct follow *f, struct err *e), struct scrub *s,
			struct err *e)
{
	struct pass p = {s, s->passes, .begun = clock_boottime(), .reported_at = clock_boottime(),
			 .is_seen = s->running};
	int rc = cli_follow(&FOLLOW(args, look, .ctx = &p, .every = LOOK_EVERY, .display = FOLLOW_ONE_LINE), e);

	if (rc == PROTO_E_NOT_YET)
		(void)err_set(e, rc, "volume %s: timed out at %llu%%; the scrub continues in the background",
			      args->words[0], (unsigned long long)(s->running && s->size ? s->at * 100 / s->size : 0));
	return rc;
}

int command_volume_verify(const struct args *args, struct err *e)
{
	struct scrub s = {0};
	int rc = follow_scrub(args, look_for_report, &s, e);

	if (rc == 0 && s.running &&
	    (args->primary_wins || args->accept_data_loss || s.unrepaired)) /* the one under way decides nothing */
		rc = follow_scrub(args, look_at_pass, &s, e);
	if (rc == 0)
		rc = follow_scrub(args, look_at_pass, &s, e);
	if (rc < 0)
		return rc;
	if (args->json)
		(void)printf("{\"bad_blocks\": %llu, \"unrepaired_blocks\": %llu}\n", (unsigned long long)s.bad,
			     (unsigned long long)s.unrepaired);
	if (s.unrepaired)
		return err_set(e, PROTO_E_CONFLICT,
			       "volume %s: %llu blocks are unreadable or in conflict: see kedge status", args->words[0],
			       (unsigned long long)s.unrepaired);
	if (args->json)
		return 0;
	if (s.bad == 0)
		(void)printf(s.whole ? "volume %s: all replicas are identical\n"
				     : "volume %s: no differences found, but out-of-sync replicas were not compared "
				       "(kedge volume ls)\n",
			     args->words[0]);
	else
		(void)printf("volume %s: %llu blocks were corrupt, lost or in conflict: see the log of its primary\n",
			     args->words[0], (unsigned long long)s.bad);
	return 0;
}
