/* SPDX-License-Identifier: Apache-2.0
 * The HTTPS requests of kedge login, which has no certificate yet. */
#include "features/identity/cli/login.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEFAULT_PORT       "7443"
#define CONNECT_TIME       (10 * USEC_PER_SEC)
#define RESPONSE_TIME      (70 * USEC_PER_SEC) /* longer than kedge-web waits for kedged */
#define RESPONSE_BYTES_MAX (64U << 10)
#define HOST_BYTES_MAX     272
#define SCHEME             "https://"
#define PEM_BEGIN          "-----BEGIN "

const char *login_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* ---- addresses ---- */

void login_server_add(struct login_server *s, const char *address)
{
	struct rpc_target *t = &s->target;

	for (size_t i = 0; i < t->n_addresses; i++)
		if (strcmp(t->addresses[i], address) == 0)
			return;
	if (t->n_addresses < RPC_ADDRESSES_MAX && net_address_check(address, NULL) == 0)
		text_fit(t->addresses[t->n_addresses++], ADDRESS_BYTES_MAX, address);
}

static int resolve_one(struct login_server *s, char *host, struct err *e)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
	char *end = host[0] == '[' ? strchr(host, ']') : host, *colon = end ? strchr(end, ':') : NULL;
	struct addrinfo *found;
	int rc;

	if (colon)
		*colon = '\0';
	if (end && end != host) {
		*end = '\0';
		host++;
	}
	rc = getaddrinfo(host, colon ? colon + 1 : DEFAULT_PORT, &hints, &found);
	if (rc != 0)
		return err_set(e, PROTO_E_INVALID, "cannot resolve '%.80s': %s (expected a node's HOST[:PORT])", host,
			       gai_strerror(rc));
	for (const struct addrinfo *a = found; a; a = a->ai_next) {
		char ip[48], port[8], address[ADDRESS_BYTES_MAX];

		if (getnameinfo(a->ai_addr, a->ai_addrlen, ip, sizeof ip, port, sizeof port,
				NI_NUMERICHOST | NI_NUMERICSERV) != 0)
			continue;
		(void)snprintf(address, sizeof address, a->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", ip, port);
		login_server_add(s, address);
	}
	freeaddrinfo(found);
	return 0;
}

int login_server_resolve(struct login_server *s, const char *list, struct err *e)
{
	for (size_t n; *list; list += n + (list[n] == ',')) {
		char host[HOST_BYTES_MAX];

		if (strncmp(list, SCHEME, strlen(SCHEME)) == 0)
			list += strlen(SCHEME);
		n = strcspn(list, ",");
		(void)snprintf(host, sizeof host, "%.*s", (int)strcspn(list, ",/"), list);
		if (resolve_one(s, host, e) < 0)
			return PROTO_E_INVALID;
	}
	return s->target.n_addresses > 0 ? 0 : err_set(e, PROTO_E_INVALID, "expected a node's HOST[:PORT]");
}

/* ---- requests ---- */

static int connect_any(const struct login_server *s, const struct buf *ca, struct net_client **ret, struct err *e)
{
	int rc = -EINVAL;

	for (size_t i = 0; i < s->target.n_addresses; i++) {
		const char *address = s->target.addresses[i];
		struct err failure = {0};
		int result = net_client_https_anonymous(address, ca, deadline_request(CONNECT_TIME), ret, &failure);

		if (result == 0)
			return 0;
		if (rc != -EPROTO) /* a refusal explains more than the error of a node that is down */
			rc = err_set(e, result, "cannot log in at %s: %s", address, failure.text);
	}
	if (rc == -EPROTO)
		(void)err_wrap(e, rc, "%s",
			       ca ? "HTTP is off (kedge ui turns it on), or the node is not from this CA (after a CA "
				    "rotation, specify ADDRESS with --fingerprint or --ca)"
				  : "HTTP is off (an administrator turns it on with kedge ui)");
	return rc == -EINVAL ? PROTO_E_INVALID : PROTO_E_UNREACHABLE;
}

