/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-fleet on the leader while the cluster is a hub or a site, and keeps its copy of the fleet's objects
 * current. Connections and reports stay in that process. */
#include "features/fleet/api/fleet.h"
#include "features/fleet/api/feature.h"
#include "base/mask.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SLICE             USEC_PER_MS /* per event loop iteration */
#define RESTART_AFTER     (2 * USEC_PER_SEC)
#define HUNG_AFTER        (120 * USEC_PER_SEC) /* a DNS lookup may block the process */
#define SCAN_ROWS         32
#define SCAN_PAUSE_FACTOR 10 /* bounds the share of the loop while the store keeps changing */

static bool has_any(struct api *api, const char *kind)
{
	char name[1][NAME_BYTES_MAX];

	return store_resource_names(api->store, kind, "", name, 1) > 0;
}

/* Packs nothing unless that @part of the rollout has the list @key. */
static void pack_secrets(struct api *api, const char *rollout, enum resource_part part, const char *key, struct pack *p)
{
	char name[NAME_BYTES_MAX], value[FIELD_LINES_BYTES_MAX + 1];
	const struct msgpack_object *names;
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource_part(api->store, FLEET_ROLLOUT_KIND, rollout, part, &stored);
	names = unpack_key(kind_open(&u, &stored), key);
	if (names || part == RESOURCE_SPEC) {
		pack_map(p);
		for (size_t i = 0; unpack_str(unpack_at(names, i), name, sizeof name); i++) {
			kind_load_secret(api, secret_kind.name, name, "value", value, sizeof value);
			if (value[0])
				pack_kv_str(p, name, value);
		}
		pack_end(p);
	}
	unpack_free(&u);
	buf_free(&stored);
}

static void send_row(struct fleet_side *side, const char *kind, const char *name)
{
	struct buf spec = {0}, secret = {0}, status = {0}, values = {0}, previous = {0};
	struct store *store = side->api->store;
	struct store_resource stored;
	struct fleet_row row;

	CHECK(store_resource(store, kind, name, &stored));
	if (stored.revision > side->scan.sent) {
		(void)store_resource_part(store, kind, name, RESOURCE_SPEC, &spec);
		(void)store_resource_part(store, kind, name, RESOURCE_SECRET, &secret);
	}
	if (kind == fleet_rollout_kind.name || side->scan.sent == 0)
		(void)store_resource_part(store, kind, name, RESOURCE_STATUS, &status);
	if (kind == fleet_rollout_kind.name) {
		pack_secrets(side->api, name, RESOURCE_SPEC, "secrets", &(struct pack){.out = &values});
		pack_secrets(side->api, name, RESOURCE_SECRET, FLEET_PREVIOUS_SECRETS_KEY,
			     &(struct pack){.out = &previous});
	}
	row = (struct fleet_row){.uid = stored.uid,
				 .revision = stored.revision,
				 .has_changed = stored.revision > side->scan.sent,
				 .spec = fleet_view(&spec),
				 .secret = fleet_view(&secret),
				 .status = fleet_view(&status),
				 .values = fleet_view(&values),
				 .previous_values = fleet_view(&previous)};
	text_fit(row.kind, sizeof row.kind, kind);
	text_fit(row.name, sizeof row.name, name);
	web_pipe_put(&side->process.pipe, &fleet_row_type, &row);
	buf_free(&spec);
	buf_free(&secret);
	buf_free(&status);
	buf_free(&values);
	buf_free(&previous);
}

/* Sites come last, so that the process never has a rollout or a revocation that is newer than its sites. */
static const char *kind_after(const char *kind)
{
	if (kind == fleet_rollout_kind.name)
		return fleet_revocation_kind;
	return kind == fleet_revocation_kind ? fleet_site_kind.name : NULL;
}

static void end_listing(struct fleet_side *side)
{
	struct fleet_row row = {.revision = side->scan.applied, .level = store_level(side->api->store)};

	fleet_list_addresses(side->api, row.addresses);
	web_pipe_put(&side->process.pipe, &fleet_row_type, &row);
}

