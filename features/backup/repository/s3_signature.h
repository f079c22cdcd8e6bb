/* SPDX-License-Identifier: Apache-2.0
 * Signature Version 4 for S3. libcurl 8.14 to 8.18 signs an escaped "+" as a space, so its signer cannot be used. */
#ifndef KEDGE_REPOSITORY_S3_SIGNATURE_H
#define KEDGE_REPOSITORY_S3_SIGNATURE_H

#include "features/backup/repository/format.h"

struct curl_slist;

/* [any] Signs a request: appends the host, the hash of @body (may be NULL), the date and the authorization to @headers.
 * The query of @url must be in canonical form. Existing headers must be "name:value", in lower case, sorted, and must
 * sort before "host". */
void s3_sign(const struct repository_location *location, const char *method, const char *url, const struct buf *body,
	     struct curl_slist **headers);

#endif
