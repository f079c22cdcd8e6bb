/* SPDX-License-Identifier: Apache-2.0
 * Collects a support bundle with the caller's rights, one call after the other. Its content is that of
 * `kedge support-bundle` with a remote context. */
#include "features/web/internal.h"

#include "base/date.h"
#include "cli/support/support.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BUNDLES_MAX  2 /* each is in memory */
#define EVENTS_LIMIT 1000
#define LOG_LINES    5000

static const char *const reports[][2] = {
	{"status", "status"},
	{"events", "events"},
	{"jobs", "job.list"},
	{"images", "image.list"},
	{"certificates", "cert.list"},
	{"failovers", "failover.list"},
	{"load", "metrics.top"},
	{"backups", "backup.list"},
	{"encryption", "encryption.status"},
	{"versions", "site.versions"},
	{"pools", "pool.list"},
	{"incidents", "incident.list"},
	{"rehearsals", "rehearsal.list"},
};
static const char *const logs[] = {"kedge", "kernel"};

enum stage { STAGE_REPORTS, STAGE_RESOURCES, STAGE_LOGS };

struct collection {
	struct support_bundle *bundle; /* NULL once it is sent */
	char directory[NAME_BYTES_MAX];
	char file[3 * NAME_BYTES_MAX]; /* that the current call is for */
	enum stage stage;
	size_t at;                             /* in the stage */
	bool is_stale;                         /* there is no quorum */
	char nodes[NODES_MAX][NAME_BYTES_MAX]; /* that have logs */
	size_t n_nodes;
	char after[NAME_BYTES_MAX]; /* the last resource so far */
	struct buf resources;
	struct pack pages; /* into @resources */
};

static unsigned n_bundles;

static void proceed(struct request *r);

static void invoke(struct request *r, const char *method, const struct arg *args, link_reply_fn done)
{
	const struct collection *c = r->state;
	struct buf params = {0};

	call_params(ARGS(ARG_ALL(args), ARG_IF(c->is_stale, ARG_BOOL("stale", true))), &params);
	conn_extend(r, IDLE_TIME);
	request_invoke(r, method, &params, done);
}

/* After a transient error, the other calls for the cluster's state would each wait in vain. */
static void end_file(struct request *r, const struct link_reply *reply)
{
	struct collection *c = r->state;

	if (reply->code)
		support_bundle_add_error(c->bundle, c->file, reply->text);
	c->at++;
	if (c->stage != STAGE_LOGS && reply_is_transient(reply)) {
		support_bundle_add_error(c->bundle, "cluster", reply->text);
		c->stage = STAGE_LOGS;
		c->at = 0;
	}
	proceed(r);
}

static void report_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct collection *c = r->state;

	if (!reply->code)
		support_bundle_add_json(c->bundle, c->file, reply->result);
	end_file(r, reply);
}

static void page_cb(void *ctx, const struct link_reply *reply)
{
	const struct msgpack_object *items = unpack_key(reply->result, "resources");
	struct request *r = ctx;
	struct collection *c = r->state;
	struct unpack all = {0};

	if (!c->after[0]) {
		c->resources.len = 0;
		c->pages = (struct pack){.out = &c->resources};
		pack_map(&c->pages);
		pack_key(&c->pages, "resources");
		pack_array(&c->pages);
	}
	for (size_t i = 0; i < unpack_count(items); i++)
		pack_copy(&c->pages, unpack_at(items, i));
	if (!reply->code && unpack_str(unpack_key(reply->result, "next"), c->after, sizeof c->after) && c->after[0]) {
		proceed(r);
		return;
	}
	c->after[0] = '\0';
	pack_end(&c->pages);
	pack_end(&c->pages);
	if (!reply->code && unpack_open(&all, c->resources.data, c->resources.len) == 0)
		support_bundle_add_json(c->bundle, c->file, all.root);
	else if (!reply->code)
		support_bundle_add_error(c->bundle, c->file, "the list is too long");
	unpack_free(&all);
	end_file(r, reply);
}

/* If a node's first log is unavailable, so is its second. */
static void log_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct collection *c = r->state;

	if (!reply->code) {
		char *text = xcalloc(1, FRAME_BYTES_MAX);

		(void)unpack_str(unpack_key(reply->result, "text"), text, FRAME_BYTES_MAX);
		support_bundle_add_text(c->bundle, c->file,
					&(struct buf){.data = (uint8_t *)text, .len = strlen(text)});
		free(text);
	} else if (c->at % ARRAY_LEN(logs) == 0) {
		c->at += ARRAY_LEN(logs) - 1;
	}
	end_file(r, reply);
}

