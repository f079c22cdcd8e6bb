/* SPDX-License-Identifier: Apache-2.0
 * Vault's transit and KV version 2 engines, with an AppRole or a token. */
#include "features/encryption/keys/internal.h"

#include "base/mask.h"
#include "base/codec.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define REVOKE_MS 2000

struct vault {
	struct task *task;
	char token[KEYS_CREDENTIAL_BYTES_MAX];
};

static const char *or_default(const char *value, const char *preset)
{
	return value[0] ? value : preset;
}

static const char *reason_of(const json_t *response)
{
	const char *text = json_string_value(json_array_get(json_object_get(response, "errors"), 0));
	const char *item = text ? strrchr(text, '*') : NULL; /* "2 errors occurred:\n\t* ...\n\t* ...\n\n" */

	return item ? item + 1 + (item[1] == ' ') : text;
}

static int send_to(const struct vault *v, struct http_request *r, json_t **ret, struct err *e)
{
	const char *const headers[][2] = {{"Content-Type", "application/json"},
					  {"X-Vault-Token", v->token},
					  {"X-Vault-Namespace", v->task->provider.vault_namespace}};

	memcpy(r->headers, headers, sizeof headers);
	json_decref(*ret);
	*ret = NULL;
	return http_send(v->task, r, ret, e);
}

static int log_in(struct vault *v, struct err *e)
{
	const struct keys_provider *p = &v->task->provider;
	json_auto_t *body = json_pack("{s:s,s:s}", "role_id", p->role_id, "secret_id", p->credential), *response = NULL;
	struct http_request r = {.json = body};
	const char *token;
	int rc;

	v->token[0] = '\0';
	http_set_path(v->task, &r, "/v1/auth/%s/login", or_default(p->auth_mount, "approle"));
	rc = send_to(v, &r, &response, e);
	if (rc < 0)
		return rc;
	if (r.status / 100 == 4 && !reason_of(response)) /* a proxy's page: Vault has not seen the credential */
		return err_set(e, -EAGAIN, "HTTP %ld is not from Vault's login: check url and the proxy", r.status);
	if (r.status == 400 && !strstr(reason_of(response), "source address")) /* that does not count for a lockout */
		return err_set(e, -EKEYREJECTED, "Vault rejected the role ID or the secret ID: update the secret");
	if (r.status == 403) /* a lockout expires, and attempts during it do not count */
		return err_set(e, -EINVAL,
			       "Vault denied the login: unlock the role (vault read sys/locked-users), or check "
			       "auth-mount and namespace");
	if (r.status != 200)
		return http_error(v->task, r.status, reason_of(response), e);
	token = json_text_at(response, "auth", "client_token", NULL);
	if (!token || !token[0] || strlen(token) >= sizeof v->token)
		return err_set(e, -EAGAIN, "the response has no token: check url");
	memcpy(v->token, token, strlen(token) + 1);
	return 0;
}

/* Otherwise, Vault would keep a lease for every call until its token expires. */
static void log_out(const struct vault *v)
{
	struct http_request r = {.form = "", .timeout_ms = REVOKE_MS};
	json_auto_t *response = NULL;

	http_set_path(v->task, &r, "/v1/auth/token/revoke-self");
	if (send_to(v, &r, &response, NULL) < 0)
		return;
}

static bool is_token_invalid(const struct http_request *r, const json_t *response)
{
	const char *text = json_string_value(json_array_get(json_object_get(response, "errors"), 0));

	return r->status == 403 && text && strstr(text, "invalid token");
}

/* Succeeds with the status 200, and with 404 for the caller to explain. */
static int call(struct vault *v, struct http_request *r, json_t **ret, struct err *e)
{
	int rc = send_to(v, r, ret, e);

	if (rc == 0 && is_token_invalid(r, *ret)) {
		if (!v->task->provider.role_id[0])
			return err_set(e, -EKEYREJECTED, "the token has expired or was revoked: update the secret");
		rc = log_in(v, e);
		if (rc == 0)
			rc = send_to(v, r, ret, e);
	}
	if (rc < 0 || r->status == 200 || r->status == 404)
		return rc;
	if (is_token_invalid(r, *ret))
		return err_set(e, -EAGAIN, "Vault does not accept the token that it has just issued");
	if (r->status == 403)
		return err_set(e, -EINVAL,
			       "permission denied for %s: check that it exists and that the policy allows it",
			       strstr(r->url, "/v1/") + strlen("/v1/"));
	rc = http_error(v->task, r->status, reason_of(*ret), e);
	if (e)
		mask_secret(e->text, v->token);
	return rc;
}

static json_t *base64(const void *p, size_t n)
{
	char *text = xcalloc(1, BASE64_LENGTH(n) + 1);
	json_t *ret;

	base64_encode(p, n, text);
	ret = json_string(text);
	free(text);
	return ret;
}

