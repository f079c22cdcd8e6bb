/* SPDX-License-Identifier: Apache-2.0
 * Reads the files that say what a Debian system has installed. A guest's are untrusted. */
#include "features/policy/policy.h"

#include <stdio.h>
#include <string.h>

#define INSTALLED "Status: install ok installed\n"

struct package {
	char name[2 * NAME_BYTES_MAX], version[NAME_BYTES_MAX];
	bool is_present, is_signed_kernel;
};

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

/* An interrupted dpkg leaves packages unpacked or half configured. */
static bool is_present(const char *status)
{
	return !strstr(status, " config-files") && !strstr(status, " not-installed");
}

static void read_field(const char *line, struct package *p)
{
	if (strncmp(line, "Package: ", 9) == 0)
		text_fit(p->name, sizeof p->name, line + 9);
	else if (strncmp(line, "Version: ", 9) == 0)
		text_fit(p->version, sizeof p->version, line + 9);
	else if (strncmp(line, "Status: ", 8) == 0)
		p->is_present = is_present(line);
	else
		p->is_signed_kernel |= strncmp(line, "Source: linux-signed-", 21) == 0;
}

/* The tracker lists the kernel under its source linux, but signed kernels are built from another one. Only the newest
 * counts, because an update leaves its predecessor installed. */
void packages_normalize(const char *status, struct buf *ret)
{
	struct package p = {0}, kernel = {0};
	struct buf filtered = {0};

	packages_filter(status, &filtered);
	for (char *rest = (char *)filtered.data; rest;) {
		const char *line = strsep(&rest, "\n");

		read_field(line, &p);
		if (strncmp(line, "Status: ", 8) == 0 && p.is_present)
			buf_printf(ret, INSTALLED);
		else if (line[0] || p.name[0])
			buf_printf(ret, "%s\n", line);
		if (line[0])
			continue;
		if (p.is_present && p.is_signed_kernel && strncmp(p.name, "linux-image-", 12) == 0 &&
		    strverscmp(p.version, kernel.version) > 0)
			kernel = p;
		p = (struct package){0};
	}
	if (kernel.name[0])
		buf_printf(ret, "Package: %s\n" INSTALLED "Source: linux\nVersion: %s\n\n", kernel.name,
			   kernel.version);
	buf_append(ret, "", 1);
	buf_free(&filtered);
}
