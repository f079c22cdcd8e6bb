/* SPDX-License-Identifier: Apache-2.0
 * JSON over HTTP and HTTPS, through libcurl. */
#include "features/encryption/keys/internal.h"

#include "base/mask.h"
#include "net/http/http.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RESPONSE_BYTES_MAX (2u << 20)

#define SET(option, value) HTTP_SET(curl, option, value)

const char *json_text_at(const json_t *json, ...)
{
	va_list keys;

	va_start(keys, json);
	for (const char *key; (key = va_arg(keys, const char *));)
		json = json_object_get(json, key);
	va_end(keys);
	return json_string_value(json);
}

void http_set_path(const struct task *t, struct http_request *r, const char *fmt, ...)
{
	size_t n = strlen(t->provider.url);
	va_list args;

	while (n > 0 && t->provider.url[n - 1] == '/')
		n--;
	memcpy(r->url, t->provider.url, n);
	va_start(args, fmt);
	(void)vsnprintf(r->url + n, sizeof r->url - n, fmt, args);
	va_end(args);
}

static size_t write_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct buf *body = ctx;

	if (body->len + size * count > RESPONSE_BYTES_MAX)
		return 0;
	buf_append(body, p, size * count);
	return size * count;
}

static CURL *open_request(const struct task *t, const struct http_request *r, const char *body, char *error)
{
	CURL *curl = http_open(&(struct http_settings){.proxy = t->request.proxy,
						       .no_proxy = t->request.no_proxy,
						       .node_ca = {t->ca.data, t->ca.len},
						       .server_ca = {t->provider.ca, strlen(t->provider.ca)},
						       .only_server_ca = true,
						       .timeout_ms = r->timeout_ms,
						       .error = error});

	SET(URL, r->url);
	SET(WRITEFUNCTION, write_cb);
	if (body)
		SET(POSTFIELDS, body);
	return curl;
}

static int add_headers(const struct http_request *r, struct curl_slist *list, struct err *e)
{
	for (size_t i = 0; i < ARRAY_LEN(r->headers); i++) {
		const char *name = r->headers[i][0], *value = r->headers[i][1];
		char *line;

		if (!value || !value[0])
			continue;
		if (strpbrk(value, "\r\n"))
			return err_set(e, -EINVAL, "the value for %s contains a line break", name);
		CHECK(asprintf(&line, "%s: %s", name, value) > 0 && curl_slist_append(list, line));
		free(line);
	}
	return 0;
}

/* A certificate error is worth a retry too: the node's clock may not be set yet. */
static int explain(CURLcode code, const char *detail, struct err *e)
{
	const char *text = http_reason(code, detail);

	if (http_blames_proxy(text))
		return err_set(e, -EINVAL, HTTP_INVALID_PROXY);
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return err_set(e, -EAGAIN, "%s (check the field ca and this node's clock)", text);
	if (code == CURLE_SSL_CACERT_BADFILE)
		return err_set(e, -EINVAL, "no valid CA certificates: set the field ca, or install ca-certificates");
	if (code == CURLE_WRITE_ERROR)
		return err_set(e, -EAGAIN, "the response is too long");
	return err_set(e, -EAGAIN, "%s", text);
}

int http_send(const struct task *t, struct http_request *r, json_t **ret, struct err *e)
{
	struct curl_slist *headers = curl_slist_append(NULL, "Expect:");
	char *json = r->json ? json_dumps(r->json, JSON_COMPACT) : NULL;
	char detail[CURL_ERROR_SIZE] = "";
	CURL *curl = open_request(t, r, json ? json : r->form, detail);
	struct buf body = {0};
	CURLcode code;
	int rc;

	CHECK(headers != NULL);
	SET(HTTPHEADER, headers);
	SET(WRITEDATA, &body);
	rc = add_headers(r, headers, e);
	if (rc == 0 && (code = curl_easy_perform(curl)) != CURLE_OK)
		rc = explain(code, detail, e);
	if (rc == 0) {
		(void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &r->status);
		*ret = body.len ? json_loadb((const char *)body.data, body.len, 0, NULL) : NULL;
	}
	curl_easy_cleanup(curl);
	curl_slist_free_all(headers);
	buf_free(&body);
	free(json);
	return rc;
}

int http_error(const struct task *t, long status, const char *reason, struct err *e)
{
	bool is_temporary = status >= 500 || status == 408 || status == 412 || status == 429;
	char quoted[2 * REASON_BYTES_MAX];

	if (status / 100 == 3)
		return err_set(e, -EAGAIN, "the server redirects (HTTP %ld): set url to the final address", status);
	text_fit(quoted, sizeof quoted, reason ? reason : "");
	mask_secret(quoted, t->provider.credential);
	if (reason && strncmp(quoted, reason, strlen(quoted)) != 0) /* it repeats the request */
		quoted[0] = '\0';
	return err_set(e, is_temporary ? -EAGAIN : -EINVAL, "the server returned HTTP %ld%s%.160s", status,
		       quoted[0] ? ": " : "", quoted);
}