/* Takes ownership of @value. */
static int transit(struct vault *v, const char *action, const char *field, json_t *value, json_t **ret, struct err *e)
{
	const struct keys_provider *p = &v->task->provider;
	json_auto_t *body = json_pack("{s:o}", field, value);
	struct http_request r = {.json = body};
	int rc;

	if (!p->key[0])
		return err_set(e, -EINVAL, "set key to the name of a transit key");
	if (!body)
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	if (p->context[0])
		(void)json_object_set_new(body, "context", base64(p->context, strlen(p->context)));
	http_set_path(v->task, &r, "/v1/%s/%s/%s", or_default(p->mount, "transit"), action, p->key);
	rc = call(v, &r, ret, e);
	if (rc == 0 && r.status == 404)
		return err_set(e, -EINVAL, "Vault has no transit engine at %s/: check mount",
			       or_default(p->mount, "transit"));
	return rc;
}

static int wrap(struct vault *v, struct err *e)
{
	const struct message_bin *share = &v->task->request.input;
	json_auto_t *response = NULL;
	int rc = transit(v, "encrypt", "plaintext", base64(share->p, share->n), &response, e);
	const char *text = json_text_at(response, "data", "ciphertext", NULL);

	if (rc < 0 || !text || !text[0])
		return rc < 0 ? rc : err_set(e, -EAGAIN, "the response has no ciphertext: check url");
	buf_append(&v->task->output, text, strlen(text));
	return 0;
}

static int unwrap(struct vault *v, struct err *e)
{
	const struct message_bin *input = &v->task->request.input;
	json_auto_t *response = NULL;
	int rc = transit(v, "decrypt", "ciphertext", json_stringn((const char *)input->p, input->n), &response, e);
	const char *text = json_text_at(response, "data", "plaintext", NULL);
	struct buf *share = &v->task->output;

	if (rc < 0)
		return rc;
	if (!text || !base64_decode(text, strlen(text), share) || share->len != KEYS_SHARE_BYTES)
		return err_set(e, -EAGAIN, "the response has no key: check url");
	return 0;
}

static int append_value(const json_t *value, const char *key, struct buf *ret, struct err *e)
{
	char *text = json_is_string(value) ? xstrdup(json_string_value(value))
					   : json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT | JSON_SORT_KEYS);
	int rc = 0;

	if (!text || !text[0] || json_is_null(value))
		rc = err_set(e, -EINVAL, "the secret in Vault has no value for the key '%s'", key);
	else if (text_mistake(text))
		rc = err_set(e, -EINVAL, "the value of '%s' contains control characters: encode it in base64", key);
	else
		buf_append(ret, text, strlen(text));
	free(text);
	return rc;
}

static int fetch(struct vault *v, struct err *e)
{
	const struct secret_vault *from = &v->task->request.from;
	struct http_request r = {0};
	json_auto_t *response = NULL;
	const json_t *data;
	int rc;

	http_set_path(v->task, &r, "/v1/%s/data/%s", from->mount, from->path);
	rc = call(v, &r, &response, e);
	if (rc < 0)
		return rc;
	data = json_object_get(response, "data");
	if (r.status == 404 && json_object_get(data, "metadata"))
		return err_set(e, -EINVAL, "the latest version of %s/%s is deleted in Vault", from->mount, from->path);
	if (r.status == 404)
		return err_set(e, -EINVAL, "%s/%s does not exist in a KV version 2 engine of Vault", from->mount,
			       from->path);
	return append_value(json_object_get(json_object_get(data, "data"), from->key), from->key, &v->task->output, e);
}

static int check_token(struct vault *v, struct err *e)
{
	struct http_request r = {0};
	json_auto_t *response = NULL;
	int rc;

	http_set_path(v->task, &r, "/v1/auth/token/lookup-self");
	rc = call(v, &r, &response, e);
	return rc == 0 && r.status == 404 ? http_error(v->task, r.status, NULL, e) : rc;
}

int vault_run(struct task *t, struct err *e)
{
	bool has_role = t->provider.role_id[0];
	struct vault v = {.task = t};
	int rc = 0;

	memcpy(v.token, t->provider.credential, sizeof v.token);
	if (has_role && (rc = log_in(&v, e)) < 0)
		return rc;
	if (t->request.operation == KEYS_WRAP)
		rc = wrap(&v, e);
	else if (t->request.operation == KEYS_UNWRAP)
		rc = unwrap(&v, e);
	else if (t->request.operation == KEYS_FETCH)
		rc = fetch(&v, e);
	else if (!has_role)
		rc = check_token(&v, e);
	if (has_role && v.token[0])
		log_out(&v);
	return rc;
}
