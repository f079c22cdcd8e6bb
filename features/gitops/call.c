/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-git for one request, and waits for its response. */
#include "features/gitops/protocol.h"

#include "base/helper.h"
#include "base/mask.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>

#define CLEANUP_TIME (2 * USEC_PER_SEC)

static int exchange(const struct buf *request, const _Atomic bool *cancel, struct buf *ret, struct err *e)
{
	struct helper git;
	int rc = helper_start(&(struct helper_spec){.program = GITOPS_PROGRAM, .is_stream = true}, &git, e);

	if (rc < 0)
		return rc;
	if (!gitops_send(git.socket, request) || shutdown(git.socket, SHUT_WR) < 0 ||
	    !gitops_receive(git.socket, GITOPS_TIMEOUT, cancel, ret)) {
		rc = err_set(e, -EAGAIN, "the fetch did not finish in time: check the link to the server");
		helper_signal(git.pid, SIGTERM);
		(void)gitops_receive(git.socket, CLEANUP_TIME, NULL, ret);
	}
	helper_stop(&git);
	return rc;
}

static bool is_bundle(const struct buf *bundle)
{
	struct unpack u = {0};
	size_t used = 0;
	bool is_valid = unpack_scan(bundle->data, bundle->len, &used) == 0 && used == bundle->len &&
			unpack_open(&u, bundle->data, bundle->len) == 0 && unpack_is_text(u.root) &&
			unpack_count(u.root) <= GITOPS_DOCUMENTS_MAX;

	unpack_free(&u);
	return is_valid;
}

/* Consumes the response, which leaves the bundle in @data. */
static bool decode(struct buf *data, struct gitops_response *ret)
{
	size_t used = 0;

	if (data->len == 0 || message_decode(&gitops_response_type, data->data, data->len, ret, &used) < 0)
		return false;
	buf_consume(data, used);
	mask_text(ret->error.text, "\n"); /* it may quote the server */
	for (char *c = ret->error.text; (c = strchr(c, '\n'));)
		*c = ' ';
	return ret->state < GITOPS_STATES && (ret->state == GITOPS_UNREACHABLE || source_is_commit(ret->head)) &&
	       (data->len == 0 || is_bundle(data));
}

void gitops_fetch(const struct gitops_request *request, const _Atomic bool *cancel, struct gitops_response *ret)
{
	struct err e = {.text = GITOPS_PROGRAM " exited unexpectedly: see the journal of the leader"};
	struct buf message = {0}, data = {0};

	message_encode(&gitops_request_type, request, &message);
	if (exchange(&message, cancel, &data, &e) == 0 && decode(&data, ret)) {
		ret->bundle = data;
		mask_secret(ret->error.text, request->token);
	} else {
		*ret = (struct gitops_response){.state = GITOPS_UNREACHABLE, .error = e};
		buf_free(&data);
	}
	explicit_bzero(message.data, message.len);
	buf_free(&message);
}
