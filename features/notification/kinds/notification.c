/* SPDX-License-Identifier: Apache-2.0
 * The fields of a notification. */
#include "features/notification/kinds/notification.h"

#include "proto/resource/table.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

bool notification_is_mail(const char *url)
{
	return strncasecmp(url, "smtp", strlen("smtp")) == 0;
}

enum placeholder notification_placeholder(const char *text, size_t *ret_length)
{
	static const char *const names[PLACEHOLDERS] = {"title",   "text", "status", "severity",
							"cluster", "vms",  "time",   "link"};
	const char *name = strncmp(text, "{{", 2) == 0 ? text + 2 + strspn(text + 2, " ") : "";
	size_t n = strcspn(name, " }");
	const char *end = name + n + strspn(name + n, " ");

	for (size_t i = 0; i < PLACEHOLDERS; i++)
		if (strlen(names[i]) == n && strncmp(names[i], name, n) == 0 && strncmp(end, "}}", 2) == 0) {
			*ret_length = (size_t)(end + 2 - text);
			return (enum placeholder)i;
		}
	return PLACEHOLDERS;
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

static int check_mail(const struct notification_spec *n, const struct msgpack_object *root, struct mistake *m)
{
	if (n->format[0])
		return mistake_set(m, unpack_key(root, "format"), "format is only for webhooks");
	if (n->body[0])
		return mistake_set(m, unpack_key(root, "body"), "body is only for webhooks");
	if (n->oauth2.token_url[0] && !n->user[0])
		return mistake_set(m, unpack_key(root, "oauth2"),
				   "oauth2 requires the mailbox as user, and the client secret as secret");
	if (n->secret[0] && !n->user[0])
		return mistake_set(m, unpack_key(root, "secret"), "for SMTP, secret requires a user");
	if (!is_address(n->from, strlen(n->from)))
		return mistake_in(m, root, "from", "from must be a plain address such as kedge@example.com");
	if (!is_address_list(n->to))
		return mistake_in(m, root, "to",
				  "to must be plain addresses such as ops@example.com, separated by commas");
	return 0;
}

/* Values are escaped for a string, and are no JSON by themselves. */
static bool has_unquoted_placeholder(const char *body)
{
	bool is_quoted = false;
	size_t length;

	for (const char *at = body; *at; at += *at == '\\' && at[1] ? 2 : 1) {
		is_quoted ^= *at == '"';
		if (!is_quoted && notification_placeholder(at, &length) != PLACEHOLDERS)
			return true;
	}
	return false;
}

static int check_body(const struct notification_spec *n, const struct msgpack_object *root, struct mistake *m)
{
	size_t length;

	if (n->body[0] && n->format[0])
		return mistake_in(m, root, "body", "body and format exclude each other");
	for (const char *at = n->body; (at = strstr(at, "{{")); at += 2)
		if (notification_placeholder(at, &length) == PLACEHOLDERS)
			return mistake_in(m, root, "body",
					  "body has an unknown placeholder: use {{title}}, {{text}}, {{status}}, "
					  "{{severity}}, {{cluster}}, {{vms}}, {{time}} or {{link}}");
	if ((!n->content_type[0] || strcmp(n->content_type, "application/json") == 0) &&
	    has_unquoted_placeholder(n->body))
		return mistake_in(m, root, "body", "in a JSON body, a placeholder must be inside double quotes");
	return 0;
}

static int check_content(const struct notification_spec *n, const struct msgpack_object *root, struct mistake *m)
{
	struct calendar schedule;
	struct err e = {0};

	if (n->time_zone[0] && !calendar_zone_find(n->time_zone))
		return mistake_in(m, root, "time-zone", "unknown time zone: use a name such as Europe/Berlin");
	if (n->summary[0] && calendar_parse_schedule(n->summary, &schedule, &e) < 0)
		return mistake_in(m, root, "summary", "%s", e.text);
	if (n->remind && n->remind < USEC_PER_SEC)
		return mistake_in(m, root, "remind", "remind must be at least 1s, or 0s for no reminders");
	return check_body(n, root, m);
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct notification_spec *n = spec;

	if (!n->url[0] && !n->heartbeat[0])
		return mistake_in(m, root, "url", "a notification needs a url, a heartbeat or both");
	if (n->user[0] && !n->secret[0])
		return mistake_set(m, unpack_key(root, "user"), "user requires a secret that holds the password");
	if (check_content(n, root, m) < 0)
		return -EINVAL;
	if (notification_is_mail(n->url))
		return check_mail(n, root, m);
	if (n->oauth2.token_url[0])
		return mistake_set(m, unpack_key(root, "oauth2"), "oauth2 requires an smtp or smtps url");
	return n->from[0] || n->to[0]
		       ? mistake_in(m, root, n->from[0] ? "from" : "to", "from and to require an smtp or smtps url")
		       : 0;
}

#define S struct notification_oauth2
static const struct field oauth2_fields[] = {
	{"token-url", "the token endpoint", URL(token_url, "https"), .required = true,
	 .example = "https://login.example.com/oauth2/token"},
	{"client-id", "the ID of the client", TEXT(client_id), .required = true, .example = "kedge"},
	{"scope", "the scope to request without a refresh token", TEXT(scope),
	 .example = "https://outlook.office365.com/.default"},
	{"refresh-token", "holds a refresh token, if the server needs one", NAME(refresh_token), .refers_to = "secret",
	 .example = "mail-token"},
};
static const struct kind oauth2_kind = {"mail-oauth2", "an OAuth 2.0 client", "OAuth 2.0 for SMTP",
					FIELDS(oauth2_fields)};
#undef S

#define S struct notification_spec
static const struct field fields[] = {
	{"kind", "notification", .type = FIELD_KIND, .required = true},
	{"name", "unique among the notifications of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "ops"},
	{"url", "a webhook or a mail server", URL(url, "https", "http", "smtp", "smtps"), .in_specs = true,
	 .is_column = true, .example = "smtp://mail.example.com:587"},
	{"format", "the body of a webhook; if omitted, it follows from the host in url",
	 ENUM(format, "kedge", "teams", "slack", "google-chat", "ntfy"), .in_specs = true, .example = "teams"},
	{"from", "SMTP: the sender's address", TEXT(from), .in_specs = true, .example = "shop-12@example.com"},
	{"to", "SMTP: the recipients, separated by commas", TEXT(to), .in_specs = true, .example = "ops@example.com"},
	{"starttls", "smtp://: require TLS; false sends everything unencrypted", BOOL(starttls), .shows_default = true,
	 .in_specs = true, .preset = "true"},
	{"user", "the login name for SMTP or HTTP basic authentication", TEXT(user), .in_specs = true,
	 .example = "shop-12"},
	{"secret", "holds the password of user, or else the webhook's bearer token", NAME(secret), .in_specs = true,
	 .refers_to = "secret", .example = "mail-password"},
	{"oauth2", "SMTP: log in with XOAUTH2; secret then holds the client secret", GROUP(oauth2, oauth2_kind),
	 .in_specs = true},
	{"severity", "the lowest severity that is sent", ENUM(severity, "warning", "critical"), .in_specs = true,
	 .preset = "warning", .is_column = true},
	{"delay", "how long an alert must last before it is sent", DURATION(delay), .max = 86400 * USEC_PER_SEC,
	 .in_specs = true, .preset = "30s", .is_column = true},
	{"all-clear", "also send a message when the last alert has ended", BOOL(all_clear), .shows_default = true,
	 .in_specs = true, .preset = "true"},
	{"incidents", "send one message for each unplanned incident of that severity", BOOL(incidents),
	 .in_specs = true, .preset = "true"},
	{"remind", "repeat the message at this interval while a critical alert lasts; 0s means never", DURATION(remind),
	 .max = 30ULL * 86400 * USEC_PER_SEC, .in_specs = true, .preset = "4h"},
	{"summary", "when to send a summary of the VMs, alerts, incidents and backups", TEXT(summary), .in_specs = true,
	 .example = "daily at 07:00"},
	{"time-zone", "for the times in messages, and for summary; that of the sending node if omitted",
	 TEXT(time_zone), .in_specs = true, .example = "Europe/Berlin"},
	{"link", "the address of the web UI in messages; the management address or the sending node if omitted",
	 URL(link, "https", "http"), .in_specs = true, .example = "https://shop-12.example.com:7443/"},
	{"body", "a template for the body of a webhook, with placeholders such as {{title}} and {{text}}", LINES(body),
	 .in_specs = true, .example = "'{\"content\": \"{{text}}\"}'"},
	{"content-type", "that of body, which decides how values are escaped; application/json if omitted",
	 ENUM(content_type, "application/json", "application/x-www-form-urlencoded", "text/plain"), .in_specs = true,
	 .example = "text/plain"},
	{"heartbeat", "receives a request at each interval while the cluster has a quorum",
	 URL(heartbeat, "https", "http"), .in_specs = true, .example = "https://monitor.example.com/ping/shop-12"},
	{"heartbeat-method", "the HTTP method of heartbeats; post if omitted", ENUM(heartbeat_method, "post", "get"),
	 .in_specs = true, .example = "get"},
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
