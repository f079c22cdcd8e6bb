/* SPDX-License-Identifier: Apache-2.0
 * A load balancer as NAT rules. Connection tracking keeps a connection on its backend when the rules change. */
#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "features/load_balancers/lan/internal.h"
#include "net/lan/tables.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <string.h>

#define BALANCED       "0x6b700001" /* the mark of a connection to a load balancer */
#define BALANCED_TABLE "kedge_balanced"
#define TO_GATE        "ct original ip daddr %s ct mark set " BALANCED " meta mark set " PASSED " jump gate\n"
#define UNLESS_PASSED  "ct mark " BALANCED " meta mark != " PASSED " drop\n"

/* ---- interfaces ---- */

static uint32_t address_in(const struct sockaddr *a)
{
	return ntohl(((const struct sockaddr_in *)(const void *)a)->sin_addr.s_addr);
}

static bool is_neighbour(const struct attachment *a, uint32_t address)
{
	uint32_t host = address & ~a->mask;

	return a->index && ((address ^ a->address) & a->mask) == 0 && address != a->address && host != 0 &&
	       host != ~a->mask;
}

/* Of several subnets, the one with @preferred is chosen. */
static int attach(const struct lan_network *network, const char *listen, uint32_t preferred, struct attachment *ret,
		  struct err *e)
{
	struct attachment found = {0};
	struct ifaddrs *all = NULL;
	struct lan_place place;

	if (lan_find_network(network, listen, &place, e) < 0)
		return e->code;
	if (getifaddrs(&all) < 0)
		return err_set(e, -errno, "cannot list network interfaces: %s", strerror(errno));
	for (const struct ifaddrs *i = all; i && !place.vlan; i = i->ifa_next) {
		if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET && strcmp(i->ifa_name, place.card) == 0) {
			struct attachment a = {"", if_nametoindex(place.card), address_in(i->ifa_addr),
					       address_in(i->ifa_netmask)};

			if (!found.index || is_neighbour(&a, preferred))
				found = a;
		}
	}
	freeifaddrs(all);
	if (!found.index)
		return err_set(e, -ENETUNREACH, "the node needs an IPv4 address in network %s", network->name);
	if (!network->number && !inspect_carrier(place.card, place.is_bridge))
		return err_set(e, -ENETDOWN, "interface '%s' has no carrier", place.card);
	memcpy(found.interface, place.card, IFNAMSIZ);
	*ret = found;
	return 0;
}

static bool has_udp(const struct lan_balancer *b)
{
	for (size_t i = 0; i < b->n_ports; i++)
		if (b->ports[i].is_udp)
			return true;
	return false;
}

static void find_listener(struct service *s, const char *listen)
{
	char host[LAN_ADDRESS_BYTES_MAX];

	lan_host(listen, host);
	if (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0)
		(void)snprintf(s->listener, sizeof s->listener, "%s%.6s", ip_text(s->front.address).text,
			       strrchr(listen, ':'));
	else if (listen[0] != '[')
		text_fit(s->listener, sizeof s->listener, listen);
	else
		(void)err_set(&s->error, -EAFNOSUPPORT, "kedged must listen on an IPv4 address");
}

void balancer_look(struct service *s, const char *listen)
{
	const struct lan_balancer *b = &s->plan.balancer;

	s->address = ntohl(inet_addr(b->address));
	s->error = (struct err){0};
	if (attach(&s->plan.network, listen, s->address, &s->front, &s->error) == 0 &&
	    attach(&b->backend_network, listen, s->address, &s->back, &s->error) == 0 &&
	    (!is_neighbour(&s->front, s->address) || links_is_gateway(b->address)))
		(void)err_set(&s->error, -EADDRNOTAVAIL,
			      "%s is outside the subnet of '%s', or reserved; recreate it with another address",
			      b->address, s->front.interface);
	if (!s->error.code && strcmp(s->plan.name, MANAGEMENT_PLAN) == 0)
		find_listener(s, listen);
	if (s->error.code)
		s->front.index = 0;
	balancer_adopt(s, s->is_held ? b : NULL);
}

/* ---- backends ---- */

static void retire(struct service *s, struct probe *p)
{
	if (p->was_used && has_udp(&s->plan.balancer))
		buf_append(&s->stale, &p->address, sizeof p->address);
	p->was_used = false;
}

static uint32_t choose_address(const struct service *s, const struct lan_backend *backend)
{
	for (size_t i = 0; i < ARRAY_LEN(backend->addresses); i++)
		if (is_neighbour(&s->back, backend->addresses[i]) && backend->addresses[i] != s->address)
			return backend->addresses[i];
	return 0;
}

