/* SPDX-License-Identifier: Apache-2.0
 * The client credentials grant of OAuth 2.0 (RFC 6749, section 4.4). */
#include "base/codec.h"
#include "features/identity/worker/oidc.h"
#include "features/metrics/worker/remote_write.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define LIFETIME_SEC_UNKNOWN 300

bool oauth2_is_token(const char *text)
{
	size_t n = 0;

	while (isgraph((unsigned char)text[n]))
		n++;
	return n > 0 && n < PUSH_TOKEN_BYTES_MAX && text[n] == '\0';
}

/* Some servers send the number as a string. */
static uint64_t lifetime_of(const json_t *value)
{
	if (json_is_string(value))
		return strtoull(json_string_value(value), NULL, 10);
	return json_integer_value(value) > 0 ? (uint64_t)json_integer_value(value) : LIFETIME_SEC_UNKNOWN;
}

static int request_token(const struct worker *w, const struct push_input *in, const char *secret, bool uses_basic,
			 struct http_post *post, struct err *e)
{
	struct buf form = {0}, user = {0}, password = {0};
	int rc;

	buf_printf(&form, "grant_type=client_credentials");
	if (in->scope[0])
		form_add(&form, "scope", in->scope);
	if (uses_basic) {
		percent_append(in->user, PERCENT_COMPONENT, &user);
		percent_append(secret, PERCENT_COMPONENT, &password);
	} else {
		form_add(&form, "client_id", in->user);
		form_add(&form, "client_secret", secret);
	}
	post->user = (const char *)user.data;
	post->password = (const char *)password.data;
	post->body = form.data;
	post->body_bytes = form.len;
	post->response->len = 0;
	rc = http_post(w, post, e);
	buf_free(&form);
	buf_free(&user);
	buf_free(&password);
	return rc;
}

/* Viewers can read the error, so it quotes only the fields that are meant for that. */
static void add_reason(const json_t *response, const char *secret, struct err *e)
{
	const char *reason = json_string_value(json_object_get(response, "error_description"));

	if (!reason)
		reason = json_string_value(json_object_get(response, "error"));
	if (reason && !strstr(reason, secret))
		remote_write_add_reason(reason, strlen(reason), e);
}

/* Servers accept the credentials in the form, as Microsoft Entra ID documents, or by basic authentication. */
int oauth2_get_token(const struct worker *w, const struct push_input *in, const char *secret, struct buf *ret,
		     uint64_t *ret_lifetime_sec, struct err *e)
{
	static const char *const headers[] = {"Accept: application/json", NULL};
	struct buf body = {0};
	struct http_post post = {.url = in->token_url, .headers = headers, .response = &body};
	int rc = request_token(w, in, secret, false, &post, e);
	const char *token;
	json_t *response;

	if (post.status == 400 || post.status == 401)
		rc = request_token(w, in, secret, true, &post, e);
	response = body.len ? json_loadb((const char *)body.data, body.len, 0, NULL) : NULL;
	token = json_string_value(json_object_get(response, "access_token"));
	if (rc < 0) {
		add_reason(response, secret, e);
	} else if (!token || !oauth2_is_token(token)) {
		rc = err_set(e, -EINVAL, "the response has no valid access_token; check oauth2.token-url");
	} else {
		ret->len = 0;
		buf_append(ret, token, strlen(token));
		*ret_lifetime_sec = lifetime_of(json_object_get(response, "expires_in"));
	}
	json_decref(response);
	buf_free(&body);
	return rc < 0 ? err_wrap(e, rc, "get an access token") : 0;
}
