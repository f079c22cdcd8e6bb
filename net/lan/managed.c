/* SPDX-License-Identifier: Apache-2.0
 * A network that the cluster makes. */
#include "net/lan/managed.h"

#include "net/lan/cipher.h"
#include "net/lan/filter.h"
#include "net/lan/filter_host.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/host_names.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define OVERHEAD     50 /* bytes of a frame that the tunnel needs; more by IPv6 */
#define OVERHEAD_6   70
#define VXLAN_PORT   4789 /* inside the encryption; the other one is the nodes' own */
#define DAYS         (24 * 3600 * USEC_PER_SEC)
#define AGAIN_AFTER  2 /* seconds, for a server that has ended */
#define STABLE_AFTER (4 * USEC_PER_SEC * AGAIN_AFTER)

struct managed {
	uint32_t number;
	struct buf made; /* of what the devices were made, as a text */
	struct buf told; /* what the server was told */
	bool was_restored;
	/* the server of addresses and names */
	char dhcp[PATH_BYTES_MAX + 64], hosts[PATH_BYTES_MAX + 64];
	struct buf arguments; /* each with a zero behind it */
	pthread_t server;
	bool is_served;
	_Atomic bool stopping;
	_Atomic int status;                /* of its last exit */
	_Atomic usec_t exited, failing_at; /* when that was, and the last one that followed another */
};

/* "10.9.0.0/24" */
struct subnet {
	uint32_t first, last; /* the network's own address, and the one for all */
	unsigned bits;
};

static bool read_subnet(const char *text, struct subnet *ret)
{
	char address[INET_ADDRSTRLEN] = "", end;
	struct in_addr in;

	if (sscanf(text, "%15[0-9.]/%u%c", address, &ret->bits, &end) != 2 || ret->bits < 8 || ret->bits > 24 ||
	    inet_pton(AF_INET, address, &in) != 1)
		return false;
	ret->last = ntohl(in.s_addr) | (0xffffffffu >> ret->bits);
	ret->first = ret->last & ~(0xffffffffu >> ret->bits);
	return true;
}

bool lan_subnet(const char *text, uint32_t *ret_first, uint32_t *ret_last)
{
	struct subnet s;

	if (!read_subnet(text, &s))
		return false;
	*ret_first = s.first;
	*ret_last = s.last;
	return true;
}

static void write_ip(uint32_t address, char ret[INET_ADDRSTRLEN])
{
	const struct in_addr in = {htonl(address)};

	CHECK(inet_ntop(AF_INET, &in, ret, INET_ADDRSTRLEN) != NULL);
}

void lan_bridge(uint32_t number, char ret[IFNAMSIZ])
{
	(void)snprintf(ret, IFNAMSIZ, "kn%u", number);
}

static void tunnel_of(uint32_t number, char ret[IFNAMSIZ])
{
	(void)snprintf(ret, IFNAMSIZ, "kv%u", number);
}

/* ---- ports ---- */

void lan_assign_ports(struct lan_network *networks, size_t n)
{
	const struct lan_network *first = NULL;

	for (size_t i = 0; i < n; i++)
		if (networks[i].number && (!first || networks[i].number < first->number))
			first = &networks[i];
	for (size_t i = 0; first && i < n; i++)
		networks[i].second_port = networks[i].number && networks[i].encrypt != first->encrypt;
}

uint16_t managed_port(const struct lan_network *network, const char *listen)
{
	unsigned long port = strtoul(strrchr(listen, ':') + 1, NULL, 10);

	if (network->second_port)
		port = port == UINT16_MAX ? port - 1 : port + 1;
	return (uint16_t)port;
}

static uint16_t tunnel_port(const struct lan_network *network, const char *listen)
{
	return network->encrypt ? VXLAN_PORT : managed_port(network, listen);
}

void managed_release_ports(const struct lan_network *networks, size_t n, const char *listen)
{
	struct if_nameindex *all = if_nameindex();

	for (const struct if_nameindex *i = all; i && i->if_index; i++) {
		uint16_t port = strncmp(i->if_name, "kv", 2) == 0 ? inspect_link(i->if_name).port : 0;
		bool is_wanted = port == 0;

		for (size_t k = 0; k < n && !is_wanted; k++)
			is_wanted = networks[k].number == strtoul(i->if_name + 2, NULL, 10) &&
				    tunnel_port(&networks[k], listen) == port;
		if (!is_wanted && links_is_ours(i->if_name) && links_remove(i->if_name, NULL) == 0)
			filter_tunnel_remove(i->if_name);
	}
	if (all)
		if_freenameindex(all);
}

