/* SPDX-License-Identifier: Apache-2.0
 * The primary has its replicas take a shadow (V50) or look for one (V52), and reports the outcome to kedged.
 *
 * 	SETTLING ---> ASKING ---> RESTORING        an order at a mark begins in ASKING
 *
 * The response is "ok FILE", "refused: why" if the volume is unchanged, or "failed: why". */
#include "volume/views/shadow_engine.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define JOIN_WAIT   (3 * USEC_PER_SEC) /* the replicas of a new volume are about to be in sync */
#define SETTLE_WAIT (60 * USEC_PER_SEC)
#define SILENCE_MAX (10 * USEC_PER_SEC)

static_assert(DIGEST_BYTES_MAX + ENGINE_PLACES_BYTES <= VOLUME_SPEC_BYTES, "a spec holds a name and its places");

struct shadow_order {
	enum { SETTLING, ASKING, RESTORING } state;
	bool restores;
	int fd;
	char spec[VOLUME_SPEC_BYTES];
	uint32_t primary_since;
	uint64_t seq;
	uint64_t awaited; /* nodes */
	usec_t heard_at;  /* from any of them; at first, when the order came */
	int rc;           /* the first failure, */
	node_id_t failed; /* and its node */
};

/* ---- the outcome ---- */

static const char *explain(int rc)
{
	switch (rc) {
	case -EOPNOTSUPP:
		return "its file system or volume engine has no reflinks";
	case -ENOSPC:
		return "too little space would be left for its volumes";
	case -ESTALE:
		return "it has no replica that is in sync";
	case -ETIME:
		return "its disk is too slow";
	case -EUCLEAN:
		return "the volume has damaged blocks";
	case -EKEYREJECTED:
		return "the volume has another key";
	default:
		return strerror(-rc);
	}
}

static void respond(const struct shadow_order *o)
{
	struct buf line = {0};

	if (o->rc == 0)
		buf_printf(&line, "ok %.*s\n", (int)strcspn(o->spec, " "), o->spec);
	else
		buf_printf(&line, "%s: node %u: %s\n", o->state == RESTORING ? "failed" : "refused", o->failed,
			   explain(o->rc));
	(void)send(o->fd, line.data, line.len, MSG_NOSIGNAL | MSG_DONTWAIT);
	(void)close(o->fd);
	buf_free(&line);
}

static void note(struct shadow_order *o, node_id_t node, int rc)
{
	if (o->rc < 0)
		return;
	o->rc = rc;
	o->failed = node;
}

static void finish(struct vol *v, int rc)
{
	note(v->shadows.order, v->g->node, rc);
	respond(v->shadows.order);
	free(v->shadows.order);
	v->shadows.order = NULL;
	v->jobs--;
}

/* ---- asking the replicas ---- */

static uint64_t members(const struct vol *v, bool in_sync)
{
	uint64_t nodes = 0;

	for (size_t i = 0; i < v->row.n_members; i++)
		if (v->row.members[i].in_sync == in_sync)
			nodes |= node_set_of(v->row.members[i].node);
	return nodes;
}

static node_id_t first_of(uint64_t nodes)
{
	return (node_id_t)__builtin_ctzll(nodes) + 1;
}

static void ask(struct vol *v, struct shadow_order *o)
{
	struct volume_frame f = {.kind = o->restores ? VOLUME_F_PROBE : VOLUME_F_SHADOW,
				 .seq = o->seq,
				 .length = vol_size(v),
				 .data = o->spec};
	uint64_t in_sync = members(v, true), nodes = o->restores ? in_sync : shadow_spec_nodes(o->spec, in_sync);
	uint64_t peers = nodes & ~node_set_of(v->g->node);

	o->state = ASKING;
	o->heard_at = clock_boottime();
	if (nodes & ~in_sync)
		note(o, first_of(nodes & ~in_sync), -ESTALE);
	if (nodes == 0 || v->row.disputed) /* V42: the replicas differ */
		note(o, v->g->node, -ESTALE);
	if (!o->restores && shadow_volume_is_damaged(v))
		note(o, v->g->node, -EUCLEAN);
	for (uint64_t rest = peers; rest; rest &= rest - 1)
		if (!links_have_shadows(v->g->links, first_of(rest)))
			note(o, first_of(rest), -EOPNOTSUPP);
	if (o->rc < 0)
		return;
	o->awaited = nodes;
	for (uint64_t rest = peers; rest; rest &= rest - 1)
		volume_core_send(v->core, first_of(rest), &f);
	if (nodes != peers)
		(void)shadows_frame(v, v->g->node, &f);
}

static void answered(struct shadow_order *o, node_id_t node, uint64_t seq, int rc)
{
	if (!o || o->seq != seq || !(o->awaited & node_set_of(node)))
		return;
	o->heard_at = clock_boottime();
	if (rc == -EINPROGRESS)
		return;
	o->awaited &= ~node_set_of(node);
	note(o, node, rc);
}

