/* SPDX-License-Identifier: Apache-2.0
 * SOAP calls and datastore downloads over libcurl. */
#include "cli/convert/vsphere.h"

#include "base/codec.h"
#include "net/http/http.h"

#include <ctype.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define CONNECT_SEC        30L
#define STALL_SEC          120L
#define RESPONSE_BYTES_MAX (32u << 20)
#define FINGERPRINT_BYTES  (3 * 32 + 1)

struct vsphere {
	struct esxi_source source;
	watch_fn watch;
	CURL *curl;
	struct curl_slist *headers;
	char problem[CURL_ERROR_SIZE];
	char rejected[FINGERPRINT_BYTES]; /* the fingerprint of a certificate that is not trusted */
	struct vsphere_object root, sessions, collector, views;
	bool has_session;
	xmlDoc *response;
	/* of the request in progress */
	part_sink sink;
	void *sink_ctx;
	struct err *e;
	int rc;
};

/* ---- HTTPS ---- */

static bool is_same_fingerprint(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += *a == ':';
		b += *b == ':';
		if (tolower((unsigned char)*a) != tolower((unsigned char)*b))
			return false;
		if (*a == '\0')
			return true;
	}
}

static int verify_cb(X509_STORE_CTX *store, void *ctx)
{
	struct vsphere *v = ctx;
	uint8_t sum[EVP_MAX_MD_SIZE];
	unsigned n = 0;

	if (X509_digest(X509_STORE_CTX_get0_cert(store), EVP_sha256(), sum, &n) != 1)
		return 0;
	for (size_t i = 0; i < n; i++)
		(void)snprintf(v->rejected + 3 * i, 4, i + 1 < n ? "%02X:" : "%02X", sum[i]);
	if (v->source.fingerprint ? !is_same_fingerprint(v->rejected, v->source.fingerprint)
				  : X509_verify_cert(store) != 1)
		return 0;
	v->rejected[0] = '\0';
	return 1;
}

static CURLcode tls_cb(CURL *, void *tls, void *ctx)
{
	SSL_CTX_set_cert_verify_callback(tls, verify_cb, ctx);
	return CURLE_OK;
}

static size_t write_cb(char *data, size_t size, size_t n, void *ctx)
{
	struct vsphere *v = ctx;

	v->rc = v->sink(v->sink_ctx, (const uint8_t *)data, size * n, v->e);
	return v->rc < 0 ? 0 : size * n;
}

static int progress_cb(void *ctx, curl_off_t total, curl_off_t done, curl_off_t, curl_off_t)
{
	struct vsphere *v = ctx;

	if (v->rc == 0)
		v->rc = v->watch(total > 0 ? (unsigned)(done / (total / 100 + 1)) : 0, v->e);
	return v->rc < 0;
}

struct vsphere *vsphere_new(const struct esxi_source *source, watch_fn watch)
{
	struct vsphere *v = xcalloc(1, sizeof *v);
	CURL *c = http_open(
		&(struct http_settings){.connect_sec = CONNECT_SEC, .stall_sec = STALL_SEC, .error = v->problem});

	*v = (struct vsphere){.source = *source, .watch = watch, .curl = c};
	v->headers = curl_slist_append(NULL, "Content-Type: text/xml; charset=utf-8");
	v->headers = curl_slist_append(v->headers, "SOAPAction: \"urn:vim25/6.0\"");
	CHECK(v->headers != NULL);
	HTTP_SET(c, COOKIEFILE, "");
	HTTP_SET(c, WRITEFUNCTION, write_cb);
	HTTP_SET(c, WRITEDATA, v);
	HTTP_SET(c, XFERINFOFUNCTION, progress_cb);
	HTTP_SET(c, XFERINFODATA, v);
	HTTP_SET(c, NOPROGRESS, 0L);
	HTTP_SET(c, SSL_VERIFYHOST, source->fingerprint ? 0L : 2L);
	HTTP_SET(c, SSL_CTX_DATA, v);
	CHECK(curl_easy_setopt(c, CURLOPT_SSL_CTX_FUNCTION, tls_cb) == CURLE_OK);
	return v;
}

struct vsphere *vsphere_free(struct vsphere *v)
{
	if (!v)
		return NULL;
	curl_easy_cleanup(v->curl);
	curl_slist_free_all(v->headers);
	xmlFreeDoc(v->response);
	free(v);
	return NULL;
}