static void send_bundle(struct request *r)
{
	struct collection *c = r->state;
	struct buf archive = {0}, errors = {0};
	char headers[2 * NAME_BYTES_MAX];

	support_bundle_close(c->bundle, &archive, &errors);
	c->bundle = NULL;
	n_bundles--;
	(void)snprintf(headers, sizeof headers, "Content-Disposition: attachment; filename=\"%s.tar.gz\"\r\n",
		       c->directory);
	conn_respond(r, 200, headers, "application/gzip", archive.data, archive.len);
	buf_free(&archive);
	buf_free(&errors);
}

static void next_log(struct request *r)
{
	struct collection *c = r->state;
	const char *name = c->nodes[c->at / ARRAY_LEN(logs)], *log = logs[c->at % ARRAY_LEN(logs)];
	char file[sizeof c->file];

	(void)snprintf(file, sizeof file, "nodes/%.63s/%s.txt", name, log);
	memcpy(c->file, file, sizeof file);
	invoke(r, "node.logs", ARGS(ARG_STR("node", name), ARG_STR("log", log), ARG_U64("limit", LOG_LINES)), log_cb);
}

static void proceed(struct request *r)
{
	struct collection *c = r->state;

	if ((c->stage == STAGE_REPORTS && c->at == ARRAY_LEN(reports)) ||
	    (c->stage == STAGE_RESOURCES && !kind_at(c->at))) {
		c->stage++;
		c->at = 0;
	}
	if (c->stage == STAGE_REPORTS) {
		const char *method = reports[c->at][1];

		(void)snprintf(c->file, sizeof c->file, "cluster/%s.json", reports[c->at][0]);
		invoke(r, method, ARGS(ARG_IF(strcmp(method, "events") == 0, ARG_U64("limit", EVENTS_LIMIT))),
		       report_cb);
	} else if (c->stage == STAGE_RESOURCES) {
		(void)snprintf(c->file, sizeof c->file, "cluster/resources/%s.json", kind_at(c->at)->name);
		invoke(r, "resource.list", ARGS(ARG_STR("kind", kind_at(c->at)->name), ARG_STR("after", c->after)),
		       page_cb);
	} else if (c->at < c->n_nodes * ARRAY_LEN(logs)) {
		next_log(r);
	} else {
		send_bundle(r);
	}
}

static void note_nodes(struct collection *c, const struct msgpack_object *nodes)
{
	for (size_t i = 0; i < unpack_count(nodes) && c->n_nodes < NODES_MAX; i++) {
		char role[NAME_BYTES_MAX] = "", *name = c->nodes[c->n_nodes];

		(void)unpack_str(unpack_key(unpack_at(nodes, i), "role"), role, sizeof role);
		c->n_nodes += strcmp(role, "witness") != 0 &&
			      unpack_str(unpack_key(unpack_at(nodes, i), "name"), name, NAME_BYTES_MAX) &&
			      name_is_valid(name);
	}
}

/* This call also authenticates the caller, so nothing is spent on an archive before it. */
static void status_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct collection *c = r->state;
	bool is_stale = false, has_quorum = false;

	if (request_failed(r, reply))
		return;
	if (n_bundles == BUNDLES_MAX) {
		request_fail(r, 429, PROTO_E_TOO_MANY, "this node is already collecting support bundles: try again");
		return;
	}
	(void)unpack_bool(unpack_key(reply->result, "stale"), &is_stale);
	(void)unpack_bool(unpack_key(reply->result, "quorum"), &has_quorum);
	c->is_stale |= is_stale || !has_quorum;
	note_nodes(c, unpack_key(reply->result, "nodes"));
	CHECK(date_format(clock_wall(), "kedge-support-%Y%m%d-%H%M%S", c->directory, sizeof c->directory) > 0);
	c->bundle = support_bundle_open(c->directory);
	n_bundles++;
	proceed(r);
}

static void end_cb(struct request *r)
{
	struct collection *c = r->state;
	struct buf archive = {0}, errors = {0};

	if (c->bundle) {
		support_bundle_close(c->bundle, &archive, &errors);
		n_bundles--;
	}
	buf_free(&archive);
	buf_free(&errors);
	buf_free(&c->resources);
	free(c);
}

void support_start(struct request *r)
{
	static const struct request_ops ops = {.end = end_cb};
	struct collection *c = xcalloc(1, sizeof *c);

	c->is_stale = json_is_true(json_object_get(r->params, "stale"));
	r->ops = &ops;
	r->state = c;
	invoke(r, "status", NULL, status_cb);
}
