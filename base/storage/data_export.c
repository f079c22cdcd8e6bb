/* SPDX-License-Identifier: Apache-2.0
 * Lets qemu-img and kedge-backup use an encrypted data file, without a plain copy and without its key. A thread serves
 * one NBD session on a socket pair: the handshake with NBD_OPT_EXPORT_NAME, and then one request at a time with simple
 * replies. The thread owns its descriptors, and ends when the client closes its socket. */
#include "base/storage/data_file.h"

#include "volume/nbd/nbd_wire.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

constexpr uint32_t PAYLOAD_BYTES_MAX = 64 << 20;
constexpr uint32_t CHUNK_BYTES = 64 << 10;

struct session {
	int socket, file;
	uint64_t size;
	bool is_writable;
	struct buf data;
};

/* ---- the session ---- */

static bool receive(const struct session *s, void *ret, size_t n)
{
	for (size_t done = 0; done < n;) {
		ssize_t part = recv(s->socket, (uint8_t *)ret + done, n - done, MSG_WAITALL);

		if (part == 0 || (part < 0 && errno != EINTR))
			return false;
		done += part < 0 ? 0 : (size_t)part;
	}
	return true;
}

static bool transmit(const struct session *s, const void *p, size_t n)
{
	for (size_t done = 0; done < n;) {
		ssize_t part = send(s->socket, (const uint8_t *)p + done, n - done, MSG_NOSIGNAL);

		if (part < 0 && errno != EINTR)
			return false;
		done += part < 0 ? 0 : (size_t)part;
	}
	return true;
}

/* Without NBD_FLAG_FIXED_NEWSTYLE, a client sends no other option than the export's name. */
static bool shake_hands(struct session *s)
{
	uint8_t greeting[NBD_GREETING_BYTES] = {}, option[NBD_CLIENT_FLAGS_BYTES + NBD_OPTION_HEAD_BYTES];
	uint8_t reply[10 + NBD_EXPORT_NAME_ZEROES] = {};
	uint32_t name_bytes;

	(void)nbd_put64(nbd_put64(greeting, NBD_MAGIC_INIT), NBD_MAGIC_OPTION);
	if (!transmit(s, greeting, sizeof greeting) || !receive(s, option, sizeof option))
		return false;
	name_bytes = nbd_get32(option + 16);
	if (nbd_get32(option + 12) != NBD_OPT_EXPORT_NAME || name_bytes > NBD_OPTION_BYTES_MAX ||
	    !receive(s, buf_reserve(&s->data, name_bytes + 1), name_bytes))
		return false;
	(void)nbd_put16(nbd_put64(reply, s->size),
			NBD_FLAG_HAS_FLAGS | (s->is_writable ? NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_WRITE_ZEROES
							     : NBD_FLAG_READ_ONLY));
	return transmit(s, reply, sizeof reply);
}

static int read_padded(const struct session *s, uint8_t *ret, uint64_t offset, uint32_t n)
{
	ssize_t done = data_file_read(s->file, ret, n, offset);

	if (done >= 0)
		memset(ret + done, 0, n - (size_t)done);
	return done < 0 ? -1 : 0;
}

/* Writes only where there is data, so that the file stays sparse. */
static int write_zeroes(struct session *s, uint64_t offset, uint32_t n)
{
	static const uint8_t zeroes[CHUNK_BYTES];
	uint8_t *old = buf_reserve(&s->data, CHUNK_BYTES);
	const uint64_t end = offset + n;
	struct stat st;

	for (uint64_t at = offset; at < end; at += CHUNK_BYTES) {
		ssize_t part = data_file_read(s->file, old, end - at < CHUNK_BYTES ? end - at : CHUNK_BYTES, at);

		if (part < 0 ||
		    (memcmp(old, zeroes, (size_t)part) != 0 && data_file_write(s->file, zeroes, (size_t)part, at) < 0))
			return -1;
	}
	if (data_file_stat(s->file, &st) < 0)
		return -1;
	return end > (uint64_t)st.st_size ? data_file_truncate(s->file, end) : 0;
}

/* Returns the error for the reply. NBD's numbers are those of Linux. */
static uint32_t perform(struct session *s, uint16_t command, uint64_t offset, uint32_t n)
{
	int rc;

	if (offset > s->size || n > s->size - offset)
		return EINVAL;
	if (command == NBD_CMD_READ)
		rc = read_padded(s, s->data.data, offset, n);
	else if (!s->is_writable)
		return EPERM;
	else if (command == NBD_CMD_WRITE)
		rc = data_file_write(s->file, s->data.data, n, offset);
	else if (command == NBD_CMD_WRITE_ZEROES)
		rc = write_zeroes(s, offset, n);
	else if (command == NBD_CMD_FLUSH)
		rc = fdatasync(s->file);
	else
		return EINVAL;
	return rc == 0 ? 0 : errno == ENOSPC ? ENOSPC : EIO;
}