/* ---- devices ---- */

struct addresses {
	char own[INET_ADDRSTRLEN + 4], gateway[INET_ADDRSTRLEN + 4], route[INET_ADDRSTRLEN + 4];
};

static void write_prefix(uint32_t address, const struct subnet *s, char ret[INET_ADDRSTRLEN + 4])
{
	char ip[INET_ADDRSTRLEN];

	write_ip(address, ip);
	(void)snprintf(ret, INET_ADDRSTRLEN + 4, "%s/%u", ip, (uint8_t)s->bits);
}

/* @ret: those that the bridge should have. */
static bool has_addresses(const char *bridge, const struct managed_plan *p, const struct subnet *s,
			  struct addresses *ret)
{
	if (p->network->lacks_gateway) {
		struct inspect_list list = inspect_list(bridge, INSPECT_ADDRESSES);

		free(list.v);
		return list.n == 0;
	}
	write_prefix(s->last - (uint32_t)p->node, s, ret->own);
	write_prefix(s->first + 1, s, ret->gateway);
	write_prefix(s->first, s, ret->route);
	return inspect_has(bridge, INSPECT_ADDRESSES, (const char *[]){ret->own, ret->gateway, NULL}) &&
	       inspect_has(bridge, INSPECT_ROUTES, (const char *[]){ret->route, NULL});
}

/* The node's own address is the first, so that it speaks as itself. The kernel adds the route with it. */
static int give_addresses(const char *bridge, const struct managed_plan *p, const struct subnet *s, struct err *e)
{
	struct inspect_list old;
	struct addresses a;
	int rc;

	if (has_addresses(bridge, p, s, &a))
		return 0;
	old = inspect_list(bridge, INSPECT_ADDRESSES);
	while (old.n > 0)
		links_disown(bridge, old.v[--old.n].address);
	free(old.v);
	if (p->network->lacks_gateway)
		return 0;
	rc = links_give(bridge, a.own, e);
	return rc < 0 ? rc : links_give(bridge, a.gateway, e);
}

static void bridge_mac(const struct managed_plan *p, char ret[18])
{
	(void)snprintf(ret, 18, "0a:6b:%02x:%02x:%02x:%02zx", p->network->number >> 16 & 0xff,
		       p->network->number >> 8 & 0xff, p->network->number & 0xff, p->node & 0xff);
}

/* Of the tunnel: the nodes' own addresses, or those inside the encryption. */
struct ends {
	char own[LAN_ADDRESS_BYTES_MAX];
	char inside[NODES_MAX][LAN_ADDRESS_BYTES_MAX];
	const char *others[NODES_MAX + 1];
};

/* Returns the port. */
static uint16_t find_ends(const struct managed_plan *p, struct ends *ret)
{
	size_t n = 0;

	if (p->network->encrypt)
		cipher_address(p->node, ret->own);
	else
		lan_host(p->listen, ret->own);
	for (; p->others[n]; n++) {
		cipher_address(p->numbers[n], ret->inside[n]);
		ret->others[n] = p->network->encrypt ? ret->inside[n] : p->others[n];
	}
	ret->others[n] = NULL;
	return tunnel_port(p->network, p->listen);
}

static bool is_in(const struct subnet *s, const char *address)
{
	struct in_addr in;

	return inet_pton(AF_INET, address, &in) == 1 && ntohl(in.s_addr) >= s->first && ntohl(in.s_addr) <= s->last;
}

/* Would the network take the way to a node, so that nothing could change it back? */
static bool has_nodes(const struct managed_plan *p, const struct subnet *s)
{
	char own[LAN_ADDRESS_BYTES_MAX];
	bool ret;

	lan_host(p->listen, own);
	ret = is_in(s, own);
	for (const char **other = p->others; *other; other++)
		ret |= is_in(s, *other);
	return ret;
}

static void drop_devices(uint32_t number)
{
	char device[IFNAMSIZ];

	tunnel_of(number, device);
	(void)links_remove(device, NULL);
	filter_tunnel_remove(device);
	lan_bridge(number, device);
	(void)links_remove(device, NULL);
	filter_gateway_remove(device);
}