void balancer_adopt(struct service *s, const struct lan_balancer *plan)
{
	struct probe next[BACKENDS_MAX] = {{0}};

	for (size_t i = 0; plan && i < plan->n_backends; i++) {
		next[i].address = choose_address(s, &plan->backends[i]);
		for (size_t k = 0; k < s->plan.balancer.n_backends; k++) {
			if (s->probes[k].address == next[i].address &&
			    strcmp(s->plan.balancer.backends[k].vm, plan->backends[i].vm) == 0) {
				next[i] = s->probes[k];
				s->probes[k] = (struct probe){0};
			}
		}
	}
	for (size_t k = 0; k < BACKENDS_MAX; k++) {
		probe_cancel(&s->probes[k]);
		retire(s, &s->probes[k]);
	}
	memcpy(s->probes, next, sizeof next);
}

/* A UDP flow has no end: it would stay with a dead backend for as long as its client keeps sending. */
bool balancer_forget_flows(struct service *s)
{
	struct ip_text backend;
	const char *const argv[] = {"conntrack",   "-D",         "-p", "udp", "--orig-dst", s->plan.balancer.address,
				    "--reply-src", backend.text, NULL};
	struct err e = {0};
	uint32_t address;

	if (s->stale.len == 0)
		return false;
	memcpy(&address, s->stale.data, sizeof address);
	buf_consume(&s->stale, sizeof address);
	backend = ip_text(address);
	if (service_run(argv, NULL, &e) == -ENOENT) /* it also fails if there was no flow */
		log_warning("load-balancer %s: UDP flows stay with %s: %s", s->plan.name, backend.text, e.text);
	return true;
}

/* ---- rules ---- */

int balancer_require_gate(struct err *e)
{
	return tables_set("ip", BALANCED_TABLE,
			  "chain in {\ntype filter hook prerouting priority -140\n" UNLESS_PASSED "}\n"
			  "chain out {\ntype filter hook output priority -140\n" UNLESS_PASSED "}\n",
			  e);
}

void balancer_release_gate(void)
{
	(void)service_run((const char *const[]){"conntrack", "-D", "--mark", BALANCED, NULL}, NULL, NULL);
	tables_remove("ip", BALANCED_TABLE);
}

static bool is_offered(const struct lan_backend *backend, size_t port)
{
	return !backend->is_withheld && !(backend->skipped_ports >> port & 1);
}

/* The owner of its address must be enforceable (write_owners()). A client that is certain to get an error is better
 * dropped, so that it retransmits. */
static bool is_worth_trying(const struct service *s, size_t i, const struct lan_port *port)
{
	const struct lan_balancer *b = &s->plan.balancer;
	const struct lan_backend *backend = &b->backends[i];
	const struct probe *p = &s->probes[i];
	uint16_t checked = backend->skipped_ports ? backend->check_port : b->check.port;

	return b->tries_failed && p->address && p->reason && backend->macs[0] && !p->is_taken &&
	       (!p->error || (p->error == ECONNREFUSED && (port->is_udp || port->target != checked)));
}

/* Backends that all fail their check may only be overloaded, and are then better than none. */
static bool gets_clients(const struct service *s, size_t i, size_t port)
{
	const struct lan_balancer *b = &s->plan.balancer;

	if (!is_offered(&b->backends[i], port) || s->probes[i].is_up)
		return is_offered(&b->backends[i], port);
	for (size_t k = 0; k < b->n_backends; k++)
		if (is_offered(&b->backends[k], port) && s->probes[k].is_up)
			return false;
	return is_worth_trying(s, i, &b->ports[port]);
}

static void follow_use(struct service *s, size_t i)
{
	bool is_used = false;

	for (size_t port = 0; port < s->plan.balancer.n_ports; port++)
		is_used |= gets_clients(s, i, port);
	if (is_used)
		s->probes[i].was_used = true;
	else if (!s->probes[i].is_up)
		retire(s, &s->probes[i]);
}

