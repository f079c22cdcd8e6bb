/* SPDX-License-Identifier: Apache-2.0
 * The messages of kedge-git. */
#include "features/gitops/protocol.h"

#include "base/helper.h"

#include <sys/socket.h>

#define CHUNK_BYTES (64u << 10)

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct gitops_request
TYPE(gitops_request, 1, F(STR, spec.url), F(STR, spec.branch), F(STR, spec.directory), F(STR, spec.signers),
     F(STR, spec.user), F(STR, spec.ca), F(STR, spec.accept_rewrite), F(STR, token), F(STR, applied), F(STR, known),
     F(STR, proxy), F(STR, no_proxy), F(STR, ca_file), F(STR, spec.tag), F(STR, spec.gpg_keys), F(STR, spec.host_keys),
     F(U32, back));
#undef T

#define T struct gitops_response
TYPE(gitops_response, 2, F(U32, state), F(STR, head), F(STR, error.text), F(U32, missed));
#undef T

bool gitops_send(int fd, const struct buf *message)
{
	return helper_send(fd, message->data, message->len) == 0;
}

bool gitops_receive(int fd, usec_t timeout, const _Atomic bool *cancel, struct buf *ret)
{
	usec_t deadline = clock_boottime() + timeout;

	while (clock_boottime() < deadline && ret->len <= GITOPS_BUNDLE_BYTES_MAX + CHUNK_BYTES &&
	       helper_poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, deadline, cancel) == 0) {
		ssize_t n = recv(fd, buf_reserve(ret, CHUNK_BYTES), CHUNK_BYTES, 0);

		if (n <= 0)
			return n == 0;
		ret->len += (size_t)n;
	}
	return false;
}
