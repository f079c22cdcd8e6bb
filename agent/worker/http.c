/* SPDX-License-Identifier: Apache-2.0
 * HTTP and HTTPS through libcurl: proxies, certificate authorities, timeouts, redirects and resumption. */
#include "agent/worker/task.h"

#include "net/http/http.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CONNECT_SECONDS 30L
#define STALL_SECONDS   60L
#define POST_SECONDS    30L
#define REDIRECTS_MAX   10L
#define RESUMES_MAX     6 /* in a row without new data; the pauses add up to about a minute */

struct transfer {
	CURL *curl;
	http_sink sink;
	void *ctx;
	uint64_t delivered, total;
	uint64_t offset, received; /* of the current request */
	struct endpoint origin;    /* the server of the URL itself, or the proxy */
	const char *ca_setting;    /* as in struct http_post */
	bool refused_redirect;
	int sink_rc;
	struct err *e;
	char error[CURL_ERROR_SIZE];
};

static long info(const struct transfer *t, CURLINFO what)
{
	long value = 0;

	(void)curl_easy_getinfo(t->curl, what, &value);
	return value;
}

struct endpoint endpoint_of(const void *address)
{
	const struct sockaddr_in6 *v6 = address;
	const struct sockaddr_in *v4 = address;
	struct endpoint ret = {0};

	if (v4 && v4->sin_family == AF_INET) {
		ret.address.s6_addr16[5] = 0xffff;
		ret.address.s6_addr32[3] = v4->sin_addr.s_addr;
		ret.port = v4->sin_port;
	} else if (v6 && v6->sin6_family == AF_INET6) {
		ret = (struct endpoint){v6->sin6_addr, v6->sin6_port};
	}
	return ret;
}

bool endpoint_is_local(const struct in6_addr *a)
{
	const uint8_t *v4 = a->s6_addr + 12;
	struct ifaddrs *all;
	bool found = false;

	if (IN6_IS_ADDR_V4MAPPED(a) && (v4[0] == 0 || v4[0] == 127 || (v4[0] == 169 && v4[1] == 254)))
		return true;
	if (IN6_IS_ADDR_UNSPECIFIED(a) || IN6_IS_ADDR_LOOPBACK(a) || IN6_IS_ADDR_LINKLOCAL(a) || getifaddrs(&all) < 0)
		return true;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next) {
		struct endpoint own = endpoint_of(i->ifa_addr);

		found = IN6_ARE_ADDR_EQUAL(&own.address, a);
	}
	freeifaddrs(all);
	return found;
}

/* An administrator chose the URL, but its server chooses redirects. This check sees the address after name resolution.
 */
static curl_socket_t open_socket_cb(void *ctx, curlsocktype purpose, struct curl_sockaddr *to)
{
	struct transfer *t = ctx;
	struct endpoint peer = endpoint_of(&to->addr);
	bool is_origin = peer.port == t->origin.port && IN6_ARE_ADDR_EQUAL(&peer.address, &t->origin.address);

	(void)purpose;
	if (info(t, CURLINFO_REDIRECT_COUNT) == 0) {
		t->origin = peer;
	} else if (!is_origin && endpoint_is_local(&peer.address)) {
		t->refused_redirect = true;
		return CURL_SOCKET_BAD;
	}
	return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

/* A server that ignores Range sends everything again. */
static size_t write_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct transfer *t = ctx;
	uint64_t start = info(t, CURLINFO_RESPONSE_CODE) == 206 ? t->offset : 0;
	uint64_t repeated = t->delivered - start - t->received;
	size_t n = size * count;
	curl_off_t length = 0;

	if (curl_easy_getinfo(t->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length) == CURLE_OK && length > 0)
		t->total = start + (uint64_t)length;
	t->received += n;
	if (repeated < n) {
		t->sink_rc = t->sink(t->ctx, p + repeated, n - repeated, t->e);
		t->delivered += n - repeated;
	}
	return t->sink_rc < 0 ? 0 : n;
}

static int progress_cb(void *ctx, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
	const struct transfer *t = ctx;

	(void)down_total;
	(void)down;
	(void)up_total;
	(void)up;
	worker_progress(t->delivered, t->total);
	return 0;
}

#define SET(option, value) HTTP_SET(t->curl, option, value)

/* @ca is trusted in addition, and may be NULL. */
static void open_transfer(struct transfer *t, const struct worker *w, const char *url, const char *ca)
{
	t->curl = http_open(&(struct http_settings){.proxy = w->request.settings.proxy,
						    .no_proxy = w->request.settings.no_proxy,
						    .node_ca = {w->ca.data, w->ca.len},
						    .server_ca = {ca, ca ? strlen(ca) : 0},
						    .connect_sec = CONNECT_SECONDS,
						    .stall_sec = STALL_SECONDS,
						    .error = t->error});
	SET(URL, url);
	SET(FOLLOWLOCATION, 1L);
	SET(MAXREDIRS, REDIRECTS_MAX);
	SET(FAILONERROR, 1L);
	SET(OPENSOCKETFUNCTION, open_socket_cb);
	SET(OPENSOCKETDATA, t);
	SET(WRITEFUNCTION, write_cb);
	SET(WRITEDATA, t);
	SET(XFERINFOFUNCTION, progress_cb);
	SET(XFERINFODATA, t);
	SET(NOPROGRESS, 0L);
}

