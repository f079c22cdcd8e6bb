/* SPDX-License-Identifier: Apache-2.0
 * The target driver for an S3 bucket or an Azure container, based on libcurl.
 *
 * URLs are built in canonical form (sorted parameters, upper-case escapes), because they are signed as they are.
 * Redirects are errors, since following them would send credentials to another server. */
#include "base/date.h"
#include "features/backup/repository/s3_signature.h"
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"
#include "net/http/http.h"

#include <errno.h>
#include <inttypes.h>
#include <libxml/parser.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define AZURE_VERSION   "2021-08-06"
#define ERROR_BYTES_MAX (16u << 10)
#define PAGES_MAX       100000

struct parameter {
	const char *name, *value;
};

struct request {
	struct target *target;
	const char *method, *name; /* if `name` is NULL, the request addresses the bucket */
	struct parameter query[7]; /* sorted by name, as the signature requires */
	size_t n_query;
	const struct buf *body;
	uint64_t offset;
	size_t length;
	struct buf *response; /* receives the body of a successful response; may be NULL */
	/* private */
	CURL *curl;
	struct curl_slist *headers;
	long *ret_status;                   /* receives the HTTP status; may be NULL */
	struct target_headers *ret_headers; /* may be NULL */
	struct buf failure;
	size_t uploaded;
	bool was_challenged; /* the proxy has answered 407 since the upload began */
	bool is_too_long;
	char error[CURL_ERROR_SIZE];
};

/* A pool of idle libcurl handles, which keep their connections open for reuse. */
static pthread_mutex_t idle_mutex = PTHREAD_MUTEX_INITIALIZER;
static CURL *idle[TARGET_REQUESTS_MAX];
static size_t n_idle;

static CURL *take_handle(void)
{
	CURL *curl;

	(void)pthread_mutex_lock(&idle_mutex);
	curl = n_idle > 0 ? idle[--n_idle] : http_open(&(struct http_settings){0});
	(void)pthread_mutex_unlock(&idle_mutex);
	return curl;
}

static void return_handle(CURL *curl)
{
	curl_easy_reset(curl);
	(void)pthread_mutex_lock(&idle_mutex);
	if (n_idle < ARRAY_LEN(idle))
		idle[n_idle++] = curl;
	else
		curl_easy_cleanup(curl);
	(void)pthread_mutex_unlock(&idle_mutex);
}

static bool is_azure(const struct target *t)
{
	return t->location->target == REPOSITORY_AZURE;
}

static long status_of(const struct request *q)
{
	long status = 0;

	(void)curl_easy_getinfo(q->curl, CURLINFO_RESPONSE_CODE, &status);
	return status;
}

/* Receives a part of the response body, into q->response or, for an error, into q->failure. */
static size_t write_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct request *q = ctx;
	size_t n = size * count;

	if (status_of(q) / 100 != 2 || !q->response) {
		buf_append(&q->failure, p, n);
		return q->failure.len > ERROR_BYTES_MAX ? 0 : n;
	}
	q->is_too_long = q->response->len + n > (q->length ? q->length : TARGET_FILE_BYTES_MAX);
	if (q->is_too_long)
		return 0;
	buf_append(q->response, p, n);
	supervisor_transfer(&progress.received, n);
	return n;
}

static size_t read_cb(char *p, size_t size, size_t count, void *ctx)
{
	struct request *q = ctx;
	size_t n = q->body->len - q->uploaded < size * count ? q->body->len - q->uploaded : size * count;

	memcpy(p, q->body->data + q->uploaded, n);
	q->was_challenged &= q->uploaded > 0;
	q->uploaded += n;
	supervisor_transfer(&progress.sent, n);
	return n;
}

/* Records activity during any transfer, even a stalled transfer: libcurl's own timeouts detect stalls. */
static int progress_cb(void *ctx, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
	(void)ctx;
	(void)down_total;
	(void)down;
	(void)up_total;
	(void)up;
	progress.activity++;
	return 0;
}

static KEDGE_PRINTF(2, 3) void add_header(struct request *q, const char *format, ...)
{
	char line[512];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(line, sizeof line, format, ap);
	va_end(ap);
	q->headers = curl_slist_append(q->headers, line);
	CHECK(q->headers != NULL);
}

#define SET(option, value) HTTP_SET(q->curl, option, value)

/* Adds the header Content-MD5, which buckets with a default Object Lock retention require. Omits it if OpenSSL has no
 * MD5, as in FIPS mode. */
