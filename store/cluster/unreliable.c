/* SPDX-License-Identifier: Apache-2.0
 * The records of unreliable nodes and of their outages: their commands and their query. */
#include "store/cluster/unreliable.h"

#include "store/internal.h"
#include "store/history/interruptions.h"

#include <stdio.h>
#include <string.h>

#define CLOCK_SLACK (60 * USEC_PER_SEC) /* between the clocks of two leaders */
#define FOREVER     ((usec_t)INT64_MAX)
#define SAME_OUTAGE (5 * USEC_PER_SEC) /* an interruption may be dated so much earlier */

#define F(kind, field) MESSAGE_FIELD(struct command_node_unreliable, kind, field)
static const struct message_field verdict_fields[] = {F(U32, node), F(U32, cause), F(U64, duration), F(STR, detail)};
const struct message_type command_node_unreliable_type = {COMMAND_NODE_UNRELIABLE, "command_node_unreliable",
							  sizeof(struct command_node_unreliable),
							  ARRAY_LEN(verdict_fields), verdict_fields};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct command_node_outage, kind, field)
static const struct message_field outage_fields[] = {F(U32, node), F(U64, id),     F(U64, duration),
						     F(U64, age),  F(U64, period), F(STR, ports)};
const struct message_type command_node_outage_type = {COMMAND_NODE_OUTAGE, "command_node_outage",
						      sizeof(struct command_node_outage), ARRAY_LEN(outage_fields),
						      outage_fields};

bool store_term_holds(const struct store_term *term, usec_t wall)
{
	return term->until == FOREVER || (wall < term->until && term->renewed <= wall + CLOCK_SLACK);
}

usec_t store_outages_wait(const struct store_outages *outages, usec_t wall)
{
	usec_t wait = 2 * outages->longest;

	if (!store_term_holds(&outages->term, wall))
		return 0;
	if (wait < OUTAGE_WAIT_MIN)
		return OUTAGE_WAIT_MIN;
	return wait < OUTAGE_SHORT_MAX ? wait : OUTAGE_SHORT_MAX;
}

/* ---- queries ---- */

static struct store_term read_term(sqlite3_stmt *st)
{
	return (struct store_term){sql_u64(st, 0), sql_u64(st, 1), sql_u64(st, 2)};
}

#define OUTAGE_COLUMNS "SELECT since, renewed, until, count, longest, id, began, ended, ports, node FROM outages "

static void read_outages(sqlite3_stmt *st, struct store_outages *ret)
{
	*ret = (struct store_outages){.term = read_term(st),
				      .count = (uint32_t)sql_u64(st, 3),
				      .longest = sql_u64(st, 4),
				      .id = sql_u64(st, 5),
				      .began = sql_u64(st, 6),
				      .ended = sql_u64(st, 7)};
	sql_str(st, 8, ret->ports, sizeof ret->ports);
}

static struct store_outages outages_of(struct store *s, uint32_t node)
{
	sqlite3_stmt *st = sql_query(&s->q, OUTAGE_COLUMNS "WHERE node=?", "u", (uint64_t)node);
	struct store_outages outages = {0};

	while (sql_row(&s->q, st))
		read_outages(st, &outages);
	return outages;
}

void store_standings(struct store *s, struct store_standing ret[NODES_MAX + 1])
{
	sqlite3_stmt *st;

	memset(ret, 0, (NODES_MAX + 1) * sizeof *ret);
	if (s->level < FEATURE_TAKEOVER_WAIT)
		return;
	st = sql_query(&s->q, OUTAGE_COLUMNS "WHERE node BETWEEN 1 AND ?", "u", (uint64_t)NODES_MAX);
	while (sql_row(&s->q, st))
		read_outages(st, &ret[sql_u64(st, 9)].outages);
	st = sql_query(&s->q,
		       "SELECT since, renewed, until, detail, node, cause FROM unreliable_nodes"
		       " WHERE node BETWEEN 1 AND ? AND cause BETWEEN 0 AND ?",
		       "uu", (uint64_t)NODES_MAX, (uint64_t)UNRELIABLE_CAUSES - 1);
	while (sql_row(&s->q, st)) {
		struct store_unreliable *verdict = &ret[sql_u64(st, 4)].verdicts[sql_u64(st, 5)];

		verdict->term = read_term(st);
		sql_str(st, 3, verdict->detail, sizeof verdict->detail);
	}
}

/* ---- verdicts ---- */

static bool find_node(struct store *s, uint32_t id, struct store_node *ret)
{
	return s->level >= FEATURE_TAKEOVER_WAIT && store_node(s, id, ret);
}

static void renew(struct store_term *term, usec_t wall, usec_t duration)
{
	*term = (struct store_term){store_term_holds(term, wall) ? term->since : wall, wall,
				    duration == USEC_INFINITY ? FOREVER : wall + duration};
}

/* An administrator who takes a node back has repaired it. A verdict with a start but no `until` keeps the time of that
 * for the leader, which counts the node's crashes in its memory. */
static void forgive(struct store *s, const struct store_node *node)
{
	const struct store_outages outages = outages_of(s, node->node);

	if (store_term_holds(&outages.term, s->wall))
		store_event_add(s, "node", node->name, "its outages are forgotten at the request of %s", s->actor);
	sql_write(&s->q, "UPDATE outages SET until=0 WHERE node=?", "u", (uint64_t)node->node);
	sql_write(&s->q, "DELETE FROM unreliable_nodes WHERE node=?", "u", (uint64_t)node->node);
	if (s->level >= FEATURE_CURRENT_ALERTS)
		sql_write(&s->q, "INSERT INTO unreliable_nodes VALUES(?,?,?,?,0,'')", "uuuu", (uint64_t)node->node,
			  (uint64_t)UNRELIABLE_SET_ASIDE, s->wall, s->wall);
}

