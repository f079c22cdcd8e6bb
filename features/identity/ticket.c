/* SPDX-License-Identifier: Apache-2.0
 * A ticket is "EXPIRY RANDOM PROVIDER REDIRECT_URI". Each secret is an HMAC of it. */
#include "features/identity/ticket.h"

#include "base/codec.h"
#include "base/crypto.h"
#include "features/identity/auth/auth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_BYTES 32

static bool is_redirect_uri(const char *uri)
{
	static const char scheme[] = "https://";
	static const char host[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:[]";

	if (strncmp(uri, IDENTITY_LOOPBACK, strlen(IDENTITY_LOOPBACK)) == 0) {
		size_t digits = strspn(uri + strlen(IDENTITY_LOOPBACK), "0123456789");

		return digits > 0 && digits <= 5 && strcmp(uri + strlen(IDENTITY_LOOPBACK) + digits, "/") == 0;
	}
	if (strlen(uri) >= IDENTITY_REDIRECT_BYTES_MAX || strncmp(uri, scheme, strlen(scheme)) != 0)
		return false;
	uri += strlen(scheme);
	return strspn(uri, host) > 0 && strcmp(uri + strspn(uri, host), "/") == 0;
}

bool identity_ticket_new(const char *provider, const char *redirect_uri, usec_t now,
			 char ret[IDENTITY_TICKET_BYTES_MAX])
{
	unsigned long long expires = now + IDENTITY_TICKET_LIFETIME;
	char secret[AUTH_SECRET_BYTES];

	auth_secret_new(secret);
	return is_redirect_uri(redirect_uri) && snprintf(ret, IDENTITY_TICKET_BYTES_MAX, "%llu %s %s %s", expires,
							 secret, provider, redirect_uri) < IDENTITY_TICKET_BYTES_MAX;
}

static void encode(const uint8_t hash[HASH_BYTES], char ret[IDENTITY_DERIVED_BYTES])
{
	base64_encode(hash, HASH_BYTES, ret);
	for (char *c = ret; *c; c++)
		*c = *c == '+' ? '-' : *c == '/' ? '_' : *c == '=' ? '\0' : *c;
}

static void derive(const uint8_t *key, const char *purpose, const char *ticket, char ret[IDENTITY_DERIVED_BYTES])
{
	struct buf message = {0};
	uint8_t hash[HASH_BYTES];

	buf_printf(&message, "%s %s", purpose, ticket);
	crypto_hmac_sha256(key, IDENTITY_TICKET_KEY_BYTES, message.data, message.len, hash);
	encode(hash, ret);
	buf_free(&message);
}

void identity_challenge(const char *verifier, char ret[IDENTITY_DERIVED_BYTES])
{
	uint8_t hash[HASH_BYTES];

	crypto_sha256(verifier, strlen(verifier), hash);
	encode(hash, ret);
}

bool identity_ticket_open(const uint8_t key[IDENTITY_TICKET_KEY_BYTES], const char *ticket, usec_t now,
			  struct identity_ticket *ret)
{
	static_assert(sizeof ret->provider == 64 && sizeof ret->redirect_uri == 288, "the widths below");
	*ret = (struct identity_ticket){0};
	if (sscanf(ticket, "%*s %*s %63s %287s", ret->provider, ret->redirect_uri) != 2 ||
	    strtoull(ticket, NULL, 10) <= now)
		return false;
	ret->age = now + IDENTITY_TICKET_LIFETIME - strtoull(ticket, NULL, 10);
	derive(key, "state", ticket, ret->state);
	derive(key, "nonce", ticket, ret->nonce);
	derive(key, "verifier", ticket, ret->verifier);
	identity_challenge(ret->verifier, ret->challenge);
	return true;
}

bool identity_ticket_has_state(const struct identity_ticket *t, const char *state)
{
	return strlen(state) == strlen(t->state) && crypto_is_equal(state, t->state, strlen(state));
}
