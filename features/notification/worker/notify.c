/* SPDX-License-Identifier: Apache-2.0
 * Delivers one notification by webhook or SMTP. */
#include "agent/worker/task.h"

#include "base/codec.h"
#include "base/date.h"
#include "features/notification/worker/mail.h"
#include "features/notification/worker/notify.h"
#include "net/http/http.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MAIL_SECONDS  30L
#define PROBE_SECONDS 8L

static int read_request(const struct worker *w, struct worker_notify *ret, struct buf *ret_body, struct err *e)
{
	ssize_t n;

	if (message_decode(&worker_notify_type, w->request.spec.p, w->request.spec.n, ret, NULL) < 0)
		return err_set(e, -EINVAL, "the worker received an invalid request");
	while ((n = pread(WORKER_INPUT_FD, buf_reserve(ret_body, BUFSIZ), BUFSIZ, (off_t)ret_body->len)) > 0)
		ret_body->len += (size_t)n;
	return n < 0 ? err_set(e, -EAGAIN, "read the message: %s", strerror(errno)) : 0;
}

/* A server may quote the URL, which is often a credential, or the login in base64. */
static void explain(const struct worker_notify *n, const struct buf *response, struct err *e)
{
	struct buf login = {0}, encoded = {0};

	buf_printf(&login, "%s:%s", n->user, n->secret);
	base64_append(login.data, login.len, &encoded);
	base64_append(n->secret, strlen(n->secret), &encoded);
	buf_append(&encoded, "", 1);
	http_quote(response->data, response->len, (const char *[]){n->secret, n->url, (char *)encoded.data, NULL}, e);
	buf_free(&encoded);
	buf_free(&login);
}

static int send_webhook(const struct worker *w, struct worker_notify *n, const struct buf *body, struct err *e)
{
	char bearer[sizeof n->secret + 32], *rest = NULL;
	const char *headers[8] = {0};
	struct buf response = {0};
	struct http_post post = {.url = n->url,
				 .headers = headers,
				 .body = body->data,
				 .body_bytes = body->len,
				 .user = n->user[0] ? n->user : NULL,
				 .password = n->secret,
				 .response = &response,
				 .is_get = n->is_get};
	size_t count = 0;
	int rc;

	for (char *line = strtok_r(n->headers, "\n", &rest); line && count + 2 < ARRAY_LEN(headers);
	     line = strtok_r(NULL, "\n", &rest))
		headers[count++] = line;
	(void)snprintf(bearer, sizeof bearer, "Authorization: Bearer %s", n->secret);
	headers[count] = n->secret[0] && !n->user[0] ? bearer : NULL;
	rc = http_post(w, &post, e);
	if (rc < 0)
		explain(n, &response, e);
	buf_free(&response);
	return rc;
}

/* A server that does not implement OPTIONS, or wants a login first, has still admitted this node. */
static int probe_webhook(const struct worker *w, const struct worker_notify *n, struct err *e)
{
	struct http_post post = {.url = n->url, .is_get = true, .method = "OPTIONS", .seconds = PROBE_SECONDS};
	int rc = http_post(w, &post, e);
	bool is_refused = post.status == 403 || post.status == 407 || (post.status >= 502 && post.status <= 504);

	return post.status != 0 && (!is_refused || n->accepts_any_status) ? 0 : rc;
}

static int webhook_run(const struct worker *w, struct err *e)
{
	struct worker_notify n;
	struct buf body = {0};
	int rc = read_request(w, &n, &body, e);

	if (rc == 0)
		rc = n.is_probe ? probe_webhook(w, &n, e) : send_webhook(w, &n, &body, e);
	buf_free(&body);
	return rc;
}

static struct curl_slist *split_recipients(const char *to)
{
	struct curl_slist *list = NULL;
	char address[sizeof((struct worker_notify *)0)->to + 2];

	while (*to) {
		size_t n = strcspn(to, ", ");

		(void)snprintf(address, sizeof address, "<%.*s>", (int)n, to);
		list = curl_slist_append(list, address);
		CHECK(list != NULL);
		to += n + strspn(to + n, ", ");
	}
	return list;
}

/* RFC 5322. libcurl escapes lines that start with a dot. */
static void compose(const struct worker_notify *n, const struct curl_slist *recipients, const struct buf *body,
		    struct buf *ret)
{
	const char *domain = strchr(n->from, '@');
	char date[64], id[40];

	(void)date_format(clock_wall(), DATE_RFC5322 " +0000", date, sizeof date);
	random_uuid(id);
	buf_printf(ret, "Date: %s\r\nFrom: Kedge <%s>\r\nTo:", date, n->from);
	for (const struct curl_slist *r = recipients; r; r = r->next)
		buf_printf(ret, " %s%s\r\n", r->data, r->next ? "," : "");
	buf_printf(ret, "Subject: %s\r\nMessage-ID: <%s%s>\r\n", n->subject, id, domain ? domain : "@localhost");
	buf_printf(ret,
		   "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n"
		   "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n");
	mail_encode(body, ret);
}

#define SET(option, value) HTTP_SET(curl, option, value)

