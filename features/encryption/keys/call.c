/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-keys for one request, and waits for its response. */
#include "features/encryption/keys/protocol.h"

#include "base/helper.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int await_response(int control, const struct keys_options *o, struct err *e)
{
	usec_t timeout = o->timeout ? o->timeout : KEYS_TIMEOUT;
	int rc = helper_poll(&(struct pollfd){.fd = control, .events = POLLIN}, 1, clock_boottime() + timeout,
			     o->cancel);

	if (rc == -ETIME)
		return err_set(e, -EAGAIN, "no response within %u s", (unsigned)(timeout / USEC_PER_SEC));
	return rc < 0 ? err_set(e, rc, "cancelled") : 0;
}

static int read_response(int control, struct buf *ret, struct err *e)
{
	struct buf message = {0};
	ssize_t n = recv(control, buf_reserve(&message, KEYS_MESSAGE_BYTES_MAX), KEYS_MESSAGE_BYTES_MAX, 0);
	struct keys_response r;
	int rc = 0;

	message.len = n > 0 ? (size_t)n : 0;
	if (n <= 0 || message_decode(&keys_response_type, message.data, message.len, &r, NULL) < 0)
		rc = err_set(e, -EAGAIN, KEYS_PROGRAM " exited unexpectedly");
	else if (r.outcome == KEYS_CREDENTIAL_REJECTED)
		rc = err_set(e, -EKEYREJECTED, "%s", r.error);
	else if (r.outcome != KEYS_SUCCEEDED)
		rc = err_set(e, r.outcome == KEYS_UNREACHABLE ? -EAGAIN : -EINVAL, "%s", r.error);
	else if (r.output.n > 0)
		buf_append(ret, r.output.p, r.output.n);
	keys_buf_wipe(&message);
	return rc;
}

static int exchange(const struct buf *message, const struct keys_options *o, struct buf *ret, struct err *e)
{
	/* The environment configures the node's TPM and PKCS#11 modules. */
	const struct helper_spec spec = {
		.program = KEYS_PROGRAM, .inherits_environment = true, .fds[STDOUT_FILENO] = SPAWN_NULL};
	struct helper keys;
	int rc = helper_start(&spec, &keys, e);

	if (rc < 0)
		return rc;
	rc = helper_send(keys.socket, message->data, message->len);
	if (rc < 0)
		rc = err_set(e, -EAGAIN, "send a request to " KEYS_PROGRAM ": %s", strerror(-rc));
	if (rc == 0)
		rc = await_response(keys.socket, o, e);
	if (rc == 0)
		rc = read_response(keys.socket, ret, e);
	helper_stop(&keys);
	return rc;
}

static int call(const struct keys_provider *p, struct keys_request *r, const struct keys_options *o, struct buf *ret,
		struct err *e)
{
	struct buf message = {0};
	int rc;

	o = o ? o : &(const struct keys_options){0};
	text_fit(r->proxy, sizeof r->proxy, o->proxy ? o->proxy : "");
	text_fit(r->no_proxy, sizeof r->no_proxy, o->no_proxy ? o->no_proxy : "");
	text_fit(r->ca_file, sizeof r->ca_file, o->ca_file ? o->ca_file : "");
	(void)buf_reserve(&message, KEYS_MESSAGE_BYTES_MAX);
	message_encode(&keys_request_type, r, &message);
	message_encode(&keys_provider_type, p, &message);
	rc = exchange(&message, o, ret, e);
	keys_buf_wipe(&message);
	if (rc < 0)
		(void)err_wrap(e, rc, "key provider %s", p->name);
	return rc;
}

int keys_wrap(const struct keys_provider *p, const uint8_t share[KEYS_SHARE_BYTES], const struct keys_options *o,
	      struct buf *ret, struct err *e)
{
	struct keys_request r = {.operation = KEYS_WRAP, .input = {share, KEYS_SHARE_BYTES}};
	struct buf blob = {0};
	int rc;

	(void)buf_reserve(&blob, KEYS_BLOB_BYTES_MAX);
	message_encode(&keys_provider_type, p, &blob);
	rc = call(p, &r, o, &blob, e);
	if (rc == 0 && blob.len > KEYS_BLOB_BYTES_MAX)
		rc = err_set(e, -EINVAL, "key provider %s: the wrapped key is too long", p->name);
	if (rc == 0)
		buf_append(ret, blob.data, blob.len);
	keys_buf_wipe(&blob);
	return rc;
}

int keys_unwrap(const uint8_t *blob, size_t n, const struct keys_options *o, uint8_t ret[KEYS_SHARE_BYTES],
		struct err *e)
{
	struct keys_request r = {.operation = KEYS_UNWRAP};
	struct keys_provider p;
	struct buf share = {0};
	size_t used = 0;
	int rc;

	if (n > KEYS_BLOB_BYTES_MAX || message_decode(&keys_provider_type, blob, n, &p, &used) < 0 || used >= n) {
		rc = err_set(e, -EINVAL, "the wrapped key is damaged");
	} else {
		r.input = (struct message_bin){blob + used, n - used};
		rc = call(&p, &r, o, &share, e);
	}
	if (rc == 0 && share.len != KEYS_SHARE_BYTES)
		rc = err_set(e, -EINVAL, "key provider %s: the unwrapped key has the wrong length", p.name);
	if (rc == 0 && share.data)
		memcpy(ret, share.data, KEYS_SHARE_BYTES);
	keys_buf_wipe(&share);
	explicit_bzero(&p, sizeof p);
	return rc;
}

int keys_test(const struct keys_provider *p, const struct keys_options *o, struct err *e)
{
	uint8_t share[KEYS_SHARE_BYTES], unwrapped[KEYS_SHARE_BYTES];
	struct buf blob = {0};
	int rc;

	random_bytes(share, sizeof share);
	if (strcmp(p->type, KEY_PROVIDER_VAULT) == 0 && !p->key[0]) {
		rc = call(p, &(struct keys_request){.operation = KEYS_LOGIN}, o, &blob, e);
	} else {
		rc = keys_wrap(p, share, o, &blob, e);
		if (rc == 0)
			rc = keys_unwrap(blob.data, blob.len, o, unwrapped, e);
		if (rc == 0 && memcmp(share, unwrapped, sizeof share) != 0)
			rc = err_set(e, -EINVAL, "key provider %s: unwrapping returned a different key", p->name);
	}
	keys_buf_wipe(&blob);
	return rc;
}

int keys_fetch(const struct keys_provider *p, const struct secret_vault *from, const struct keys_options *o,
	       struct buf *ret, struct err *e)
{
	int rc;

	(void)buf_reserve(ret, FIELD_LINES_BYTES_MAX + 1);
	rc = call(p, &(struct keys_request){.operation = KEYS_FETCH, .from = *from}, o, ret, e);
	if (rc == 0)
		buf_append(ret, "", 1);
	return rc;
}
