/* SPDX-License-Identifier: Apache-2.0
 * An entry of the audit trail: one line of JSON with fixed keys in a fixed order (docs/reference/audit.md). [any]
 *
 * Text is percent-encoded, so a line is printable ASCII and has no JSON escapes. Its hash is the SHA-256 of all that
 * precedes `,"hash":`, which includes the hash of the previous entry. */
#ifndef KEDGE_AUDIT_ENTRY_H
#define KEDGE_AUDIT_ENTRY_H

#include "features/audit/event.h"
#include "proto/proto.h"

#define ENTRY_LINE_BYTES_MAX 6144

/* An entry's place in its chain. Zero-initialized, it precedes the first entry. */
struct entry_link {
	uint64_t seq;
	char hash[DIGEST_BYTES_MAX];
};

/* Points into the parsed bytes. */
struct entry {
	struct message_bin line; /* without the newline */
	struct message_bin text[AUDIT_FIELDS];
	uint64_t repeats;
	struct entry_link link, previous;
};

const char *entry_field_name(enum audit_field field);

/* Append at most @bytes_max bytes of @text, percent-encoded. */
void entry_escape(const char *text, size_t bytes_max, struct buf *ret);

/* An entry is built in three steps. The first appends the fields from the user on, which identify repetitions. */
void entry_describe(const struct audit_event *event, struct buf *ret);
/* The second appends a draft, which ends with a newline. */
void entry_draft(usec_t wall, const char *node, const struct buf *description, uint64_t repeats, struct buf *ret);
/* The third appends the line that follows @head, and advances @head. @draft is without its newline. */
void entry_seal(struct message_bin draft, struct entry_link *head, struct buf *ret);

/* Remove the first line from @rest, and return it without its newline. False: no complete line is left. */
bool entry_next_line(struct message_bin *rest, struct message_bin *ret);
/* False: @line is not an entry. The hash is not checked. */
bool entry_parse(struct message_bin line, struct entry *ret);
bool entry_hash_matches(const struct entry *e);
bool entry_link_equals(const struct entry_link *a, const struct entry_link *b);
bool entry_text_is(const struct entry *e, enum audit_field field, const char *text);
/* As one map, which entry_result describes. */
extern const struct result entry_result;
void entry_pack(const struct entry *e, struct pack *p);

#endif
