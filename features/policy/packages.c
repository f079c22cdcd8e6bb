/* SPDX-License-Identifier: Apache-2.0
 * Reads the files that say what a Debian system has installed. A guest's are untrusted. */
#include "features/policy/policy.h"

#include <stdio.h>
#include <string.h>

static const char *next_line(const char *line)
{
	const char *end = strchrnul(line, '\n');

	return end + (*end != '\0');
}

/* Only lower-case letters are taken, because the code name becomes a file name and a part of a URL. */
static void read_word(const char *release, const char *prefix, char ret[NAME_BYTES_MAX])
{
	ret[0] = '\0';
	for (const char *line = release; *line; line = next_line(line))
		if (strncmp(line, prefix, strlen(prefix)) == 0) {
			const char *word = line + strlen(prefix) + strspn(line + strlen(prefix), "\"'");

			(void)snprintf(ret, NAME_BYTES_MAX, "%.*s", (int)strspn(word, "abcdefghijklmnopqrstuvwxyz"),
				       word);
		}
}

bool packages_suite(const char *release, char ret[NAME_BYTES_MAX])
{
	char id[NAME_BYTES_MAX];

	read_word(release, "ID=", id);
	read_word(release, "VERSION_CODENAME=", ret);
	return strcmp(id, "debian") == 0 && ret[0];
}

void packages_filter(const char *status, struct buf *ret)
{
	static const char *const kept[] = {"Package: ", "Status: ", "Version: ", "Source: ", "\n"};

	for (const char *line = status; *line; line = next_line(line))
		for (size_t i = 0; i < ARRAY_LEN(kept); i++)
			if (strncmp(line, kept[i], strlen(kept[i])) == 0)
				buf_append(ret, line, (size_t)(next_line(line) - line));
	buf_append(ret, "", 1);
}
