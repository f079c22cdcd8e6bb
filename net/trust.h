/* SPDX-License-Identifier: Apache-2.0
 * Whom this process trusts (docs/internals/certificates.md). Other directories get this through net/net.h.
 *
 * Everyone needs a certificate from the current CA. Only together with a member's pinned key does another CA of this
 * cluster suffice: the first one, or one that it has cross-signed. Only a user's certificate expires: the dates of
 * members and of CAs are ignored, so that no clock can lock a member out. */
#ifndef KEDGE_NET_TRUST_H
#define KEDGE_NET_TRUST_H

#include "base/base.h"

#define NET_KEY_ID_BYTES   33   /* the first 128 bits of the SHA-256 of a DER public key, in hexadecimal, terminated */
#define NET_CERT_BYTES_MAX 2048 /* of a PEM certificate that Kedge issues and its cross-certificate, terminated */

struct net_identity;

struct net_pin {
	uint32_t number;
	bool is_witness;
	char key[NET_KEY_ID_BYTES];
};

/* Until it is set, a process trusts the CA in its files. */
struct net_trust {
	bool is_set;
	char ca_id[NET_KEY_ID_BYTES];      /* "": no CA is trusted */
	char ca[NET_CERT_BYTES_MAX];       /* "": the one in the files */
	char cert[NET_CERT_BYTES_MAX];     /* to present; "": the one in the files */
	char first_ca[NET_CERT_BYTES_MAX]; /* "": the same as @ca */
	size_t n_pins;
	struct net_pin pins[NODES_MAX];
};

/* What a certificate was accepted on. Empty for the local socket. */
struct net_proof {
	char key[NET_KEY_ID_BYTES];
	char ca_id[NET_KEY_ID_BYTES]; /* trusted at that time */
};

/* [any] It applies to all later handshakes. net_recheck() applies it to open connections. */
void net_trust_set(const struct net_trust *trust);
void net_trust_get(struct net_trust *ret);

/* [any] Would the certificate that proved @id still be accepted? Expiry and revocation are not checked. */
bool net_trust_holds(const struct net_identity *id);

/* [any] What the first certificate in @pem claims; nothing is verified. @ret has NET_ROLE_NONE if it names no role.
 * -EINVAL: there is none. */
[[nodiscard]] int net_pki_describe(const struct buf *pem, struct net_identity *ret, usec_t *ret_expires);

/* [any] The ID of the public key of the PEM private key @pem. -EINVAL. */
[[nodiscard]] int net_pki_key_id(const struct buf *pem, char ret[NET_KEY_ID_BYTES]);

/* [worker] Has @ca_cert signed @cert? Dates are ignored. */
bool net_pki_is_issuer(const struct buf *ca_cert, const struct buf *cert);

/* [worker] A new certificate for the key of @cert, valid for @days. -EINVAL unless its subject consists of exactly
 * @common_name and @cluster. */
[[nodiscard]] int net_pki_reissue(const struct buf *ca_key, const struct buf *cert, const char *common_name,
				  const char *cluster, unsigned days, struct buf *ret, struct err *e);

/* [worker] A cross-certificate: one for the key of the CA @ca_cert, signed by @signer_key. -EINVAL. */
[[nodiscard]] int net_pki_cross_sign(const struct buf *signer_key, const struct buf *ca_cert, const char *cluster,
				     struct buf *ret, struct err *e);

#endif
