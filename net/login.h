/* SPDX-License-Identifier: Apache-2.0
 * Certificates from `kedge login`, and the connection that obtains one. Other directories get this through net/net.h.
 *
 * Their common name is "login:NAME". It gives the role MEMBER without a grant, which allows nothing: the rights come
 * from the cluster state. */
#ifndef KEDGE_NET_LOGIN_H
#define KEDGE_NET_LOGIN_H

#include "base/base.h"

#define NET_LOGIN_PREFIX "login:"

struct net_client;
struct net_identity;

/* [any] */
bool net_identity_is_login(const struct net_identity *id);

/* [worker] Like net_pki_sign(), for the common name NET_LOGIN_PREFIX @name, until @expires on the wall clock. */
[[nodiscard]] int net_pki_sign_login(const struct buf *ca_key, const struct buf *ca_cert, const struct buf *csr_pem,
				     const char *name, const char *cluster, usec_t expires, struct buf *ret_cert,
				     struct err *e);

/* [worker] Connect to the kedge-web at @address without a client certificate, and verify it against the PEM @ca_cert.
 * If that is NULL, the server is not verified: send nothing secret, and trust nothing that it returns. */
[[nodiscard]] int net_client_https_anonymous(const char *address, const struct buf *ca_cert, usec_t timeout,
					     struct net_client **ret, struct err *e);

#endif