static int explain(const struct transfer *t, CURLcode code)
{
	const char *text = http_reason(code, t->error);
	long status = info(t, CURLINFO_RESPONSE_CODE);

	if (t->refused_redirect && code == CURLE_COULDNT_CONNECT)
		return err_set(t->e, -EINVAL, "refused a redirect to a local address: use the final URL");
	if (http_blames_proxy(text))
		return err_set(t->e, -EAGAIN, HTTP_INVALID_PROXY);
	switch (code) {
	case CURLE_HTTP_RETURNED_ERROR:
		return err_set(t->e, status >= 500 || status == 408 || status == 429 ? -EAGAIN : -EINVAL,
			       "the server returned HTTP status %ld", status);
	case CURLE_PEER_FAILED_VERIFICATION:
		return err_set(t->e, -EINVAL, "%s (for a private CA, set %s)", text,
			       t->ca_setting ? t->ca_setting : "[jobs] ca-file in kedge.conf");
	case CURLE_UNSUPPORTED_PROTOCOL:
	case CURLE_URL_MALFORMAT:
	case CURLE_TOO_MANY_REDIRECTS:
		return err_set(t->e, -EINVAL, "%s", text);
	default:
		return err_set(t->e, -EAGAIN, "%s", text);
	}
}

static int request(struct transfer *t)
{
	char range[32];
	CURLcode code;

	t->offset = t->delivered;
	t->received = 0;
	t->refused_redirect = false;
	(void)snprintf(range, sizeof range, "%llu-", (unsigned long long)t->offset);
	if (t->offset > 0)
		SET(RANGE, range);
	code = curl_easy_perform(t->curl);
	if (t->offset > 0 && info(t, CURLINFO_RESPONSE_CODE) == 416)
		return 0; /* the file is already complete */
	return code == CURLE_OK || t->sink_rc < 0 ? t->sink_rc : explain(t, code);
}

int http_get(const struct worker *w, const char *url, http_sink sink, void *ctx, struct err *e)
{
	struct transfer t = {.sink = sink, .ctx = ctx, .delivered = w->request.offset, .e = e};
	unsigned resumes = 0;
	int rc;

	open_transfer(&t, w, url, NULL);
	/* Before the first byte nothing is lost by letting another node try. */
	while ((rc = request(&t)) == -EAGAIN && t.delivered > 0) {
		if (t.delivered > t.offset)
			resumes = 0;
		if (resumes == RESUMES_MAX)
			break;
		(void)sleep(1u << resumes++);
	}
	curl_easy_cleanup(t.curl);
	return rc;
}

int http_get_trusted(const struct worker *w, const char *url, http_sink sink, void *ctx, time_t *ret_modified,
		     struct err *e)
{
	struct transfer t = {.sink = sink, .ctx = ctx, .e = e};
	int rc;

	open_transfer(&t, w, url, NULL);
	if (strncasecmp(url, "https:", strlen("https:")) == 0)
		HTTP_SET(t.curl, PROTOCOLS_STR, "https");
	HTTP_SET(t.curl, FILETIME, 1L);
	rc = request(&t);
	if (ret_modified)
		*ret_modified = info(&t, CURLINFO_FILETIME) > 0 ? info(&t, CURLINFO_FILETIME) : 0;
	curl_easy_cleanup(t.curl);
	return rc;
}

static size_t response_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct buf *response = ctx;
	size_t n = size * count;

	if (response && response->len < HTTP_RESPONSE_BYTES_MAX) {
		size_t left = HTTP_RESPONSE_BYTES_MAX - response->len;

		buf_append(response, p, n < left ? n : left);
	}
	return n;
}

static void configure_post(struct transfer *t, const struct http_post *post, struct curl_slist *headers)
{
	SET(FOLLOWLOCATION, 0L);
	SET(FAILONERROR, 0L);
	SET(TIMEOUT, post->seconds ? post->seconds : POST_SECONDS);
	SET(HTTPHEADER, headers);
	SET(POSTFIELDSIZE_LARGE, (curl_off_t)post->body_bytes);
	SET(POSTFIELDS, post->body ? post->body : "");
	if (post->is_get)
		SET(HTTPGET, 1L);
	SET(CUSTOMREQUEST, post->method);
	SET(WRITEFUNCTION, response_cb);
	SET(WRITEDATA, post->response);
	if (post->user) {
		SET(USERNAME, post->user);
		SET(PASSWORD, post->password);
	}
}

int http_post(const struct worker *w, struct http_post *post, struct err *e)
{
	struct transfer t = {.e = e};
	struct curl_slist *headers = curl_slist_append(NULL, "Expect:");
	CURLcode code;
	int rc;

	CHECK(headers != NULL);
	for (const char *const *header = post->headers; header && *header; header++)
		CHECK(curl_slist_append(headers, *header) != NULL);
	open_transfer(&t, w, post->url, post->ca);
	configure_post(&t, post, headers);
	t.ca_setting = post->ca_setting;
	code = curl_easy_perform(t.curl);
	post->status = info(&t, CURLINFO_RESPONSE_CODE);
	if (code == CURLE_OK && post->status / 100 != 2)
		code = CURLE_HTTP_RETURNED_ERROR;
	rc = code == CURLE_OK ? 0 : explain(&t, code);
	curl_easy_cleanup(t.curl);
	curl_slist_free_all(headers);
	return rc;
}