static int make_devices(const struct managed_plan *p, const struct subnet *s, unsigned mtu, struct err *e)
{
	char bridge[IFNAMSIZ], tunnel[IFNAMSIZ], mac[18], gateway[INET_ADDRSTRLEN], alias[NAME_BYTES_MAX + 24];
	struct ends ends;
	const struct links_tunnel t = {.id = p->network->number,
				       .port = find_ends(p, &ends),
				       .local = ends.own,
				       .bridge = bridge,
				       .others = ends.others,
				       .mtu = mtu};
	bool has_gateway = !p->network->lacks_gateway;
	int rc;

	lan_bridge(p->network->number, bridge);
	tunnel_of(p->network->number, tunnel);
	write_ip(s->first + 1, gateway);
	bridge_mac(p, mac);
	(void)snprintf(alias, sizeof alias, "kedge network %s", p->network->name);
	rc = links_bridge(bridge, mac, mtu, alias, e);
	if (rc == 0) /* the gateway's filter covers IPv4 only */
		rc = links_setting(bridge, "ipv6", "disable_ipv6", "1", e);
	if (rc == 0)
		rc = has_gateway ? filter_gateway(bridge, p->network->subnet, e) : filter_no_gateway(bridge, e);
	if (rc == 0) /* before the tunnel is a way to other gateways */
		rc = links_tunnel(tunnel, &t, e);
	if (rc == -EEXIST)
		return err_set(e, rc, "UDP port %u is in use; remove the other tunnel that has it (ip -d link)",
			       t.port);
	if (rc == 0)
		rc = filter_tunnel(tunnel, has_gateway ? gateway : NULL, has_gateway && !p->network->lacks_dhcp,
				   ends.others, t.port, e);
	links_set_mtu(bridge, mtu);
	return rc < 0 ? rc : give_addresses(bridge, p, s, e);
}

static bool is_intact(const struct managed_plan *p, const struct subnet *s, unsigned mtu)
{
	char bridge[IFNAMSIZ], tunnel[IFNAMSIZ], mac[18];
	struct inspect_link b, t;
	struct addresses a;
	struct ends ends;

	lan_bridge(p->network->number, bridge);
	tunnel_of(p->network->number, tunnel);
	bridge_mac(p, mac);
	b = inspect_link(bridge);
	t = inspect_link(tunnel);
	return (b.flags & t.flags & IFF_UP) && t.master == b.index && b.mtu == mtu && t.mtu == mtu &&
	       strcmp(b.mac, mac) == 0 && t.port == find_ends(p, &ends) &&
	       inspect_setting(bridge, "ipv6", "disable_ipv6", "1") && has_addresses(bridge, p, s, &a) &&
	       inspect_has(tunnel, INSPECT_FLOODING, ends.others);
}

/* ---- the server of addresses and names ---- */

/* One that an agent left that was killed has the port, and knows nothing new. */
static void end_old_server(const struct managed *m)
{
	const struct timespec pause = {.tv_nsec = 10 * 1000 * 1000};
	char file[sizeof m->dhcp + 32];
	int32_t pids[8];

	(void)snprintf(file, sizeof file, "--dhcp-hostsfile=%s", m->dhcp);
	for (int i = 0; i < 100; i++) {
		size_t n = process_find_programs("dnsmasq", file, pids, ARRAY_LEN(pids));

		if (n == 0)
			return;
		for (size_t k = 0; k < n; k++) {
			int fd = process_open_program(pids[k], "dnsmasq");

			if (fd >= 0) {
				(void)process_signal(fd, SIGKILL);
				(void)close(fd);
			}
		}
		(void)nanosleep(&pause, NULL);
	}
}

static void *serve(void *ctx)
{
	struct managed *m = ctx;
	const char *argv[32] = {NULL};
	size_t n = 0;

	for (size_t at = 0; at < m->arguments.len; at += strlen(argv[n - 1]) + 1)
		argv[n++] = (const char *)m->arguments.data + at;
	while (!m->stopping) {
		const struct child c = {.argv = argv, .patience = 3650 * DAYS, .cancel = &m->stopping};
		struct buf said = {0};
		int rc;

		end_old_server(m);
		rc = child_run(&c, &said);

		if (!m->stopping) {
			usec_t now = clock_boottime();

			m->status = rc;
			if (m->exited && now < m->exited + STABLE_AFTER)
				m->failing_at = now;
			m->exited = now;
			log_warning("network: dnsmasq exited (%d), restarting it: %.200s", rc, (char *)said.data);
			(void)sleep(AGAIN_AFTER);
		}
		buf_free(&said);
	}
	return NULL;
}

