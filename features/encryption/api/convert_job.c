/* SPDX-License-Identifier: Apache-2.0
 * The job that encrypts a volume. On the primary, it copies a view of the volume to the successor, flushes that, reads
 * it back, and compares it with a second view. Its effect replaces the volume, which nothing has changed until then.
 * Each attempt starts again, and trusts nothing that an earlier one has written. */
#include "features/encryption/api/convert.h"

#include "agent/api/api.h"
#include "agent/job/view_tool.h"
#include "base/child.h"
#include "base/codec.h"
#include "store/volumes/successor.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define READY_WAIT (30 * USEC_PER_SEC)
#define FLUSH_MAX  (600 * USEC_PER_SEC)

struct conversion {
	struct job_attempt *attempt;
	struct err *error;
	struct command_successor_end end;
	struct store_volume original, successor;
	bool is_complete;
	usec_t deadline;
	struct buf uri; /* of the successor */
};

/* ---- on the loop ---- */

static int check(void *ctx, struct err *e)
{
	struct conversion *c = ctx;

	if (c->attempt->control.cancel)
		return err_set(e, -ECANCELED, "cancelled");
	return store_check_successor(c->attempt->config->store, &c->end, &c->original, &c->successor, &c->is_complete,
				     e);
}

static int check_cb(void *arg)
{
	return check(arg, ((struct conversion *)arg)->error);
}

/* After a failover, the two volumes can stay with different primaries, which only a new successor remedies. */
static int ready_cb(void *arg)
{
	struct conversion *c = arg;
	const struct jobs_config *config = c->attempt->config;
	int rc = check(c, c->error);

	if (rc < 0)
		return rc;
	if (c->original.primary != config->self)
		return err_set(c->error, -EAGAIN, "the volume has another primary now");
	if (c->is_complete && c->successor.primary == config->self && core_serves_volume(config->core, &c->successor))
		return 0;
	if (clock_boottime() < c->deadline)
		return CALL_AGAIN;
	if (c->is_complete && c->successor.primary != config->self)
		return err_set(c->error, -EINVAL,
			       "the copy has another primary than the volume, which stays as it is; try again");
	return err_set(c->error, -EAGAIN, "waiting until all replicas of the volume and its copy are in sync");
}

/* ---- on the job's thread ---- */

static int watch(void *ctx, struct err *e)
{
	return job_on_loop(((struct conversion *)ctx)->attempt->gate, check_cb, ctx, e);
}

static int await_ready(struct conversion *c)
{
	c->deadline = clock_boottime() + READY_WAIT;
	return job_on_loop(c->attempt->gate, ready_cb, c, c->error);
}

static void make_uri(struct conversion *c)
{
	const struct api *api = c->attempt->config->ctx;
	char socket[PATH_BYTES_MAX];

	volumes_socket(api->config->dir, socket);
	buf_printf(&c->uri, "nbd+unix:///%s?socket=", c->successor.name);
	percent_append(socket, PERCENT_PATH, &c->uri);
}

static int run_pass(struct conversion *c, unsigned pass, const char *const *argv)
{
	const struct view_tool tool = {.volume = c->end.original,
				       .argv = argv,
				       .pass = pass,
				       .passes = 2,
				       .check = check,
				       .watch = watch,
				       .ctx = c};

	return job_run_on_view(c->attempt, &tool, c->error);
}

/* qemu-img does not report a failed flush. */
static int flush(struct conversion *c)
{
	const char *const argv[] = {"qemu-io", "-f", "raw", "-c", "flush", (const char *)c->uri.data, NULL};
	struct buf text = {0};
	int rc = child_run(&(struct child){.argv = argv, .patience = FLUSH_MAX, .cancel = &c->attempt->control.cancel},
			   &text);

	if (rc != 0)
		rc = err_set(c->error, -EAGAIN, "flush the copy: %.*s", (int)strcspn((const char *)text.data, "\r\n"),
			     (const char *)text.data);
	buf_free(&text);
	return rc;
}

static int copy_and_compare(struct conversion *c)
{
	const char *uri = (const char *)c->uri.data, *blank = c->attempt->job.attempt == 1 ? "--target-is-zero" : NULL;
	const char *const copy[] = {"qemu-img", "convert", "-p",  "-n",           "-t", "writeback", "-f",
				    "raw",      "-O",      "raw", VIEW_TOOL_FILE, uri,  blank,       NULL};
	const char *const compare[] = {"qemu-img", "compare", "-p",           "-f", "raw",
				       "-F",       "raw",     VIEW_TOOL_FILE, uri,  NULL};
	int rc = run_pass(c, 0, copy);

	if (rc == 0)
		rc = flush(c);
	return rc < 0 ? rc : run_pass(c, 1, compare);
}

static bool read_spec(struct conversion *c)
{
	struct unpack u = {0};
	bool is_valid = unpack_open(&u, c->attempt->spec.data, c->attempt->spec.len) == 0 &&
			unpack_str(unpack_key(u.root, "volume"), c->end.original, sizeof c->end.original) &&
			unpack_str(unpack_key(u.root, "stamp"), c->end.stamp, sizeof c->end.stamp);

	unpack_free(&u);
	memcpy(c->end.job, c->attempt->job.id, sizeof c->end.job);
	return is_valid;
}

static int run(struct job_attempt *a, struct err *e)
{
	struct conversion c = {.attempt = a, .error = e};
	int rc = read_spec(&c) ? await_ready(&c) : err_set(e, -EINVAL, "malformed job spec");

	if (rc < 0)
		return rc;
	c.end.primary_since = c.successor.primary_since;
	make_uri(&c);
	rc = copy_and_compare(&c);
	if (rc == 0)
		rc = await_ready(&c);
	if (rc == 0)
		message_encode(&command_successor_end_type, &c.end, &a->effect);
	buf_free(&c.uri);
	return rc;
}

const struct job_kind convert_job = {.name = CONVERT_JOB, .run = run};
