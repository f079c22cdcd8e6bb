/* SPDX-License-Identifier: Apache-2.0
 * WORKER_OIDC: discovery, requests to a provider's endpoints, and the ID tokens that they return.
 *
 * -EACCES means that the provider or a check refused the login. Any other error means that the provider is unusable. */
#include "agent/worker/task.h"
#include "base/codec.h"
#include "features/identity/worker/id_token.h"
#include "features/identity/worker/ldap.h"
#include "net/http/http.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REQUEST_SECONDS 7 /* a login needs up to four requests, and the UI waits for 30 s */
#define CHUNK_BYTES     (64u << 10)

struct exchange {
	const struct worker *worker;
	struct oidc_input in;
	struct oidc_output out;
	char *ca, *secret;
	struct oidc_metadata metadata;
	struct buf fetched, response; /* for @out */
	struct id_token token;
	json_t *body; /* of the last POST */
};

static char *copy_text(struct message_bin text)
{
	char *copy = xcalloc(1, text.n + 1);

	return text.n ? memcpy(copy, text.p, text.n) : copy;
}

static json_t *parse(const void *text, size_t n)
{
	return n ? json_loadb(text, n, JSON_REJECT_DUPLICATES, NULL) : NULL;
}

static int send_request(struct exchange *x, struct http_post *request, json_t **ret, struct err *e)
{
	static const char *const headers[] = {"Accept: application/json", NULL};
	struct buf body = {0};
	int rc;

	if (!request->headers)
		request->headers = headers;
	request->ca = x->ca;
	request->ca_setting = "the identity provider's field ca";
	request->seconds = REQUEST_SECONDS;
	request->response = &body;
	rc = http_post(x->worker, request, e);
	request->response = NULL;
	*ret = parse(body.data, body.len);
	buf_free(&body);
	if (rc == 0 && !json_is_object(*ret))
		return err_set(e, -EIO, "the response is not a JSON object of at most %u KiB",
			       HTTP_RESPONSE_BYTES_MAX >> 10);
	return rc;
}

/* ---- discovery ---- */

/* A browser is sent to one of these, so other schemes would be dangerous. */
static int read_endpoint(const json_t *document, const char *name, char ret[OIDC_URL_BYTES_MAX], struct err *e)
{
	const char *url = id_token_text(document, name);
	size_t n = 0;

	while (isgraph((unsigned char)url[n]) && url[n] != '#')
		n++;
	if (strncmp(url, "https://", strlen("https://")) != 0 || url[n] || n >= OIDC_URL_BYTES_MAX)
		return err_set(e, -EIO, "%s is not an https URL", name);
	memcpy(ret, url, n + 1);
	return 0;
}

static int read_document(const struct exchange *x, const json_t *document, struct oidc_metadata *ret,
			 char ret_keys_url[OIDC_URL_BYTES_MAX], struct err *e)
{
	const json_t *methods = json_object_get(document, "token_endpoint_auth_methods_supported");
	const char *issuer = id_token_text(document, "issuer");

	if (strcmp(issuer, x->in.policy.issuer) != 0)
		return err_set(e, -EIO, "it names the issuer '%.200s': oidc.issuer must be exactly the same",
			       text_mistake(issuer) ? "?" : issuer);
	if (read_endpoint(document, "authorization_endpoint", ret->authorization_endpoint, e) < 0 ||
	    read_endpoint(document, "token_endpoint", ret->token_endpoint, e) < 0 ||
	    read_endpoint(document, "jwks_uri", ret_keys_url, e) < 0)
		return -EIO;
	(void)read_endpoint(document, "device_authorization_endpoint", ret->device_endpoint, NULL);
	(void)read_endpoint(document, "userinfo_endpoint", ret->userinfo_endpoint, NULL);
	(void)read_endpoint(document, "end_session_endpoint", ret->logout_endpoint, NULL);
	ret->uses_basic = !methods || id_token_lists(methods, "client_secret_basic");
	ret->sends_issuer = json_is_true(json_object_get(document, "authorization_response_iss_parameter_supported"));
	return 0;
}

static int fetch_keys(struct exchange *x, const char *url, struct oidc_metadata *m, struct err *e)
{
	json_t *keys;
	int rc = send_request(x, &(struct http_post){.url = url, .is_get = true}, &keys, e);

	if (rc == 0 && !json_is_array(json_object_get(keys, "keys")))
		rc = err_set(e, -EIO, "the response is not a JWK set");
	if (rc == 0) {
		char *text = json_dumps(keys, JSON_COMPACT);

		CHECK(text != NULL);
		m->n_keys = (uint32_t)json_array_size(json_object_get(keys, "keys"));
		m->keys = (struct message_bin){(const uint8_t *)text, strlen(text)};
		message_encode(&oidc_metadata_type, m, &x->fetched);
		CHECK(message_decode(&oidc_metadata_type, x->fetched.data, x->fetched.len, &x->metadata, NULL) == 0);
		free(text);
	}
	json_decref(keys);
	return rc < 0 ? err_wrap(e, -EIO, "fetch the signing keys") : 0;
}