static void stop_server(struct managed *m)
{
	if (!m->is_served)
		return;
	m->stopping = true;
	CHECK(pthread_join(m->server, NULL) == 0);
	m->is_served = false;
	m->stopping = false;
	(void)unlink(m->dhcp);
	(void)unlink(m->hosts);
}

static void add(struct buf *to, const char *fmt, ...) KEDGE_PRINTF(2, 3);

static void add(struct buf *to, const char *fmt, ...)
{
	char text[PATH_BYTES_MAX + 128];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	buf_append(to, text, strlen(text) + 1);
}

static void make_arguments(struct managed *m, const struct managed_plan *p, const struct subnet *s, unsigned mtu)
{
	char bridge[IFNAMSIZ], first[INET_ADDRSTRLEN], gateway[INET_ADDRSTRLEN], mask[INET_ADDRSTRLEN];
	struct buf *a = &m->arguments;

	lan_bridge(m->number, bridge);
	write_ip(s->first, first);
	write_ip(s->first + 1, gateway);
	write_ip(~(0xffffffffu >> s->bits), mask);
	buf_consume(a, a->len);
	add(a, "dnsmasq");
	add(a, "--keep-in-foreground");
	add(a, "--conf-file=/dev/null");
	add(a, "--no-hosts");
	add(a, "--pid-file=");
	add(a, "--user=root");
	add(a, "--group=root");     /* with another one it would outlive this process */
	add(a, "--log-facility=-"); /* else it closes what it is watched by */
	add(a, "--quiet-dhcp");
	add(a, "--interface=%s", bridge);
	add(a, "--except-interface=lo");
	add(a, "--bind-interfaces");
	if (!p->network->lacks_dhcp) /* without a range, the other DHCP options have no effect */
		add(a, "--dhcp-range=%s,static,%s,1h", first, mask);
	add(a, "--dhcp-hostsfile=%s", m->dhcp);
	add(a, "--addn-hosts=%s", m->hosts);
	add(a, "--leasefile-ro");
	add(a, "--dhcp-authoritative");
	add(a, "--dhcp-option=option:router,%s", gateway);
	add(a, "--dhcp-option=option:dns-server,%s", gateway);
	add(a, "--dhcp-option=option:mtu,%u", mtu);
	add(a, "--domain=%s.internal", p->network->name);
	add(a, "--local=/%s.internal/", p->network->name);
	add(a, "--expand-hosts");
}

/* @ret_changed: the files say something else now. */
static int write_hosts(struct managed *m, const struct managed_plan *p, bool *ret_changed, struct err *e)
{
	struct buf dhcp = {0}, hosts = {0}, both = {0};
	int rc = 0;

	host_names_write(p->network->name, p->given, p->n_given, &dhcp, &hosts);
	buf_printf(&both, "%.*s%.*s", (int)dhcp.len, dhcp.len ? (char *)dhcp.data : "", (int)hosts.len,
		   hosts.len ? (char *)hosts.data : "");
	*ret_changed = !m->is_served || both.len != m->told.len ||
		       (both.len > 0 && memcmp(both.data, m->told.data, both.len) != 0);
	if (*ret_changed) {
		rc = file_make_folder(p->run, 0711, e); /* only the embedded libvirt creates it otherwise */
		if (rc == 0)
			rc = file_replace(m->dhcp, dhcp.data, dhcp.len, 0600, e);
		if (rc == 0)
			rc = file_replace(m->hosts, hosts.data, hosts.len, 0600, e);
	}
	if (*ret_changed && rc == 0) { /* else the next call tries again */
		buf_free(&m->told);
		m->told = both;
		both = (struct buf){0};
	}
	buf_free(&both);
	buf_free(&dhcp);
	buf_free(&hosts);
	return rc;
}

/* It reads its files when it starts, which takes it no time. */
static int keep_server(struct managed *m, const struct managed_plan *p, const struct subnet *s, unsigned mtu,
		       struct err *e)
{
	bool changed;
	int rc;

