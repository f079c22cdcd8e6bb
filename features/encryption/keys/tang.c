/* SPDX-License-Identifier: Apache-2.0
 * The tang protocol, through libjose. The ciphertext is a JWE in the format of clevis, in its JSON serialization.
 *
 * Wrapping encrypts to the server's advertised exchange key. Unwrapping is the McCallum-Relyea exchange: the request is
 * blinded with a random key, so neither the server nor the network learns the secret. */
#include "features/encryption/keys/internal.h"

#include <errno.h>
#include <jose/jose.h>
#include <stdlib.h>
#include <string.h>

#define DIGEST_BYTES     32
#define THUMBPRINT_BYTES 44

static bool thumbprint(const json_t *key, char ret[THUMBPRINT_BYTES])
{
	uint8_t digest[DIGEST_BYTES];

	memset(ret, 0, THUMBPRINT_BYTES);
	return jose_jwk_thp_buf(NULL, key, "S256", digest, sizeof digest) == sizeof digest &&
	       jose_b64_enc_buf(digest, sizeof digest, ret, THUMBPRINT_BYTES - 1) == THUMBPRINT_BYTES - 1;
}

/* The first key of @set that permits @operation and, unless it is NULL, has the thumbprint @wanted. */
static const json_t *find_key(const json_t *set, const char *operation, const char *wanted)
{
	const json_t *keys = json_object_get(set, "keys");
	char actual[THUMBPRINT_BYTES];

	for (size_t i = 0; i < json_array_size(keys); i++) {
		const json_t *key = json_array_get(keys, i);

		if (jose_jwk_prm(NULL, key, true, operation) && thumbprint(key, actual) &&
		    (!wanted || strcmp(actual, wanted) == 0))
			return key;
	}
	return NULL;
}

/* After a rotation, the pinned key still signs the advertisement but is no longer part of it. Its public half would
 * then have to come from somewhere else, so the administrator pins the new key. */
static int fetch_keys(const struct task *t, json_t **ret, struct err *e)
{
	struct http_request r = {0};
	json_auto_t *signed_set = NULL, *set = NULL;
	const json_t *pinned;
	int rc;

	http_set_path(t, &r, "/adv");
	rc = http_send(t, &r, &signed_set, e);
	if (rc < 0 || r.status != 200)
		return rc < 0 ? rc : http_error(t, r.status, NULL, e);
	if (json_text_at(signed_set, "payload", NULL))
		set = jose_b64_dec_load(json_object_get(signed_set, "payload"));
	if (!json_is_array(json_object_get(set, "keys")))
		return err_set(e, -EAGAIN, "the response is not a tang advertisement: check url");
	pinned = find_key(set, "verify", t->provider.thumbprint);
	if (!pinned)
		return err_set(e, -EINVAL,
			       "the server does not advertise the pinned key: if its keys were rotated, set thumbprint "
			       "to the output of tang-show-keys on the server");
	if (!jose_jws_ver(NULL, signed_set, NULL, pinned, false))
		return err_set(e, -EINVAL, "the pinned key did not sign the advertisement: check url and the network");
	*ret = json_incref(set);
	return 0;
}

/* libjose puts the ephemeral key into an unprotected header, and clevis expects it in the protected one. */
static bool encrypt_to(json_t *jwe, const json_t *key, const struct message_bin *share)
{
	json_auto_t *content_key = json_object();

	if (!jose_jwe_enc_jwk(NULL, jwe, NULL, key, content_key) ||
	    json_object_set_new(jwe, "protected", jose_jwe_hdr(jwe, jwe)) < 0)
		return false;
	(void)json_object_del(jwe, "header");
	return jose_jwe_enc_cek(NULL, jwe, content_key, share->p, share->n);
}

