/* SPDX-License-Identifier: Apache-2.0
 * Compares Debian's versions, and finds the newest of each branch in a feed. */
#include "features/policy/versions.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS    "0123456789"
#define KEY_BYTES 300

static int weight(unsigned char c)
{
	if (!c || isdigit(c))
		return 0;
	return c == '~' ? -1 : isalpha(c) ? c : c + 256;
}

static int compare_part(const char *a, const char *b)
{
	while (*a || *b) {
		size_t n, m;

		for (; weight((unsigned char)*a) || weight((unsigned char)*b); a++, b++)
			if (*a != *b)
				return weight((unsigned char)*a) - weight((unsigned char)*b);
		n = strspn(a += strspn(a, "0"), DIGITS);
		m = strspn(b += strspn(b, "0"), DIGITS);
		if (n != m)
			return n < m ? -1 : 1;
		if (strncmp(a, b, n) != 0)
			return strncmp(a, b, n);
		a += n;
		b += n;
	}
	return 0;
}

/* Returns the revision. @ret gets the epoch and the upstream version. */
static const char *split(const char *version, char ret[KEY_BYTES])
{
	const char *dash = strrchr(version, '-');

	(void)snprintf(ret, KEY_BYTES, "%s%.*s",
		       strchr(version, ':') ? "" : "0:", (int)(dash ? (size_t)(dash - version) : strlen(version)),
		       version);
	return dash ? dash + 1 : "";
}

int versions_compare(const char *a, const char *b)
{
	char x[KEY_BYTES], y[KEY_BYTES];
	const char *of_a = split(a, x), *of_b = split(b, y);
	int order = compare_part(x, y);

	return order ? order : compare_part(of_a, of_b);
}

/* The last "deb12u" of a stable update, or NULL. */
static const char *find_mark(const char *version)
{
	const char *mark = NULL;

	for (const char *at = version; (at = strstr(at, "deb")); at++)
		if (at > version && isdigit((unsigned char)at[3]) && at[3 + strspn(at + 3, DIGITS)] == 'u')
			mark = at;
	return mark;
}

/* The feed mixes all releases. A branch is the updates of one release, one series of the kernel, or one version. */
static void name_branch(const char *source, const char *version, char ret[KEY_BYTES])
{
	const char *mark = strstr(version, "~bpo") ? NULL : find_mark(version), *dot = strchr(version, '.');
	size_t n = mark ? strcspn(mark, "u") : strlen(version);

	if (dot && strcmp(source, "linux") == 0) {
		mark = NULL;
		n = (size_t)(dot + 1 - version) + strspn(dot + 1, DIGITS);
	}
	(void)snprintf(ret, KEY_BYTES, "%s %.*s", source, (int)n, mark ? mark : version);
}

/* A row is SOURCE,NUMBER,FLAGS,UNSTABLE,VERSION VERSION... */
json_t *versions_index(char *rows)
{
	json_t *index = json_object();
	char key[KEY_BYTES];

	for (char *row; (row = strsep(&rows, "\n")) && row[0];) {
		const char *source = strsep(&row, ",");

		for (int i = 0; i < 3; i++)
			(void)strsep(&row, ",");
		while (row && row[0]) {
			const char *version = strsep(&row, " "), *newest;

			name_branch(source, version, key);
			newest = json_string_value(json_object_get(index, key));
			if (!newest || versions_compare(version, newest) > 0)
				(void)json_object_set_new(index, key, json_string(version));
		}
	}
	return index;
}

const char *versions_as_listed(const json_t *index, const char *source, const char *installed)
{
	const char *mark = find_mark(installed), *newest;
	char key[KEY_BYTES];

	name_branch(source, installed, key);
	if (mark && !json_object_get(index, key)) /* the feed predates the first update */
		(void)snprintf(key, sizeof key, "%s %.*s", source, (int)(mark - 1 - installed), installed);
	newest = json_string_value(json_object_get(index, key));
	return newest && versions_compare(installed, newest) > 0 ? newest : installed;
}
