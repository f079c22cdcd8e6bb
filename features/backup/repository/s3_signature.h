/* SPDX-License-Identifier: Apache-2.0
 * Signature Version 4 for S3. libcurl 8.14 to 8.18 signs an escaped "+" as a space, so its signer cannot be used. */
#ifndef KEDGE_REPOSITORY_S3_SIGNATURE_H
#define KEDGE_REPOSITORY_S3_SIGNATURE_H

#include "features/backup/repository/format.h"

struct curl_slist;

/* [any] Add the host, the date, the hash of @body (may be NULL) and the authorization to @headers. The query of @url
 * must be canonical. The headers so far must be "name:value", in lower case, sorted, and before "host". */
void s3_sign(const struct repository_location *location, const char *method, const char *url, const struct buf *body,
	     struct curl_slist **headers);

#endif
