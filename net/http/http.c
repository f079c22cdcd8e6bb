/* SPDX-License-Identifier: Apache-2.0
 * Sets up libcurl. It is called through pointers, so that kedge loads it only for a download. */
#include "net/http/http.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define LIBCURL       "libcurl.so.4"
#define REDIRECTS_MAX 50L

#define SET(option, value) CHECK(libcurl.setopt(curl, CURLOPT_##option, value) == CURLE_OK)

static struct {
	CURL *(*init)(void);
	CURLcode (*setopt)(CURL *curl, CURLoption option, ...);
	CURLcode (*perform)(CURL *curl);
	void (*cleanup)(CURL *curl);
	const char *(*strerror)(CURLcode code);
} libcurl;

static void load_once(void)
{
	void *library = dlopen(dlsym(RTLD_DEFAULT, "curl_easy_init") ? NULL : LIBCURL, RTLD_LAZY);

	if (!library)
		return;
	libcurl.init = dlsym(library, "curl_easy_init");
	libcurl.setopt = dlsym(library, "curl_easy_setopt");
	libcurl.perform = dlsym(library, "curl_easy_perform");
	libcurl.cleanup = dlsym(library, "curl_easy_cleanup");
	libcurl.strerror = dlsym(library, "curl_easy_strerror");
}

static bool load(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, load_once) == 0);
	return libcurl.init != NULL;
}

static void trust(CURL *curl, const struct http_settings *s)
{
	struct buf all = {0};

	if (s->node_ca.n > 0) {
		buf_append(&all, s->node_ca.p, s->node_ca.n);
		buf_append(&all, "\n", 1);
		SET(PROXY_CAINFO_BLOB, (&(struct curl_blob){all.data, all.len, CURL_BLOB_COPY}));
	}
	if (s->server_ca.n > 0 && s->only_server_ca) {
		all.len = 0;
		SET(CAPATH, NULL);
	}
	if (s->server_ca.n > 0)
		buf_append(&all, s->server_ca.p, s->server_ca.n);
	if (all.len > 0)
		SET(CAINFO_BLOB, (&(struct curl_blob){all.data, all.len, CURL_BLOB_COPY}));
	buf_free(&all);
}

void http_configure(CURL *curl, const struct http_settings *s)
{
	CHECK(load());
	SET(USERAGENT, "kedge");
	SET(NOSIGNAL, 1L);
	SET(PROTOCOLS_STR, s->protocols ? s->protocols : "http,https");
	SET(PROXY, s->proxy);
	/* libcurl would prefer Negotiate, and then fail for lack of a Kerberos ticket. */
	SET(PROXYAUTH, (long)(CURLAUTH_BASIC | CURLAUTH_DIGEST | CURLAUTH_NTLM));
	SET(NOPROXY, s->no_proxy);
	SET(CONNECTTIMEOUT, s->connect_sec);
	SET(LOW_SPEED_LIMIT, (long)(s->stall_sec > 0));
	SET(LOW_SPEED_TIME, s->stall_sec);
	SET(TIMEOUT_MS, s->timeout_ms);
	SET(ERRORBUFFER, s->error);
	trust(curl, s);
}

CURL *http_open(const struct http_settings *s)
{
	CURL *curl = load() ? libcurl.init() : NULL;

	CHECK(curl != NULL);
	http_configure(curl, s);
	return curl;
}

const char *http_reason(CURLcode code, const char *error)
{
	return error[0] ? error : libcurl.strerror(code);
}

bool http_blames_proxy(const char *reason)
{
	return strstr(reason, "Unsupported proxy") != NULL;
}

/* The variables of the program curl, which the library ignores. */
static void trust_environment(CURL *curl)
{
	const char *bundle = getenv("CURL_CA_BUNDLE"), *file = getenv("SSL_CERT_FILE"), *dir = getenv("SSL_CERT_DIR");

	if (bundle && bundle[0]) {
		SET(CAINFO, bundle);
		return;
	}
	if (file && file[0])
		SET(CAINFO, file);
	if (dir && dir[0])
		SET(CAPATH, dir);
}

int http_download(const char *url, const struct http_settings *s, FILE *to, struct err *e)
{
	char error[CURL_ERROR_SIZE] = "";
	CURLcode code;
	CURL *curl;

	if (!load())
		return err_set(e, -ENOENT, "cannot load " LIBCURL ": install the package libcurl4");
	curl = http_open(s);
	trust_environment(curl);
	SET(URL, url);
	SET(USERAGENT, "curl/" LIBCURL_VERSION); /* tells a user's download from the cluster's */
	SET(ERRORBUFFER, error);
	SET(FOLLOWLOCATION, 1L);
	SET(MAXREDIRS, REDIRECTS_MAX);
	SET(FAILONERROR, 1L);
	SET(TCP_KEEPALIVE, 1L);
	SET(WRITEDATA, to);
	code = libcurl.perform(curl);
	libcurl.cleanup(curl);
	if (code == CURLE_OK && fflush(to) != 0)
		code = CURLE_WRITE_ERROR;
	return code == CURLE_OK ? 0 : err_set(e, -EIO, "curl: (%d) %s", (int)code, http_reason(code, error));
}
