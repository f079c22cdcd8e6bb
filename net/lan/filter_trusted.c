/* SPDX-License-Identifier: Apache-2.0
 * One table judges all that the bridges of managed networks route or deliver to this node, after reassembly and
 * whatever its source address. So a guest is filtered from its first packet, and a new service changes no NIC's table.
 *
 * An exception is a mark, which only the table of the guest's own NIC sets (add_passes() in filter.c). A mark does not
 * cross the overlay. No mark opens UDP to a node, since its tunnels accept any frame from another node's address. */
#include "net/lan/filter_trusted.h"

#include "net/lan/drops.h"
#include "net/lan/tables.h"

#include <netinet/in.h>
#include <stdio.h>

#define TABLE "kedge_trusted"

static const struct {
	const char *set, *name;
} types[TRUSTED_TYPES] = {
	[TRUSTED_HOST] = {"hosts", "a node of the cluster"},
	[TRUSTED_API] = {"members", "the port of a member of the cluster"},
	[TRUSTED_NFS] = {"nfs_servers", "an NFS server of the nodes"},
	[TRUSTED_KEYS] = {"key_providers", "a key provider of the nodes"},
	[TRUSTED_AUDIT] = {"audit_targets", "an audit target of the nodes"},
};

const char *filter_trusted_name(unsigned type)
{
	return type < TRUSTED_TYPES ? types[type].name : "a service that trusts the nodes";
}

static void add_element(struct buf *text, const struct trusted_service *s)
{
	char address[LAN_ADDRESS_BYTES_MAX];

	buf_printf(text, "%s", lan_ip_format(&s->ip, address));
	if (s->type != TRUSTED_HOST)
		buf_printf(text, " . %u", s->port);
}

static void add_set(struct buf *text, enum trusted_type type, const struct trusted_service *all, size_t n)
{
	const char *separator = "elements = { ";

	buf_printf(text, "set %s {\ntype ipv4_addr%s\n", types[type].set,
		   type == TRUSTED_HOST ? "" : " . inet_service");
	for (const struct trusted_service *s = all; s < all + n; s++) {
		if (s->type != type || s->ip.is_v6)
			continue;
		buf_printf(text, "%s", separator);
		add_element(text, s);
		separator = ", ";
	}
	buf_printf(text, "%s}\n", separator[0] == ',' ? " }\n" : "");
}

/* Drops, or returns for a packet that may pass. filter_trusted_blocks() predicts it. */
static void add_judge(struct buf *text)
{
	buf_printf(text, "chain judge {\nip daddr @hosts meta l4proto != { 1, 6 }");
	drops_add_verdict(text, DROP_TRUSTED, TRUSTED_HOST);
	buf_printf(text, "meta mark %#x return\nmeta mark %#x ip daddr . tcp dport @members return\n",
		   TRUSTED_MARK(PASS_ALL), TRUSTED_MARK(PASS_API));
	for (enum trusted_type type = TRUSTED_API; type < TRUSTED_TYPES; type++) {
		buf_printf(text, "meta l4proto { 6, 17 } ip daddr . th dport @%s", types[type].set);
		drops_add_verdict(text, DROP_TRUSTED, type);
	}
	buf_printf(text, "ip daddr @hosts meta l4proto 6");
	drops_add_verdict(text, DROP_TRUSTED, TRUSTED_HOST);
	buf_printf(text, "}\n");
}

int filter_trusted_set(const struct trusted_service *all, size_t n, struct err *e)
{
	static const char others[] = "iifname != \"kn*\" accept\nct state { established, related } accept\n";
	struct buf text = {0};

	if (n == 0) {
		tables_remove("inet", TABLE);
		return 0;
	}
	for (enum trusted_type type = 0; type < TRUSTED_TYPES; type++)
		add_set(&text, type, all, n);
	drops_add_recorder(&text, DROPS_PACKETS);
	add_judge(&text);
	buf_printf(&text,
		   "chain through {\ntype filter hook forward priority -1\npolicy accept\n%s"
		   "oifname \"kn*\" accept\njump judge\n}\n",
		   others);
	/* filter_gateway() decides about the rest. The table's other copy may have admitted the packet already. */
	buf_printf(&text,
		   "chain in {\ntype filter hook input priority -1\npolicy accept\n%s"
		   "meta mark %#x accept\nudp dport { 53, 67 } accept\ntcp dport 53 accept\n"
		   "ip daddr @hosts jump judge\nip daddr @hosts meta l4proto 6 meta mark set %#x\n}\n",
		   others, TRUSTED_ADMITTED, TRUSTED_ADMITTED);
	return tables_set_buf("inet", TABLE, &text, e);
}

bool filter_trusted_exists(void)
{
	return tables_has("inet", TABLE);
}

static bool is_listed(enum trusted_type type, const struct lan_flow *flow)
{
	struct buf element = {0};
	bool found;

	buf_printf(&element, "{ ");
	add_element(&element, &(struct trusted_service){type, flow->port, flow->peer});
	buf_append(&element, " }", sizeof " }");
	found = tables_run_on_set("inet", TABLE, "get element", types[type].set, (char *)element.data, nullptr,
				  nullptr);
	buf_free(&element);
	return found;
}

bool filter_trusted_blocks(const struct lan_flow *flow, enum lan_pass pass, enum trusted_type *ret)
{
	const bool is_tcp = flow->protocol == IPPROTO_TCP;

	if (flow->peer.is_v6 || flow->protocol == IPPROTO_ICMP)
		return false;
	*ret = TRUSTED_HOST;
	if (!is_tcp && is_listed(TRUSTED_HOST, flow))
		return true;
	if (pass == PASS_ALL || (pass == PASS_API && is_tcp && is_listed(TRUSTED_API, flow)))
		return false;
	for (*ret = TRUSTED_API; *ret < TRUSTED_TYPES; ++*ret)
		if (is_listed(*ret, flow))
			return true;
	*ret = TRUSTED_HOST;
	return is_listed(TRUSTED_HOST, flow);
}

void filter_trusted_read_drops(struct buf *ret)
{
	drops_read("inet", TABLE, ret);
}

int filter_trusted_mark(const char *device, enum lan_pass pass, struct err *e)
{
	struct buf text = {0};

	buf_printf(&text,
		   "chain from {\ntype filter hook ingress device \"%s\" priority 0\npolicy accept\nmeta mark set "
		   "%#x\n}\n",
		   device, TRUSTED_MARK(pass));
	return tables_set_buf("netdev", device, &text, e);
}