static bool serve_request(struct session *s)
{
	uint8_t request[NBD_REQUEST_BYTES], reply[NBD_SIMPLE_BYTES];
	uint32_t n, payload, error;
	uint16_t command;

	if (!receive(s, request, sizeof request) || nbd_get32(request) != NBD_MAGIC_REQUEST)
		return false;
	command = nbd_get16(request + 6);
	n = nbd_get32(request + 24);
	payload = command == NBD_CMD_READ || command == NBD_CMD_WRITE ? n : 0;
	if (command == NBD_CMD_DISC || payload > PAYLOAD_BYTES_MAX)
		return false;
	(void)buf_reserve(&s->data, payload + 1);
	if (command == NBD_CMD_WRITE && !receive(s, s->data.data, n))
		return false;
	error = perform(s, command, nbd_get64(request + 16), n);
	memcpy(nbd_put32(nbd_put32(reply, NBD_MAGIC_SIMPLE), error), request + 8, 8);
	return transmit(s, reply, sizeof reply) && (command != NBD_CMD_READ || error || transmit(s, s->data.data, n));
}

static void free_session(struct session *s)
{
	(void)close(s->socket);
	(void)close(s->file);
	buf_free(&s->data);
	free(s);
}

static void *serve(void *session)
{
	for (bool is_open = shake_hands(session); is_open;)
		is_open = serve_request(session);
	free_session(session);
	return nullptr;
}

static void *stream(void *session)
{
	struct session *s = session;
	uint8_t *chunk = buf_reserve(&s->data, CHUNK_BYTES);
	ssize_t n;

	for (uint64_t at = 0; (n = data_file_read(s->file, chunk, CHUNK_BYTES, at)) > 0; at += (size_t)n)
		if (!transmit(s, chunk, (size_t)n))
			break;
	free_session(s);
	return nullptr;
}

/* ---- for the client ---- */

/* The size of the export is that of the content, rounded up to a multiple of @unit. */
static int share(int fd, bool is_writable, uint64_t unit, void *(*run)(void *session))
{
	int file = fcntl(fd, F_DUPFD_CLOEXEC, 0), ends[2], error;
	struct session *s;
	pthread_t thread;
	struct stat st;

	if (file < 0 || !data_file_is_encrypted(fd))
		return file;
	if (data_file_stat(fd, &st) < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0) {
		(void)close(file);
		return -1;
	}
	s = xcalloc(1, sizeof *s);
	*s = (struct session){.socket = ends[0],
			      .file = file,
			      .size = ((uint64_t)st.st_size + unit - 1) / unit * unit,
			      .is_writable = is_writable};
	error = pthread_create(&thread, nullptr, run, s);
	if (error == 0) {
		CHECK(pthread_detach(thread) == 0);
		return ends[1];
	}
	free_session(s);
	(void)close(ends[1]);
	errno = error;
	return -1;
}

int data_file_share(int fd, bool is_writable)
{
	return share(fd, is_writable, 1, serve);
}

/* After a read of a partial last sector, QEMU 10 would wait for more data than it has requested. */
int data_file_share_with_qemu(int fd, bool is_writable)
{
	return share(fd, is_writable, is_writable ? 2 * VOLUME_BYTES_MAX : 512, serve);
}

int data_file_share_stream(int fd)
{
	return share(fd, false, 1, stream);
}

void data_file_describe(int fd, int number, char ret[DATA_FILE_SPEC_BYTES])
{
	struct stat st;

	if (data_file_is_encrypted(fd))
		(void)snprintf(ret, DATA_FILE_SPEC_BYTES,
			       "{\"driver\":\"nbd\",\"server\":{\"type\":\"fd\",\"str\":\"%d\"}}", number);
	else
		(void)snprintf(ret, DATA_FILE_SPEC_BYTES, "{\"driver\":\"%s\",\"filename\":\"/dev/fd/%d\"}",
			       fstat(fd, &st) == 0 && S_ISBLK(st.st_mode) ? "host_device" : "file", number);
}

/* Version 3 with QEMU's defaults (its docs/interop/qcow2.rst). The clusters hold the header, the refcount table, one
 * refcount block, and the L1 table. */
int data_file_format_qcow2(int fd, uint64_t size)
{
	constexpr uint64_t CLUSTER = 64 << 10;
	constexpr uint64_t L1_ENTRY_COVERS = CLUSTER / 8 * CLUSTER;
	const uint64_t l1_entries = (size + L1_ENTRY_COVERS - 1) / L1_ENTRY_COVERS;
	const uint64_t clusters = 3 + (l1_entries * 8 + CLUSTER - 1) / CLUSTER;
	uint8_t *image = xcalloc(clusters, CLUSTER);
	int rc;

	CHECK(size > 0 && size <= VOLUME_BYTES_MAX);
	(void)nbd_put32(nbd_put32(image, 0x514649fb), 3);
	(void)nbd_put64(nbd_put32(image + 20, 16), (size + 511) / 512 * 512);
	(void)nbd_put64(nbd_put32(image + 36, (uint32_t)l1_entries), 3 * CLUSTER);
	(void)nbd_put32(nbd_put64(image + 48, CLUSTER), 1);
	(void)nbd_put32(nbd_put32(image + 96, 4), 104);
	(void)nbd_put64(image + CLUSTER, 2 * CLUSTER);
	for (uint64_t i = 0; i < clusters; i++)
		(void)nbd_put16(image + 2 * CLUSTER + 2 * i, 1);
	rc = data_file_write(fd, image, clusters * CLUSTER, 0);
	free(image);
	return rc;
}