static void add_content_md5(struct request *q)
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	struct buf text = {0};
	unsigned n;

	if (EVP_Digest(q->body->data, q->body->len, digest, &n, EVP_md5(), NULL) != 1)
		return;
	base64_append(digest, n, &text);
	add_header(q, "content-md5:%s", (char *)text.data);
	buf_free(&text);
}

static void sign_s3(struct request *q, const char *url)
{
	if (q->body)
		add_content_md5(q);
	s3_sign(q->target->location, q->method, url, q->body, &q->headers);
	if (q->length)
		add_header(q, "Range: bytes=%" PRIu64 "-%" PRIu64, q->offset, q->offset + q->length - 1);
}

/* Adds Azure's Shared Key authorization. The signed text has the method, eleven standard headers (of which only the
 * length is set), the x-ms- headers, and the resource. */
static void authorize_azure(struct request *q, const char *path)
{
	const struct repository_location *l = q->target->location;
	struct buf text = {0}, key = {0}, signature = {0};
	uint8_t mac[32];

	buf_printf(&text, "%s\n\n\n", q->method);
	if (q->body && q->body->len > 0)
		buf_printf(&text, "%zu", q->body->len);
	buf_printf(&text, "\n\n\n\n\n\n\n\n\n");
	for (const struct curl_slist *header = q->headers; header; header = header->next)
		buf_printf(&text, "%s\n", header->data);
	buf_printf(&text, "/%s%s", l->account, path);
	for (size_t i = 0; i < q->n_query; i++)
		buf_printf(&text, "\n%s:%s", q->query[i].name, q->query[i].value);
	CHECK(base64_parse(l->secret, &key));
	hmac_sha256(&key, &text, mac);
	base64_append(mac, sizeof mac, &signature);
	add_header(q, "Authorization: SharedKey %s:%s", l->account, (char *)signature.data);
	buf_free(&text);
	buf_free(&key);
	buf_free(&signature);
}

/* Adds Azure's headers, and signs the request unless it uses a SAS token. The headers are added in their canonical
 * form: sorted, and without a space after the colon. */
static void sign_azure(struct request *q, const char *url)
{
	const char *path = strchr(strstr(url, "://") + 3, '/');
	char date[40];

	CHECK(date_format(clock_wall(), DATE_RFC5322 " GMT", date, sizeof date) > 0);
	if (q->body && q->n_query == 0)
		add_header(q, "x-ms-blob-type:BlockBlob");
	add_header(q, "x-ms-date:%s", date);
	if (q->length)
		add_header(q, "x-ms-range:bytes=%" PRIu64 "-%" PRIu64, q->offset, q->offset + q->length - 1);
	add_header(q, "x-ms-version:" AZURE_VERSION);
	if (q->target->location->account[0])
		authorize_azure(q, path ? path : "/");
}

static void append_query(const struct request *q, struct buf *url)
{
	const struct repository_location *l = q->target->location;

	for (size_t i = 0; i < q->n_query; i++) {
		char *value = curl_easy_escape(q->curl, q->query[i].value, 0);

		CHECK(value != NULL);
		buf_printf(url, "%c%s=%s", i ? '&' : '?', q->query[i].name, value);
		curl_free(value);
	}
	if (is_azure(q->target) && !l->account[0])
		buf_printf(url, "%c%s", q->n_query ? '&' : '?', l->secret + (l->secret[0] == '?'));
}

/* Builds the request's URL, and signs the request. */
static void set_url_and_sign(struct request *q)
{
	const struct repository_location *l = q->target->location;
	size_t n = strlen(l->url);
	struct buf url = {0};

	buf_printf(&url, "%.*s", (int)(n - (l->url[n - 1] == '/')), l->url);
	if (q->name)
		buf_printf(&url, "/%s%s%s", l->path, l->path[0] ? "/" : "", q->name);
	if (is_azure(q->target))
		sign_azure(q, (char *)url.data);
	append_query(q, &url);
	if (!is_azure(q->target))
		sign_s3(q, (char *)url.data);
	SET(URL, (char *)url.data);
	buf_free(&url);
}

static void configure_transport(struct request *q)
{
	const struct repository_location *l = q->target->location;
	long patience = (long)(q->target->patience / USEC_PER_SEC);

	http_configure(q->curl, &(struct http_settings){.proxy = l->proxy,
							.no_proxy = l->no_proxy,
							.node_ca = {l->ca.p, l->ca.n},
							.connect_sec = patience,
							.stall_sec = patience,
							.error = q->error});
	SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
}

