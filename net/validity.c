/* SPDX-License-Identifier: Apache-2.0
 * When the certificates of a chain or a bundle expire. */
#include "net/validity.h"

#include "net/net.h"

#include <string.h>

#define BEGIN "-----BEGIN CERTIFICATE-----"

struct net_validity net_validity_of(const char *pem)
{
	struct net_validity v = {0};
	const char *at = strstr(pem, BEGIN);

	while (at) {
		const char *next = strstr(at + 1, BEGIN);
		struct buf one = {0};
		usec_t end = 0;

		buf_append(&one, at, next ? (size_t)(next - at) : strlen(at));
		if (net_pki_inspect(&one, NULL, &end, NULL) == 0) {
			v.first_end = v.first_end && v.first_end < end ? v.first_end : end;
			v.last_end = v.last_end > end ? v.last_end : end;
		}
		buf_free(&one);
		at = next;
	}
	return v;
}
