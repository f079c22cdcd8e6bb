/* SPDX-License-Identifier: Apache-2.0
 * Encodes and parses heartbeats. The other site may run another release, so fields may be added, but never changed or
 * removed. */
#include "features/second_site/heartbeat.h"

#include <errno.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct heartbeat_header, kind, field)
static const struct message_field header_fields[] = {F(STR, from),      F(STR, to),          F(U64, sent),
						     F(U64, period),    F(BOOL, has_active), F(BOOL, is_extra),
						     F(BOOL, lists_all)};
static const struct message_type header_type = {1, "heartbeat_header", sizeof(struct heartbeat_header),
						ARRAY_LEN(header_fields), header_fields};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct heartbeat_entry, kind, field)
static const struct message_field entry_fields[] = {
	F(STR, member),         F(STR, identity),   F(U32, report.presence), SITE_PROGRESS_FIELDS(F, report.progress),
	F(STR, report.problem), F(STR, obstacle),   F(STR, handover),        F(STR, answered),
	F(BOOL, is_taking),     F(BOOL, is_leaving)};
static const struct message_type entry_type = {2, "heartbeat_entry", sizeof(struct heartbeat_entry),
					       ARRAY_LEN(entry_fields), entry_fields};

void heartbeat_encode(const struct heartbeat *h, struct buf *ret)
{
	message_encode(&header_type, &h->header, ret);
	for (size_t at = 0; at < h->entries.len; at += sizeof(struct heartbeat_entry))
		message_encode(&entry_type, h->entries.data + at, ret);
}

int heartbeat_parse(const uint8_t *p, size_t n, struct heartbeat *ret)
{
	size_t used;

	ret->entries.len = 0;
	if (message_decode(&header_type, p, n, &ret->header, &used) < 0 || !ret->header.sent ||
	    ret->header.period < HEARTBEAT_PERIOD_MIN || ret->header.period > HEARTBEAT_PERIOD_MAX)
		return -EBADMSG;
	for (size_t at = used; at < n; at += used) {
		struct heartbeat_entry entry;

		if (message_decode(&entry_type, p + at, n - at, &entry, &used) < 0 || !entry.report.presence)
			return -EBADMSG;
		if (text_mistake(entry.report.problem))
			text_fit(entry.report.problem, sizeof entry.report.problem, "see kedge site vms there");
		if (text_mistake(entry.obstacle))
			text_fit(entry.obstacle, sizeof entry.obstacle, "is blocked; see kedge site vms there");
		buf_append(&ret->entries, &entry, sizeof entry);
	}
	return 0;
}

const struct heartbeat_entry *heartbeat_entry_of(const struct heartbeat *h, const char *member, const char *identity)
{
	const struct heartbeat_entry *namesake = nullptr;

	for (size_t at = 0; at < h->entries.len; at += sizeof(struct heartbeat_entry)) {
		const struct heartbeat_entry *entry = (const void *)(h->entries.data + at);

		if (identity[0] && strcmp(entry->identity, identity) == 0)
			return entry;
		if (strcmp(entry->member, member) == 0)
			namesake = entry;
	}
	return namesake;
}

struct site_report heartbeat_find(const struct heartbeat *h, const char *member, const char *identity)
{
	const struct heartbeat_entry *entry = heartbeat_entry_of(h, member, identity);
	struct site_report found = {.presence = SITE_NOT_IN_PLAN,
				    .problem = "it is in no recovery plan; add it to the plan there"};

	if (entry)
		found = entry->report;
	if (entry && (!identity[0] || strcmp(entry->identity, identity) != 0))
		found.progress = (struct site_progress){0};
	return found;
}