void store_apply_node_unreliable(struct store *s, const struct command_node_unreliable *c, struct store_result *)
{
	struct store_term term = {0};
	struct store_node node;
	sqlite3_stmt *st;

	if (!find_node(s, c->node, &node) || c->cause >= UNRELIABLE_CAUSES)
		return;
	st = sql_query(&s->q, "SELECT since, renewed, until FROM unreliable_nodes WHERE node=? AND cause=?", "uu",
		       (uint64_t)c->node, (uint64_t)c->cause);
	while (sql_row(&s->q, st))
		term = read_term(st);
	if (c->duration && !store_term_holds(&term, s->wall) && c->cause != UNRELIABLE_SET_ASIDE)
		store_event_add(s, "node", node.name, "is unreliable, so VMs avoid it: %s", c->detail);
	if (c->cause == UNRELIABLE_SET_ASIDE && (c->duration != 0) != (term.until != 0))
		store_event_add(s, "node", node.name, "%s by %s", c->duration ? "set aside" : "taken back", s->actor);
	renew(&term, s->wall, c->duration);
	if (c->duration)
		sql_write(&s->q, "REPLACE INTO unreliable_nodes VALUES(?,?,?,?,?,?)", "uuuuus", (uint64_t)c->node,
			  (uint64_t)c->cause, term.since, term.renewed, term.until, c->detail);
	else if (c->cause == UNRELIABLE_SET_ASIDE)
		forgive(s, &node);
	else
		sql_write(&s->q, "DELETE FROM unreliable_nodes WHERE node=? AND cause=?", "uu", (uint64_t)c->node,
			  (uint64_t)c->cause);
}

/* ---- outages ---- */

static const char *ports_of(const struct store_outages *o)
{
	return o->ports[0] ? o->ports : "no port lost its carrier";
}

static void describe(const struct store_outages *o, const char *subject, char ret[REASON_BYTES_MAX])
{
	char span[SPAN_TEXT_BYTES], text[3 * REASON_BYTES_MAX];

	(void)snprintf(text, sizeof text, "%sreturned after %s without a reboot; %s", subject,
		       span_text(o->ended - o->began, span), ports_of(o));
	text_fit(ret, REASON_BYTES_MAX, text);
}

void store_outage_explain(struct store *s, uint32_t node, usec_t began, char ret[REASON_BYTES_MAX])
{
	struct store_outages o = s->level >= FEATURE_TAKEOVER_WAIT ? outages_of(s, node) : (struct store_outages){0};

	if (began + SAME_OUTAGE >= o.began && began < o.ended)
		describe(&o, "the node ", ret);
}

/* I6 */
static void explain_interruptions(struct store *s, const struct store_outages *o, const char *node)
{
	char detail[REASON_BYTES_MAX];

	describe(o, "the node ", detail);
	sql_write(&s->q,
		  "UPDATE interruptions SET detail=? WHERE from_node=? AND cause IN (?,?) AND detail=''"
		  " AND began>=? AND began<?",
		  "ssuuuu", detail, node, (uint64_t)CAUSE_FROZEN, (uint64_t)CAUSE_NODE_LOST,
		  time_between(SAME_OUTAGE, o->began), o->ended);
}

/* L72, L73 */
static void count_short(struct store *s, const struct command_node_outage *c, struct store_outages *o)
{
	struct command_node_unreliable verdict = {c->node, UNRELIABLE_OUTAGES, c->period, ""};
	char text[2 * REASON_BYTES_MAX];

	if (!store_term_holds(&o->term, s->wall))
		o->longest = o->count = 0;
	renew(&o->term, s->wall, c->period);
	o->longest = c->duration > o->longest ? c->duration : o->longest;
	if (++o->count < OUTAGES_RECUR)
		return;
	(void)snprintf(text, sizeof text, "%u short outages; in the last, %s", o->count, ports_of(o));
	text_fit(verdict.detail, sizeof verdict.detail, text);
	store_apply_node_unreliable(s, &verdict, NULL);
}

void store_apply_node_outage(struct store *s, const struct command_node_outage *c, struct store_result *)
{
	char text[REASON_BYTES_MAX];
	struct store_outages o;
	struct store_node node;

	if (!find_node(s, c->node, &node))
		return;
	o = outages_of(s, c->node);
	if (o.id == c->id)
		return;
	o.id = c->id;
	o.ended = time_between(c->age, s->wall);
	o.began = time_between(c->duration, o.ended);
	memcpy(o.ports, c->ports, sizeof o.ports);
	describe(&o, "", text);
	store_event_add(s, "node", node.name, "%s%s", text, c->period ? "" : ", as did another node: check the switch");
	explain_interruptions(s, &o, node.name);
	if (c->period && c->duration <= OUTAGE_SHORT_MAX) /* L71: a shared one has no period */
		count_short(s, c, &o);
	sql_write(&s->q, "REPLACE INTO outages VALUES(?,?,?,?,?,?,?,?,?,?)", "uuuuuuuuus", (uint64_t)c->node,
		  o.term.since, o.term.renewed, o.term.until, (uint64_t)o.count, o.longest, o.id, o.began, o.ended,
		  o.ports);
}
