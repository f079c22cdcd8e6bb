/* SPDX-License-Identifier: Apache-2.0
 * Recognizes what the secret of an Azure target holds: an account key, a SAS token, or something that the Azure portal
 * offers next to them. No message quotes the secret. */
#include "base/date.h"
#include "features/backup/repository/target.h"
#include "net/http/http.h"

#include <errno.h>
#include <string.h>

/* Returns the value of the parameter that begins with @start, such as "se=", in the SAS token @token, or NULL. */
static const char *find_parameter(const char *token, const char *start)
{
	for (const char *at = token + (token[0] == '?'); at; at = strchr(at, '&') ? strchr(at, '&') + 1 : nullptr)
		if (strncmp(at, start, strlen(start)) == 0)
			return at + strlen(start);
	return nullptr;
}

/* Returns what is wrong with the secret of @l, or NULL. */
static const char *find_mistake(const struct repository_location *l)
{
	bool is_token = find_parameter(l->secret, "sig=") != nullptr;
	struct buf key = {0};
	bool is_key = base64_parse(l->secret, &key);

	buf_free(&key);
	if (strstr(l->secret, "AccountKey=") || strstr(l->secret, "SharedAccessSignature="))
		return "is a connection string; store only a SAS token for the container";
	if (strstr(l->secret, "://"))
		return "is a URL; store only the SAS token, which follows the '?'";
	if (l->account[0] && is_token)
		return "is a SAS token; remove the target's field account";
	if (l->account[0])
		return is_key ? nullptr : "is not an account key, which is base64";
	if (is_token)
		return strpbrk(l->secret, " \t\r\n#\"") ? "has a space, a line break or a quote in its SAS token"
							: nullptr;
	return is_key ? "looks like an account key; use a SAS token, or name the storage account in the field account"
		      : "is not a SAS token, which has the parameter sig";
}

int azure_check_secret(const struct repository_location *l, struct err *e)
{
	const char *mistake = find_mistake(l);

	return mistake ? err_set(e, -EINVAL, "the secret for %s %s", l->url, mistake) : 0;
}

usec_t azure_token_expiry(const struct repository_location *l)
{
	const char *value = l->target == REPOSITORY_AZURE ? find_parameter(l->secret, "se=") : nullptr;
	int n = value ? (int)strcspn(value, "&") : 0;
	char *text = n > 0 ? curl_easy_unescape(nullptr, value, n, nullptr) : nullptr;
	usec_t time = 0;

	if (text && !date_parse_rfc3339(text, &time))
		time = date_parse(text, strchr(text, 'T') ? DATE_DAY "T%H:%MZ" : DATE_DAY);
	curl_free(text);
	return time;
}
