/* SPDX-License-Identifier: Apache-2.0
 * The webhook bodies that chat services display. Names and labels stay text in each: they cannot format, link or
 * mention. */
#include "features/notification/notification.h"

#include "base/codec.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define CHAT_BYTES_MAX     3800 /* Slack splits a longer text, and ntfy turns it into an attachment */
#define TEMPLATE_BYTES_MAX 1900 /* Discord refuses more than 2,000 characters */

static const char *format_of(const struct notification_spec *to)
{
	static const char *const hosts[][2] = {{"*.logic.azure.com", "teams"},
					       {"*.api.powerplatform.com", "teams"},
					       {"hooks.slack.com", "slack"},
					       {"chat.googleapis.com", "google-chat"},
					       {"ntfy.sh", "ntfy"}};
	const char *start = strstr(to->url, "://");
	char host[256] = "";

	if (start && !strstr(start, "slack.com/triggers/") &&
	    !strstr(start, "slack.com/workflows/")) /* these map keys */
		(void)snprintf(host, sizeof host, "%.*s", (int)strcspn(start + 3, ":/?"), start + 3);
	for (size_t i = 0; i < ARRAY_LEN(hosts) && !to->format[0]; i++)
		if (fnmatch(hosts[i][0], host, FNM_CASEFOLD) == 0)
			return hosts[i][1];
	return to->format;
}

bool notification_is_for_people(const struct notification_spec *to)
{
	return notification_is_mail(to->url) || to->body[0] ||
	       (format_of(to)[0] && strcmp(format_of(to), "kedge") != 0);
}

/* Whole lines, terminated. */
static void shorten(struct buf *text, size_t max)
{
	if (text->len > max) {
		text->len = (size_t)((uint8_t *)memrchr(text->data, '\n', max) - text->data);
		buf_printf(text, "\n\nFor the rest, see kedge status.\n");
	}
	buf_append(text, "", 1);
}

static void pack_escaped(struct pack *p, const char *text, const char *fence, const char *special,
			 const char *const *replacements)
{
	struct buf escaped = {0};

	buf_printf(&escaped, "%s", fence);
	for (; *text; text++) {
		const char *at = strchr(special, *text);

		if (at)
			buf_printf(&escaped, "%s", replacements[at - special]);
		else
			buf_append(&escaped, text, 1);
	}
	buf_append(&escaped, fence, strlen(fence) + 1);
	pack_kv_str(p, "text", (const char *)escaped.data);
	buf_free(&escaped);
}

/* Unlike a TextBlock, a TextRun has no Markdown. */
static void pack_paragraph(struct pack *p, const char *line, bool is_title)
{
	pack_map(p);
	pack_kv_str(p, "type", "RichTextBlock");
	pack_key(p, "inlines");
	pack_array(p);
	pack_map(p);
	pack_kv_str(p, "type", "TextRun");
	pack_kv_str(p, "text", line);
	if (is_title)
		pack_kv_str(p, "weight", "Bolder");
	pack_end(p);
	pack_end(p);
	pack_end(p);
}

static void pack_card(struct pack *p, char *text)
{
	char *rest = NULL;

	pack_kv_str(p, "type", "message");
	pack_key(p, "attachments");
	pack_array(p);
	pack_map(p);
	pack_kv_str(p, "contentType", "application/vnd.microsoft.card.adaptive");
	pack_key(p, "content");
	pack_map(p);
	pack_kv_str(p, "$schema", "http://adaptivecards.io/schemas/adaptive-card.json");
	pack_kv_str(p, "type", "AdaptiveCard");
	pack_kv_str(p, "version", "1.2");
	pack_key(p, "body");
	pack_array(p);
	for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest))
		pack_paragraph(p, line, line == text);
	pack_end(p);
	pack_end(p);
	pack_end(p);
	pack_end(p);
}

