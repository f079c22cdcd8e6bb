/* SPDX-License-Identifier: Apache-2.0
 * A TCP or HTTP probe of a backend that never blocks. */
#include "net/lan/next_hop.h"
#include "net/lan/service.h"
#include "features/load_balancers/lan/internal.h"

#include <errno.h>
#include <netinet/in.h>
#include <unistd.h>

#define BODY_BYTES_MAX 65536
#define VERIFY_EVERY   USEC_PER_SEC /* the MAC address */

void probe_cancel(struct probe *p)
{
	if (p->phase != PROBE_IDLE)
		(void)close(p->fd);
	p->phase = PROBE_IDLE;
}

static void finish(struct probe *p, const struct lan_check *check, const char *failure)
{
	probe_cancel(p);
	p->due = clock_boottime() + check->interval;
	p->reason = failure;
	p->error = 0;
	p->failures = failure ? p->failures + 1 : 0;
	p->is_up = !failure || (p->is_up && p->failures < check->failures);
}

static void fail_to_connect(struct probe *p, const struct lan_check *check, int error)
{
	finish(p, check, error == ECONNREFUSED ? "connection refused" : "unreachable");
	p->error = error;
}

static void start(struct probe *p, const struct lan_check *check)
{
	const struct sockaddr_in to = {
		.sin_family = AF_INET, .sin_port = htons(check->port), .sin_addr = {htonl(p->address)}};

	p->due = clock_boottime() + check->timeout;
	p->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (p->fd < 0)
		return; /* not the backend's fault */
	p->phase = PROBE_CONNECTING;
	p->received = 0;
	if (connect(p->fd, (const struct sockaddr *)&to, sizeof to) < 0 && errno != EINPROGRESS)
		fail_to_connect(p, check, errno);
}

static void connected(struct probe *p, const struct lan_check *check)
{
	int error = 0;

	(void)getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
	if (error)
		fail_to_connect(p, check, error);
	else if (!check->path[0])
		finish(p, check, NULL);
	else if (health_http_send(p->fd, check->host[0] ? check->host : ip_text(p->address).text, check->port,
				  check->path) < 0)
		finish(p, check, "connection closed");
	else
		p->phase = PROBE_READING;
}

/* The body is read so that the server does not log a reset connection. */
static void receive(struct probe *p, const struct lan_check *check)
{
	char data[BODY_BYTES_MAX];
	ssize_t n = recv(p->fd, data, sizeof data, 0);
	unsigned status;

	for (ssize_t i = 0; i < n; i++, p->received++)
		if (p->received < sizeof p->response)
			p->response[p->received] = data[i];
	if ((n > 0 || (n < 0 && errno == EAGAIN)) && p->received < BODY_BYTES_MAX && clock_boottime() < p->due)
		return;
	status = p->received < sizeof p->response ? 0 : health_http_status(p->response, sizeof p->response);
	finish(p, check, health_http_passes(status) ? NULL : status ? "HTTP error status" : "no HTTP response");
}

/* The rules keep clients from another host in any case (balancer.c). This keeps them from waiting for it. */
static void verify(struct probe *p, const struct lan_backend *backend)
{
	const struct lan_neighbour found = lan_neighbour(ip_text(p->address).text);
	bool is_own = !found.mac[0];

	for (size_t i = 0; i < ARRAY_LEN(backend->macs); i++)
		is_own |= backend->macs[i] == lan_mac_number(found.mac);
	p->is_taken = !is_own;
	p->interface = found.interface;
	p->next_verification = clock_boottime() + VERIFY_EVERY;
}

static void advance(struct probe *p, const struct lan_check *check)
{
	bool is_due = clock_boottime() >= p->due;

	if (!p->address || !check->port)
		finish(p, check, p->address ? NULL : "no known address in the backend network");
	else if (p->phase == PROBE_READING)
		receive(p, check);
	else if (p->phase == PROBE_CONNECTING && poll(&(struct pollfd){.fd = p->fd, .events = POLLOUT}, 1, 0) > 0)
		connected(p, check);
	else if (p->phase == PROBE_CONNECTING && is_due)
		finish(p, check, "timed out");
	else if (is_due)
		start(p, check);
}

bool probe_step(struct probe *p, const struct lan_balancer *b, const struct lan_backend *backend, struct pollfd *ret)
{
	struct lan_check check = b->check;
	bool was_up = p->is_up;

	if (backend->skipped_ports)
		check.port = backend->check_port;
	if (!p->is_taken)
		advance(p, &check);
	if (p->address && backend->macs[0] && (p->is_up > was_up || clock_boottime() >= p->next_verification))
		verify(p, backend);
	p->is_taken &= backend->macs[0] != 0;
	if (p->is_taken) {
		p->is_up = false;
		finish(p, &check, "another host has its address");
	}
	*ret = (struct pollfd){.fd = p->fd, .events = p->phase == PROBE_READING ? POLLIN : POLLOUT};
	return p->phase != PROBE_IDLE;
}
