/* SPDX-License-Identifier: Apache-2.0
 * Who makes a request, and the one function that decides what they may do. */
#ifndef KEDGE_API_AUTHORIZE_H
#define KEDGE_API_AUTHORIZE_H

#include "net/net.h"
#include "store/store.h"

/* Set by the node that authenticated the request, and forwarded with it. */
struct principal {
	enum net_role role; /* NONE: the holder of a join token */
	char name[PRINCIPAL_BYTES_MAX];
	char source[ADDRESS_BYTES_MAX]; /* the client's IP address, or "local socket"; empty: unknown */
	bool is_relayed; /* a node composed the request on the principal's behalf, after an upload or a join handshake
			  */
};

enum verb {
	VERB_REPORT, /* state that only nodes know; first, so that a method without a verb is closed to users */
	VERB_READ,
	VERB_WRITE, /* create or update */
	VERB_DELETE,
	VERB_USE,        /* refer to the object from another one */
	VERB_OPERATE,    /* start, stop, export, verify, open a console */
	VERB_ADMINISTER, /* override a safety rule, or reach into a node */
	VERB_JOIN,
	VERBS,
};

/* The weakest role for each class of verbs; @write also covers deleting and operating. Unset means admin. */
struct access {
	enum net_role read, write, use;
};

/* [any] May @who apply @verb to the object of @kind named @object? A NULL @object asks about any object, and a NULL
 * @kind about any registered kind; the handler must then ask again for each object. */
bool authorize(const struct principal *who, enum verb verb, const char *kind, const char *object);

/* [any] authorize() as 0 or PROTO_E_DENIED, with the reason in @e. */
int authorize_or_deny(const struct principal *who, enum verb verb, const char *kind, const char *object,
		      struct err *e) KEDGE_MUST_CHECK;

/* [any] The weakest role that authorize() accepts, for messages and API descriptions. */
enum net_role authorize_weakest_role(enum verb verb, const char *kind);

/* [any] */
const char *verb_name(enum verb verb);
const char *role_name(enum net_role role);

#endif
