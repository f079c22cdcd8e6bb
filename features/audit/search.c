/* SPDX-License-Identifier: Apache-2.0
 * Selects the newest entries that match a filter, from files or from the responses of other nodes. */
#include "features/audit/files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool matches_field(enum audit_field field, struct message_bin text, const char *filter)
{
	size_t n = strlen(filter);

	if (n == 0)
		return true;
	if (field == AUDIT_OBJECT)
		return memmem(text.p, text.n, filter, n) != NULL;
	return (field == AUDIT_ACTION ? text.n >= n : text.n == n) && memcmp(text.p, filter, n) == 0;
}

static bool contains(struct message_bin text, const char *word, size_t n)
{
	for (size_t at = 0; at + n <= text.n; at++)
		if (strncasecmp((const char *)text.p + at, word, n) == 0)
			return true;
	return false;
}

static bool has_words(const struct entry *e, const char *words)
{
	for (size_t n; *(words += strspn(words, " ")); words += n) {
		enum audit_field field = AUDIT_NODE;

		n = strcspn(words, " ");
		while (field < AUDIT_FIELDS && !contains(e->text[field], words, n))
			field++;
		if (field == AUDIT_FIELDS)
			return false;
	}
	return true;
}

/* The checksum tells an entry from a changed version of it, so that both are shown. */
static void key_of(const struct entry *e, char ret[SEARCH_KEY_BYTES_MAX])
{
	(void)snprintf(ret, SEARCH_KEY_BYTES_MAX, "%.*s_%012llu_%.16s%08x", (int)e->text[AUDIT_TIME].n,
		       (const char *)e->text[AUDIT_TIME].p, (unsigned long long)e->link.seq, e->link.hash,
		       (unsigned)crc32c(0, e->line.p, e->line.n));
}

static bool matches(const struct search *s, const struct entry *e, char ret_key[SEARCH_KEY_BYTES_MAX])
{
	for (enum audit_field field = 0; field < AUDIT_FIELDS; field++)
		if (!matches_field(field, e->text[field], s->text[field]))
			return false;
	if (!has_words(e, s->words))
		return false;
	key_of(e, ret_key);
	return strcmp(ret_key, s->since) >= 0 && (!s->before[0] || strcmp(ret_key, s->before) < 0);
}

static int newest_first(const void *a, const void *b)
{
	return strcmp(((const struct search_hit *)b)->key, ((const struct search_hit *)a)->key);
}

void search_trim(struct search *s)
{
	size_t n = 0;

	if (s->n_hits > 0)
		qsort(s->hits, s->n_hits, sizeof *s->hits, newest_first);
	for (size_t i = 0; i < s->n_hits; i++)
		if (n < s->limit && (n == 0 || strcmp(s->hits[n - 1].key, s->hits[i].key) != 0))
			s->hits[n++] = s->hits[i];
		else
			buf_free(&s->hits[i].line);
	s->n_hits = n;
}

size_t search_lines(struct search *s, struct message_bin lines)
{
	struct message_bin line;
	size_t n = 0;

	CHECK(s->limit > 0 && s->limit <= SEARCH_LIMIT_MAX);
	if (!s->hits)
		s->hits = xcalloc(2 * s->limit, sizeof *s->hits);
	while (entry_next_line(&lines, &line)) {
		struct search_hit hit = {0};
		struct entry e;

		if (!entry_parse(line, &e) || !matches(s, &e, hit.key))
			continue;
		if (s->n_hits == 2 * s->limit)
			search_trim(s);
		buf_append(&hit.line, line.p, line.n);
		s->hits[s->n_hits++] = hit;
		n++;
	}
	return n;
}

/* Within a chain, times are nearly in order. Reading one segment more than needed covers the exceptions. */
int search_files(const char *dir, struct search *s, struct err *e)
{
	struct segments all;
	struct buf data = {0};
	size_t found = 0, surplus = 0;
	int rc = segments_list(dir, NULL, &all, e);

	for (size_t i = all.n; rc == 0 && i > 0; i--) {
		if (i < all.n && !segment_same_chain(&all.v[i], &all.v[i - 1]))
			found = surplus = 0;
		if (found >= s->limit && surplus++ > 0)
			continue;
		rc = segment_read(dir, &all.v[i - 1], &data, e);
		found += search_lines(s, bytes_of(&data));
		if (rc == -ENOENT || rc == -EFBIG)
			rc = 0;
	}
	buf_free(&data);
	free(all.v);
	search_trim(s);
	return rc;
}

void search_free(struct search *s)
{
	for (size_t i = 0; i < s->n_hits; i++)
		buf_free(&s->hits[i].line);
	free(s->hits);
	s->hits = NULL;
	s->n_hits = 0;
}
