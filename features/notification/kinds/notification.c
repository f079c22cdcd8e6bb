/* SPDX-License-Identifier: Apache-2.0
 * The fields of a notification. */
#include "features/notification/kinds/notification.h"

#include "proto/resource/table.h"

#include <string.h>
#include <strings.h>

bool notification_is_mail(const char *url)
{
	return strncasecmp(url, "smtp", strlen("smtp")) == 0;
}

static bool is_address(const char *text, size_t n)
{
	const char *at = memchr(text, '@', n);

	for (size_t i = 0; i < n; i++)
		if ((unsigned char)text[i] <= ' ' || (unsigned char)text[i] > '~' || strchr("<>()[]\\\",;:", text[i]))
			return false;
	return at && at > text && at < text + n - 1 && at == memrchr(text, '@', n);
}

static bool is_address_list(const char *text)
{
	for (;;) {
		size_t n = strcspn(text, ", ");

		if (!is_address(text, n))
			return false;
		if (!text[n])
			return true;
		text += n + strspn(text + n, ", ");
	}
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct notification_spec *n = spec;

	if (!n->url[0] && !n->heartbeat[0])
		return mistake_set(m, root, "a notification needs a url, a heartbeat or both");
	if (n->user[0] && !n->secret[0])
		return mistake_set(m, unpack_key(root, "user"), "user requires a secret that holds the password");
	if (!notification_is_mail(n->url))
		return n->from[0] || n->to[0] ? mistake_set(m, root, "from and to require an smtp or smtps url") : 0;
	if (n->secret[0] && !n->user[0])
		return mistake_set(m, unpack_key(root, "secret"), "for SMTP, secret requires a user");
	if (!is_address(n->from, strlen(n->from)))
		return mistake_set(m, root, "from must be a plain address such as kedge@example.com");
	if (!is_address_list(n->to))
		return mistake_set(m, root, "to must be plain addresses such as ops@example.com, separated by commas");
	return 0;
}

#define S struct notification_spec
static const struct field fields[] = {
	{"kind", "notification", .type = FIELD_KIND, .required = true},
	{"name", "unique among the notifications of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "ops"},
	{"url", "a webhook or a mail server", URL(url, "https", "http", "smtp", "smtps"), .in_specs = true,
	 .is_column = true, .example = "smtp://mail.example.com:587"},
	{"from", "SMTP: the sender's address", TEXT(from), .in_specs = true, .example = "shop-12@example.com"},
	{"to", "SMTP: the recipients, separated by commas", TEXT(to), .in_specs = true, .example = "ops@example.com"},
	{"starttls", "smtp://: require TLS; false sends everything unencrypted", BOOL(starttls), .in_specs = true,
	 .preset = "true"},
	{"user", "the login name for SMTP or HTTP basic authentication", TEXT(user), .in_specs = true,
	 .example = "shop-12"},
	{"secret", "holds the password of user, or else the webhook's bearer token", NAME(secret), .in_specs = true,
	 .refers_to = "secret", .example = "mail-password"},
	{"severity", "the lowest severity that is sent", ENUM(severity, "warning", "critical"), .in_specs = true,
	 .preset = "warning", .is_column = true},
	{"delay", "how long an alert must last before it is sent", DURATION(delay), .max = 86400 * USEC_PER_SEC,
	 .in_specs = true, .preset = "30s", .is_column = true},
	{"all-clear", "also send a message when the last alert has ended", BOOL(all_clear), .in_specs = true,
	 .preset = "true"},
	{"heartbeat", "receives a POST at each interval while the cluster has a quorum",
	 URL(heartbeat, "https", "http"), .in_specs = true, .example = "https://monitor.example.com/ping/shop-12"},
	{"heartbeat-interval", "time between heartbeats", DURATION(heartbeat_interval), .min = USEC_PER_SEC,
	 .max = 86400 * USEC_PER_SEC, .in_specs = true, .preset = "1m"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "the on-call team"},
	{"labels", "included in each message, and for filtering lists", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind notification_kind = {"notification", "a notification",
				       "sends alerts by webhook or email, and heartbeats to a monitoring service",
				       FIELDS(fields), .check = check};