/* POST @body, or GET if it is NULL. Returns the HTTP status. */
static int request(struct vsphere *v, const char *path, const struct buf *body, part_sink sink, void *ctx,
		   struct err *e)
{
	struct buf url = {0};
	long status = 0;
	CURLcode code;

	buf_printf(&url, "https://%s%s", v->source.host, path);
	buf_append(&url, "", 1);
	HTTP_SET(v->curl, URL, (char *)url.data);
	HTTP_SET(v->curl, HTTPHEADER, body ? v->headers : NULL);
	HTTP_SET(v->curl, HTTPGET, 1L);
	if (body) {
		HTTP_SET(v->curl, POSTFIELDSIZE, (long)body->len);
		HTTP_SET(v->curl, POSTFIELDS, (char *)body->data);
	}
	v->sink = sink;
	v->sink_ctx = ctx;
	v->e = e;
	v->rc = 0;
	code = curl_easy_perform(v->curl);
	v->sink_ctx = NULL;
	buf_free(&url);
	(void)curl_easy_getinfo(v->curl, CURLINFO_RESPONSE_CODE, &status);
	if (v->rc < 0 || code == CURLE_OK)
		return v->rc < 0 ? v->rc : (int)status;
	if (v->rejected[0])
		return err_set(e, PROTO_E_DENIED,
			       "the server's certificate %s; compare its SHA-256 with the server's console, then use "
			       "--fingerprint %s",
			       v->source.fingerprint ? "has another fingerprint" : "is not trusted", v->rejected);
	return err_set(e, PROTO_E_INVALID, "%s", http_reason(code, v->problem));
}

int vsphere_download(struct vsphere *v, const char *datacenter, const char *datastore, const char *path,
		     struct part *to, struct err *e)
{
	struct buf url = {0};
	int status;

	buf_printf(&url, "/folder/");
	percent_append(path, PERCENT_PATH, &url);
	buf_printf(&url, "?dcPath=");
	percent_append(datacenter, PERCENT_PATH, &url);
	buf_printf(&url, "&dsName=");
	percent_append(datastore, PERCENT_PATH, &url);
	buf_append(&url, "", 1);
	status = request(v, (char *)url.data, NULL, part_append, to, e);
	buf_free(&url);
	if (status < 0 || status == 200)
		return status < 0 ? status : 0;
	if (status == 404)
		return err_set(e, PROTO_E_NOT_FOUND, "not found on the datastore");
	return err_set(e, PROTO_E_INVALID,
		       "the server returned HTTP %d; the file may be locked, or the user may lack the privileges "
		       "Datastore.Browse and Datastore.FileManagement",
		       status);
}

/* ---- SOAP ---- */

