/* SPDX-License-Identifier: Apache-2.0
 * The URLs and the SSH keys of a source, in the forms that forges and OpenSSH print. */
#include "features/gitops/kinds/source.h"

#include "proto/resource/internal.h"
#include "proto/resource/resource.h"
#include "proto/resource/table.h"

#include <stdio.h>
#include <string.h>

#define USER_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-%+"

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- keys ---- */

static const char *find_key(const char *line)
{
	while (*line) {
		if ((starts_with(line, "ssh-") || starts_with(line, "ecdsa-") || starts_with(line, "sk-")) &&
		    ssh_key_is_valid(line))
			return line;
		line += strcspn(line, " \t");
		line += strspn(line, " \t");
	}
	return NULL;
}

/* Each key gets @name before it; with @keeps_names, only those without one. Returns false if a key is invalid, or there
 * is none. */
static bool rewrite_keys(const char *text, const char *name, bool keeps_names, struct buf *ret)
{
	char copy[SOURCE_KEYS_BYTES_MAX], *rest = copy;
	size_t start = ret->len;

	text_fit(copy, sizeof copy, text);
	while (rest) {
		const char *line = text_line(strsep(&rest, "\r\n")), *key = find_key(line);

		if (!line[0] || line[0] == '#')
			continue;
		if (!key || line[0] == '@') /* such as @revoked */
			return false;
		if (keeps_names && key != line)
			buf_printf(ret, "%s\n", line);
		else
			buf_printf(ret, "%s %s\n", name, key);
	}
	return ret->len > start;
}

bool source_allowed_signers(const char *signers, struct buf *ret)
{
	return rewrite_keys(signers, "signer", true, ret);
}

bool source_known_hosts(const char *host_keys, struct buf *ret)
{
	return rewrite_keys(host_keys, SOURCE_HOST_ALIAS, false, ret);
}

/* ---- URLs ---- */

#define S struct source_url
static const struct field plain_field = {"url", URL(plain, "https", "http", "ssh")};

/* Viewers can read the URL, so it must not have an access token in place of the user. */
static bool is_user(const char *user)
{
	return user[0] && user[0] != '-' && !user[strspn(user, USER_CHARACTERS)] && !starts_with(user, "ghp_") &&
	       !starts_with(user, "github_pat_") && !starts_with(user, "glpat-");
}

bool source_url_parse(const char *text, struct source_url *ret)
{
	const char *separator = strstr(text, "://"), *start = separator ? separator + 3 : text;
	const char *at = memchr(start, '@', strcspn(start, "/?#")), *host = at ? at + 1 : start;
	char plain[2 * PATH_BYTES_MAX];
	size_t n = strcspn(host, ":/");

	*ret = (struct source_url){.is_ssh = !separator || starts_with(text, "ssh:")};
	(void)snprintf(ret->user, sizeof ret->user, "%.*s", at ? (int)(at - start) : 0, start);
	if (host[0] == '-' || (at && !is_user(ret->user)) || (!separator && (!at || host[n] != ':')))
		return false;
	if (separator)
		(void)snprintf(plain, sizeof plain, "%.*s%s", (int)(start - text), text, host);
	else
		(void)snprintf(plain, sizeof plain, "ssh://%.*s/%s", (int)n, host, host + n + 1);
	return field_read_text(&plain_field, plain, ret, &(struct mistake){0}) == 0;
}

bool source_url_redirect(struct source_url *url, const char *location)
{
	const char *end = strstr(location, "/info/refs"), *host = strstr(url->plain, "://") + 3;
	int origin = (int)(host - url->plain) + (int)strcspn(host, "/");
	char target[2 * PATH_BYTES_MAX];

	if (!end)
		return false;
	(void)snprintf(target, sizeof target, "%.*s%.*s", location[0] == '/' ? origin : 0, url->plain,
		       (int)(end - location), location);
	return strncmp(target, url->plain, (size_t)origin) == 0 && target[origin] == '/' &&
	       field_read_text(&plain_field, target, url, &(struct mistake){0}) == 0;
}