static int exchange(struct net_client *client, const char *step, const json_t *request, struct buf *ret, struct err *e)
{
	usec_t deadline = clock_boottime() + deadline_request(RESPONSE_TIME);
	char *body = json_dumps(request, JSON_COMPACT);
	struct buf head = {0};
	long n;

	CHECK(body != NULL);
	buf_printf(&head,
		   "POST /v1/session/%s HTTP/1.1\r\nHost: " NET_WEB_NAME "\r\nConnection: close\r\n"
		   "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n",
		   step, strlen(body));
	n = net_client_send(client, head.data, head.len, e);
	if (n == 0)
		n = net_client_send(client, body, strlen(body), e);
	explicit_bzero(body, strlen(body));
	free(body);
	buf_free(&head);
	if (n < 0)
		return err_wrap(e, PROTO_E_UNREACHABLE, "the node closed the connection");
	while (ret->len < RESPONSE_BYTES_MAX && net_client_recv(client, deadline, ret, NULL) > 0)
		;
	return 0;
}

static int take_error(const json_t *error, struct err *e)
{
	json_int_t code = json_integer_value(json_object_get(error, "code"));

	if (code > PROTO_E_INVALID || code < PROTO_E_NOT_YET)
		code = PROTO_E_INTERNAL;
	(void)err_set(e, (int)code, "%s", login_text(error, "text"));
	(void)text_plain(e->text);
	(void)err_field(e, (int)code, "%s", login_text(error, "field"));
	return (int)code;
}

static int post(const struct login_server *s, const struct buf *ca, const char *step, const json_t *request,
		json_t **ret, struct err *e)
{
	struct net_client *client = NULL;
	struct buf response = {0};
	json_t *result = NULL;
	const char *body;
	int rc = connect_any(s, ca, &client, e);

	if (rc == 0)
		rc = exchange(client, step, request, &response, e);
	(void)net_client_close(client);
	buf_append(&response, "", 1);
	body = strstr((const char *)response.data, "\r\n\r\n");
	if (body)
		result = json_loads(body, 0, NULL);
	buf_free(&response);
	if (rc == 0 && !json_is_object(result))
		rc = err_set(e, PROTO_E_UNREACHABLE, "the node did not send a complete response");
	if (rc == 0 && json_object_get(result, "error"))
		rc = take_error(json_object_get(result, "error"), e);
	if (rc == 0)
		*ret = result;
	else
		json_decref(result);
	return rc;
}

int login_server_call(const struct login_server *s, const json_t *request, json_t **ret, struct err *e)
{
	return post(s, &s->ca, "certificate", request, ret, e);
}

int login_server_offer_totp(const struct login_server *s, const char *user, json_t **ret, struct err *e)
{
	json_t *request = json_pack("{ss}", "user", user);
	int rc = post(s, &s->ca, "totp", request, ret, e);

	json_decref(request);
	return rc;
}

/* Also accepts the form that openssl prints. */
static bool parse_fingerprint(const char *text, char ret[DIGEST_BYTES_MAX])
{
	size_t n = 0;

	for (; *text; text++) {
		if (*text == ':')
			continue;
		if (!isxdigit((unsigned char)*text) || n == DIGEST_BYTES_MAX - 1)
			return false;
		ret[n++] = (char)tolower((unsigned char)*text);
	}
	ret[n] = '\0';
	return n == DIGEST_BYTES_MAX - 1;
}

/* A fingerprint covers one certificate, so a second one must not become trusted with it. */
static bool is_one_certificate(const char *pem)
{
	return strncmp(pem, PEM_BEGIN, strlen(PEM_BEGIN)) == 0 && !strstr(pem + 1, PEM_BEGIN);
}

int login_server_fetch_ca(struct login_server *s, const char *fingerprint, struct err *e)
{
	char expected[DIGEST_BYTES_MAX], found[DIGEST_BYTES_MAX];
	json_t *request, *response = NULL;
	const char *pem;
	int rc;

	if (!parse_fingerprint(fingerprint, expected))
		return err_set(e, PROTO_E_INVALID, "--fingerprint: expected 64 hexadecimal digits (kedge login ls)");
	request = json_object();
	rc = post(s, NULL, "certificate", request, &response, e);
	pem = login_text(response, "ca");
	buf_printf(&s->ca, "%s", pem);
	if (rc == 0 &&
	    (!is_one_certificate(pem) || net_pki_fingerprint(&s->ca, found, NULL) < 0 || strcmp(found, expected) != 0))
		rc = err_set(e, PROTO_E_DENIED,
			     "the cluster's CA does not match --fingerprint: check the address, and ask an "
			     "administrator for the current fingerprint (kedge login ls)");
	json_decref(request);
	json_decref(response);
	return rc;
}
