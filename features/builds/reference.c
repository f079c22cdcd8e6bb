/* SPDX-License-Identifier: Apache-2.0
 * The texts of the OCI distribution protocol: image references and authentication challenges. */
#include "features/builds/builds.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define SCHEME "docker://"
#define HUB    "docker.io"
#define WORD   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static bool consists_of(const char *text, const char *characters)
{
	return text[0] && !text[strspn(text, characters)] && !strstr(text, "..");
}

bool image_reference_parse(const char *text, struct image_reference *ret)
{
	const char *version;
	bool has_host;
	size_t n;

	if (strncmp(text, SCHEME, strlen(SCHEME)) != 0 || strlen(text) >= sizeof ret->host)
		return false;
	text += strlen(SCHEME);
	n = strcspn(text, "/");
	has_host = text[n] && (strcspn(text, ".:") < n || strncmp(text, "localhost/", strlen("localhost/")) == 0);
	(void)snprintf(ret->host, sizeof ret->host, "%.*s", (int)(has_host ? n : strlen(HUB)), has_host ? text : HUB);
	text += has_host ? n + 1 : 0;
	n = strcspn(text, ":@");
	(void)snprintf(ret->repository, sizeof ret->repository, "%s%.*s",
		       strcmp(ret->host, HUB) == 0 && !strchr(text, '/') ? "library/" : "", (int)n, text);
	version = strchr(text, '@') ? strchr(text, '@') : text + n;
	text_fit(ret->version, sizeof ret->version, *version ? version + 1 : "latest");
	return consists_of(ret->host, WORD ":[]") && consists_of(ret->repository, WORD "/") &&
	       consists_of(ret->version, WORD ":");
}

void challenge_parameter(const char *header, const char *key, char *ret, size_t size)
{
	ret[0] = '\0';
	for (header += strcspn(header, " "); strchr(header, '=');) {
		const char *name = header + strspn(header, " ,"), *equals = strchr(name, '=');
		bool is_quoted = equals[1] == '"';
		const char *value = equals + 1 + is_quoted;
		size_t n = strcspn(value, is_quoted ? "\"" : ", ");

		if ((size_t)(equals - name) == strlen(key) && strncasecmp(name, key, strlen(key)) == 0)
			(void)snprintf(ret, size, "%.*s", (int)n, value);
		header = value + n + (value[n] != '\0');
	}
}