static int discover(struct exchange *x, struct err *e)
{
	const char *issuer = x->in.policy.issuer;
	char url[OIDC_URL_BYTES_MAX], keys_url[OIDC_URL_BYTES_MAX];
	struct oidc_metadata m = {0};
	size_t n = strlen(issuer);
	json_t *document;
	int rc;

	x->out.has_fetched = true;
	(void)snprintf(url, sizeof url, "%.*s/.well-known/openid-configuration",
		       (int)(n - (n > 0 && issuer[n - 1] == '/')), issuer);
	rc = send_request(x, &(struct http_post){.url = url, .is_get = true}, &document, e);
	if (rc == 0)
		rc = read_document(x, document, &m, keys_url, e);
	json_decref(document);
	return rc < 0 ? err_wrap(e, -EIO, "fetch the discovery document") : fetch_keys(x, keys_url, &m, e);
}

/* ---- tokens ---- */

static int verify_once(struct exchange *x, struct message_bin token, struct err *e)
{
	json_t *keys = parse(x->metadata.keys.p, x->metadata.keys.n);
	int rc = id_token_verify(&x->in.policy, keys, token, &x->token, e);

	json_decref(keys);
	return rc;
}

static struct message_bin view(const struct buf *b)
{
	return (struct message_bin){b->data, b->len};
}

/* Okta's org server has the groups only there. After a failure, the user has no groups. */
static void query_userinfo(struct exchange *x)
{
	const char *token = id_token_text(x->body, "access_token"), *headers[3] = {"Accept: application/json"};
	struct http_post request = {.url = x->metadata.userinfo_endpoint, .headers = headers, .is_get = true};
	json_auto_t *userinfo = NULL;
	struct buf bearer = {0};

	if (!request.url[0] || !oauth2_is_token(token))
		return;
	buf_printf(&bearer, "Authorization: Bearer %s%c", token, '\0');
	headers[1] = (const char *)bearer.data;
	if (send_request(x, &request, &userinfo, NULL) == 0)
		id_token_add_userinfo(&x->in.policy, userinfo, &x->token);
	buf_free(&bearer);
}

static int verify(struct exchange *x, struct message_bin token, struct err *e)
{
	int rc = verify_once(x, token, e);

	if (rc == -ENOKEY && x->in.may_refetch && !x->out.has_fetched && discover(x, NULL) == 0)
		rc = verify_once(x, token, e);
	if (rc < 0)
		return -EACCES;
	if (x->in.needs_groups && x->token.lacks_groups && !x->token.has_overage)
		query_userinfo(x);
	memcpy(x->out.user, x->token.user, sizeof x->out.user);
	memcpy(x->out.subject, x->token.subject, sizeof x->out.subject);
	memcpy(x->out.alias, x->token.alias, sizeof x->out.alias);
	x->out.authenticated_sec = x->token.authenticated_sec;
	x->out.id_token = token;
	x->out.groups = view(&x->token.groups);
	x->out.roles = view(&x->token.roles);
	x->out.methods = view(&x->token.methods);
	x->out.lacks_groups = x->token.lacks_groups;
	x->out.has_overage = x->token.has_overage;
	x->out.issued_sec = x->token.issued_sec;
	x->out.signed_part = (struct message_bin){token.p, x->token.signed_bytes};
	return 0;
}

/* ---- forms ---- */

static void pack_response(json_t *body, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	for (void *it = json_object_iter(body); it; it = json_object_iter_next(body, it)) {
		const char *key = json_object_iter_key(it);
		const json_t *value = json_object_iter_value(it);

		if (json_is_string(value) && !strstr(key, "_token"))
			pack_kv_str(&p, key, json_string_value(value));
		else if (json_is_integer(value) && json_integer_value(value) >= 0)
			pack_kv_u64(&p, key, (uint64_t)json_integer_value(value));
	}
	pack_end(&p);
}

/* Entra ID numbers its errors. */
static int explain_refusal(const json_t *body, const char *secret, struct err *e)
{
	const char *error = id_token_text(body, "error"), *description = id_token_text(body, "error_description");
	json_int_t number = json_integer_value(json_array_get(json_object_get(body, "error_codes"), 0));
	char code[32] = "";

	if (number > 0)
		(void)snprintf(code, sizeof code, ", AADSTS%lld", (long long)number);
	(void)err_set(e, -EACCES, "the provider refused the request (%.*s%s): %s%s",
		      (int)strspn(error, "abcdefghijklmnopqrstuvwxyz_"), error, code,
		      strcmp(error, "invalid_client") == 0 ? "check oidc.client-id and oidc.secret" : "log in again",
		      description[0] ? "; it reports" : "");
	http_quote(description, strlen(description), (const char *[]){secret, NULL}, e);
	return -EACCES;
}

