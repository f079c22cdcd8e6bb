/* SPDX-License-Identifier: Apache-2.0
 * Sends and receives the frames of the protocol kedge-snapshot/1 over an encrypted connection. A frame consists of two
 * big-endian 32-bit lengths, a message and a payload. */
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
#define IO_TIMEOUT_MS     60000
#define PROBE_SEC         5
#define PROBES            4

/* Enables TCP keepalive on @fd, to detect a peer that has lost power and therefore sends no reset. */
static void keep_alive(int fd)
{
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){PROBE_SEC}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){PROBE_SEC}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){PROBES}, sizeof(int));
}

/* Sets @e to a broken connection with the errno @error as its cause, and returns -EIO. */
static int link_error(int error, struct err *e)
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
		rc = link_error(EBADMSG, e);
	explicit_bzero(handover, sizeof *handover);
	free(handover);
	keep_alive(fd);
	return rc;
}

/* Handles a send() or recv() that returned -1. If errno allows a retry, waits up to @timeout_ms for @events and returns
 * 0. Any other errno and a timeout are -EIO. */
static int wait_for_socket(const struct link *l, short events, int timeout_ms, struct err *e)
{
	if (errno != EAGAIN && errno != EINTR)
		return link_error(errno, e);
	return poll(&(struct pollfd){.fd = l->fd, .events = events}, 1, timeout_ms) == 0 ? link_error(ETIMEDOUT, e) : 0;
}

/* Encrypts the @n bytes at @p, and sends them. */
static int send_plain(struct link *l, uint8_t *p, size_t n, struct err *e)
{
	struct buf sealed = {0};
	int rc = record_seal(l->record, &(struct iovec){p, n}, 1, &sealed);

	if (rc < 0)
		rc = link_error(-rc, e);
	for (size_t done = 0; rc == 0 && done < sealed.len;) {
		ssize_t sent = send(l->fd, sealed.data + done, sealed.len - done, MSG_DONTWAIT | MSG_NOSIGNAL);

		if (sent < 0)
			rc = wait_for_socket(l, POLLOUT, IO_TIMEOUT_MS, e);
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

/* Receives and decrypts data until l->plain has at least @wanted bytes. Fails after @timeout_ms without any data. */
static int receive_at_least(struct link *l, size_t wanted, int timeout_ms, struct err *e)
{
	uint8_t chunk[64u << 10];
	int rc = 0;

	while (rc == 0 && l->plain.len < wanted) {
		ssize_t n = recv(l->fd, chunk, sizeof chunk, MSG_DONTWAIT);

		if (n < 0)
			rc = wait_for_socket(l, POLLIN, timeout_ms, e);
		else if (n == 0 || record_open(l->record, chunk, (size_t)n, &l->plain) < 0)
			rc = link_error(n == 0 ? ECONNRESET : EBADMSG, e);
		progress.activity++;
	}
	return rc;
}

int link_receive(struct link *l, bool may_idle, const struct message_type *type, void *ret, struct buf *ret_payload,
		 struct err *e)
{
	uint32_t lengths[2];
	size_t n_message, n_payload;
	int rc = receive_at_least(l, sizeof lengths, may_idle ? -1 : IO_TIMEOUT_MS, e);

	if (rc < 0)
		return rc;
	memcpy(lengths, l->plain.data, sizeof lengths);
	buf_consume(&l->plain, sizeof lengths);
	n_message = be32toh(lengths[0]);
	n_payload = be32toh(lengths[1]);
	if (n_message > MESSAGE_BYTES_MAX || n_payload > TARGET_FILE_BYTES_MAX)
		return link_error(EMSGSIZE, e);
	rc = receive_at_least(l, n_message + n_payload, IO_TIMEOUT_MS, e);
	if (rc < 0)
		return rc;
	if (message_decode(type, l->plain.data, n_message, ret, NULL) < 0)
		return link_error(EPROTO, e);
	ret_payload->len = 0;
	buf_append(ret_payload, l->plain.data + n_message, n_payload);
	buf_consume(&l->plain, n_message + n_payload);
	return 0;
}
