/* SPDX-License-Identifier: Apache-2.0
 * The secrets of one login by authorization code. They are derived from a ticket that only the browser keeps, so a
 * login that was merely started takes no memory on the node. Everything is [any]. */
#ifndef KEDGE_IDENTITY_TICKET_H
#define KEDGE_IDENTITY_TICKET_H

#include "base/base.h"

#define IDENTITY_TICKET_BYTES_MAX   512
#define IDENTITY_TICKET_KEY_BYTES   32
#define IDENTITY_TICKET_LIFETIME    (USEC_PER_SEC * 10 * 60)
#define IDENTITY_REDIRECT_BYTES_MAX 288
#define IDENTITY_DERIVED_BYTES      48 /* 256 bits in base64url, terminated */

#define IDENTITY_LOOPBACK "http://127.0.0.1:"

struct identity_ticket {
	usec_t age;
	char provider[NAME_BYTES_MAX];
	char redirect_uri[IDENTITY_REDIRECT_BYTES_MAX];
	char state[IDENTITY_DERIVED_BYTES], nonce[IDENTITY_DERIVED_BYTES];
	char verifier[IDENTITY_DERIVED_BYTES], challenge[IDENTITY_DERIVED_BYTES]; /* PKCE, with S256 */
};

/* False: @redirect_uri is not https://HOST/, https://HOST:PORT/ or http://127.0.0.1:PORT/. @now is on a clock that
 * lasts as long as the key. */
bool identity_ticket_new(const char *provider, const char *redirect_uri, usec_t now,
			 char ret[IDENTITY_TICKET_BYTES_MAX]);

/* False: it is malformed or has expired. A ticket is authentic only if the response has the state in @ret. */
bool identity_ticket_open(const uint8_t key[IDENTITY_TICKET_KEY_BYTES], const char *ticket, usec_t now,
			  struct identity_ticket *ret);

/* The PKCE challenge of @verifier, with S256. */
void identity_challenge(const char *verifier, char ret[IDENTITY_DERIVED_BYTES]);

/* In constant time. */
bool identity_ticket_has_state(const struct identity_ticket *t, const char *state);

#endif