static int post_form(struct exchange *x, const char *url, struct err *e)
{
	struct oauth2_request r = {0};
	struct http_post post = {.url = url};
	int rc;

	buf_append(&r.form, x->in.argument.p, x->in.argument.n);
	oauth2_authenticate(&r, x->in.policy.client_id, x->secret, x->secret[0] && x->metadata.uses_basic);
	if (r.user.data && x->in.operation == OIDC_DEVICE) /* token endpoints may refuse to get it twice */
		form_add(&r.form, "client_id", x->in.policy.client_id);
	post.user = (const char *)r.user.data;
	post.password = (const char *)r.password.data;
	post.body = r.form.data;
	post.body_bytes = r.form.len;
	rc = send_request(x, &post, &x->body, e);
	if (!json_object_get(x->body, "verification_uri")) /* Google */
		(void)json_object_set(x->body, "verification_uri", json_object_get(x->body, "verification_url"));
	pack_response(x->body, &x->response);
	oauth2_request_free(&r);
	if (post.status / 100 == 4 && id_token_text(x->body, "error")[0])
		return explain_refusal(x->body, x->secret, e);
	return rc < 0 ? -EIO : 0;
}

static int redeem(struct exchange *x, struct err *e)
{
	int rc = post_form(x, x->metadata.token_endpoint, e);
	const char *token = id_token_text(x->body, "id_token");

	if (rc == 0 && !token[0])
		return err_set(e, -EACCES, "the provider returned no ID token: allow the scope openid");
	return rc < 0 ? rc : verify(x, (struct message_bin){(const uint8_t *)token, strlen(token)}, e);
}

static int operate(struct exchange *x, struct err *e)
{
	bool is_cached =
		x->in.operation != OIDC_DISCOVER && x->in.metadata.n > 0 &&
		message_decode(&oidc_metadata_type, x->in.metadata.p, x->in.metadata.n, &x->metadata, NULL) == 0;

	if (!is_cached && discover(x, e) < 0)
		return -EIO;
	switch (x->in.operation) {
	case OIDC_VERIFY:
		return verify(x, x->in.argument, e);
	case OIDC_DEVICE:
		return x->metadata.device_endpoint[0]
			       ? post_form(x, x->metadata.device_endpoint, e)
			       : err_set(e, -EACCES,
					 "the provider does not offer the device flow: use kedge login --browser");
	case OIDC_TOKEN:
		return redeem(x, e);
	default:
		return 0;
	}
}

static int read_input(struct buf *bytes, struct oidc_input *ret, struct err *e)
{
	ssize_t n;

	while ((n = pread(WORKER_INPUT_FD, buf_reserve(bytes, CHUNK_BYTES), CHUNK_BYTES, (off_t)bytes->len)) > 0)
		bytes->len += (size_t)n;
	if (n < 0 || message_decode(&oidc_input_type, bytes->data, bytes->len, ret, NULL) < 0)
		return err_set(e, -EINVAL, "invalid input");
	return 0;
}

static int write_output(const struct oidc_output *out, struct err *e)
{
	struct buf bytes = {0};
	bool is_written;

	message_encode(&oidc_output_type, out, &bytes);
	is_written = fwrite(bytes.data, bytes.len, 1, stdout) == 1 && fflush(stdout) == 0;
	buf_free(&bytes);
	return is_written ? 0 : err_set(e, -EIO, "write the result: %s", strerror(errno));
}

static int oidc_run(const struct worker *w, struct err *e)
{
	struct exchange x = {.worker = w};
	struct buf input = {0};
	struct err reason = {0};
	int rc = read_input(&input, &x.in, e);

	if (rc == 0) {
		x.ca = copy_text(x.in.ca);
		x.secret = copy_text(x.in.secret);
		rc = operate(&x, &reason);
		x.out.outcome = rc == 0 ? OIDC_SUCCEEDED : rc == -EACCES ? OIDC_REFUSED : OIDC_UNREACHABLE;
		text_fit(x.out.reason, sizeof x.out.reason, rc == 0 ? "" : reason.text);
		x.out.metadata = view(&x.fetched);
		x.out.response = view(&x.response);
		rc = write_output(&x.out, e);
	}
	json_decref(x.body);
	id_token_free(&x.token);
	buf_free(&x.response);
	buf_free(&x.fetched);
	buf_free(&input);
	free(x.secret);
	free(x.ca);
	return rc;
}

const struct worker_task identity_tasks[] = {{WORKER_LDAP, ldap_run}, {WORKER_OIDC, oidc_run}, {0}};
