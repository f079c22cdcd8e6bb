/* SPDX-License-Identifier: Apache-2.0
 * The certificate that every node presents at the management address. A browser's exception applies to one
 * certificate, so the leader issues it into the cluster state. Everything is [loop]. */
#ifndef KEDGE_FEATURES_WEB_API_MANAGEMENT_H
#define KEDGE_FEATURES_WEB_API_MANAGEMENT_H

#include "agent/api/requests/methods.h"
#include "features/load_balancers/kinds/management.h"

/* Zero-initialize. */
struct web_management {
	struct management_spec spec; /* zeroed: there is no management address */
	struct buf key, cert;        /* PEM; empty: not issued yet */

	/* private */
	uint64_t spec_revision, cert_revision;
	char issuer[DIGEST_BYTES_MAX]; /* the CA's fingerprint at the last check */
	usec_t next_check;
	bool is_checking;
	struct change change; /* waits for a settled leader */
};

/* Read the applied state. True: the address or its certificate has changed. */
bool web_management_refresh(struct web_management *m, struct api *api);
/* On the leader: issue, renew or delete the certificate. */
void web_management_step(struct web_management *m, struct api *api, usec_t now);
/* Make the next step check the certificate. */
void web_management_check_soon(struct web_management *m, usec_t now);
/* After the loop has ended. */
void web_management_free(struct web_management *m);

#endif