static void write_port(const struct service *s, size_t index, struct buf *ret)
{
	const struct lan_balancer *b = &s->plan.balancer;
	const struct lan_port *port = &b->ports[index];
	uint32_t backends[BACKENDS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < b->n_backends; i++)
		if (gets_clients(s, i, index))
			backends[n++] = s->probes[i].address;
	if (n == 0)
		return;
	/* First, because another load balancer may already drop the rest of the address's packets. */
	buf_printf(ret, "insert rule ip " SERVICES_TABLE " publish ip daddr %s %s dport %u dnat to %s mod %zu%s map {",
		   b->address, port->is_udp ? "udp" : "tcp", port->port,
		   b->hashes_source ? "jhash ip saddr" : "numgen inc", n, b->hashes_source ? " seed 1" : "");
	for (size_t i = 0; i < n; i++)
		buf_printf(ret, " %zu : %s,", i, ip_text(backends[i]).text);
	buf_printf(ret, " } : %u\n", port->target);
}

static void hook_owners(unsigned index, struct buf *ret)
{
	char interface[IFNAMSIZ];

	if (if_indextoname(index, interface))
		buf_printf(ret,
			   "add chain netdev " SERVICES_TABLE
			   " back%u { type filter hook egress device \"%s\" priority 0; }\n"
			   "flush chain netdev " SERVICES_TABLE " back%u\n"
			   "add rule netdev " SERVICES_TABLE " back%u meta mark " PASSED " jump owners\n",
			   index, interface, index, index);
}

/* A client's packet for the address of a backend leaves only to that backend's MAC address, whatever ARP has been told.
 * The exceptions come first, because two backends may claim one address. */
static void write_owners(const struct service *s, struct buf *ret)
{
	const struct lan_balancer *b = &s->plan.balancer;
	unsigned hooked = s->back.index;

	if (b->n_backends > 0)
		hook_owners(hooked, ret);
	for (size_t i = 0; i < b->n_backends; i++) {
		const struct probe *p = &s->probes[i];
		const uint64_t *macs = b->backends[i].macs;

		if (!p->address || !macs[0])
			continue;
		if (p->interface != s->back.index && p->interface != hooked) /* the macvlan, for a local guest */
			hook_owners(hooked = p->interface, ret);
		for (size_t k = 0; k < ARRAY_LEN(b->backends[i].macs) && macs[k]; k++)
			buf_printf(ret,
				   "insert rule netdev " SERVICES_TABLE " owners ip daddr %s @ll,0,48 %#llx accept\n",
				   ip_text(p->address).text, (unsigned long long)macs[k]);
		buf_printf(ret, "add rule netdev " SERVICES_TABLE " owners ip daddr %s drop\n",
			   ip_text(p->address).text);
	}
}

/* Without a backend, packets are dropped and not rejected, so that clients retransmit across a failover. */
void balancer_write_rules(struct service *s, struct buf *ret)
{
	const struct lan_balancer *b = &s->plan.balancer;

	if (!s->is_held || !s->front.index)
		return;
	for (size_t i = 0; i < b->n_backends; i++)
		follow_use(s, i);
	buf_printf(ret,
		   "add chain netdev " SERVICES_TABLE " out%u { type filter hook egress device \"%s\" priority 0; }\n"
		   "flush chain netdev " SERVICES_TABLE " out%u\n"
		   "add rule netdev " SERVICES_TABLE " out%u meta protocol arp jump claims\n"
		   "add rule netdev " SERVICES_TABLE " claims arp saddr ip %s jump gate\n",
		   s->front.index, s->front.interface, s->front.index, s->front.index, b->address);
	write_owners(s, ret);
	buf_printf(ret, IP_RULE "arrive " TO_GATE, b->address);
	buf_printf(ret, IP_RULE "leave " TO_GATE, b->address);
	buf_printf(ret, IP_RULE "source ct original ip daddr %s masquerade\n", b->address);
	for (size_t i = 0; i < b->n_ports; i++)
		write_port(s, i, ret);
	if (s->listener[0])
		buf_printf(ret, IP_RULE "publish ip daddr %s tcp dport %u dnat to %s\n", b->address, b->ports[0].port,
			   s->listener);
	buf_printf(ret, IP_RULE "publish ip daddr %s icmp type echo-request dnat to %s\n", b->address,
		   ip_text(s->front.address).text);
	buf_printf(ret, IP_RULE "publish ip daddr %s drop\n", b->address);
}

void balancer_describe(const struct service *s, struct lan_service_state *ret)
{
	for (; s->is_held && ret->n < s->plan.balancer.n_backends; ret->n++) {
		const struct lan_backend *backend = &s->plan.balancer.backends[ret->n];
		const struct probe *p = &s->probes[ret->n];
		struct lan_target *t = &ret->targets[ret->n];

		memcpy(t->name, backend->vm, sizeof t->name);
		t->state = p->is_up ? backend->is_withheld ? "withheld" : "up" : p->reason ? "down" : "checking";
		t->reason = p->reason;
	}
}
