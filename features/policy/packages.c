/* SPDX-License-Identifier: Apache-2.0
 * Reads the files that say what a Debian system has installed. A guest's are untrusted. */
#include "features/policy/policy.h"

#include "features/policy/versions.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define WORD "%127[-A-Za-z0-9.+~:]"

struct package {
	char name[128], version[128], source[128], source_version[128];
	bool is_present;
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
	(void)sscanf(line, "Package: " WORD, p->name);
	(void)sscanf(line, "Version: " WORD, p->version);
	(void)sscanf(line, "Source: " WORD " (" WORD, p->source, p->source_version);
	if (strncmp(line, "Status: ", 8) == 0)
		p->is_present = is_present(line);
}

/* "Linux version 6.1.0-40-amd64 (BUILDER) (COMPILER) #1 SMP Debian 6.1.153-1 (DATE)". False: it is not Debian's. */
static bool read_running_kernel(const char *system, struct package *ret)
{
	const char *line = strstr(system, "Linux version "), *build = line ? strstr(line, " #") : NULL;
	const char *vendor = build ? strstr(build, " Debian ") : NULL;
	char release[sizeof ret->name];

	if (!vendor || vendor >= next_line(line) || sscanf(line, "Linux version " WORD, release) != 1 ||
	    sscanf(vendor, " Debian " WORD, ret->version) != 1)
		return false;
	(void)snprintf(ret->name, sizeof ret->name, "linux-image-%.100s", release);
	return true;
}

/* An update leaves its predecessor installed. */
static bool is_of_one_kernel(const struct package *p)
{
	return fnmatch("linux-*-[0-9]*", p->name, 0) == 0 &&
	       (strcmp(p->source, "linux") == 0 || fnmatch("linux-signed-*", p->source, 0) == 0);
}

static void add_package(const struct package *p, const struct json_t *listed, struct buf *ret)
{
	const char *source = p->source[0] ? p->source : p->name;

	if (p->name[0] && p->version[0])
		buf_printf(ret, "Package: %s\nStatus: install ok installed\nSource: %s (%s)\nVersion: %s\n\n", p->name,
			   source,
			   versions_as_listed(listed, source, p->source_version[0] ? p->source_version : p->version),
			   p->version);
}

/* The kernel that runs counts, or else the newest. The tracker lists it under the source linux, but signed kernels are
 * built from another one. */
void packages_normalize(const char *system, const char *status, const struct json_t *listed, struct buf *ret)
{
	struct package p = {0}, kernel = {.source = "linux"};
	bool is_running = read_running_kernel(system, &kernel);
	struct buf filtered = {0};

	packages_filter(status, &filtered);
	for (char *rest = (char *)filtered.data; rest;) {
		const char *line = strsep(&rest, "\n");

		read_field(line, &p);
		if (line[0] && rest)
			continue;
		if (p.is_present && !is_of_one_kernel(&p)) {
			add_package(&p, listed, ret);
		} else if (p.is_present && !is_running && strncmp(p.name, "linux-image-", 12) == 0 &&
			   versions_compare(p.version, kernel.version) > 0) {
			memcpy(kernel.name, p.name, sizeof p.name);
			memcpy(kernel.version, p.version, sizeof p.version);
		}
		p = (struct package){0};
	}
	add_package(&kernel, listed, ret);
	buf_append(ret, "", 1);
	buf_free(&filtered);
}
