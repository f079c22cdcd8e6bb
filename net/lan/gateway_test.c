/* SPDX-License-Identifier: Apache-2.0
 * Tests DNS and the default route.
 *
 * Many sites have neither on purpose, so the leader holds a lack against a node only if another node reports success.
 * When a whole site loses or regains its line, the nodes notice that at different times. A node therefore withdraws its
 * success at the first failure, reports a lack only after every other node has had time to fail too, and reports
 * success again only after every other node has had time to succeed. */
#include "net/lan/gateway_test.h"

#include <arpa/inet.h>
#include <unistd.h>

#define HEADER_BYTES 12
#define NO_RESPONSE  (-1)
#define NOERROR      0
#define NXDOMAIN     3
#define REFUSED      5 /* dnsmasq has no server to forward to, or they refuse */

/* In ticks. */
#define MISSES_MAX     6
#define SETTLED        4
#define UPSTREAM_EVERY 15
#define UPSTREAM_LOST  (UPSTREAM_EVERY + 2 * SETTLED)

/* The TXT record of version.bind in the class CHAOS, and the SOA record of the root, which dnsmasq does not cache. */
const uint8_t dns_test_query[DNS_TEST_BYTES] = {'k', 'l', 1,   0,   0,   1, 0,   0,   0,   0,   0, 0, 7,  'v', 'e',
						'r', 's', 'i', 'o', 'n', 4, 'b', 'i', 'n', 'd', 0, 0, 16, 0,   3};
static const uint8_t root_query[] = {'k', 'u', 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 6, 0, 1};

/* Negative: there is no route. It sends nothing. */
static int connect_to(uint32_t address)
{
	const struct sockaddr_in to = {
		.sin_family = AF_INET, .sin_port = htons(DNS_PORT), .sin_addr = {htonl(address)}};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0 || connect(fd, (const struct sockaddr *)&to, sizeof to) == 0)
		return fd;
	(void)close(fd);
	return -1;
}

/* Returns the code of the last response that has arrived. A late one is as good as any. */
static int read_response(const struct dns_test *t)
{
	uint8_t header[HEADER_BYTES];
	int code = NO_RESPONSE;

	while (t->server && recv(t->fd, header, sizeof header, 0) == sizeof header)
		code = header[3] & 15;
	return code;
}

static void send_query(struct dns_test *t, uint32_t server, const uint8_t *query, size_t n)
{
	if (t->server != server) {
		dns_test_close(t);
		t->fd = connect_to(server);
		t->server = t->fd < 0 ? 0 : server;
	}
	if (t->server)
		(void)send(t->fd, query, n, 0);
}

void dns_test_tick(struct dns_test *t, uint32_t gateway)
{
	t->has_passed = read_response(t) != NO_RESPONSE;
	t->misses = t->has_passed || !t->server ? 0 : t->misses + 1;
	send_query(t, gateway, dns_test_query, sizeof dns_test_query);
}

bool dns_test_has_failed(const struct dns_test *t)
{
	return t->misses >= MISSES_MAX;
}

void dns_test_close(struct dns_test *t)
{
	if (t->server)
		(void)close(t->fd);
	*t = (struct dns_test){0};
}

/* The address is reserved for documentation (RFC 5737), so only a default route leads to it. */
static bool has_default_route(void)
{
	int fd = connect_to(0xcb007101);

	if (fd >= 0)
		(void)close(fd);
	return fd >= 0;
}

static void count_response(struct upstream_test *t, int code)
{
	bool is_resolved = code == NOERROR || code == NXDOMAIN;

	t->resolved = is_resolved ? t->resolved + 1 : 0;
	t->dns.misses = is_resolved ? 0 : t->dns.misses + 1;
	t->refusals = code == REFUSED ? t->refusals + 1 : 0;
	t->pause = t->resolved >= SETTLED ? UPSTREAM_EVERY - 1 : 0;
}

void upstream_test_tick(struct upstream_test *t, uint32_t gateway)
{
	bool is_routed = has_default_route();

	t->routed = is_routed ? t->routed + 1 : 0;
	t->unrouted = is_routed ? 0 : t->unrouted + 1;
	if (!gateway || (t->dns.server && t->dns.server != gateway)) {
		dns_test_close(&t->dns);
		*t = (struct upstream_test){.routed = t->routed, .unrouted = t->unrouted};
		return;
	}
	if (t->is_waiting)
		count_response(t, read_response(&t->dns));
	else if (t->pause > 0)
		t->pause--;
	t->is_waiting = t->pause == 0;
	if (t->is_waiting)
		send_query(&t->dns, gateway, root_query, sizeof root_query);
}

struct lan_upstream upstream_test_result(const struct upstream_test *t)
{
	const struct lan_upstream r = {.has_route = t->routed >= SETTLED,
				       .lacks_route = t->unrouted >= SETTLED,
				       .has_dns = t->resolved >= SETTLED,
				       .lacks_dns = t->dns.misses >= UPSTREAM_LOST,
				       .is_refused = t->refusals >= SETTLED};

	CHECK(!(r.has_route && r.lacks_route) && !(r.has_dns && (r.lacks_dns || r.is_refused)));
	return r;
}

void upstream_test_close(struct upstream_test *t)
{
	dns_test_close(&t->dns);
	*t = (struct upstream_test){0};
}
