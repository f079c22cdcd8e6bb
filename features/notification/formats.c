/* SPDX-License-Identifier: Apache-2.0
 * The webhook bodies that chat services display. Names and labels stay text in each: they cannot format, link or
 * mention. */
#include "features/notification/notification.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define CHAT_BYTES_MAX 3800 /* Slack splits a longer text, and ntfy turns it into an attachment */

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

/* Whole lines, terminated. */
static void shorten(struct buf *text)
{
	if (text->len > CHAT_BYTES_MAX) {
		text->len = (size_t)((uint8_t *)memrchr(text->data, '\n', CHAT_BYTES_MAX) - text->data);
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

void notice_webhook(const struct notice *n, const struct notification_spec *to, struct buf *ret,
		    struct buf *ret_headers)
{
	const char *format = n->status == NOTICE_HEARTBEAT ? "" : format_of(to);
	struct buf text = {0};

	notice_text(n, to, &text);
	shorten(&text);
	if (strcmp(format, "ntfy") == 0) {
		const char *title = (const char *)text.data, *end = strchr(title, '\n');
		const char *priority = n->status != NOTICE_FIRING ? "default"
				       : n->firing.v->is_critical ? "urgent"
								  : "high";

		buf_printf(ret_headers, "Content-Type: text/plain; charset=utf-8\nX-Title: %.*s\nX-Priority: %s\n",
			   (int)(end - title), title, priority);
		buf_printf(ret, "%s", end + strspn(end, "\n"));
	} else {
		buf_printf(ret_headers, "Content-Type: application/json\n");
		render_json(n, to, format, (char *)text.data, ret);
	}
	buf_free(&text);
}
