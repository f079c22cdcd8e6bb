/* SPDX-License-Identifier: Apache-2.0
 * Writes and parses the lines of the audit trail. */
#include "features/audit/entry.h"

#include "net/net.h"
#include "proto/result.h"

#include <string.h>

#define HASH_DIGITS (DIGEST_BYTES_MAX - 1)
#define HASH_KEY    ",\"hash\":\""
#define HASH_BYTES  (sizeof HASH_KEY - 1 + HASH_DIGITS + 2) /* the end of a line, which is not hashed */
#define NO_HASH     "0000000000000000000000000000000000000000000000000000000000000000"
#define DIGITS_MAX  18

static const struct {
	const char *name;
	size_t bytes_max;
} fields[AUDIT_FIELDS] = {
	[AUDIT_TIME] = {"time", 32},
	[AUDIT_NODE] = {"node", NAME_BYTES_MAX},
	[AUDIT_USER] = {"user", PRINCIPAL_BYTES_MAX},
	[AUDIT_ROLE] = {"role", 32},
	[AUDIT_SOURCE] = {"source", ADDRESS_BYTES_MAX},
	[AUDIT_VIA] = {"via", NAME_BYTES_MAX + 8},
	[AUDIT_ACTION] = {"action", 32},
	[AUDIT_OBJECT] = {"object", AUDIT_OBJECT_BYTES_MAX},
	[AUDIT_DETAIL] = {"detail", AUDIT_DETAIL_BYTES_MAX},
	[AUDIT_OUTCOME] = {"outcome", 32},
	[AUDIT_CREDENTIAL_ID] = {"credential", NAME_BYTES_MAX + 16},
};

const char *entry_field_name(enum audit_field field)
{
	return fields[field].name;
}

static bool is_plain(uint8_t c)
{
	return c >= ' ' && c < 0x7f && c != '"' && c != '\\';
}

void entry_escape(const char *text, size_t bytes_max, struct buf *ret)
{
	static const char digits[] = "0123456789ABCDEF";
	size_t n = text ? strnlen(text, bytes_max) : 0;
	uint8_t *out = buf_reserve(ret, 3 * n + 1), *start = out;

	for (size_t i = 0; i < n; i++) {
		uint8_t c = (uint8_t)text[i];

		if (is_plain(c) && c != '%') {
			*out++ = c;
			continue;
		}
		*out++ = '%';
		*out++ = (uint8_t)digits[c >> 4];
		*out++ = (uint8_t)digits[c & 15];
	}
	ret->len += (size_t)(out - start);
}

static void put(const char *text, struct buf *ret)
{
	buf_append(ret, text, strlen(text));
}

static void put_field(enum audit_field field, const char *text, struct buf *ret)
{
	put(",\"", ret);
	put(fields[field].name, ret);
	put("\":\"", ret);
	entry_escape(text, fields[field].bytes_max, ret);
	put("\"", ret);
}

void entry_describe(const struct audit_event *event, struct buf *ret)
{
	for (enum audit_field field = AUDIT_USER; field < AUDIT_FIELDS; field++)
		if (field != AUDIT_CREDENTIAL_ID || (event->text[field] && event->text[field][0]))
			put_field(field, event->text[field], ret);
}

void entry_draft(usec_t wall, const char *node, const struct buf *description, uint64_t repeats, struct buf *ret)
{
	char time[32];

	clock_format(wall, time, sizeof time);
	put_field(AUDIT_TIME, time, ret);
	put_field(AUDIT_NODE, node, ret);
	buf_append(ret, description->data, description->len);
	buf_printf(ret, ",\"repeats\":%llu\n", (unsigned long long)repeats);
}

static void hash(const uint8_t *p, size_t n, char ret[DIGEST_BYTES_MAX])
{
	struct net_digest *d = net_digest_new();

	net_digest_add(d, p, n);
	net_digest_end(d, ret);
	(void)net_digest_free(d);
}

void entry_seal(struct message_bin draft, struct entry_link *head, struct buf *ret)
{
	size_t start = ret->len;

	buf_printf(ret, "{\"seq\":%llu", (unsigned long long)head->seq + 1);
	buf_append(ret, draft.p, draft.n);
	buf_printf(ret, ",\"prev\":\"%s\"", head->seq ? head->hash : NO_HASH);
	head->seq++;
	hash(ret->data + start, ret->len - start, head->hash);
	buf_printf(ret, HASH_KEY "%s\"}\n", head->hash);
	CHECK(ret->len - start <= ENTRY_LINE_BYTES_MAX);
}

/* ---- parsing ---- */

static void skip(struct message_bin *rest, size_t n)
{
	rest->p += n;
	rest->n -= n;
}

bool entry_next_line(struct message_bin *rest, struct message_bin *ret)
{
	const uint8_t *end = rest->n > 0 ? memchr(rest->p, '\n', rest->n) : NULL;

	if (!end)
		return false;
	*ret = (struct message_bin){rest->p, (size_t)(end - rest->p)};
	skip(rest, ret->n + 1);
	return true;
}

static bool take(struct message_bin *rest, const char *literal)
{
	size_t n = strlen(literal);

	if (rest->n < n || memcmp(rest->p, literal, n) != 0)
		return false;
	skip(rest, n);
	return true;
}