static int wrap(struct task *t, struct err *e)
{
	json_auto_t *set = NULL, *key = NULL, *jwe = NULL;
	int rc = fetch_keys(t, &set, e);
	char kid[THUMBPRINT_BYTES], *text;

	if (rc < 0)
		return rc;
	key = json_deep_copy(find_key(set, "deriveKey", NULL));
	if (!key || !thumbprint(key, kid))
		return err_set(e, -EINVAL, "the server has no exchange key: run tangd-keygen there");
	(void)json_object_del(key, "key_ops");
	(void)json_object_del(key, "alg");
	jwe = json_pack("{s:{s:s,s:s,s:s,s:{s:s,s:{s:s,s:O}}}}", "protected", "alg", "ECDH-ES", "enc", "A256GCM", "kid",
			kid, "clevis", "pin", "tang", "tang", "url", t->provider.url, "adv", set);
	if (!jwe || !encrypt_to(jwe, key, &t->request.input))
		return err_set(e, -EINVAL, "cannot encrypt with the server's exchange key");
	text = json_dumps(jwe, JSON_COMPACT);
	CHECK(text != NULL);
	buf_append(&t->output, text, strlen(text));
	free(text);
	return 0;
}

static json_t *as_exchange_key(const json_t *key)
{
	json_t *copy = json_deep_copy(key);

	(void)json_object_set_new(copy, "alg", json_string("ECMR"));
	return copy;
}

/* ECMR multiplies if the first key is private, adds if only the second is, and otherwise subtracts. */
static int recover(const struct task *t, const json_t *header, const json_t *server, json_t **ret, struct err *e)
{
	json_auto_t *client = as_exchange_key(json_object_get(header, "epk"));
	json_auto_t *blind = json_pack("{s:s,s:s}", "alg", "ECMR", "crv", json_text_at(client, "crv", NULL));
	json_auto_t *sum = NULL, *response = NULL, *excess = NULL;
	struct http_request r = {.headers = {{"Content-Type", "application/jwk+json"}}};
	int rc;

	if (!blind || !jose_jwk_gen(NULL, blind) || !(sum = jose_jwk_exc(NULL, client, blind)))
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	(void)json_object_set_new(sum, "alg", json_string("ECMR"));
	r.json = sum;
	http_set_path(t, &r, "/rec/%s", json_text_at(header, "kid", NULL));
	rc = http_send(t, &r, &response, e);
	if (rc == 0 && r.status == 404)
		return err_set(e, -EINVAL, "the server does not have the key any more: restore it on the server");
	if (rc < 0 || r.status != 200)
		return rc < 0 ? rc : http_error(t, r.status, NULL, e);
	excess = jose_jwk_exc(NULL, blind, server);
	if (!excess || !json_text_at(response, "kty", NULL) || !jose_jwk_pub(NULL, response) ||
	    !(*ret = jose_jwk_exc(NULL, response, excess)))
		return err_set(e, -EAGAIN, "the response is not from a tang server");
	return 0;
}

static int unwrap(struct task *t, struct err *e)
{
	json_auto_t *jwe = json_loadb((const char *)t->request.input.p, t->request.input.n, 0, NULL);
	json_auto_t *header = json_is_object(jwe) ? jose_jwe_hdr(jwe, jwe) : NULL, *secret = NULL;
	const json_t *set = json_object_get(json_object_get(json_object_get(header, "clevis"), "tang"), "adv");
	const char *kid = json_text_at(header, "kid", NULL);
	const json_t *server = kid ? find_key(set, "deriveKey", kid) : NULL;
	size_t n = 0;
	void *share;
	int rc;

	if (!server)
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	rc = recover(t, header, server, &secret, e);
	if (rc < 0)
		return rc;
	share = jose_jwe_dec(NULL, jwe, NULL, secret, &n);
	if (!share)
		return err_set(e, -EINVAL, "the server's response does not decrypt the key");
	buf_append(&t->output, share, n);
	free(share);
	return 0;
}

int tang_run(struct task *t, struct err *e)
{
	return t->request.operation == KEYS_WRAP ? wrap(t, e) : unwrap(t, e);
}
