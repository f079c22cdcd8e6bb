/* SPDX-License-Identifier: Apache-2.0
 * The blocking client of the command line: to the local socket, over TLS with a certificate, or with a join token. */
#include "net/blocking.h"
#include "net/internal.h"
#include "net/x509.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define SEND_MAX  (30 * USEC_PER_SEC)
#define LARGE_MAX (3 * USEC_PER_SEC) /* for all attempts to connect with more than NET_MSS_MIN */

struct net_client {
	int fd;
	bool is_tls;
	bool has_identity;
	struct tls tls;
	struct tls_identity identity;
};

static struct net_client *client_new(int fd)
{
	struct net_client *c = xcalloc(1, sizeof *c);

	c->fd = fd;
	return c;
}

struct net_client *net_client_close(struct net_client *c)
{
	if (!c)
		return NULL;
	if (c->is_tls)
		tls_free(&c->tls);
	if (c->has_identity)
		tls_identity_free(&c->identity);
	(void)close(c->fd);
	free(c);
	return NULL;
}

int net_client_local(const char *path, struct net_client **ret, struct err *e)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd, rc;

	if (strlen(path) >= sizeof at.sun_path)
		return err_set(e, -ENAMETOOLONG, "connect to %s: the path is too long for a Unix socket", path);
	memcpy(at.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return err_set(e, -errno, "create a socket: %s", strerror(errno));
	if (connect(fd, (struct sockaddr *)&at, sizeof at) < 0) {
		rc = -errno;
		(void)close(fd);
		return err_set(e, rc, "connect to %s: %s", path, strerror(-rc));
	}
	*ret = client_new(fd);
	return 0;
}

static size_t address_size(const struct sockaddr_storage *a)
{
	return a->ss_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
}

static int bind_to(int fd, const char *host, struct err *e)
{
	char address[ADDRESS_BYTES_MAX + 8];
	struct sockaddr_storage from;
	int rc;

	(void)snprintf(address, sizeof address, "%s:1", host);
	rc = net_parse_address(address, &from, e);
	if (rc < 0)
		return rc;
	if (from.ss_family == AF_INET)
		((struct sockaddr_in *)&from)->sin_port = 0;
	else
		((struct sockaddr_in6 *)&from)->sin6_port = 0;
	if (bind(fd, (struct sockaddr *)&from, (socklen_t)address_size(&from)) < 0)
		return err_set(e, -errno, "bind to the local address %s: %s", host, strerror(errno));
	return 0;
}

static int finish_connect(int fd, usec_t deadline)
{
	int error = 0, rc = blocking_wait(fd, POLLOUT, deadline);
	socklen_t n = sizeof error;

	if (rc < 0)
		return rc;
	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0)
		return -errno;
	return -error;
}

