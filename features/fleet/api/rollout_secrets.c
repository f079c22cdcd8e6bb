/* SPDX-License-Identifier: Apache-2.0
 * kedged links no YAML parser, and the documents must stay byte for byte, so this scans their text.
 *
 * It finds each key `user-data` with an inline value, and each `value` in a document of kind secret that is no
 * placeholder. The scalar after the key ends at its closing quote, with its indentation, or at the end of its line or
 * item. Its marker is a quoted string with a digest of the scalar, so a marker restores only the
 * text that it replaced, and only where the indentation of a block still fits. The digest is salted with the cluster's
 * ID, which a file in git does not have. */
#include "features/fleet/api/rollout_secrets.h"

#include "base/features.h"
#include "features/fleet/kinds/fleet.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MARK         "(kept "
#define BLANKS       " \t"
#define SPACE        " \t\r\n"
#define MARKER_BYTES sizeof "\"#cloud-config " MARK "0123abcd)\""

struct scalar {
	const char *start, *end;
	size_t column; /* of its key */
	bool is_user_data;
};

/* ---- scanning ---- */

/* The value after the key at @at, or NULL if @key is not there. */
static const char *value_of(const char *text, const char *at, const char *key)
{
	const size_t quotes = *at == '"' || *at == '\'';
	const char *rest;

	if ((at > text && !strchr(SPACE "{,", at[-1])) || strncmp(at + quotes, key, strlen(key)) != 0)
		return nullptr;
	rest = at + quotes + strlen(key);
	if (quotes && *rest++ != *at)
		return nullptr;
	rest += strspn(rest, BLANKS);
	return *rest == ':' ? rest + 1 + strspn(rest + 1, SPACE) : nullptr;
}

static const char *end_of_quoted(const char *at)
{
	const char quote = *at++;

	while (*at && (*at != quote || (quote == '\'' && at[1] == quote)))
		at += at[1] && *at == (quote == '"' ? '\\' : quote) ? 2 : 1;
	return *at ? at + 1 : at;
}

/* The end of the last line that is indented beyond @column. */
static const char *end_of_block(const char *at, size_t column)
{
	const char *end = strchrnul(at, '\n');

	for (const char *line = end; *line++; line = strchrnul(line, '\n')) {
		const size_t indent = strspn(line, " ");

		if (strchr("\r\n", line[indent]))
			continue;
		if (indent <= column)
			break;
		end = strchrnul(line, '\n');
	}
	return end;
}

/* Whether the document around @at is a secret. */
static bool is_in_secret(const char *text, const char *at)
{
	const char *end = strstr(at, "\n---"), *value;

	while (at > text && strncmp(at, "\n---", strlen("\n---")) != 0)
		at--;
	for (; *at && at != end; at++)
		if ((value = value_of(text, at, "kind")) &&
		    strncmp(value + strspn(value, "\"'"), "secret", strlen("secret")) == 0)
			return true;
	return false;
}

static void measure(const char *text, const char *key, struct scalar *s)
{
	const char *before = key;

	while (key - s->column > text && key[-1 - (ptrdiff_t)s->column] != '\n')
		s->column++;
	while (before > text && strchr(SPACE, before[-1]))
		before--;
	if (*s->start == '"' || *s->start == '\'')
		s->end = end_of_quoted(s->start);
	else if (before > text && strchr("{,", before[-1]))
		s->end = s->start + strcspn(s->start, ",}\n");
	else
		s->end = end_of_block(s->start, s->column);
}

static bool has(const struct scalar *s, const char *part)
{
	return memmem(s->start, (size_t)(s->end - s->start), part, strlen(part)) != nullptr;
}

static bool is_private(const char *text, const struct scalar *s)
{
	const bool is_quoted = *s->start == '"' || *s->start == '\'';

	if (!s->is_user_data)
		return s->end > s->start && !has(s, "${") && is_in_secret(text, s->start);
	return *s->start == '|' || *s->start == '>' ||
	       (is_quoted && (s->start[1] == '#' || has(s, "\n") || has(s, "\\n")));
}

