/* SPDX-License-Identifier: Apache-2.0
 * The WireGuard peers of a managed network. The holder runs the tunnel, and the other nodes route to the holder. The
 * routes are in a table that only traffic from the network's bridge uses, so they never affect the node itself. The
 * subnets of the node's interfaces stay out of a peer's wider subnet, as they would in a single routing table. */
#include "net/lan/links.h"
#include "features/load_balancers/lan/internal.h"
#include "net/lan/routes.h"
#include "net/lan/tables.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TABLE_BASE    7443000u /* plus the network's number */
#define RULE          "pref 7443 iif kn%u lookup %u\n"
#define KEEPALIVE_SEC 25
#define SESSION_SEC   180 /* WireGuard's limit; it renews a session after 120 s */

void vpn_name_device(struct service *s, node_id_t self)
{
	(void)snprintf(s->device, sizeof s->device, "kp%un%u", (uint16_t)s->plan.network.number, (uint8_t)self);
}

/* The last argument is a file in memory with @text, which is freed. */
static int run_with_file(const char *program, const char *first, const char *second, struct buf *text, struct err *e)
{
	char path[] = "/dev/shm/kedge-vpn-XXXXXX";
	int fd = mkostemp(path, O_CLOEXEC), rc;

	if (fd < 0 || write(fd, text->data, text->len) != (ssize_t)text->len)
		rc = err_set(e, -EIO, "write to /dev/shm: %s", strerror(errno));
	else
		rc = service_run((const char *const[]){program, first, second, path, NULL}, NULL, e);
	if (fd >= 0) {
		(void)close(fd);
		(void)unlink(path);
	}
	explicit_bzero(text->data, text->len);
	buf_free(text);
	return rc;
}

static int configure(const struct service *s, struct err *e)
{
	const struct lan_vpn *vpn = &s->plan.vpn;
	struct buf text = {0};

	buf_printf(&text, "[Interface]\nPrivateKey=%s\nListenPort=%u\n", vpn->key, vpn->port);
	for (const struct lan_peer *p = vpn->peers; s->is_held && p < vpn->peers + vpn->n_peers; p++) {
		buf_printf(&text, "[Peer]\nPublicKey=%s\nEndpoint=%s\nPersistentKeepalive=%d\n", p->key, p->endpoint,
			   KEEPALIVE_SEC);
		for (size_t i = 0; p->subnets[i][0]; i++)
			buf_printf(&text, "AllowedIPs=%s\n", p->subnets[i]);
	}
	return run_with_file("wg", "syncconf", s->device, &text, e);
}

/* Both commands fail if there is nothing to do. */
static void change_rule(const char *verb, unsigned number, bool flushes)
{
	struct buf text = {0};

	buf_printf(&text, "rule %s " RULE, verb, number, TABLE_BASE + number);
	if (flushes)
		buf_printf(&text, "route flush table %u\n", TABLE_BASE + number);
	(void)run_with_file("ip", "-force", "-batch", &text, NULL);
}

/* Whether a peer has a wider subnet than @local, and none has the same. */
static bool is_inside_peer(const struct lan_vpn *vpn, const struct lan_prefix *local)
{
	struct lan_prefix remote;
	bool is_inside = false;

	for (const struct lan_peer *p = vpn->peers; p < vpn->peers + vpn->n_peers; p++)
		for (size_t i = 0; p->subnets[i][0]; i++) {
			if (!lan_prefix_parse(p->subnets[i], &remote) || !lan_prefix_contains(&remote, local))
				continue;
			if (remote.bits == local->bits)
				return false;
			is_inside = true;
		}
	return is_inside;
}

/* The routes are set from scratch after a change. */
static void find_local(struct service *s, const char *listen)
{
	struct local_subnets local = {0};
	const struct host_subnet *all;
	struct buf found = {0};

	if (!routes_list_subnets(listen, &found))
		return;
	all = (const void *)found.data;
	for (size_t i = 0; i < found.len / sizeof *all && local.n < VPN_LOCAL_MAX; i++)
		if (all[i].is_connected && !all[i].is_internal && is_inside_peer(&s->plan.vpn, &all[i].subnet))
			local.v[local.n++] = all[i].subnet;
	s->is_configured &= local.n == s->local.n && memcmp(local.v, s->local.v, sizeof local.v) == 0;
	s->local = local;
	buf_free(&found);
}

