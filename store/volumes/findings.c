/* SPDX-License-Identifier: Apache-2.0
 * Records what the primary of a volume has found (V42, V46). */
#include "store/internal.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_volume_findings, kind, field)
static const struct message_field fields[] = {F(STR, id), F(U32, epoch), ENGINE_FINDINGS_FIELDS};
const struct message_type command_volume_findings_type = {COMMAND_VOLUME_FINDINGS, "command_volume_findings",
							  sizeof(struct command_volume_findings), ARRAY_LEN(fields),
							  fields};

bool store_findings_merge(struct store_findings *f, const struct engine_findings *report)
{
	const struct store_findings before = *f;
	uint64_t counted = f->counter == report->counter ? f->counted : 0;

	if (report->is_complete)
		f->damage = report->damage;
	if (f->damage.undecided < report->damage.undecided)
		f->damage.undecided = report->damage.undecided;
	if (f->damage.unreadable < report->damage.unreadable)
		f->damage.unreadable = report->damage.unreadable;
	f->damage.nodes |= report->damage.nodes;
	if (report->repaired > counted) {
		f->repaired += report->repaired - counted;
		f->counter = report->counter;
		f->counted = report->repaired;
	}
	return memcmp(&before, f, sizeof before) != 0;
}

void store_apply_volume_findings(struct store *s, const struct command_volume_findings *c, struct store_result *r)
{
	struct store_findings f;
	struct store_volume v;
	struct store_node node;

	if (s->level < FEATURE_DISK_HEALTH || !store_volume_by_id(s, c->id, &v) || v.epoch != c->epoch) {
		store_refuse(r, PROTO_E_CONFLICT, "the volume is not in epoch %u", c->epoch);
		return;
	}
	f = v.findings;
	if (!store_findings_merge(&f, &c->findings))
		return;
	sql_write(&s->q, "INSERT OR REPLACE INTO findings VALUES(?,?,?,?,?,?,?)", "suuuuuu", v.id, f.damage.undecided,
		  f.damage.unreadable, f.damage.nodes, f.repaired, f.counter, f.counted);
	if (f.repaired > v.findings.repaired)
		store_event_add(s, "volume", v.name,
				"corrupt or unreadable blocks rewritten: %llu, the last on %s; check that node's disk",
				(unsigned long long)(f.repaired - v.findings.repaired),
				store_node(s, c->findings.repaired_node, &node) ? node.name : "a removed node");
	store_volume_put(s, &v);
}

bool store_volume_is_decided(const struct store_volume *v, struct store_result *r)
{
	if (v->findings.damage.undecided == 0)
		return true;
	store_refuse(r, PROTO_E_CONFLICT,
		     "volume '%s': its replicas differ, and any of them may have the only correct data", v->name);
	store_suggest(r, "volume.verify", v->name, "; decide first with `kedge volume verify %s --primary-wins`",
		      v->name);
	return false;
}

void store_record_doubt(struct store *s, const struct store_volume *v, node_id_t joiner)
{
	struct store_node node;

	sql_write(&s->q, "INSERT OR REPLACE INTO doubts VALUES(?,?)", "su", v->id, s->wall);
	store_event_add(s, "volume", v->name, "sectors that are unverified since a crash will replace those on %s",
			store_node(s, joiner, &node) ? node.name : "a removed node");
}

uint64_t store_volume_unverified_at(struct store *s, const struct store_volume *v)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT since FROM doubts WHERE volume=?", "s", v->id);
	uint64_t since = 0;

	while (sql_row(&s->q, st))
		since = sql_u64(st, 0);
	return since;
}
