/* SPDX-License-Identifier: Apache-2.0
 * The port of a locked node. Its private key is encrypted, so it cannot complete a handshake. Instead it responds to
 * each connection with the TLS alert user_canceled, which a running node never sends. Anyone can read or forge that
 * alert, so it has no details, and a client uses it only to word its error. */
#include "net/internal.h"

#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define HELLO_WAIT_SEC 5

static const uint8_t alert[] = {21, 3, 3, 0, 2, 2, ALERT_USER_CANCELED};

int net_locked_listen(const char *address, struct err *e)
{
	int fd = net_listen_at(address, e);

	/* The kernel waits for the ClientHello, so that a silent client costs the caller nothing. */
	if (fd >= 0)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &(int){HELLO_WAIT_SEC}, sizeof(int));
	return fd;
}

void net_locked_refuse(int listener)
{
	int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	uint8_t hello[16384];

	if (fd < 0)
		return;
	(void)recv(fd, hello, sizeof hello, 0); /* unread data would turn the close into a reset */
	(void)send(fd, alert, sizeof alert, MSG_NOSIGNAL);
	(void)close(fd);
}

bool net_is_locked_alert(const struct buf *received)
{
	return received->len >= sizeof alert && memcmp(received->data, alert, sizeof alert) == 0;
}
