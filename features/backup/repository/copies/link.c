/* SPDX-License-Identifier: Apache-2.0
 * The frames of kedge-snapshot/1: two big-endian 32-bit lengths, a message and a payload. */
#include "proto/proto.h"
#include "features/backup/repository/copies/copies.h"
#include "volume/volume.h"

#include <endian.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#define STEP_BYTES        (256u << 10)
#define MESSAGE_BYTES_MAX 4096
#define SILENCE_MS        60000
#define PROBE_SEC         5
#define PROBES            4

/* A node that loses power sends no reset. */
static void keep_alive(int fd)
{
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){PROBE_SEC}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){PROBE_SEC}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){PROBES}, sizeof(int));
}

static int broke(int error, struct err *e)
{
	return err_set(e, -EIO, "the connection broke: %s", strerror(error));
}

int link_open(struct link *l, int fd, const struct message_bin *keys, struct err *e)
{
	struct bulk_handover *handover = xcalloc(1, sizeof *handover);
	int rc;

	*l = (struct link){.fd = fd};
	if (keys->n == sizeof *handover)
		memcpy(handover, keys->p, keys->n);
	rc = record_new(handover, &l->record, e);
	if (rc == 0 && record_open(l->record, handover->early, handover->n_early, &l->plain) < 0)
		rc = broke(EBADMSG, e);
	explicit_bzero(handover, sizeof *handover);
	free(handover);
	keep_alive(fd);
	return rc;
}

/* After a send() or recv() that has failed. */
static int await(const struct link *l, short events, int timeout_ms, struct err *e)
{
	if (errno != EAGAIN && errno != EINTR)
		return broke(errno, e);
	return poll(&(struct pollfd){.fd = l->fd, .events = events}, 1, timeout_ms) == 0 ? broke(ETIMEDOUT, e) : 0;
}

static int send_plain(struct link *l, uint8_t *p, size_t n, struct err *e)
{
	struct buf sealed = {0};
	int rc = record_seal(l->record, &(struct iovec){p, n}, 1, &sealed);

	if (rc < 0)
		rc = broke(-rc, e);
	for (size_t done = 0; rc == 0 && done < sealed.len;) {
		ssize_t sent = send(l->fd, sealed.data + done, sealed.len - done, MSG_DONTWAIT | MSG_NOSIGNAL);

		if (sent < 0)
			rc = await(l, POLLOUT, SILENCE_MS, e);
		else
			done += (size_t)sent;
	}
	buf_free(&sealed);
	progress.activity++;
	return rc;
}

int link_send(struct link *l, const struct message_type *type, const void *message, const struct buf *payload,
	      struct err *e)
{
	size_t n = payload ? payload->len : 0;
	uint32_t lengths[2] = {0};
	struct buf head = {0};
	int rc;

	buf_append(&head, lengths, sizeof lengths);
	message_encode(type, message, &head);
	lengths[0] = htobe32((uint32_t)(head.len - sizeof lengths));
	lengths[1] = htobe32((uint32_t)n);
	memcpy(head.data, lengths, sizeof lengths);
	rc = send_plain(l, head.data, head.len, e);
	buf_free(&head);
	for (size_t done = 0; rc == 0 && done < n; done += STEP_BYTES)
		rc = send_plain(l, payload->data + done, n - done < STEP_BYTES ? n - done : STEP_BYTES, e);
	return rc;
}

static int fill(struct link *l, size_t wanted, int timeout_ms, struct err *e)
{
	uint8_t chunk[64u << 10];
	int rc = 0;

	while (rc == 0 && l->plain.len < wanted) {
		ssize_t n = recv(l->fd, chunk, sizeof chunk, MSG_DONTWAIT);

		if (n < 0)
			rc = await(l, POLLIN, timeout_ms, e);
		else if (n == 0 || record_open(l->record, chunk, (size_t)n, &l->plain) < 0)
			rc = broke(n == 0 ? ECONNRESET : EBADMSG, e);
		progress.activity++;
	}
	return rc;
}

int link_receive(struct link *l, bool may_idle, const struct message_type *type, void *ret, struct buf *ret_payload,
		 struct err *e)
{
	uint32_t lengths[2];
	size_t n_message, n_payload;
	int rc = fill(l, sizeof lengths, may_idle ? -1 : SILENCE_MS, e);

	if (rc < 0)
		return rc;
	memcpy(lengths, l->plain.data, sizeof lengths);
	buf_consume(&l->plain, sizeof lengths);
	n_message = be32toh(lengths[0]);
	n_payload = be32toh(lengths[1]);
	if (n_message > MESSAGE_BYTES_MAX || n_payload > TARGET_FILE_BYTES_MAX)
		return broke(EMSGSIZE, e);
	rc = fill(l, n_message + n_payload, SILENCE_MS, e);
	if (rc < 0)
		return rc;
	if (message_decode(type, l->plain.data, n_message, ret, NULL) < 0)
		return broke(EPROTO, e);
	ret_payload->len = 0;
	buf_append(ret_payload, l->plain.data + n_message, n_payload);
	buf_consume(&l->plain, n_message + n_payload);
	return 0;
}
