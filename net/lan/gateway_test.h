/* SPDX-License-Identifier: Apache-2.0
 * Tests what this node provides as the gateway of managed networks: DNS, and a route to other hosts. No call waits; a
 * response is read at the next tick. [lan thread] */
#ifndef KEDGE_LAN_GATEWAY_TEST_H
#define KEDGE_LAN_GATEWAY_TEST_H

#include "net/lan/lan.h"

#define DNS_PORT       53
#define DNS_TEST_BYTES 30

/* A query that dnsmasq responds to without another server. */
extern const uint8_t dns_test_query[DNS_TEST_BYTES];

/* Zero-initialize it. */
struct dns_test {
	uint32_t server; /* in host byte order; 0: @fd is not open */
	int fd;
	unsigned misses; /* queries in a row */
	bool has_passed;
};

/* Query the network's own server, at @gateway. */
void dns_test_tick(struct dns_test *t, uint32_t gateway);
bool dns_test_has_failed(const struct dns_test *t);
void dns_test_close(struct dns_test *t);

/* Zero-initialize it. */
struct upstream_test {
	struct dns_test dns;
	bool is_waiting;
	unsigned pause;              /* ticks until the next query */
	unsigned routed, unrouted;   /* ticks in a row */
	unsigned resolved, refusals; /* queries in a row */
};

/* Look up the default route, and query the node's DNS servers through the dnsmasq at @gateway. 0: none responds. */
void upstream_test_tick(struct upstream_test *t, uint32_t gateway);
struct lan_upstream upstream_test_result(const struct upstream_test *t);
void upstream_test_close(struct upstream_test *t);

#endif