static int set_routes(const struct service *s, struct err *e)
{
	const struct lan_network *network = &s->plan.network;
	unsigned table = TABLE_BASE + network->number;
	uint32_t first = 0, last = 0;
	struct buf text = {0};
	char hop[64], local[LAN_PREFIX_BYTES_MAX];

	(void)lan_subnet(network->subnet, &first, &last);
	if (s->is_held || !s->plan.holder)
		(void)snprintf(hop, sizeof hop, "dev %s", s->device);
	else
		(void)snprintf(hop, sizeof hop, "via %s dev kn%u", ip_text(last - s->plan.holder).text,
			       network->number);
	change_rule("add", network->number, !s->is_configured);
	for (const struct lan_peer *p = s->plan.vpn.peers; p < s->plan.vpn.peers + s->plan.vpn.n_peers; p++)
		for (size_t i = 0; p->subnets[i][0]; i++)
			buf_printf(&text, "route replace %s %s table %u\n", p->subnets[i], hop, table);
	for (size_t i = 0; i < s->local.n; i++) {
		lan_prefix_format(&s->local.v[i], local);
		buf_printf(&text, "route replace throw %s table %u\n", local, table);
	}
	buf_printf(&text, "route replace throw %s table %u\n", network->subnet, table);
	return run_with_file("ip", "-4", "-batch", &text, e);
}

/* The first line of a dump begins with the private and the public key. The others are peers. */
static int read_state(struct service *s, struct err *e)
{
	struct buf dump = {0};
	int rc = service_run((const char *const[]){"wg", "show", s->device, "dump", NULL}, &dump, NULL);

	if (rc < 0 || sscanf((char *)dump.data, "%*s %47s", s->public_key) != 1)
		rc = err_set(e, -EIO, "wg cannot read the state of %s", s->device);
	for (size_t i = 0; rc == 0 && i < s->plan.vpn.n_peers; i++) {
		const char *line = strstr((char *)dump.data, s->plan.vpn.peers[i].key);
		char handshake[24];

		s->is_connected[i] = line && sscanf(line, "%*s %*s %*s %*s %23s", handshake) == 1 &&
				     strtoull(handshake, NULL, 10) + SESSION_SEC > clock_wall() / USEC_PER_SEC;
	}
	explicit_bzero(dump.data, dump.len);
	buf_free(&dump);
	return rc;
}

/* The gate's table ends with the last of Kedge's processes, but the tunnel does not. This table stays. */
static int require_gate(const struct service *s, struct err *e)
{
	char body[512];

	(void)snprintf(body, sizeof body,
		       "chain in {\ntype filter hook prerouting priority -140\niifname \"%s\" meta mark != " PASSED
		       " drop\n}\n"
		       "chain out {\ntype filter hook output priority -140\nudp sport %u meta mark != " PASSED
		       " drop\n}\n",
		       s->device, s->plan.vpn.port);
	return tables_set("ip", s->device, body, e);
}

static int keep_device(struct service *s, struct err *e)
{
	int rc = 0;

	if (!s->plan.network.number)
		return err_set(e, -EINVAL, "network %s is not managed", s->plan.network.name);
	if (!s->plan.vpn.key[0])
		return err_set(e, -EINVAL, "the secret must contain the output of wg genkey");
	if (!if_nametoindex(s->device)) {
		s->is_configured = false;
		rc = links_wireguard(s->device, e);
	}
	if (rc == -EOPNOTSUPP)
		return err_set(e, rc, "this kernel has no WireGuard support");
	if (rc == 0)
		rc = links_setting(s->device, "ipv4", "forwarding", "1", e);
	return rc < 0 ? rc : links_set(s->device, IFF_UP, 0, e);
}

