/* SPDX-License-Identifier: Apache-2.0
 * The methods, the view and the alerts of certificates and CA rotation. Everything is [loop]. */
#ifndef KEDGE_API_CERTS_H
#define KEDGE_API_CERTS_H

#include "agent/api/requests/methods.h"

struct trouble_list;

extern const struct param params_cert_record[], params_cert_revoke[], params_cert_rotate[], params_cert_pin[];

int method_cert_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_cert_record(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_cert_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_cert_rotate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_cert_pin(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

extern const struct result cert_list_result, cert_revoked_result, cert_rotation_result;

/* The rows of the method table. */
/* clang-format off */
#define CERTS_METHODS \
	{"cert.list", METHOD_READ, VERB_READ, "certificate", .is_strict = true, .read = method_cert_list, \
	 .route = "GET /v1/certificates", .result = &cert_list_result, .summary = "List the CA and the certificates"}, \
	{"cert.record", METHOD_CHANGE, VERB_ADMINISTER, "certificate", params_cert_record, .is_strict = true, \
	 .change = method_cert_record, .summary = "List a certificate that was just issued"}, \
	{"cert.revoke", METHOD_DERIVED, VERB_ADMINISTER, "certificate", params_cert_revoke, .is_strict = true, \
	 .change = method_cert_revoke, .route = "POST /v1/certificates/revoke", \
	 .result = &cert_revoked_result, .summary = "Revoke certificates by ID or by name"}, \
	{"cert.rotate_ca", METHOD_DERIVED, VERB_ADMINISTER, "certificate", params_cert_rotate, .is_strict = true, \
	 .change = method_cert_rotate, .on_core = true, .route = "POST /v1/certificates/rotate-ca", \
	 .result = &cert_rotation_result, .summary = "Replace the cluster's CA"}, \
	{"cert.pin", METHOD_DERIVED, VERB_ADMINISTER, "certificate", params_cert_pin, .is_strict = true, \
	 .change = method_cert_pin, .summary = "Readmit a member that missed a CA rotation"}
/* clang-format on */

/* Is the certificate of the user @name, once accepted on @proof, neither revoked nor from a withdrawn CA? */
bool certs_is_valid(struct api *api, const char *name, const struct net_proof *proof);

void certs_find_alerts(struct trouble_list *l);

#endif
