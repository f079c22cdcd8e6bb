/* SPDX-License-Identifier: Apache-2.0
 * JSON over HTTP and HTTPS, through libcurl. */
#include "features/encryption/keys/internal.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RESPONSE_BYTES_MAX (2u << 20)

#define SET(option, value) CHECK(curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)

const char *json_text_at(const json_t *json, ...)
{
	va_list keys;

	va_start(keys, json);
	for (const char *key; (key = va_arg(keys, const char *));)
		json = json_object_get(json, key);
	va_end(keys);
	return json_string_value(json);
}

void http_add_field(struct buf *form, const char *name, const char *value)
{
	char *escaped = curl_easy_escape(NULL, value, 0);

	CHECK(escaped != NULL);
	buf_printf(form, "%s%s=%s", form->len ? "&" : "", name, escaped);
	curl_free(escaped);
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

/* The provider's CA replaces the system's; that of kedge.conf is trusted in addition to them. */
static void trust(CURL *curl, const struct task *t)
{
	struct curl_blob own = {(void *)(uintptr_t)t->provider.ca, strlen(t->provider.ca), CURL_BLOB_COPY};
	struct curl_blob node = {t->ca.data, t->ca.len, CURL_BLOB_COPY};

	if (own.len > 0) {
		SET(CAINFO_BLOB, &own);
		SET(CAPATH, NULL);
	} else if (node.len > 0) {
		SET(CAINFO_BLOB, &node);
	}
	if (node.len > 0)
		SET(PROXY_CAINFO_BLOB, &node);
}

static void configure(CURL *curl, const struct task *t, const struct http_request *r, const char *body)
{
	SET(URL, r->url);
	SET(USERAGENT, "kedge");
	SET(PROTOCOLS_STR, "http,https");
	SET(TIMEOUT_MS, (long)r->timeout_ms);
	SET(PROXY, t->request.proxy);
	SET(NOPROXY, t->request.no_proxy);
	SET(WRITEFUNCTION, write_cb);
	if (body)
		SET(POSTFIELDS, body);
	trust(curl, t);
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
	const char *text = detail[0] ? detail : curl_easy_strerror(code);

	if (strstr(text, "Unsupported proxy")) /* libcurl quotes the setting, with its password */
		return err_set(e, -EINVAL, "invalid proxy: correct [jobs] proxy in this node's kedge.conf");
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
	CURL *curl = curl_easy_init();
	struct buf body = {0};
	CURLcode code;
	int rc;

	CHECK(curl && headers);
	configure(curl, t, r, json ? json : r->form);
	SET(HTTPHEADER, headers);
	SET(ERRORBUFFER, detail);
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
	bool can_quote = reason && reason[0] && !(t->provider.credential[0] && strstr(reason, t->provider.credential));

	if (status / 100 == 3)
		return err_set(e, -EAGAIN, "the server redirects (HTTP %ld): set url to the final address", status);
	return err_set(e, is_temporary ? -EAGAIN : -EINVAL, "the server returned HTTP %ld%s%.160s", status,
		       can_quote ? ": " : "", can_quote ? reason : "");
}