/* True: there is more. */
static bool scan_some(struct fleet_side *side, usec_t now)
{
	struct store *store = side->api->store;
	struct fleet_scan *s = &side->scan;
	char names[SCAN_ROWS][NAME_BYTES_MAX];
	size_t n;

	if (!s->kind && s->changes != store_changes(store) && now >= s->next)
		*s = (struct fleet_scan){.kind = side->is_hub ? fleet_rollout_kind.name : fleet_link_kind.name,
					 .changes = store_changes(store),
					 .applied = store_applied(store),
					 .sent = s->applied};
	if (!s->kind || side->process.pipe.out.len > FRAME_BYTES_MAX)
		return false;
	n = store_resource_names(store, s->kind, s->after, names, SCAN_ROWS);
	for (size_t i = 0; i < n; i++)
		send_row(side, s->kind, names[i]);
	text_fit(s->after, sizeof s->after, n == SCAN_ROWS ? names[n - 1] : "");
	if (n < SCAN_ROWS)
		s->kind = kind_after(s->kind);
	s->spent += clock_boottime() - now;
	s->next = now + SCAN_PAUSE_FACTOR * s->spent;
	if (!s->kind)
		end_listing(side);
	return true;
}

static void dispatch_for_hub(struct fleet_side *side, struct message_bin frame)
{
	struct fleet_troubles troubles;
	struct fleet_figures figures;
	struct fleet_reply reply;
	struct fleet_keep keep;
	struct fleet_read read;

	if (fleet_decode(&fleet_reply_type, frame, &reply)) {
		fleet_answer(fleet_state(side->api)->fleet, &reply);
	} else if (fleet_decode(&fleet_figures_type, frame, &figures)) {
		buf_free(&side->figures);
		buf_append(&side->figures, figures.list.p, figures.list.n);
	} else if (fleet_decode(&fleet_troubles_type, frame, &troubles)) {
		buf_free(&side->troubles);
		buf_append(&side->troubles, troubles.list.p, troubles.list.n);
	} else if (fleet_decode(&fleet_keep_type, frame, &keep)) {
		fleet_serve_keep(side, &keep);
	} else if (fleet_decode(&fleet_read_type, frame, &read)) {
		fleet_serve_read(side, &read);
	}
}

static void dispatch(struct fleet_side *side, struct message_bin frame)
{
	struct fleet_summary summary;
	struct fleet_witness witness;
	struct fleet_call call;
	struct fleet_save save;
	struct fleet_piece piece;

	if (fleet_decode(&fleet_summary_type, frame, &summary)) {
		mask_text(summary.problem, "");
		side->summary = summary;
		side->heard = clock_boottime();
	} else if (fleet_decode(&fleet_save_type, frame, &save)) {
		(side->is_hub && save.is_revocation ? fleet_serve_revocation : fleet_serve_save)(side, &save);
	} else if (side->is_hub) {
		dispatch_for_hub(side, frame);
	} else if (fleet_decode(&fleet_call_type, frame, &call)) {
		fleet_serve_call(side, &call);
	} else if (fleet_decode(&fleet_witness_type, frame, &witness)) {
		fleet_serve_witness(side);
	} else if (fleet_decode(&fleet_piece_type, frame, &piece)) {
		fleet_take_piece(side, &piece);
	}
}

/* 1: something arrived. */
static int receive(struct fleet_side *side, usec_t until)
{
	struct web_pipe *pipe = &side->process.pipe;
	struct message_bin frame;
	size_t buffered;
	int rc;

	while ((rc = web_pipe_next(pipe, FLEET_FRAME_BYTES_MAX, &frame)) == 0) {
		dispatch(side, frame);
		if (clock_boottime() >= until)
			return 1;
	}
	buffered = pipe->in.len - pipe->in_used;
	if (rc != -EAGAIN || web_pipe_fill(pipe) < 0)
		return -EPIPE;
	return pipe->in.len - pipe->in_used > buffered;
}