/* A connected socket, or a negative errno. */
static int dial(const char *address, const char *bind_host, enum net_mss mss, usec_t deadline, struct err *e)
{
	struct sockaddr_storage to;
	int fd, rc = net_parse_address(address, &to, e);

	if (rc < 0)
		return rc;
	fd = socket(to.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return err_set(e, -errno, "create a socket: %s", strerror(errno));
	net_small_packets(fd, mss);
	rc = bind_host ? bind_to(fd, bind_host, e) : 0;
	if (rc == 0) {
		rc = connect(fd, (struct sockaddr *)&to, (socklen_t)address_size(&to)) == 0 ? 0 : -errno;
		if (rc == -EINPROGRESS)
			rc = finish_connect(fd, deadline);
		if (rc < 0)
			(void)err_set(e, rc, "connect to %s: %s", address, strerror(-rc));
	}
	if (rc < 0) {
		(void)close(fd);
		return rc;
	}
	return fd;
}

static int flush_out(struct net_client *c, usec_t deadline, struct err *e)
{
	int rc = blocking_send(c->fd, c->tls.out.data, c->tls.out.len, deadline);

	c->tls.out.len = 0;
	return rc < 0 ? err_set(e, rc, "send: %s", strerror(-rc)) : 0;
}

/* Wait for more of the wire's bytes. */
static long fill_in(struct net_client *c, usec_t deadline, struct err *e)
{
	uint8_t bytes[16384];
	long n = blocking_recv(c->fd, bytes, sizeof bytes, deadline);

	if (n < 0)
		return err_set(e, (int)n, "receive: %s", strerror((int)-n));
	buf_append(&c->tls.in, bytes, (size_t)n);
	return n;
}

static int handshake(struct net_client *c, usec_t deadline, struct err *e)
{
	for (;;) {
		int rc = tls_handshake(&c->tls, e);
		long n;

		if (rc < 0 && rc != -EAGAIN) {
			(void)flush_out(c, deadline, NULL); /* the alert */
			return rc;
		}
		if (flush_out(c, deadline, rc == 0 ? e : NULL) < 0 && rc == 0)
			return -EPIPE;
		if (rc == 0)
			return 0;
		n = fill_in(c, deadline, e);
		if (n < 0)
			return (int)n;
		if (n == 0)
			return err_set(e, -ECONNRESET, "TLS handshake: the peer closed the connection");
	}
}

static int start_tls(struct net_client *c, usec_t deadline, struct err *e)
{
	struct net_identity id;
	int rc = handshake(c, deadline, e);

	if (rc < 0 || !c->has_identity)
		return rc;
	if (tls_peer_identity(&c->tls, &id) < 0 || id.role != NET_ROLE_NODE)
		return err_set(e, -EACCES, "TLS handshake: the server did not present a node certificate");
	return 0;
}

static int connect_tls(enum tls_protocol protocol, const char *address, const char *ca_cert, const char *cert,
		       const char *key, enum net_mss mss, usec_t deadline, struct net_client **ret, struct err *e)
{
	int fd = dial(address, NULL, mss, deadline, e), rc;
	struct net_client *c;

	if (fd < 0)
		return fd;
	tls_global_init();
	c = client_new(fd);
	c->has_identity = true;
	rc = tls_identity_load(&c->identity, ca_cert, cert, key, e);
	if (rc == 0) {
		c->is_tls = true;
		rc = tls_init(&c->tls, protocol, true, &c->identity, e);
	}
	if (rc == 0 && mss != NET_MSS_MIN) {
		(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
		tls_records_request(&c->tls);
		rc = net_probe_path(&c->tls, fd, deadline, e);
	}
	if (rc == 0) /* kedge-web has a server certificate, not a node's */
		rc = protocol == TLS_HTTP ? handshake(c, deadline, e) : start_tls(c, deadline, e);
	if (rc < 0) {
		(void)net_client_close(c);
		return rc;
	}
	*ret = c;
	return 0;
}

int net_client_tls(const char *address, const char *ca_cert, const char *cert, const char *key, usec_t timeout,
		   struct net_client **ret, struct err *e)
{
	return connect_tls(TLS_CTL, address, ca_cert, cert, key, NET_MSS_MIN, clock_boottime() + timeout, ret, e);
}

int net_client_tls_bulk(const char *address, const char *ca_cert, const char *cert, const char *key, usec_t timeout,
			struct net_client **ret, struct err *e)
{
	usec_t now = clock_boottime(), large_until = now + (timeout / 2 < LARGE_MAX ? timeout / 2 : LARGE_MAX);
	int rc = connect_tls(TLS_CTL, address, ca_cert, cert, key, NET_MSS_PATH, large_until, ret, e);

	if (rc == -EMSGSIZE)
		rc = connect_tls(TLS_CTL, address, ca_cert, cert, key, NET_MSS_TUNNEL, large_until, ret, e);
	/* The probe covers one direction. If the server's large packets are lost, the handshake times out. */
	if (rc == -EMSGSIZE || rc == -ETIMEDOUT)
		rc = connect_tls(TLS_CTL, address, ca_cert, cert, key, NET_MSS_MIN, now + timeout, ret, e);
	return rc;
}

int net_client_https(const char *address, const char *ca_cert, const char *cert, const char *key, usec_t timeout,
		     struct net_client **ret, struct err *e)
{
	return connect_tls(TLS_HTTP, address, ca_cert, cert, key, NET_MSS_MIN, clock_boottime() + timeout, ret, e);
}

int net_client_https_anonymous(const char *address, const struct buf *ca_cert, usec_t timeout, struct net_client **ret,
			       struct err *e)
{
	usec_t deadline = clock_boottime() + timeout;
	int fd = dial(address, NULL, NET_MSS_MIN, deadline, e), rc = 0;
	struct net_client *c;

	if (fd < 0)
		return fd;
	tls_global_init();
	c = client_new(fd);
	c->has_identity = true;
	mbedtls_x509_crt_init(&c->identity.ca);
	mbedtls_x509_crt_init(&c->identity.cert);
	mbedtls_pk_init(&c->identity.key);
	if (ca_cert && x509_parse_cert(&c->identity.ca, ca_cert) != 0)
		rc = err_set(e, -EINVAL, "the CA is not a PEM certificate");
	if (rc == 0) {
		c->is_tls = true;
		rc = tls_init(&c->tls, TLS_HTTP, true, &c->identity, e);
	}
	if (rc == 0 && !ca_cert)
		mbedtls_ssl_conf_authmode(&c->tls.conf, MBEDTLS_SSL_VERIFY_NONE);
	if (rc == 0)
		rc = handshake(c, deadline, e);
	if (rc < 0) {
		(void)net_client_close(c);
		return rc;
	}
	*ret = c;
	return 0;
}

int net_client_fd(const struct net_client *c)
{
	return c->fd;
}

/* Takes @fd. */
static int join_on(int fd, const char *id, const uint8_t secret[32], usec_t deadline, struct net_client **ret,
		   struct err *e)
{
	struct net_client *c;
	int rc;

	if (strlen(id) >= sizeof c->tls.psk_id) {
		(void)close(fd);
		return err_set(e, -EINVAL, "the token ID is too long");
	}
	tls_global_init();
	c = client_new(fd);
	memcpy(c->tls.psk_id, id, strlen(id) + 1);
	memcpy(c->tls.psk, secret, sizeof c->tls.psk);
	c->is_tls = true;
	rc = tls_init(&c->tls, TLS_JOIN, true, NULL, e);
	if (rc == 0)
		rc = start_tls(c, deadline, e);
	if (rc < 0) {
		(void)net_client_close(c);
		return rc;
	}
	*ret = c;
	return 0;
}

int net_client_join(const char *address, const char *bind_host, const char *id, const uint8_t secret[32],
		    usec_t timeout, struct net_client **ret, struct err *e)
{
	usec_t deadline = clock_boottime() + timeout;
	int fd = dial(address, bind_host, NET_MSS_MIN, deadline, e);

	return fd < 0 ? fd : join_on(fd, id, secret, deadline, ret, e);
}

int net_listen_at(const char *address, struct err *e)
{
	struct sockaddr_storage at;
	int fd, on = 1, rc = net_parse_address(address, &at, e);

	if (rc < 0)
		return rc;
	fd = socket(at.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return err_set(e, -errno, "create a socket: %s", strerror(errno));
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
	    bind(fd, (struct sockaddr *)&at, (socklen_t)address_size(&at)) == 0 && listen(fd, STRANGERS_MAX) == 0)
		return fd;
	rc = err_set(e, -errno, "listen on %s: %s", address, strerror(errno));
	(void)close(fd);
	return rc;
}

/* Anyone can connect, so a failed handshake does not end the wait. */
int net_client_join_relayed(const char *address, const char *id, const uint8_t secret[32], usec_t deadline,
			    struct net_client **ret, struct err *e)
{
	int listener = net_listen_at(address, e), rc = -ETIMEDOUT;

	if (listener < 0)
		return listener;
	while (rc < 0 && clock_boottime() < deadline && blocking_wait(listener, POLLIN, deadline) == 0) {
		int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
		struct err ignored = {0};

		if (fd >= 0)
			rc = join_on(fd, id, secret, clock_boottime() + HANDSHAKE_MAX, ret, &ignored);
	}
	(void)close(listener);
	return rc < 0 ? err_set(e, -ETIMEDOUT, "no node that accepts the token connected to %s", address) : 0;
}

static void copy_between(struct pollfd ends[2], usec_t deadline)
{
	uint8_t bytes[4096];

	while (clock_boottime() < deadline) {
		if (poll(ends, 2, TICK_MS) <= 0)
			continue;
		size_t from = ends[0].revents ? 0 : 1;
		long n = blocking_recv(ends[from].fd, bytes, sizeof bytes, deadline);

		if (n <= 0 || blocking_send(ends[1 - from].fd, bytes, (size_t)n, deadline) < 0)
			return;
	}
}

int net_client_relay(const char *first, const char *second, usec_t timeout, struct err *e)
{
	usec_t now = clock_boottime();
	struct pollfd ends[2] = {{.events = POLLIN}, {.events = POLLIN}};

	ends[0].fd = dial(first, NULL, NET_MSS_MIN, now + CONNECT_MAX, e);
	if (ends[0].fd < 0)
		return ends[0].fd;
	ends[1].fd = dial(second, NULL, NET_MSS_MIN, now + timeout, e);
	if (ends[1].fd >= 0) {
		copy_between(ends, now + timeout);
		(void)close(ends[1].fd);
	}
	(void)close(ends[0].fd);
	return ends[1].fd < 0 ? ends[1].fd : 0;
}

int net_client_send(struct net_client *c, const void *p, size_t n, struct err *e)
{
	usec_t deadline = clock_boottime() + SEND_MAX;
	int rc;

	if (!c->is_tls) {
		rc = blocking_send(c->fd, p, n, deadline);
		return rc < 0 ? err_set(e, rc, "send: %s", strerror(-rc)) : 0;
	}
	if (tls_write(&c->tls, p, n) < 0)
		return err_set(e, -EPROTO, "send: TLS failed");
	return flush_out(c, deadline, e);
}

static long recv_tls(struct net_client *c, uint8_t *p, size_t size, usec_t deadline, struct err *e)
{
	for (;;) {
		long n = tls_read(&c->tls, p, size);

		if (n >= 0)
			return n;
		if (n != -EAGAIN)
			return err_set(e, (int)n, "receive: damaged TLS record");
		n = fill_in(c, deadline, e);
		if (n <= 0)
			return n;
	}
}

long net_client_recv(struct net_client *c, usec_t deadline, struct buf *ret, struct err *e)
{
	uint8_t bytes[16384];
	long n;

	if (c->is_tls) {
		n = recv_tls(c, bytes, sizeof bytes, deadline, e);
	} else {
		n = blocking_recv(c->fd, bytes, sizeof bytes, deadline);
		if (n < 0)
			(void)err_set(e, (int)n, "receive: %s", strerror((int)-n));
	}
	if (n > 0)
		buf_append(ret, bytes, (size_t)n);
	return n;
}
