/* SPDX-License-Identifier: Apache-2.0
 * Resolves the name of a witness without ever making the loop wait.
 *
 * A dead name server blocks getaddrinfo() for many seconds, and libuv's pool also writes the Raft log. Each lookup
 * therefore has a detached thread, and its result is freed by whichever of the two sides lets go of it last. Lookups
 * happen only while the peer is being dialled. A failed one leaves the previous addresses in use. */
#include "net/names.h"

#include "net/internal.h"

#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LABEL_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
#define LABEL_BYTES_MAX  63
#define LOOKUP_EVERY     (5 * USEC_PER_SEC)
#define LOOKUP_WAIT      (500 * USEC_PER_MS) /* then the peer's other address has its turn */

struct net_lookup {
	char address[ADDRESS_BYTES_MAX], from[ADDRESS_BYTES_MAX];
	atomic_uint holders; /* at 1, the result is complete or unwanted */
	struct net_ips ips;
	struct err error;
};

/* The last label must begin with a letter, because getaddrinfo() reads "10.1" and "0x7f000001" as IP addresses. */
static bool is_host_name(const char *host, const char *end)
{
	for (;;) {
		size_t n = strspn(host, LABEL_CHARACTERS);

		if (n == 0 || n > LABEL_BYTES_MAX || host[0] == '-' || host[n - 1] == '-')
			return false;
		if (host + n == end || (host + n + 1 == end && host[n] == '.'))
			return host[0] > '9';
		if (host[n] != '.')
			return false;
		host += n + 1;
	}
}

bool net_address_is_name(const char *address)
{
	const char *colon = strchr(address, ':');
	char numeric[ADDRESS_BYTES_MAX + 16];

	if (!colon || strlen(address) >= ADDRESS_BYTES_MAX || !is_host_name(address, colon) ||
	    colon[1 + strspn(colon + 1, "0123456789")] != '\0')
		return false;
	(void)snprintf(numeric, sizeof numeric, "127.0.0.1%s", colon);
	return net_address_check(numeric, NULL) == 0;
}

int net_resolve(const char *address, const char *from, struct net_ips *ret, struct err *e)
{
	const struct addrinfo hints = {.ai_family = from[0] == '[' ? AF_INET6 : AF_INET,
				       .ai_socktype = SOCK_STREAM,
				       .ai_flags = AI_NUMERICSERV};
	const char *port = strchr(address, ':');
	char host[ADDRESS_BYTES_MAX], ip[INET6_ADDRSTRLEN];
	struct net_ips ips = {0};
	struct addrinfo *all;
	int rc;

	CHECK(net_address_is_name(address));
	(void)snprintf(host, sizeof host, "%.*s", (int)(port++ - address), address);
	rc = getaddrinfo(host, port, &hints, &all);
	if (rc != 0)
		return err_set(e, -EHOSTUNREACH, "DNS: %s", gai_strerror(rc));
	for (const struct addrinfo *a = all; a && ips.n < NET_NAME_IPS_MAX; a = a->ai_next)
		if (getnameinfo(a->ai_addr, a->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST) == 0)
			(void)snprintf(ips.v[ips.n++], ADDRESS_BYTES_MAX,
				       a->ai_family == AF_INET6 ? "[%s]:%.8s" : "%s:%.8s", ip, port);
	freeaddrinfo(all);
	if (ips.n == 0)
		return err_set(e, -EHOSTUNREACH, "DNS: the name has no usable address");
	*ret = ips;
	return 0;
}

static void let_go(struct net_lookup *lookup)
{
	if (lookup && atomic_fetch_sub(&lookup->holders, 1) == 1)
		free(lookup);
}

static void *look_up(void *ctx)
{
	struct net_lookup *lookup = ctx;

	(void)net_resolve(lookup->address, lookup->from, &lookup->ips, &lookup->error);
	let_go(lookup);
	return NULL;
}

static void begin_lookup(struct net_name *name, const char *from)
{
	struct net_lookup *lookup = xcalloc(1, sizeof *lookup);
	pthread_t thread;

	CHECK(!name->lookup);
	memcpy(lookup->address, name->address, sizeof lookup->address);
	text_fit(lookup->from, sizeof lookup->from, from);
	atomic_init(&lookup->holders, 2);
	name->began = clock_boottime();
	if (pthread_create(&thread, NULL, look_up, lookup) != 0) {
		free(lookup);
		return;
	}
	(void)pthread_detach(thread);
	name->lookup = lookup;
}

static void collect(struct net_name *name)
{
	if (!name->lookup || atomic_load(&name->lookup->holders) > 1)
		return;
	if (name->lookup->ips.n > 0)
		name->ips = name->lookup->ips;
	else
		text_fit(name->problem, sizeof name->problem, name->lookup->error.text);
	let_go(name->lookup);
	name->lookup = NULL;
}

void net_name_clear(struct net_name *name)
{
	let_go(name->lookup);
	*name = (struct net_name){.problem = "DNS: no response"};
}

int net_name_next(struct net_name *name, const char *address, const char *from, const char **ret)
{
	if (strcmp(name->address, address) != 0) {
		net_name_clear(name);
		text_fit(name->address, sizeof name->address, address);
	}
	collect(name);
	if (!name->lookup && (!name->began || clock_boottime() >= name->began + LOOKUP_EVERY))
		begin_lookup(name, from);
	if (name->ips.n == 0)
		return name->lookup && clock_boottime() < name->began + LOOKUP_WAIT ? -EAGAIN : -EHOSTUNREACH;
	*ret = name->ips.v[name->next++ % name->ips.n];
	return 0;
}
