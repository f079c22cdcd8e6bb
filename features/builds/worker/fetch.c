/* SPDX-License-Identifier: Apache-2.0
 * Requests on behalf of a user who may not be an admin. No request reaches a node, or a private network unless an admin
 * has named the registry. The only exceptions are that registry itself and the proxy. */
#include "features/builds/worker/build.h"

#include "net/http/http.h"

#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define REDIRECTS_MAX 10
#define ACCEPT                                                                                          \
	"Accept: application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, " \
	"application/vnd.docker.distribution.manifest.list.v2+json, "                                   \
	"application/vnd.docker.distribution.manifest.v2+json, */*"

#define SET(option, value) HTTP_SET(t->curl, option, value)

struct server {
	char host[256], port[8];
};

struct transfer {
	struct fetch *fetch;
	CURL *curl;
	struct output *to;
	struct buf refusal;
	struct server server; /* of the current request */
	bool is_named;        /* by an admin */
	bool was_blocked;
	int rc;
	struct err *e;
};

/* ---- addresses ---- */

static struct server server_of(const char *url)
{
	CURLU *parsed = curl_url();
	char *host = NULL, *port = NULL;
	struct server ret = {0};

	if (curl_url_set(parsed, CURLUPART_URL, url, CURLU_GUESS_SCHEME | CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK &&
	    curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
		const char *start = host + (host[0] == '[');

		(void)snprintf(ret.host, sizeof ret.host, "%.*s", (int)strcspn(start, "]"), start);
		(void)curl_url_get(parsed, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT);
		text_fit(ret.port, sizeof ret.port, port ? port : "");
	}
	curl_free(host);
	curl_free(port);
	curl_url_cleanup(parsed);
	return ret;
}

static bool is_same(struct server a, struct server b)
{
	return strcasecmp(a.host, b.host) == 0 && strcmp(a.port, b.port) == 0;
}

static bool has_endpoint(const char *url, const struct endpoint *peer, bool compares_port)
{
	struct server server = server_of(url);
	struct addrinfo *all = NULL;
	bool found = false;

	if (!server.host[0] || getaddrinfo(server.host, server.port, NULL, &all) != 0)
		return false;
	for (const struct addrinfo *a = all; a; a = a->ai_next) {
		struct endpoint own = endpoint_of(a->ai_addr);

		found |= IN6_ARE_ADDR_EQUAL(&own.address, &peer->address) && (!compares_port || own.port == peer->port);
	}
	freeaddrinfo(all);
	return found;
}

/* RFC 1918, RFC 6598, multicast, and IPv6 outside 2000::/3. NAT64 counts as its IPv4 address. */
static bool is_private(const struct in6_addr *a)
{
	const uint8_t *v4 = a->s6_addr + 12;

	if (!IN6_IS_ADDR_V4MAPPED(a) && memcmp(a, "\0\x64\xff\x9b", 4) != 0)
		return a->s6_addr[0] >> 5 != 1;
	return v4[0] == 10 || v4[0] >= 224 || (v4[0] == 172 && v4[1] >> 4 == 1) || (v4[0] == 192 && v4[1] == 168) ||
	       (v4[0] == 100 && v4[1] >> 6 == 1);
}

static bool is_forbidden(const struct transfer *t, const struct endpoint *peer)
{
	const struct build_spec *spec = t->fetch->spec;
	bool ret = endpoint_is_local(&peer->address) || (!spec->is_trusted && is_private(&peer->address));
	char *nodes = xstrdup(spec->nodes);

	for (char *rest = nodes; rest && !ret;)
		ret = has_endpoint(strsep(&rest, " "), peer, false);
	free(nodes);
	return ret && !t->is_named;
}

/* This check sees the address after name resolution. */
static curl_socket_t open_socket_cb(void *ctx, curlsocktype, struct curl_sockaddr *to)
{
	struct transfer *t = ctx;
	struct endpoint peer = endpoint_of(&to->addr);

	t->was_blocked = is_forbidden(t, &peer) && !has_endpoint(t->fetch->worker->request.settings.proxy, &peer, true);
	return t->was_blocked ? CURL_SOCKET_BAD : socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

/* A proxy resolves the name again, so this catches only what the node resolves alike. */
static bool proxy_would_trespass(const struct transfer *t)
{
	struct addrinfo *all = NULL;
	bool ret = false;

	if (!t->fetch->worker->request.settings.proxy[0] || getaddrinfo(t->server.host, NULL, NULL, &all) != 0)
		return false;
	for (const struct addrinfo *a = all; a; a = a->ai_next) {
		struct endpoint peer = endpoint_of(a->ai_addr);

		ret |= is_forbidden(t, &peer);
	}
	freeaddrinfo(all);
	return ret;
}

/* ---- requests ---- */

static long status_of(const struct transfer *t)
{
	long status = 0;

	(void)curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &status);
	return status;
}

static size_t write_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct transfer *t = ctx;

