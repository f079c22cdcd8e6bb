/* SPDX-License-Identifier: Apache-2.0
 * When the certificates of a chain or a bundle expire. */
#ifndef KEDGE_NET_VALIDITY_H
#define KEDGE_NET_VALIDITY_H

#include "base/base.h"

struct net_validity {
	usec_t first_end, last_end; /* on the wall clock; 0: there is no certificate */
};

/* [any] Certificates that cannot be parsed are skipped. */
struct net_validity net_validity_of(const char *pem);

#endif
