/* SPDX-License-Identifier: Apache-2.0
 * What the source of a warm move sends: nothing reaches the volume without the secret, or outside the disk. */
#include "cli/convert/receiver.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define SIZE        (1u << 20)
#define SECRET      "secret"
#define INPUT_BYTES 2048 /* so that the responses fit into the socket */
#define HELLO       "\0\0\0\3IHAVEOPT\0\0\0\7\0\0\0\14\0\0\0\6" SECRET "\0\0"

static bool knows_secret;

int target_submit(struct target *, struct target_request *r, struct err *)
{
	CHECK(r->kind == TARGET_FLUSH || (knows_secret && r->offset < SIZE && r->length <= SIZE - r->offset));
	if (r->done)
		r->done(r->ctx, r->cookie);
	free(r);
	return 0;
}

int target_step(struct target *, int fd, struct err *)
{
	return fd >= 0;
}

bool target_is_idle(const struct target *)
{
	return true;
}

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char requests[] = HELLO "\x25\x60\x95\x13\0\0\0\1cookie..\0\0\0\0\0\0\0\0\0\0\0\4data"
					     "\x25\x60\x95\x13\0\0\0\6cookie..\0\0\0\0\0\0\0\0\0\0\1\0";

	if (i == 0)
		buf_append(ret, requests, sizeof requests - 1);
	return i == 0;
}

void fuzz_begin(void)
{
}

static int send_all(const struct sockaddr_un *address, socklen_t length, const void *p, size_t n)
{
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);

	CHECK(connect(fd, (const struct sockaddr *)address, length) == 0 && write(fd, p, n) == (ssize_t)n);
	CHECK(shutdown(fd, SHUT_WR) == 0);
	return fd;
}

/* A second client, which sends no request, ends the receiver if the first is turned away. */
int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct receiver_setup setup = {.listener = socket(AF_UNIX, SOCK_STREAM, 0), .size = SIZE, .secret = SECRET};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	socklen_t length = sizeof address;
	struct receiver *r;
	int clients[2];

	n = n < INPUT_BYTES ? n : INPUT_BYTES;
	knows_secret = n > 0 && memmem(p, n, SECRET, strlen(SECRET));
	CHECK(bind(setup.listener, (struct sockaddr *)&address, sizeof address.sun_family) == 0);
	CHECK(listen(setup.listener, 2) == 0 && getsockname(setup.listener, (struct sockaddr *)&address, &length) == 0);
	clients[0] = send_all(&address, length, p, n);
	clients[1] = send_all(&address, length, HELLO, sizeof HELLO - 1);
	r = receiver_start(&setup);
	while (receiver_result(r, &(struct err){0}) == 0)
		(void)usleep(20);
	(void)receiver_free(r);
	(void)close(clients[0]);
	(void)close(clients[1]);
	return 0;
}