static int response_sink(void *ctx, const uint8_t *data, size_t n, struct err *e)
{
	struct buf *text = ctx;

	if (text->len + n > RESPONSE_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the server's response exceeds %u MiB", RESPONSE_BYTES_MAX >> 20);
	buf_append(text, data, n);
	return 0;
}

static void add_text(const char *element, const char *text, struct buf *ret)
{
	buf_printf(ret, "<%s>", element);
	xml_escape(text, ret);
	buf_printf(ret, "</%s>", element);
}

static void add_object(const char *element, const struct vsphere_object *o, struct buf *ret)
{
	buf_printf(ret, "<%s type=\"", element);
	xml_escape(o->type, ret);
	buf_printf(ret, "\">");
	xml_escape(o->id, ret);
	buf_printf(ret, "</%s>", element);
}

/* Frees @arguments. */
static int call(struct vsphere *v, const struct vsphere_object *object, const char *method, struct buf *arguments,
		const xmlNode **ret, struct err *e)
{
	struct buf body = {0}, text = {0};
	const xmlNode *result;
	int status;

	buf_printf(&body,
		   "<?xml version=\"1.0\" encoding=\"UTF-8\"?>"
		   "<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" "
		   "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"><s:Body><%s xmlns=\"urn:vim25\">",
		   method);
	add_object("_this", object, &body);
	buf_printf(&body, "%.*s</%s></s:Body></s:Envelope>", (int)arguments->len,
		   arguments->len ? (char *)arguments->data : "", method);
	buf_free(arguments);
	xmlFreeDoc(v->response);
	v->response = NULL;
	status = request(v, "/sdk", &body, response_sink, &text, e);
	if (status >= 0)
		(void)xml_parse(&text, &v->response, NULL);
	buf_free(&body);
	buf_free(&text);
	if (status < 0)
		return status;
	result = xml_child(xml_child(xmlDocGetRootElement(v->response), "Body"), NULL);
	if (!result)
		return err_set(e, PROTO_E_INVALID, "not an ESXi or vCenter server: /sdk returned HTTP %d", status);
	if (xml_is(result, "Fault"))
		return err_set(e, PROTO_E_DENIED, "%s failed: %.200s", method,
			       xml_text(xml_child(result, "faultstring")));
	*ret = xml_child(result, "returnval");
	return 0;
}

struct vsphere_object vsphere_object_of(const xmlNode *reference)
{
	struct vsphere_object o = {0};

	/* A property value has xsi:type as well. */
	for (const xmlAttr *a = reference ? reference->properties : NULL; a; a = a->next)
		if (!a->ns && strcmp((const char *)a->name, "type") == 0 && a->children && a->children->content)
			text_fit(o.type, sizeof o.type, (const char *)a->children->content);
	text_fit(o.id, sizeof o.id, xml_text(reference));
	return o;
}

int vsphere_login(struct vsphere *v, struct err *e)
{
	static const struct vsphere_object service = {"ServiceInstance", "ServiceInstance"};
	const xmlNode *content = NULL;
	struct buf arguments = {0};
	int rc = call(v, &service, "RetrieveServiceContent", &arguments, &content, e);

	if (rc < 0)
		return rc;
	v->root = vsphere_object_of(xml_child(content, "rootFolder"));
	v->sessions = vsphere_object_of(xml_child(content, "sessionManager"));
	v->collector = vsphere_object_of(xml_child(content, "propertyCollector"));
	v->views = vsphere_object_of(xml_child(content, "viewManager"));
	add_text("userName", v->source.user, &arguments);
	add_text("password", v->source.password, &arguments);
	rc = call(v, &v->sessions, "Login", &arguments, &content, e);
	v->has_session = rc == 0;
	return rc;
}

void vsphere_logout(struct vsphere *v)
{
	const xmlNode *ignored = NULL;

	if (v->has_session) /* a session also expires */
		(void)call(v, &v->sessions, "Logout", &(struct buf){0}, &ignored, &(struct err){0});
	v->has_session = false;
	HTTP_SET(v->curl, COOKIELIST, "ALL");
}

static int retrieve(struct vsphere *v, const struct vsphere_object *object, const char *type, const char *selection,
		    const char *const *properties, const xmlNode **ret, struct err *e)
{
	struct buf arguments = {0};

	buf_printf(&arguments, "<specSet><propSet>");
	add_text("type", type, &arguments);
	for (; *properties; properties++)
		add_text("pathSet", *properties, &arguments);
	buf_printf(&arguments, "</propSet><objectSet>");
	add_object("obj", object, &arguments);
	buf_printf(&arguments, "%s</objectSet></specSet>", selection);
	return call(v, &v->collector, "RetrieveProperties", &arguments, ret, e);
}

int vsphere_get(struct vsphere *v, const struct vsphere_object *object, const char *const *properties,
		const xmlNode **ret, struct err *e)
{
	return retrieve(v, object, object->type, "", properties, ret, e);
}

/* The view ends with the session. */
int vsphere_list(struct vsphere *v, const struct vsphere_object *container, const char *type,
		 const char *const *properties, const xmlNode **ret, struct err *e)
{
	const xmlNode *created = NULL;
	struct buf arguments = {0};
	struct vsphere_object view;
	int rc;

	add_object("container", container ? container : &v->root, &arguments);
	add_text("type", type, &arguments);
	add_text("recursive", "true", &arguments);
	rc = call(v, &v->views, "CreateContainerView", &arguments, &created, e);
	if (rc < 0)
		return rc;
	view = vsphere_object_of(created);
	return retrieve(v, &view, type,
			"<skip>true</skip><selectSet xsi:type=\"TraversalSpec\"><type>ContainerView</type>"
			"<path>view</path><skip>false</skip></selectSet>",
			properties, ret, e);
}

const xmlNode *vsphere_property(const xmlNode *result, const char *name)
{
	for (const xmlNode *p = xml_child(result, "propSet"); p; p = xml_next(p, "propSet"))
		if (strcmp(xml_text(xml_child(p, "name")), name) == 0)
			return xml_child(p, "val");
	return NULL;
}