	if (!m->is_served) { /* the server's thread reads them */
		(void)snprintf(m->dhcp, sizeof m->dhcp, "%s/net%u.dhcp", p->run, m->number);
		(void)snprintf(m->hosts, sizeof m->hosts, "%s/net%u.hosts", p->run, m->number);
	}
	rc = write_hosts(m, p, &changed, e);
	if (rc < 0 || !changed)
		return rc;
	if (m->is_served) {
		m->stopping = true;
		CHECK(pthread_join(m->server, NULL) == 0);
		m->stopping = false;
	}
	make_arguments(m, p, s, mtu);
	CHECK(pthread_create(&m->server, NULL, serve, m) == 0);
	m->is_served = true;
	return 0;
}

/* ---- as a whole ---- */

static void describe(const struct managed_plan *p, unsigned mtu, struct buf *ret)
{
	buf_printf(ret, "%s %d %u %s %u", p->network->subnet, p->network->encrypt, tunnel_port(p->network, p->listen),
		   p->listen, mtu);
	buf_printf(ret, " %d %d", p->network->lacks_gateway, p->network->lacks_dhcp);
	for (const char **other = p->others; *other; other++)
		buf_printf(ret, " %s", *other);
}

static bool is_same(const struct buf *a, const struct buf *b)
{
	return a->len == b->len && a->len > 0 && memcmp(a->data, b->data, a->len) == 0;
}

/* dnsmasq is bound to the bridge and announces its MTU, so it restarts with the devices. */
static int keep_devices(struct managed *m, const struct managed_plan *p, const struct subnet *s, unsigned mtu,
			struct err *e)
{
	struct buf wanted = {0};
	bool was_made;
	int rc = 0;

	describe(p, mtu, &wanted);
	was_made = is_same(&wanted, &m->made);
	if (!was_made || !is_intact(p, s, mtu)) {
		rc = make_devices(p, s, mtu, e);
		if (rc == 0)
			stop_server(m);
		m->was_restored = was_made && rc == 0;
	}
	if (rc < 0)
		buf_free(&wanted);
	buf_free(&m->made);
	m->made = wanted;
	return rc;
}

struct managed *managed_keep(struct managed *m, const struct managed_plan *p, struct err *e)
{
	struct lan_place place;
	struct subnet s = {0};
	bool has_gateway = !p->network->lacks_gateway;
	unsigned mtu;

	if (!m) {
		m = xcalloc(1, sizeof *m);
		m->number = p->network->number;
	}
	m->was_restored = false;
	if (has_gateway && !read_subnet(p->network->subnet, &s)) {
		(void)err_set(e, -EINVAL, "invalid subnet '%s'", p->network->subnet);
		return m;
	}
	if (has_gateway && has_nodes(p, &s)) {
		stop_server(m);
		lan_bridge(m->number, place.card);
		if (if_nametoindex(place.card) != 0)
			drop_devices(m->number);
		buf_consume(&m->made, m->made.len);
		(void)err_set(e, -EADDRINUSE,
			      "subnet %s overlaps a node's address; recreate the network with another subnet",
			      p->network->subnet);
		return m;
	}
	mtu = lan_find(p->listen, &place, NULL) == 0 ? links_mtu(place.card) : 1500;
	mtu -= p->network->encrypt ? CIPHER_OVERHEAD + OVERHEAD_6 : p->listen[0] == '[' ? OVERHEAD_6 : OVERHEAD;
	if (keep_devices(m, p, &s, mtu, e) == 0 && has_gateway)
		(void)keep_server(m, p, &s, mtu, e);
	return m;
}

bool managed_was_restored(const struct managed *m)
{
	return m->was_restored;
}

/* The exit statuses are those of a shell, and of dnsmasq(8). */
bool managed_server_fails(const struct managed *m, char ret[REASON_BYTES_MAX])
{
	int status = m->status;

	if (!m->failing_at || clock_boottime() >= m->failing_at + STABLE_AFTER)
		return false;
	(void)snprintf(ret, REASON_BYTES_MAX, "no DHCP or DNS: %s",
		       status == 127 ? "dnsmasq is missing; apt install dnsmasq-base"
		       : status == 2
			       ? "dnsmasq cannot bind port 53 or 67; make the program that has it (ss -lntup) listen "
				 "only on its own interfaces"
			       : "dnsmasq keeps exiting; see journalctl -u kedged");
	return true;
}

uint32_t managed_number(const struct managed *m)
{
	return m->number;
}

struct managed *managed_free(struct managed *m, bool forever)
{
	stop_server(m);
	if (forever)
		drop_devices(m->number);
	buf_free(&m->made);
	buf_free(&m->told);
	buf_free(&m->arguments);
	free(m);
	return NULL;
}