static void render_json(const struct notice *n, const struct notification_spec *to, const char *format, char *text,
			struct buf *ret)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u;

	pack_map(&p);
	if (strcmp(format, "google-chat") == 0) {
		pack_escaped(&p, text, "```", "`<", (const char *[]){"'", "\u2039"}); /* it has no escapes */
	} else if (strcmp(format, "slack") == 0) {
		pack_escaped(&p, text, "", "&<>", (const char *[]){"&amp;", "&lt;", "&gt;"});
		pack_kv_bool(&p, "mrkdwn", false);
	} else if (strcmp(to->format, "teams") != 0) {
		notice_pack(n, to, &p); /* custom workflows on the hosts of Teams read these keys */
	}
	if (strcmp(format, "teams") == 0)
		pack_card(&p, text);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	unpack_json(u.root, -1, ret);
	unpack_free(&u);
	buf_free(&packed);
}

static void write_value(const struct notice *n, const struct notification_spec *to, enum placeholder which,
			struct buf *ret)
{
	const char *constants[PLACEHOLDERS] = {
		[FOR_STATUS] = notice_status_name(n), [FOR_SEVERITY] = notice_severity(n), [FOR_CLUSTER] = n->cluster};
	char line[256] = "";

	if (which == FOR_TITLE)
		notice_title(n, line, sizeof line);
	else if (which == FOR_TIME)
		notice_local_time(to, n->time, line);
	else if (which == FOR_TEXT)
		notice_text(n, to, ret);
	else if (which == FOR_VMS)
		notice_vms(n, ret);
	else if (which == FOR_LINK)
		notice_link(n, ret);
	buf_printf(ret, "%s", constants[which] ? constants[which] : line);
	shorten(ret, which == FOR_TEXT ? TEMPLATE_BYTES_MAX : SIZE_MAX);
}

static void append_escaped(const char *value, const char *content_type, struct buf *ret)
{
	bool is_json = strcmp(content_type, "application/json") == 0;

	if (!is_json && strcmp(content_type, "text/plain") != 0) {
		percent_append(value, PERCENT_COMPONENT, ret);
		return;
	}
	for (const unsigned char *c = (const unsigned char *)value; *c; c++)
		if (is_json && (*c < ' ' || *c == '"' || *c == '\\'))
			buf_printf(ret, "\\u%04x", *c);
		else
			buf_append(ret, c, 1);
}

/* A value is never searched for placeholders. */
static void render_template(const struct notice *n, const struct notification_spec *to, struct buf *ret,
			    struct buf *ret_headers)
{
	const char *type = to->content_type[0] ? to->content_type : "application/json";

	for (const char *at = to->body; *at;) {
		size_t length = 1;
		enum placeholder which = notification_placeholder(at, &length);
		struct buf value = {0};

		if (which == PLACEHOLDERS) {
			buf_append(ret, at, 1);
		} else {
			write_value(n, to, which, &value);
			append_escaped((const char *)value.data, type, ret);
		}
		buf_free(&value);
		at += length;
	}
	buf_printf(ret_headers, "Content-Type: %s%s\n", type, strcmp(type, "text/plain") == 0 ? "; charset=utf-8" : "");
}

void notice_webhook(const struct notice *n, const struct notification_spec *to, struct buf *ret,
		    struct buf *ret_headers)
{
	const char *format = n->status == NOTICE_HEARTBEAT ? "" : format_of(to);
	struct buf text = {0};

	if (to->body[0] && n->status != NOTICE_HEARTBEAT) {
		render_template(n, to, ret, ret_headers);
		return;
	}
	notice_text(n, to, &text);
	shorten(&text, CHAT_BYTES_MAX);
	if (strcmp(format, "ntfy") == 0) {
		const char *title = (const char *)text.data, *end = strchr(title, '\n');
		const char *priority = strcmp(notice_severity(n), "critical") == 0 ? "urgent"
				       : n->status == NOTICE_FIRING                ? "high"
										   : "default";

		buf_printf(ret_headers, "Content-Type: text/plain; charset=utf-8\nX-Title: %.*s\nX-Priority: %s\n",
			   (int)(end - title), title, priority);
		buf_printf(ret, "%s", end + strspn(end, "\n"));
	} else {
		buf_printf(ret_headers, "Content-Type: application/json\n");
		render_json(n, to, format, (char *)text.data, ret);
	}
	buf_free(&text);
}