/* [jobs] proxy is not used: HTTP proxies usually refuse the mail ports. */
static void configure(CURL *curl, const struct worker_notify *n, const char *token)
{
	struct buf url = {0};

	mail_url_with_greeting(n->url, n->from, &url);
	SET(URL, (char *)url.data);
	buf_free(&url);
	SET(USE_SSL, (long)(n->starttls ? CURLUSESSL_ALL : CURLUSESSL_NONE));
	SET(MAIL_FROM, n->from);
	SET(MAIL_RCPT_ALLLOWFAILS, (long)!n->needs_all_recipients);
	SET(UPLOAD, 1L);
	if (!n->user[0])
		return;
	SET(USERNAME, n->user);
	if (token) {
		SET(LOGIN_OPTIONS, "AUTH=XOAUTH2");
		SET(XOAUTH2_BEARER, token);
	} else { /* libcurl would prefer GSSAPI, and then fail for lack of a Kerberos ticket */
		SET(LOGIN_OPTIONS, "AUTH=PLAIN;AUTH=LOGIN;AUTH=NTLM;AUTH=CRAM-MD5;AUTH=DIGEST-MD5");
		SET(PASSWORD, n->secret);
	}
}

static size_t reply_cb(char *line, size_t size, size_t count, void *ctx)
{
	struct buf *refusals = ctx;

	if (size * count > 0 && (line[0] == '4' || line[0] == '5') && refusals->len < BUFSIZ)
		buf_append(refusals, line, size * count);
	return size * count;
}

static const char *remedy(CURLcode code)
{
	switch (code) {
	case CURLE_USE_SSL_FAILED:
		return " (to send without encryption, set starttls: false)";
	case CURLE_PEER_FAILED_VERIFICATION:
		return " (for a private CA, set [jobs] ca-file in kedge.conf)";
	case CURLE_LOGIN_DENIED:
		return NOTIFICATION_LOGIN_REMEDY;
	default:
		return "";
	}
}

/* libcurl decodes a custom request like a URL. */
static CURLcode send_command(CURL *curl, const char *command, const char *argument)
{
	char *escaped = curl_easy_escape(curl, argument, 0);
	struct buf line = {0};
	CURLcode code;

	CHECK(escaped != NULL);
	buf_printf(&line, "%s%s", command, escaped);
	buf_append(&line, "", 1);
	SET(CUSTOMREQUEST, (char *)line.data);
	code = curl_easy_perform(curl);
	curl_free(escaped);
	buf_free(&line);
	return code;
}

/* The commands share one connection, which ends before DATA. libcurl closes it after a refusal, so each recipient needs
 * a transaction of its own. */
static CURLcode probe_mail(CURL *curl, const struct worker_notify *n, const struct curl_slist *recipients)
{
	char sender[sizeof n->from + 2];
	CURLcode code = CURLE_OK;

	(void)snprintf(sender, sizeof sender, "<%s>", n->from);
	SET(UPLOAD, 0L);
	SET(NOBODY, 1L);
	SET(TIMEOUT, PROBE_SECONDS);
	for (const struct curl_slist *r = recipients; r; r = r->next) {
		code = send_command(curl, "MAIL FROM:", sender);
		if (code != CURLE_OK)
			break;
		code = send_command(curl, "RCPT TO:", r->data);
		if (code == CURLE_OK)
			break;
	}
	return code;
}

static int send_mail(const struct worker *w, const struct worker_notify *n, const char *token, const struct buf *body,
		     struct err *e)
{
	struct curl_slist *recipients = split_recipients(n->to);
	char error[CURL_ERROR_SIZE] = "";
	CURL *curl = http_open(&(struct http_settings){.protocols = "smtp,smtps",
						       .proxy = "",
						       .node_ca = {w->ca.data, w->ca.len},
						       .timeout_ms = MAIL_SECONDS * 1000,
						       .error = error});
	struct buf message = {0}, refusals = {0};
	CURLcode code;
	FILE *input;

	compose(n, recipients, body, &message);
	input = fmemopen(message.data, message.len, "r");
	CHECK(input != NULL);
	configure(curl, n, token);
	SET(HEADERFUNCTION, reply_cb);
	SET(HEADERDATA, &refusals);
	SET(MAIL_RCPT, n->is_probe ? NULL : recipients);
	SET(READDATA, input);
	code = n->is_probe ? probe_mail(curl, n, recipients) : curl_easy_perform(curl);
	curl_easy_cleanup(curl);
	curl_slist_free_all(recipients);
	(void)fclose(input);
	buf_free(&message);
	if (code != CURLE_OK) {
		(void)err_set(e, -EAGAIN, "%.180s%s", http_reason(code, error), remedy(code));
		explain(n, &refusals, e);
	}
	buf_free(&refusals);
	return code == CURLE_OK ? 0 : -EAGAIN;
}

static int get_token(const struct worker *w, const struct worker_notify *n, struct buf *ret, struct err *e)
{
	const struct oauth2_client client = {n->token_url, n->client_id, n->secret, n->scope,
					     n->refresh_token[0] ? n->refresh_token : NULL};
	int rc = oauth2_get_token(w, &client, ret, &(uint64_t){0}, e);

	buf_append(ret, "", 1);
	return rc;
}

static int mail_run(const struct worker *w, struct err *e)
{
	struct worker_notify n;
	struct buf body = {0}, token = {0};
	int rc = read_request(w, &n, &body, e);

	if (rc == 0 && n.token_url[0])
		rc = get_token(w, &n, &token, e);
	if (rc == 0)
		rc = send_mail(w, &n, (const char *)token.data, &body, e);
	buf_free(&token);
	buf_free(&body);
	return rc;
}

const struct worker_task notification_tasks[] = {{WORKER_MAIL, mail_run}, {WORKER_WEBHOOK, webhook_run}, {0}};