static void fail(struct fleet_side *side, const char *why)
{
	if (strcmp(side->summary.problem, why) != 0)
		log_warning("%s; retrying", why);
	fleet_process_stop(&side->process);
	side->summary = (struct fleet_summary){0};
	text_fit(side->summary.problem, sizeof side->summary.problem, why);
}

static void start(struct fleet_side *side, usec_t now)
{
	struct err e = {0};

	fleet_process_stop(&side->process);
	if (side->process.pid || now < side->next_start || !node_is_settled(side->api->node))
		return;
	buf_free(&side->figures);
	side->starts++;
	side->heard = now;
	side->next_start = now + RESTART_AFTER;
	side->scan = (struct fleet_scan){.changes = UINT64_MAX};
	if (fleet_process_start(&side->process, side->is_hub ? "hub" : "site", side->api->dir, &e) < 0)
		fail(side, e.text);
}

static bool step_side(struct fleet_side *side)
{
	usec_t now = clock_boottime();
	bool has_more;
	int rc;

	if (!side->is_wanted || !node_leads(side->api->node)) {
		fleet_process_stop(&side->process);
		side->summary = (struct fleet_summary){0};
		side->connected = now;
		buf_free(&side->troubles);
		return false;
	}
	if (side->summary.is_connected)
		side->connected = now;
	if (!side->process.is_running) {
		start(side, now);
		return false;
	}
	has_more = scan_some(side, now);
	rc = receive(side, now + SLICE);
	if (rc < 0 || web_pipe_flush(&side->process.pipe) < 0)
		fail(side, FLEET_PROGRAM " exited");
	else if (now > side->heard + HUNG_AFTER)
		fail(side, FLEET_PROGRAM " stopped responding");
	return has_more || rc > 0;
}

static void find_roles(struct api *api, struct ctl *ctl)
{
	bool is_hub = has_any(api, FLEET_SITE_KIND) || has_any(api, FLEET_ROLLOUT_KIND);
	bool is_site = has_any(api, FLEET_LINK_KIND);

	fleet_state(api)->fleet_sought = store_changes(api->store) + 1;
	if (!fleet_state(api)->fleet && (is_hub || is_site)) {
		fleet_state(api)->fleet = xcalloc(1, sizeof *fleet_state(api)->fleet);
		fleet_state(api)->fleet->hub = (struct fleet_side){.api = api, .ctl = ctl, .is_hub = true};
		fleet_state(api)->fleet->site =
			(struct fleet_side){.api = api, .ctl = ctl, .connected = clock_boottime()};
	}
	if (fleet_state(api)->fleet) {
		fleet_state(api)->fleet->hub.is_wanted = is_hub;
		fleet_state(api)->fleet->site.is_wanted = is_site;
	}
}

bool fleet_step(struct api *api, struct ctl *ctl)
{
	struct fleet_side *hub;
	bool has_more;

	if (fleet_state(api)->fleet_sought != store_changes(api->store) + 1 && node_leads(api->node))
		find_roles(api, ctl);
	if (!fleet_state(api)->fleet)
		return false;
	hub = &fleet_state(api)->fleet->hub;
	has_more = step_side(hub);
	fleet_expire(fleet_state(api)->fleet, clock_boottime());
	return step_side(&fleet_state(api)->fleet->site) || has_more;
}

void fleet_accept(struct api *api, int fd, const uint8_t *hello, size_t n)
{
	if (fleet_state(api)->fleet && fleet_state(api)->fleet->hub.process.is_running && n <= FLEET_HELLO_BYTES_MAX)
		(void)fdpass_send(fleet_state(api)->fleet->hub.process.sockets, hello, n, fd); /* the site retries */
}

void fleet_free(struct api *api)
{
	if (!fleet_state(api)->fleet)
		return;
	fleet_process_stop(&fleet_state(api)->fleet->hub.process);
	fleet_process_stop(&fleet_state(api)->fleet->site.process);
	buf_free(&fleet_state(api)->fleet->hub.figures);
	buf_free(&fleet_state(api)->fleet->hub.troubles);
	free(fleet_state(api)->fleet);
	fleet_state(api)->fleet = NULL;
}