	if (status_of(t) == 200)
		t->rc = output_write(t->to, p, size * count, t->e);
	else
		buf_append(&t->refusal, p, size * count);
	worker_progress(t->to->bytes, t->to->bytes_max);
	pace_limit_rate(&t->fetch->spec->pace, size * count, t->to->bytes);
	return t->rc < 0 || t->refusal.len > HTTP_RESPONSE_BYTES_MAX ? 0 : size * count;
}

static CURLcode request(struct transfer *t, const char *url, const char *authorization)
{
	struct curl_slist *headers = curl_slist_append(NULL, ACCEPT);
	struct buf header = {0};
	CURLcode code;

	t->server = server_of(url);
	t->is_named = t->fetch->spec->is_trusted && is_same(t->server, server_of(t->fetch->origin));
	t->was_blocked = proxy_would_trespass(t);
	t->refusal.len = 0;
	buf_printf(&header, "Authorization: %s%c", authorization ? authorization : "", '\0');
	CHECK(headers && curl_slist_append(headers, (const char *)header.data));
	SET(URL, url);
	SET(HTTPHEADER, headers);
	code = t->was_blocked ? CURLE_COULDNT_CONNECT : curl_easy_perform(t->curl);
	curl_slist_free_all(headers);
	buf_free(&header);
	return code;
}

static int explain_status(const struct transfer *t)
{
	struct curl_header *challenge = NULL;
	char *url = NULL;
	long status = status_of(t);
	int rc = status >= 500 || status == 408 || status == 429 ? -EAGAIN : -EINVAL;

	if (status == 401 &&
	    curl_easy_header(t->curl, "WWW-Authenticate", 0, CURLH_HEADER, -1, &challenge) == CURLHE_OK &&
	    curl_easy_getinfo(t->curl, CURLINFO_EFFECTIVE_URL, &url) == CURLE_OK) {
		text_fit(t->fetch->challenge, sizeof t->fetch->challenge, challenge->value);
		text_fit(t->fetch->challenger, sizeof t->fetch->challenger,
			 is_same(t->server, server_of(t->fetch->origin)) ? "" : url);
	}
	if (status == 401 || status == 403)
		return err_set(t->e, -EACCES, "access denied: check the name, and the login in the container-registry");
	if (status == 404)
		return err_set(t->e, -EINVAL, "image or tag not found in the registry");
	(void)err_set(t->e, rc, "%.100s returned HTTP status %ld", t->server.host, status);
	http_quote(t->refusal.data, t->refusal.len, (const char *[]){t->fetch->spec->password, NULL}, t->e);
	return rc;
}

static int explain(const struct transfer *t, CURLcode code, const char *reason)
{
	if (t->rc < 0 || (code == CURLE_OK && status_of(t) == 200))
		return t->rc;
	if (code == CURLE_OK)
		return explain_status(t);
	if (t->was_blocked)
		return err_set(t->e, -EINVAL, "refused to connect to %.100s, which has a local address%s",
			       t->server.host,
			       t->fetch->spec->is_trusted ? "" : "; an admin can define a container-registry for it");
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return err_set(t->e, -EINVAL, "%s (for a private CA, set [jobs] ca-file in kedge.conf)", reason);
	return err_set(t->e, -EAGAIN, "%s", http_blames_proxy(reason) ? HTTP_INVALID_PROXY : reason);
}

int fetch_get(struct fetch *f, const char *url, const char *authorization, struct output *to, struct err *e)
{
	const struct worker *w = f->worker;
	struct transfer *t = &(struct transfer){.fetch = f, .to = to, .e = e};
	char error[CURL_ERROR_SIZE] = "", *next = NULL;
	CURLcode code;
	int rc;

	t->curl = http_open(&(struct http_settings){.protocols = f->spec->is_insecure ? "http,https" : "https",
						    .proxy = w->request.settings.proxy,
						    .no_proxy = w->request.settings.no_proxy,
						    .node_ca = {w->ca.data, w->ca.len},
						    .connect_sec = 30,
						    .stall_sec = 60,
						    .error = error});
	SET(OPENSOCKETFUNCTION, open_socket_cb);
	SET(OPENSOCKETDATA, t);
	SET(WRITEFUNCTION, write_cb);
	SET(WRITEDATA, t);
	code = request(t, url, authorization);
	for (int i = 0; i < REDIRECTS_MAX && code == CURLE_OK &&
			curl_easy_getinfo(t->curl, CURLINFO_REDIRECT_URL, &next) == CURLE_OK && next;
	     i++)
		code = request(t, next, is_same(server_of(next), server_of(url)) ? authorization : NULL);
	rc = explain(t, code, http_reason(code, error));
	curl_easy_cleanup(t->curl);
	buf_free(&t->refusal);
	return rc;
}