void vpn_look(struct service *s, const char *listen)
{
	struct err *e = &s->error;

	*e = (struct err){0};
	find_local(s, listen);
	s->is_configured = keep_device(s, e) == 0 && require_gate(s, e) == 0 &&
			   (s->is_configured || configure(s, e) == 0) && set_routes(s, e) == 0 && read_state(s, e) == 0;
}

/* Matches the packets for the subnet @text of a peer. */
static void write_match(const struct service *s, const char *text, struct buf *ret)
{
	char local[LAN_PREFIX_BYTES_MAX];
	struct lan_prefix remote;

	buf_printf(ret, "iifname \"kn%u\" ip daddr %s", s->plan.network.number, text);
	for (size_t i = 0; i < s->local.n && lan_prefix_parse(text, &remote); i++) {
		lan_prefix_format(&s->local.v[i], local);
		if (lan_prefix_contains(&remote, &s->local.v[i]))
			buf_printf(ret, " ip daddr != %s", local);
	}
}

/* Traffic for a peer keeps its source address, and never leaves unencrypted, even while its route is missing. */
void vpn_write_rules(const struct service *s, struct buf *ret)
{
	const struct lan_vpn *vpn = &s->plan.vpn;
	const char *verdict = s->is_held && vpn->key[0] ? "meta mark set " PASSED " jump gate" : "drop";
	unsigned number = s->plan.network.number;

	buf_printf(ret, IP_RULE "leave udp sport %u %s\n", vpn->port, verdict);
	buf_printf(ret, IP_RULE "arrive iifname \"%s\" %s\n", s->device, verdict);
	buf_printf(ret, IP_RULE "leave oifname \"kn%u\" icmp type redirect drop\n", number);
	buf_printf(ret, IP_RULE "local iifname \"%s\" drop\n", s->device);
	buf_printf(ret, IP_RULE "through iifname \"%s\" oifname != \"kn%u\" drop\n", s->device, number);
	buf_printf(ret, IP_RULE "through oifname \"%s\" tcp flags syn tcp option maxseg size set rt mtu\n", s->device);
	for (const struct lan_peer *p = vpn->peers; p < vpn->peers + vpn->n_peers; p++) {
		for (size_t i = 0; p->subnets[i][0]; i++) {
			buf_printf(ret, IP_RULE "through ");
			write_match(s, p->subnets[i], ret);
			buf_printf(ret, " oifname != \"kn%u\" oifname != \"%s\" drop\n" IP_RULE "source ", number,
				   s->device);
			write_match(s, p->subnets[i], ret);
			buf_printf(ret, " snat to ip saddr\n");
		}
	}
}

void vpn_sweep(struct service *const *services, size_t n, node_id_t self)
{
	struct if_nameindex *all = if_nameindex();

	for (const struct if_nameindex *i = all; i && i->if_index; i++) {
		unsigned number, node;
		/* NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): a name has at most 15 characters */
		bool is_stray = sscanf(i->if_name, "kp%un%u", &number, &node) == 2 && node == self;

		for (size_t k = 0; k < n; k++)
			is_stray &= strcmp(services[k]->device, i->if_name) != 0;
		if (is_stray) {
			change_rule("del", number, true);
			(void)links_remove(i->if_name, NULL);
			tables_remove("ip", i->if_name);
		}
	}
	if (all)
		if_freenameindex(all);
}

void vpn_describe(const struct service *s, struct lan_service_state *ret)
{
	memcpy(ret->public_key, s->public_key, sizeof ret->public_key);
	for (; s->is_held && ret->n < s->plan.vpn.n_peers; ret->n++) {
		struct lan_target *t = &ret->targets[ret->n];

		memcpy(t->name, s->plan.vpn.peers[ret->n].name, sizeof t->name);
		t->state = s->is_connected[ret->n] ? "up" : "down";
		t->reason = s->is_connected[ret->n] ? NULL : "no recent handshake";
	}
}