/* Advance @s, which is zero at first, to the next private scalar of @text. False: there is none. */
static bool next_private(const char *text, struct scalar *s)
{
	for (const char *at = s->end ? s->end : text; *at; at++) {
		const char *user_data = value_of(text, at, "user-data");

		*s = (struct scalar){user_data ? user_data : value_of(text, at, "value"),
				     .is_user_data = user_data != nullptr};
		if (!s->start)
			continue;
		measure(text, at, s);
		CHECK(at < s->start && s->start <= s->end);
		if (is_private(text, s))
			return true;
	}
	return false;
}

/* ---- replacing ---- */

/* That of user-data begins like user-data, so that no client takes it for a path. */
static void format_marker(struct api *api, const struct scalar *s, char ret[MARKER_BYTES])
{
	struct net_digest *sum = net_digest_new();
	char digest[DIGEST_BYTES_MAX];

	net_digest_add(sum, api->cluster, strlen(api->cluster));
	net_digest_add(sum, s->start, (size_t)(s->end - s->start));
	net_digest_end(sum, digest);
	(void)net_digest_free(sum);
	(void)snprintf(ret, MARKER_BYTES, "\"%s" MARK "%.8s)\"", s->is_user_data ? "#cloud-config " : "", digest);
}

/* Below the level, the leader may be of a release that would roll the markers out. Markers can be longer than what
 * they replace; documents that then do not fit end in one that restores nothing. */
void rollout_secrets_hide(struct api *api, void *spec)
{
	static const char overflow[] = "\n---\n{kind: secret, name: truncated, value: \"" MARK "nothing)\"}\n";
	char *documents = ((struct fleet_rollout_spec *)spec)->documents, marker[MARKER_BYTES];
	const char *copied = documents;
	struct buf hidden = {0};

	if (store_level(api->store) < FEATURE_ENDED_LOGINS)
		return;
	for (struct scalar s = {0}; next_private(documents, &s); copied = s.end) {
		format_marker(api, &s, marker);
		buf_printf(&hidden, "%.*s%s", (int)(s.start - copied), copied, marker);
	}
	buf_append(&hidden, copied, strlen(copied) + 1);
	if (hidden.len > FLEET_DOCUMENTS_BYTES_MAX) {
		hidden.len = FLEET_DOCUMENTS_BYTES_MAX - sizeof overflow;
		buf_append(&hidden, overflow, sizeof overflow);
	}
	memcpy(documents, hidden.data, hidden.len);
	buf_free(&hidden);
}

/* Append the scalar of @old for which @marked stands. */
static bool add_original(struct api *api, const char *old, const struct scalar *marked, struct buf *ret)
{
	char marker[MARKER_BYTES];

	for (struct scalar s = {0}; next_private(old, &s);) {
		format_marker(api, &s, marker);
		marker[strlen(marker) - 1] = '\0'; /* an editor may have changed the quotes */
		if (has(marked, marker + 1) && (s.column == marked->column || !has(&s, "\n"))) {
			buf_append(ret, s.start, (size_t)(s.end - s.start));
			return true;
		}
	}
	return false;
}

int rollout_secrets_restore(struct plan *plan, struct mistake *m)
{
	const struct fleet_rollout_spec *old = plan->old;
	char *documents = ((struct fleet_rollout_spec *)plan->spec)->documents;
	const char *copied = documents;
	struct buf whole = {0};
	int rc = 0;

	for (struct scalar s = {0}; rc == 0 && next_private(documents, &s);) {
		if (!has(&s, MARK) || (size_t)(s.end - s.start) >= MARKER_BYTES)
			continue;
		buf_append(&whole, copied, (size_t)(s.start - copied));
		copied = s.end;
		if (!add_original(plan->api, old ? old->documents : "", &s, &whole))
			rc = mistake_in(m, NULL, "documents",
					"the rollout has no text for %.*s at that indentation: write the text instead",
					(int)(s.end - s.start), s.start);
	}
	buf_append(&whole, copied, strlen(copied) + 1);
	if (rc == 0 && whole.len > FLEET_DOCUMENTS_BYTES_MAX)
		rc = mistake_in(m, NULL, "documents", "the documents are too large with their kept texts: split them");
	if (rc == 0 && copied != documents) {
		memcpy(documents, whole.data, whole.len);
		plan_set(plan, "documents");
	}
	buf_free(&whole);
	return rc;
}
