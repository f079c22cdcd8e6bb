/* SPDX-License-Identifier: Apache-2.0
 * Gets an access token from an OAuth 2.0 server. */
#include "agent/worker/task.h"

#include "base/codec.h"
#include "net/http/http.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <string.h>

bool oauth2_is_token(const char *text)
{
	size_t n = 0;

	while (isgraph((unsigned char)text[n]))
		n++;
	return n > 0 && n < OAUTH2_TOKEN_BYTES_MAX && text[n] == '\0';
}

static int request_token(const struct worker *w, const struct oauth2_client *client, bool uses_basic,
			 struct http_post *post, struct err *e)
{
	struct oauth2_request r = {0};
	int rc;

	if (client->refresh_token) {
		form_add(&r.form, "grant_type", "refresh_token");
		form_add(&r.form, "refresh_token", client->refresh_token);
	} else {
		oauth2_grant_client(&r, client->scope);
	}
	oauth2_authenticate(&r, client->id, client->secret, uses_basic);
	post->user = (const char *)r.user.data;
	post->password = (const char *)r.password.data;
	post->body = r.form.data;
	post->body_bytes = r.form.len;
	post->response->len = 0;
	rc = http_post(w, post, e);
	oauth2_request_free(&r);
	return rc;
}

/* Servers accept the credentials in the form, as Microsoft Entra ID documents, or by basic authentication. */
int oauth2_get_token(const struct worker *w, const struct oauth2_client *client, struct buf *ret,
		     uint64_t *ret_lifetime_sec, struct err *e)
{
	static const char *const headers[] = {"Accept: application/json", NULL};
	struct buf body = {0};
	struct http_post post = {.url = client->token_url, .headers = headers, .response = &body};
	int rc = request_token(w, client, false, &post, e);
	struct oauth2_response r;
	json_t *response;

	if (post.status == 400 || post.status == 401)
		rc = request_token(w, client, true, &post, e);
	response = body.len ? json_loadb((const char *)body.data, body.len, 0, NULL) : NULL;
	r = oauth2_parse(response);
	if (rc < 0) {
		if (r.reason)
			http_quote(r.reason, strcspn(r.reason, "\r\n"),
				   (const char *[]){client->secret, client->refresh_token, NULL}, e);
	} else if (!r.token || !oauth2_is_token(r.token)) {
		rc = err_set(e, -EINVAL, "the response has no valid access_token; check oauth2.token-url");
	} else {
		ret->len = 0;
		buf_append(ret, r.token, strlen(r.token));
		*ret_lifetime_sec = r.lifetime_sec;
	}
	json_decref(response);
	buf_free(&body);
	return rc < 0 ? err_wrap(e, rc, "get an access token") : 0;
}
