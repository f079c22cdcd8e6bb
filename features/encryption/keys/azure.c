/* SPDX-License-Identifier: Apache-2.0
 * Azure Key Vault, with the client credentials of an application. The ciphertext is JSON: {version, value}. */
#include "features/encryption/keys/internal.h"

#include "net/http/http.h"

#include <errno.h>
#include <jose/b64.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define API_VERSION "?api-version=7.4"
#define ALGORITHM   "RSA-OAEP-256"

/* Each cloud, and Managed HSM, has its own scope: the vault's domain. */
static void begin_grant(const char *url, struct oauth2_request *ret)
{
	const char *host = strstr(url, "//"), *domain = host ? host + strcspn(host + 2, "./") + 2 : "";
	char scope[KEY_PROVIDER_TEXT_BYTES_MAX + 32];

	if (strncmp(domain, ".vault.", strlen(".vault.")) != 0 &&
	    strncmp(domain, ".managedhsm.", strlen(".managedhsm.")) != 0)
		domain = ".vault.azure.net";
	(void)snprintf(scope, sizeof scope, "https://%.*s/.default", (int)strcspn(domain + 1, ":/"), domain + 1);
	oauth2_grant_client(ret, scope);
}

static int explain_login(const struct task *t, long status, const json_t *response, struct err *e)
{
	struct oauth2_response r = oauth2_parse(response);
	int rc = http_error(t, status, r.reason, e);

	if (rc == -EINVAL && r.error && strcmp(r.error, "invalid_client") == 0)
		rc = -EKEYREJECTED;
	(void)err_wrap(e, rc, "get an access token");
	return rc;
}

/* Appends the value of the Authorization header to @ret. */
static int log_in(const struct task *t, struct buf *ret, struct err *e)
{
	struct http_request r = {0};
	json_auto_t *response = NULL;
	struct oauth2_request grant = {0};
	const char *token;
	int rc;

	memcpy(r.url, t->provider.token_url, sizeof t->provider.token_url);
	begin_grant(t->provider.url, &grant);
	oauth2_authenticate(&grant, t->provider.client_id, t->provider.credential, false);
	r.form = (const char *)grant.form.data;
	rc = http_send(t, &r, &response, e);
	oauth2_request_free(&grant);
	if (rc < 0 || r.status != 200)
		return rc < 0 ? rc : explain_login(t, r.status, response, e);
	token = oauth2_parse(response).token;
	if (!token)
		return err_set(e, -EAGAIN, "the response has no access token: check token-url");
	buf_printf(ret, "Bearer %s", token);
	buf_append(ret, "", 1);
	return 0;
}

/* A POST of @value to the operation @action of one key version, or with a NULL @version, a GET of the latest. */
static int call(const struct task *t, const char *authorization, const char *version, const char *action,
		const json_t *value, json_t **ret, struct err *e)
{
	struct http_request r = {.headers = {{"Authorization", authorization}, {"Content-Type", "application/json"}}};
	json_auto_t *body = version ? json_pack("{s:s,s:O}", "alg", ALGORITHM, "value", value) : NULL;
	int rc;

	r.json = body;
	if (version)
		http_set_path(t, &r, "/keys/%s/%s/%s" API_VERSION, t->provider.key, version, action);
	else
		http_set_path(t, &r, "/keys/%s" API_VERSION, t->provider.key);
	rc = http_send(t, &r, ret, e);
	if (rc < 0 || r.status == 200)
		return rc;
	rc = http_error(t, r.status, json_text_at(*ret, "error", "message", NULL), e);
	(void)err_wrap(e, rc, "%s %s", action, t->provider.key);
	return rc;
}

static bool is_version(const char *text)
{
	return text && text[0] && strlen(text) < NAME_BYTES_MAX && !text[strspn(text, "0123456789abcdefABCDEF")];
}

/* Only the version is taken from the key's ID: the token must not go to a host that a response names. */
static int wrap(struct task *t, const char *authorization, struct err *e)
{
	json_auto_t *share = jose_b64_enc(t->request.input.p, t->request.input.n), *key = NULL, *response = NULL;
	int rc = call(t, authorization, NULL, "get", NULL, &key, e);
	const char *id = json_text_at(key, "key", "kid", NULL), *value;
	const char *version = id && strrchr(id, '/') ? strrchr(id, '/') + 1 : NULL;

	if (rc < 0 || !is_version(version))
		return rc < 0 ? rc : err_set(e, -EAGAIN, "the response has no key ID: check url");
	rc = call(t, authorization, version, "wrapkey", share, &response, e);
	value = json_text_at(response, "value", NULL);
	if (rc < 0 || !value || !value[0] || value[strspn(value, JOSE_B64_MAP "=")])
		return rc < 0 ? rc : err_set(e, -EAGAIN, "the response has no wrapped key: check url");
	buf_printf(&t->output, "{\"version\":\"%s\",\"value\":\"%s\"}", version, value);
	return 0;
}

static int unwrap(struct task *t, const char *authorization, struct err *e)
{
	json_auto_t *stored = json_loadb((const char *)t->request.input.p, t->request.input.n, 0, NULL);
	json_auto_t *response = NULL;
	const char *version = json_text_at(stored, "version", NULL), *value;
	uint8_t share[KEYS_SHARE_BYTES];
	int rc;

	if (!is_version(version) || !json_text_at(stored, "value", NULL))
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	rc = call(t, authorization, version, "unwrapkey", json_object_get(stored, "value"), &response, e);
	if (rc < 0)
		return rc;
	value = json_text_at(response, "value", NULL);
	if (!value || jose_b64_dec_buf(value, strcspn(value, "="), share, sizeof share) != sizeof share)
		return err_set(e, -EAGAIN, "the response has no key: check url");
	buf_append(&t->output, share, sizeof share);
	return 0;
}

int azure_run(struct task *t, struct err *e)
{
	struct buf authorization = {0};
	int rc = log_in(t, &authorization, e);

	if (rc == 0)
		rc = (t->request.operation == KEYS_WRAP ? wrap : unwrap)(t, (const char *)authorization.data, e);
	buf_free(&authorization);
	return rc;
}
