/* SPDX-License-Identifier: Apache-2.0
 * Delivers messages to a syslog server over TCP or TLS, on a connection that libcurl makes.
 *
 * Syslog has no acknowledgements. The worker therefore closes its half of the connection and waits for the server to
 * close the other, which a server does only after it has read everything. */
#include "agent/worker/task.h"

#include "features/audit/worker/syslog.h"
#include "net/http/http.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONNECT_SECONDS 10L
#define STALL_TIME      (30 * USEC_PER_SEC)
#define POLL_MS         500

#define SET(option, value) HTTP_SET(curl, option, value)

/* libcurl has no scheme for plain streams. With CONNECT_ONLY, those of HTTP stop after the handshake. */
static void set_url(CURL *curl, struct message_bin url)
{
	char given[WORKER_URL_BYTES_MAX] = "", own[WORKER_URL_BYTES_MAX + 16];
	const char *host = given + strlen("tcp://"), *colon;
	bool is_tls;

	(void)snprintf(given, sizeof given, "%.*s", (int)url.n, (const char *)url.p);
	is_tls = strncmp(given, "tls", strlen("tls")) == 0;
	colon = strrchr(host, ':');
	(void)snprintf(own, sizeof own, "%s://%s", is_tls ? "https" : "http", host);
	SET(URL, own);
	if (!colon || strchr(colon, ']'))
		SET(PORT, is_tls ? 6514L : 514L);
}

static int connect_to(CURL *curl, const char *error, const struct syslog_input *in, struct err *e)
{
	CURLcode code;

	set_url(curl, in->url);
	SET(CONNECT_ONLY, 1L);
	SET(SSL_ENABLE_ALPN, 0L);
	SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	code = curl_easy_perform(curl);
	if (code == CURLE_OK)
		return 0;
	return err_set(e, -EAGAIN, "%s%s", http_reason(code, error),
		       code == CURLE_PEER_FAILED_VERIFICATION ? " (for a private CA, set the field ca)" : "");
}

static int wait_for(int fd, short events, usec_t deadline, struct err *e)
{
	while (clock_boottime() < deadline) {
		worker_progress(0, 0);
		if (poll(&(struct pollfd){.fd = fd, .events = events}, 1, POLL_MS) > 0)
			return 0;
	}
	return err_set(e, -EAGAIN, "the server accepts the connection, but does not read from it");
}

static int send_all(CURL *curl, int fd, struct message_bin rest, struct err *e)
{
	int rc = 0;

	while (rc == 0 && rest.n > 0) {
		size_t n = 0;
		CURLcode code = curl_easy_send(curl, rest.p, rest.n, &n);

		if (code == CURLE_AGAIN)
			rc = wait_for(fd, POLLOUT, clock_boottime() + STALL_TIME, e);
		else if (code != CURLE_OK)
			rc = err_set(e, -EAGAIN, "the server closed the connection: check that it expects %s",
				     "this protocol and no client certificate");
		else
			rest = (struct message_bin){rest.p + n, rest.n - n};
	}
	return rc;
}

static int wait_for_close(int fd, struct err *e)
{
	usec_t deadline = clock_boottime() + STALL_TIME;
	char ignored[4096];
	int rc;

	(void)shutdown(fd, SHUT_WR);
	while ((rc = wait_for(fd, POLLIN, deadline, e)) == 0) {
		ssize_t n = recv(fd, ignored, sizeof ignored, MSG_DONTWAIT);

		if (n == 0)
			break;
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return err_set(e, -EAGAIN, "the server closed the connection before it had read everything");
	}
	return rc;
}

static int deliver(const struct worker *w, const struct syslog_input *in, struct err *e)
{
	char error[CURL_ERROR_SIZE] = "";
	CURL *curl = http_open(&(struct http_settings){.proxy = "",
						       .node_ca = {w->ca.data, w->ca.len},
						       .server_ca = {in->ca.p, in->ca.n},
						       .connect_sec = CONNECT_SECONDS,
						       .error = error});
	curl_socket_t active = CURL_SOCKET_BAD;
	int rc, fd = -1;

	rc = connect_to(curl, error, in, e);
	if (rc == 0 && (curl_easy_getinfo(curl, CURLINFO_ACTIVESOCKET, &active) != CURLE_OK ||
			(fd = fcntl(active, F_DUPFD_CLOEXEC, 0)) < 0))
		rc = err_set(e, -EAGAIN, "the server closed the connection");
	if (rc == 0)
		rc = send_all(curl, fd, in->messages, e);
	curl_easy_cleanup(curl); /* ends TLS; the duplicate keeps the socket open */
	if (rc == 0)
		rc = wait_for_close(fd, e);
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

static int syslog_run(const struct worker *w, struct err *e)
{
	struct stat st = {0};
	void *input = fstat(WORKER_INPUT_FD, &st) < 0
			      ? MAP_FAILED
			      : mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, WORKER_INPUT_FD, 0);
	struct syslog_input in;
	int rc;

	if (input == MAP_FAILED || message_decode(&syslog_input_type, input, (size_t)st.st_size, &in, NULL) < 0)
		return err_set(e, -EINVAL, "the worker cannot read its input");
	rc = deliver(w, &in, e);
	(void)munmap(input, (size_t)st.st_size);
	return rc;
}

const struct worker_task audit_tasks[] = {{WORKER_SYSLOG, syslog_run}, {0}};