/* Examines each response header line, and records whether the last status was 407, a proxy's demand for credentials. */
static size_t status_cb(char *line, size_t size, size_t count, void *ctx)
{
	struct request *q = ctx;

	if (size * count >= strlen("HTTP/1.1 407") && memcmp(line, "HTTP/1.", strlen("HTTP/1.")) == 0)
		q->was_challenged = memcmp(line + strlen("HTTP/1.1"), " 407", strlen(" 407")) == 0;
	return size * count;
}

/* Lets libcurl rewind and repeat an upload only after the proxy has refused to forward it. Otherwise the same pack name
 * could reach the server twice (B12). */
static int seek_cb(void *ctx, curl_off_t offset, int origin)
{
	struct request *q = ctx;

	if (!q->was_challenged || offset != 0 || origin != SEEK_SET)
		return CURL_SEEKFUNC_CANTSEEK;
	q->uploaded = 0;
	return CURL_SEEKFUNC_OK;
}

static void configure(struct request *q)
{
	set_url_and_sign(q);
	SET(HTTPHEADER, q->headers);
	SET(WRITEFUNCTION, write_cb);
	SET(WRITEDATA, q);
	SET(XFERINFOFUNCTION, progress_cb);
	SET(NOPROGRESS, 0L);
	if (q->body) {
		SET(UPLOAD, 1L);
		SET(READFUNCTION, read_cb);
		SET(READDATA, q);
		SET(SEEKFUNCTION, seek_cb);
		SET(SEEKDATA, q);
		SET(HEADERFUNCTION, status_cb);
		SET(HEADERDATA, q);
		SET(INFILESIZE_LARGE, (curl_off_t)q->body->len);
	} else if (strcmp(q->method, "GET") != 0) {
		SET(CUSTOMREQUEST, q->method);
	}
}

/* Sets @e for the HTTP error @status, and returns its error code. Also records a Retry-After header. */
static int status_error(const struct request *q, long status, struct err *e)
{
	curl_off_t seconds = 0;

	if (curl_easy_getinfo(q->curl, CURLINFO_RETRY_AFTER, &seconds) == CURLE_OK && seconds > 0 && seconds < 3600)
		q->target->not_before = clock_boottime() + (usec_t)seconds * USEC_PER_SEC;
	return target_explain_refusal(q->target->location, status, &q->failure, q->name != NULL, e);
}

/* Returns whether the libcurl error @code should not be retried. A timeout has already used up the time for retries,
 * and a waiting user should not wait for an unreachable server. */
static bool is_final(const struct request *q, CURLcode code)
{
	return code == CURLE_OPERATION_TIMEDOUT ||
	       (q->target->location->is_awaited &&
		(code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST));
}

/* Returns 0 if the finished request succeeded. Otherwise sets @e, and returns an error code of target.h. */
static int check_result(const struct request *q, CURLcode code, struct err *e)
{
	const char *text = http_reason(code, q->error);
	long status = status_of(q);

	if (status >= 300)
		return status_error(q, status, e);
	if (q->is_too_long || (code == CURLE_OK && q->offset > 0 && status != 206))
		return err_set(e, -EIO, "the server sent more than was requested");
	if (code == CURLE_OK)
		return 0;
	if (http_blames_proxy(text))
		return err_set(e, -EINVAL, "invalid proxy: correct it in this node's kedge.conf");
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return err_set(e, -EACCES, "%s; for a private CA, give its certificate", text);
	if (code == CURLE_URL_MALFORMAT || code == CURLE_SSL_CACERT_BADFILE)
		return err_set(e, -EINVAL, "%s", text);
	return err_set(e, is_final(q, code) ? -EIO : -EAGAIN, "%s", text);
}

/* Returns how much of @name to show in an error message. An ID is cut from 64 digits to 8, to leave space for the
 * cause. */
static int shown_length(const char *name)
{
	const char *slash = strrchr(name, '/'), *last = slash ? slash + 1 : name;

	return strspn(last, "0123456789abcdef") == 64 ? (int)(last - name) + 8 : (int)strlen(name);
}