void order_answer(struct vol *v, node_id_t node, uint64_t seq, int rc)
{
	if (node == v->g->node)
		answered(v->shadows.order, node, seq, rc);
	else
		links_send(v->g->links, v, node,
			   &(struct volume_frame){.kind = VOLUME_F_OUTCOME, .seq = seq, .result = rc});
}

bool shadows_frame(struct vol *v, node_id_t node, const struct volume_frame *f)
{
	if (f->kind == VOLUME_F_SHADOW)
		take_begin(v, node, f);
	else if (f->kind == VOLUME_F_PROBE)
		clone_probe(v, node, f);
	else if (f->kind == VOLUME_F_OUTCOME)
		answered(v->shadows.order, node, f->seq, f->result);
	else
		return false;
	return true;
}

/* ---- steps ---- */

static bool is_settled(const struct vol *v, usec_t waited)
{
	for (uint64_t rest = members(v, false); rest && waited < JOIN_WAIT; rest &= rest - 1)
		if (links_have_shadows(v->g->links, first_of(rest)))
			return false;
	return volume_core_may_mark(v->core) == 0 && volume_core_reaches_all(v->core) && !v->views.first;
}

static void order_turn(struct vol *v, struct shadow_order *o, usec_t now)
{
	static const usec_t patience[] = {[SETTLING] = SETTLE_WAIT, [ASKING] = SILENCE_MAX};
	bool is_wanted = poll(&(struct pollfd){.fd = o->fd}, 1, 0) <= 0 && v->step == VOL_OPEN &&
			 v->row.primary_since == o->primary_since;
	usec_t waited = now > o->heard_at ? now - o->heard_at : 0;

	if (o->state == RESTORING) {
		if (!is_wanted)
			restore_cancel(v);
	} else if (!is_wanted || waited > patience[o->state]) {
		finish(v, is_wanted ? -ETIMEDOUT : -ECANCELED);
	} else if (o->state == SETTLING) {
		if (is_settled(v, waited))
			ask(v, o);
	} else if (!o->awaited && o->restores && o->rc == 0) {
		o->state = RESTORING;
		restore_begin(v, o->spec, members(v, true) == node_set_of(v->g->node), finish);
	} else if (!o->awaited) {
		finish(v, 0);
	}
}

void shadows_turn(struct vol *v, usec_t now)
{
	take_turn(v, now);
	space_turn(v, now);
	if (v->shadows.order)
		order_turn(v, v->shadows.order, now);
}

/* ---- new orders ---- */

static int check(const struct vol *v, const struct shadow_order *o)
{
	if (!v || v->step != VOL_OPEN || v->row.primary != v->g->node)
		return -ESTALE;
	if (!v->shadows.may_share)
		return -EOPNOTSUPP;
	if (!shadow_name_fits(v, o->spec))
		return -EKEYREJECTED;
	return v->shadows.order ? -EBUSY : 0;
}

static bool admit(const struct engine *g, struct vol *v, struct shadow_order *o)
{
	note(o, g->node, check(v, o));
	if (!v || o->rc < 0) {
		respond(o);
		return false;
	}
	o->seq = random_u64();
	o->heard_at = clock_boottime();
	v->shadows.order = xcalloc(1, sizeof *o);
	*v->shadows.order = *o;
	v->jobs++;
	return true;
}

void order_at_mark(struct vol *v, const char *places, int fd)
{
	struct shadow_order o = {.fd = fd, .primary_since = v->row.primary_since};
	char name[DIGEST_BYTES_MAX];

	shadow_name_new(v, name);
	(void)snprintf(o.spec, sizeof o.spec, "%s %s", name, places);
	if (admit(v->g, v, &o))
		ask(v, v->shadows.order);
}

bool order_request(struct engine *g, const char *line, int fd)
{
	struct shadow_order o = {.restores = strncmp(line, "restore ", strlen("restore ")) == 0};
	char text[VOLUME_ID_TEXT], *spec = NULL;
	uint8_t id[VOLUME_ID_BYTES];
	struct vol *v = g->vols;

	if (!o.restores && strncmp(line, "shadow ", strlen("shadow ")) != 0)
		return false;
	line += strcspn(line, " ") + 1;
	(void)snprintf(text, sizeof text, "%.*s", VOLUME_ID_TEXT - 1, line);
	o.primary_since = (uint32_t)strtoul(line + strlen(text), &spec, 10);
	if (!volume_id_parse(text, id) || *spec++ != ' ')
		return false;
	(void)snprintf(o.spec, sizeof o.spec, "%.*s", (int)strcspn(spec, "\n"), spec);
	while (v && (v->step == VOL_ERASED || memcmp(v->id, id, sizeof id) != 0))
		v = v->next;
	o.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (o.fd >= 0)
		(void)admit(g, v, &o);
	return true;
}