static bool take_number(struct message_bin *rest, uint64_t *ret)
{
	size_t n = 0;

	for (*ret = 0; n < rest->n && n < DIGITS_MAX && rest->p[n] >= '0' && rest->p[n] <= '9'; n++)
		*ret = *ret * 10 + (uint64_t)(rest->p[n] - '0');
	skip(rest, n);
	return n > 0;
}

static bool take_text(struct message_bin *rest, const char *key, struct message_bin *ret)
{
	size_t n = 0;

	if (!take(rest, ",\"") || !take(rest, key) || !take(rest, "\":\""))
		return false;
	while (n < rest->n && is_plain(rest->p[n]))
		n++;
	*ret = (struct message_bin){rest->p, n};
	skip(rest, n);
	return take(rest, "\"");
}

static bool take_hash(struct message_bin *rest, const char *key, char ret[DIGEST_BYTES_MAX])
{
	struct message_bin text;

	if (!take_text(rest, key, &text) || text.n != HASH_DIGITS)
		return false;
	memcpy(ret, text.p, HASH_DIGITS);
	ret[HASH_DIGITS] = '\0';
	return true;
}

static bool take_field(struct message_bin *rest, enum audit_field field, struct message_bin *ret)
{
	struct message_bin before = *rest;

	if (take_text(rest, fields[field].name, ret))
		return ret->n <= 3 * fields[field].bytes_max;
	*rest = before;
	*ret = (struct message_bin){rest->p, 0};
	return field == AUDIT_CREDENTIAL_ID;
}

bool entry_parse(struct message_bin line, struct entry *ret)
{
	struct message_bin rest = line;

	if (line.n >= ENTRY_LINE_BYTES_MAX || !take(&rest, "{\"seq\":") || !take_number(&rest, &ret->link.seq) ||
	    ret->link.seq == 0)
		return false;
	for (enum audit_field field = 0; field < AUDIT_FIELDS; field++)
		if (!take_field(&rest, field, &ret->text[field]))
			return false;
	ret->line = line;
	ret->previous.seq = ret->link.seq - 1;
	return take(&rest, ",\"repeats\":") && take_number(&rest, &ret->repeats) &&
	       take_hash(&rest, "prev", ret->previous.hash) && take_hash(&rest, "hash", ret->link.hash) &&
	       take(&rest, "}") && rest.n == 0;
}

bool entry_hash_matches(const struct entry *e)
{
	char actual[DIGEST_BYTES_MAX];

	hash(e->line.p, e->line.n - HASH_BYTES, actual);
	return strcmp(actual, e->link.hash) == 0;
}

bool entry_link_equals(const struct entry_link *a, const struct entry_link *b)
{
	return a->seq == b->seq && strcmp(a->hash, b->hash) == 0;
}

bool entry_text_is(const struct entry *e, enum audit_field field, const char *text)
{
	return e->text[field].n == strlen(text) && memcmp(e->text[field].p, text, strlen(text)) == 0;
}

/* ---- as a result ---- */

struct entry_row {
	const struct entry *entry;
	const char *text[AUDIT_FIELDS];
};

#define S struct entry_row
static const struct result_key entry_keys[] = {
	{"seq", RESULT_INTEGER, VIA(entry, link.seq), .help = "its number in the node's chain"},
	{"time", RESULT_TIME, FROM(text[AUDIT_TIME]), COLUMN(1, "TIME", COLUMN_OWN)},
	{"node", RESULT_STRING, FROM(text[AUDIT_NODE]), COLUMN(2, "NODE")},
	{"user", RESULT_STRING, FROM(text[AUDIT_USER]), COLUMN(3, "USER")},
	{"role", RESULT_STRING, FROM(text[AUDIT_ROLE])},
	{"source", RESULT_STRING, FROM(text[AUDIT_SOURCE]), COLUMN(4, "SOURCE")},
	{"via", RESULT_STRING, FROM(text[AUDIT_VIA]), COLUMN(5, "VIA")},
	{"action", RESULT_STRING, FROM(text[AUDIT_ACTION]), COLUMN(6, "ACTION")},
	{"object", RESULT_STRING, FROM(text[AUDIT_OBJECT]), COLUMN(8, "OBJECT", COLUMN_OWN)},
	{"detail", RESULT_STRING, FROM(text[AUDIT_DETAIL])},
	{"outcome", RESULT_STRING, FROM(text[AUDIT_OUTCOME]), COLUMN(7, "OUTCOME")},
	{"credential", RESULT_STRING, FROM(text[AUDIT_CREDENTIAL_ID])},
	{"repeats", RESULT_INTEGER, VIA(entry, repeats), .help = "further events that it stands for"},
	{"prev", RESULT_STRING, VIA(entry, previous.hash), .help = "the hash of the previous entry"},
	{"hash", RESULT_STRING, VIA(entry, link.hash)},
	{0},
};
#undef S
const struct result entry_result = {"AuditEntry", entry_keys};

void entry_pack(const struct entry *e, struct pack *p)
{
	char texts[ENTRY_LINE_BYTES_MAX + AUDIT_FIELDS], *at = texts;
	struct entry_row row = {.entry = e};

	CHECK(e->line.n <= ENTRY_LINE_BYTES_MAX);
	for (enum audit_field field = 0; field < AUDIT_FIELDS; field++) {
		row.text[field] = at;
		at = mempcpy(at, e->text[field].p, e->text[field].n);
		*at++ = '\0';
	}
	result_pack(p, &entry_result, &row);
}