static void copy_header(const struct request *q, const char *s3_name, const char *azure_name, char *ret, size_t size)
{
	const char *name = is_azure(q->target) ? azure_name : s3_name;
	struct curl_header *header;

	text_fit(ret, size,
		 name && curl_easy_header(q->curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value
												    : "");
}

static void copy_headers(const struct request *q, struct target_headers *ret)
{
	copy_header(q, "x-amz-version-id", "x-ms-version-id", ret->version, sizeof ret->version);
	copy_header(q, "x-amz-expiration", NULL, ret->expiration, sizeof ret->expiration);
	copy_header(q, "x-amz-object-lock-mode", "x-ms-immutability-policy-mode", ret->lock_mode,
		    sizeof ret->lock_mode);
	copy_header(q, "x-amz-object-lock-retain-until-date", "x-ms-immutability-policy-until-date", ret->locked_until,
		    sizeof ret->locked_until);
}

/* Sends the request @q once, and waits for the response. */
static int perform(struct request q, struct err *e)
{
	const char *name = q.name ? q.name : "files";
	int rc;

	q.curl = take_handle();
	configure_transport(&q);
	configure(&q);
	rc = check_result(&q, curl_easy_perform(q.curl), e);
	if (q.ret_status)
		*q.ret_status = status_of(&q);
	if (q.ret_headers)
		copy_headers(&q, q.ret_headers);
	return_handle(q.curl);
	curl_slist_free_all(q.headers);
	buf_free(&q.failure);
	if (rc < 0)
		(void)err_wrap(e, rc, "cannot %s %.*s at %s", q.name ? q.method : "list", shown_length(name), name,
			       q.target->location->url);
	return rc;
}

static int put_object(struct target *t, const char *name, const struct buf *content, struct err *e)
{
	return perform((struct request){.target = t, .method = "PUT", .name = name, .body = content}, e);
}

static int get_object(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret,
		      struct err *e)
{
	struct request q = {
		.target = t, .method = "GET", .name = name, .offset = offset, .length = length, .response = ret};

	return perform(q, e);
}

static int remove_object(struct target *t, const char *name, struct err *e)
{
	return perform((struct request){.target = t, .method = "DELETE", .name = name}, e);
}

int target_read_headers(struct target *t, const char *name, struct target_headers *ret, struct err *e)
{
	return perform((struct request){.target = t, .method = "GET", .name = name, .ret_headers = ret}, e);
}

/* Returns the request for one @version of the file @name. An empty @version addresses the file itself. */
static struct request version_request(struct target *t, const char *method, const char *name, const char *version)
{
	return (struct request){.target = t,
				.method = method,
				.name = name,
				.query = {{is_azure(t) ? "versionid" : "versionId", version}},
				.n_query = version[0] != '\0'};
}

int target_remove_version(struct target *t, const char *name, const char *version, struct err *e)
{
	return perform(version_request(t, "DELETE", name, version), e);
}

int target_subresource(struct target *t, const char *name, const char *subresource, const struct buf *body,
		       struct buf *ret, struct err *e)
{
	long status = 0;
	const struct request q = {.target = t,
				  .method = body ? "PUT" : "GET",
				  .name = name,
				  .query = {{subresource, ""}},
				  .n_query = 1,
				  .body = body,
				  .ret_status = &status,
				  .response = ret};
	struct target_retry retry = {0};
	int rc;

	do {
		ret->len = 0;
		rc = perform(q, e);
	} while (target_wait_to_retry(t, &retry, rc));
	return rc < 0 && status < 300 ? -EAGAIN : rc; /* without an HTTP error status, the server has not refused */
}

/* Returns a GET of the bucket with those of @parameters that have a value. Their list ends with a NULL name. */
static struct request bucket_request(struct target *t, const struct parameter *parameters)
{
	struct request q = {.target = t, .method = "GET"};

	for (; parameters->name; parameters++)
		if (parameters->value)
			q.query[q.n_query++] = *parameters;
	return q;
}

/* Returns the request for one page of a listing. @marker is NULL for the first page. */
static struct request page_request(struct target *t, const char *prefix, bool wants_directories, const char *marker)
{
	const char *delimiter = wants_directories ? "/" : NULL, *below = prefix[0] ? prefix : NULL;
	const char *page_size = t->has_short_pages ? "1" : NULL;
	const struct parameter s3[] = {{"continuation-token", marker}, {"delimiter", delimiter}, {"list-type", "2"},
				       {"max-keys", page_size},        {"prefix", below},        {NULL, NULL}};
	const struct parameter azure[] = {{"comp", "list"},
					  {"delimiter", delimiter},
					  {"include", t->location->as_of ? "deleted,versions" : NULL},
					  {"marker", marker},
					  {"maxresults", page_size},
					  {"prefix", below},
					  {"restype", "container"},
					  {NULL, NULL}};

	return bucket_request(t, is_azure(t) ? azure : s3);
}

static int list_objects(struct target *t, const char *directory, target_found found, void *ctx, struct err *e)
{
	const char *path = t->location->path;
	struct buf prefix = {0}, marker = {0}, page = {0};
	struct target_retry retry = {0};
	unsigned pages = 0;
	int rc;

	buf_printf(&prefix, "%s%s", path, path[0] ? "/" : "");
	if (directory)
		buf_printf(&prefix, "%s/", directory);
	do {
		struct request q =
			page_request(t, (char *)prefix.data, !directory, marker.len ? (char *)marker.data : NULL);

		page.len = 0;
		q.response = &page;
		rc = perform(q, e);
		if (rc == 0 &&
		    listing_parse(&page, is_azure(t), (char *)prefix.data, !directory, found, ctx, &marker) < 0)
			rc = err_set(e, -EAGAIN, "%s sent an invalid listing; check the target's URL",
				     t->location->url);
		if (rc == 0)
			retry = (struct target_retry){0};
		if (++pages == PAGES_MAX)
			rc = err_set(e, -EIO, "%s sent a listing that does not end", t->location->url);
	} while (rc == 0 ? marker.len > 0 : target_wait_to_retry(t, &retry, rc));
	buf_free(&prefix);
	buf_free(&marker);
	buf_free(&page);
	return rc;
}

int target_list_versions(struct target *t, bool wants_directories, struct version_marker *marker, struct buf *ret,
			 struct err *e)
{
	const char *key = marker->key[0] ? marker->key : NULL, *path = t->location->path;
	char prefix[PATH_BYTES_MAX + 1];
	const struct parameter s3[] = {{"delimiter", wants_directories ? "/" : NULL},
				       {"key-marker", key},
				       {"prefix", path[0] ? prefix : NULL},
				       {"version-id-marker", marker->version[0] ? marker->version : NULL},
				       {"versions", ""},
				       {NULL, NULL}};
	struct buf page = {0};
	struct request q;
	int rc;

	(void)snprintf(prefix, sizeof prefix, "%s%s", path, path[0] ? "/" : "");
	q = is_azure(t) ? page_request(t, prefix, wants_directories, key) : bucket_request(t, s3);
	q.response = &page;
	rc = perform(q, e);
	if (rc == 0 && listing_parse_versions(&page, is_azure(t), prefix, wants_directories, marker, ret) < 0)
		rc = err_set(e, -EIO, "%s sent an invalid listing of versions", t->location->url);
	buf_free(&page);
	return rc;
}

/* Azure's Undelete Blob makes the soft-deleted versions of a blob readable, but none of them current. */
int target_get_version(struct target *t, const struct target_version *version, uint64_t offset, size_t length,
		       struct buf *ret, struct err *e)
{
	struct request q = version_request(t, "GET", version->name.text, version->id);
	const struct request undelete = {.target = t,
					 .method = "PUT",
					 .name = q.name,
					 .query = {{"comp", "undelete"}},
					 .n_query = 1,
					 .body = &(struct buf){.data = (uint8_t *)""}};
	int rc;

	q.offset = offset;
	q.length = length;
	q.response = ret;
	rc = perform(q, e);
	if (rc != -ENOENT || !is_azure(t))
		return rc;
	rc = perform(undelete, e);
	return rc < 0 ? rc : perform(q, e);
}

static const struct target_driver driver = {put_object, get_object, remove_object, .list = list_objects};

int target_http_open(struct target *t, struct err *e)
{
	const struct repository_location *l = t->location;
	const char *host = strstr(l->url, "://");

	t->driver = l->as_of ? &target_versions_driver : &driver;
	if (!host || strncmp(l->url, "http", 4) != 0 || !host[3] || host[3] == '/' || strpbrk(l->url, "?#@ "))
		return err_set(e, -EINVAL, "invalid target URL: write it as https://HOST/BUCKET, without credentials");
	if (!l->secret[0] || (!is_azure(t) && !l->account[0]) || strpbrk(l->account, "\r\n"))
		return err_set(e, -EINVAL, "the target %s lacks its credentials", l->url);
	if (strpbrk(l->region, "\r\n"))
		return err_set(e, -EINVAL, "the region of %s has a line break", l->url);
	if (is_azure(t) && azure_check_secret(l, e) < 0)
		return -EINVAL;
	xmlInitParser();
	CHECK(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK);
	return 0;
}
