/* SPDX-License-Identifier: Apache-2.0
 * Splits the secrets of a site, a flat YAML mapping, into its entries, and merges two such texts.
 *
 * In a block mapping, an entry begins at a line that is neither indented nor a comment, outside a quoted scalar. In a
 * flow mapping, it ends at its comma. Each value is copied unchanged behind "NAME:" at the start of a line, where it
 * means the same. Anything for which that might not hold is refused: repeated names, anchors, tags, collections, an
 * indented mapping, and line breaks other than LF and CRLF. */
#include "features/fleet/scan.h"

#include <stdio.h>
#include <string.h>

#define BLANKS     " \t"
#define SPACE      " \t\r\n"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static bool has_odd_break(const char *text)
{
	for (const char *at = text; (at = strchr(at, '\r')); at++)
		if (at[1] != '\n')
			return true;
	return strstr(text, "\xc2\x85") || strstr(text, "\xe2\x80\xa8") || strstr(text, "\xe2\x80\xa9") ||
	       strstr(text, "\xef\xbb\xbf");
}

static bool is_quote(char c)
{
	return c == '"' || c == '\'';
}

/* Read the key at @at and its colon. Returns what follows, or NULL. */
static const char *read_key(const char *at, struct site_secret *ret)
{
	const size_t quotes = is_quote(*at), n = strspn(at + quotes, NAME_CHARS);
	const char *rest = at + quotes + n;

	if (n >= sizeof ret->name || (quotes && *rest++ != *at))
		return nullptr;
	(void)snprintf(ret->name, sizeof ret->name, "%.*s", (int)n, at + quotes);
	rest += strspn(rest, BLANKS);
	return name_is_valid(ret->name) && *rest == ':' && (quotes || strchr(SPACE, rest[1])) ? rest + 1 : nullptr;
}

/* Returns the first line from @at on, which begins a line, that is neither indented, empty nor a comment. */
static const char *skip_to_entry(const char *at)
{
	while (*at && strchr(SPACE "#", *at)) {
		at = strchrnul(at, '\n');
		at += *at != '\0';
	}
	return at;
}

/* Returns the end of the block value at @at, which follows a colon, or NULL. */
static const char *end_of_block_value(const char *at)
{
	const char *value = at + strspn(at, SPACE), *end;

	if (!*value || value[-1] == '\n') /* it is empty */
		value = at;
	else if (strchr("&*![{#?", *value))
		return nullptr;
	end = strchrnul(is_quote(*value) ? scan_end_of_quoted(value) : value, '\n');
	end = skip_to_entry(end + (*end != '\0'));
	/* The line break that a merge adds would become a part of a block scalar. */
	return (*value == '|' || *value == '>') && end[-1] != '\n' ? nullptr : end;
}

static bool split_block(const char *at, struct buf *ret)
{
	while (*at) {
		struct site_secret entry;

		entry.start = read_key(at, &entry);
		at = entry.end = entry.start ? end_of_block_value(entry.start) : nullptr;
		if (!at || scan_find_site_secret(ret, entry.name))
			return false;
		buf_append(ret, &entry, sizeof entry);
	}
	return true;
}

/* An unquoted value must be one simple word. */
static bool split_flow(const char *at, struct buf *ret)
{
	for (at += strspn(at, SPACE); *at != '}'; at += strspn(at, SPACE)) {
		struct site_secret entry;

		if (!(at = read_key(at, &entry)) || scan_find_site_secret(ret, entry.name))
			return false;
		entry.start = at + strspn(at, SPACE);
		entry.end = is_quote(*entry.start) ? scan_end_of_quoted(entry.start)
						   : entry.start + strspn(entry.start, NAME_CHARS);
		at = entry.end + strspn(entry.end, SPACE);
		if (entry.end == entry.start || *entry.start == '-' || (*at != ',' && *at != '}'))
			return false;
		at += *at == ',';
		buf_append(ret, &entry, sizeof entry);
	}
	return !at[1 + strspn(at + 1, SPACE)];
}

/* Returns what follows the comments, the empty lines and the document marker at the start of @text. */
static const char *skip_preamble(const char *text)
{
	for (const char *at = text;; text = at + 1) {
		at = text + (strncmp(text, "---", 3) == 0 && strchr(SPACE, text[3]) ? 3 : 0);
		at += strspn(at, BLANKS "\r");
		at = *at == '#' ? strchrnul(at, '\n') : at;
		if (*at != '\n')
			return *at ? text : at;
	}
}

bool scan_site_secrets(const char *text, struct buf *ret)
{
	const char *at = skip_preamble(text);

	return !has_odd_break(text) && (*at == '{' ? split_flow(at + 1, ret) : split_block(at, ret));
}

const struct site_secret *scan_find_site_secret(const struct buf *list, const char *name)
{
	const struct site_secret *entries = (const void *)list->data;

	for (size_t i = 0; i < list->len / sizeof *entries; i++)
		if (strcmp(entries[i].name, name) == 0)
			return &entries[i];
	return nullptr;
}

static bool is_removal(const struct site_secret *entry)
{
	const char *value = entry->start + strspn(entry->start, BLANKS), *rest;

	if (strncmp(value, "none", strlen("none")) != 0)
		return false;
	for (rest = value + strlen("none"); rest < entry->end; rest++)
		if (*rest == '#' && strchr(SPACE, rest[-1]))
			rest = strchrnul(rest, '\n') - 1;
		else if (!strchr(SPACE, *rest))
			return false;
	return true;
}

static void add_entry(const struct site_secret *entry, struct buf *ret)
{
	CHECK(entry->start <= entry->end);
	buf_printf(ret, "%s:%s%.*s%s", entry->name, strchr(SPACE, *entry->start) ? "" : " ",
		   (int)(entry->end - entry->start), entry->start, entry->end[-1] == '\n' ? "" : "\n");
}

/* An entry keeps its place, so that the same update changes nothing the second time. */
bool scan_merge_site_secrets(const char *old, const char *update, struct buf *ret)
{
	struct buf before = {0}, given = {0};
	bool can_split = scan_site_secrets(old, &before) && scan_site_secrets(update, &given);
	const struct site_secret *kept = (const void *)before.data, *added = (const void *)given.data;

	for (size_t i = 0; can_split && i < before.len / sizeof *kept; i++) {
		const struct site_secret *newer = scan_find_site_secret(&given, kept[i].name);

		if (!newer || !is_removal(newer))
			add_entry(newer ? newer : &kept[i], ret);
	}
	for (size_t i = 0; can_split && i < given.len / sizeof *added; i++)
		if (!is_removal(&added[i]) && !scan_find_site_secret(&before, added[i].name))
			add_entry(&added[i], ret);
	buf_free(&before);
	buf_free(&given);
	return can_split;
}
