/* SPDX-License-Identifier: Apache-2.0
 * Gives each VM on a managed network a DNS name of its own. */
#include "net/lan/host_names.h"

#include "base/derive.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct claim {
	const struct lan_given *by;
	char host[NAME_BYTES_MAX];
	int distance; /* of the VM's name from the host name in lower case */
};

static struct claim claim_of(const struct lan_given *given)
{
	struct claim claim = {.by = given};

	for (size_t i = 0; given->vm[i]; i++) {
		claim.host[i] = isalnum((unsigned char)given->vm[i]) ? given->vm[i] : '-';
		claim.distance += tolower((unsigned char)claim.host[i]) != given->vm[i];
	}
	return claim;
}

static int compare_claims(const void *a, const void *b)
{
	const struct claim *x = a, *y = b;
	int order = strcasecmp(x->host, y->host);

	if (order == 0)
		order = x->distance - y->distance;
	if (order == 0)
		order = strcmp(x->by->vm, y->by->vm);
	return order ? order : strcmp(x->by->mac, y->by->mac);
}

/* In a DHCP line, dnsmasq reads these as a lease time, or as the order to ignore the guest. */
static bool is_keyword(const char *host)
{
	const char *unit = host + strspn(host, "0123456789");

	return strcmp(host, "ignore") == 0 || strcmp(host, "infinite") == 0 ||
	       (unit > host && strlen(unit) <= 1 && strchr("smhdwSMHDW", *unit));
}

static bool is_claimed(const struct claim *claims, const struct claim *end, const char *host)
{
	while (claims < end && strcasecmp(claims->host, host) != 0)
		claims++;
	return claims < end;
}

static void write_aliases(const struct claim *claims, const struct claim *end, struct buf *ret_hosts)
{
	for (const struct claim *c = claims; c < end; c++)
		for (size_t i = 0; i < LAN_ALIASES_MAX && c->by->aliases[i][0]; i++)
			if (!is_claimed(claims, end, c->by->aliases[i]))
				buf_printf(ret_hosts, "%s %s\n", c->by->address, c->by->aliases[i]);
}

void host_names_write(const char *network, const struct lan_given *given, size_t n, struct buf *ret_dhcp,
		      struct buf *ret_hosts)
{
	struct claim *claims = xcalloc(n + 1, sizeof *claims), *end = claims;

	for (size_t i = 0; i < n; i++)
		if (given[i].address[0] && strcmp(given[i].network, network) == 0)
			*end++ = claim_of(&given[i]);
	qsort(claims, (size_t)(end - claims), sizeof *claims, compare_claims);
	for (struct claim *c = claims, *holder = claims; c < end; c++) {
		if (strcasecmp(c->host, holder->host) != 0)
			holder = c;
		if (strcmp(c->by->vm, holder->by->vm) != 0)
			name_add_hash(c->host, sizeof c->host, c->by->vm);
		buf_printf(ret_dhcp, "%s,%s", c->by->mac, c->by->address);
		if (!is_keyword(c->host))
			buf_printf(ret_dhcp, ",%s", c->host);
		buf_printf(ret_dhcp, "\n");
		buf_printf(ret_hosts, "%s %s\n", c->by->address, c->host);
	}
	write_aliases(claims, end, ret_hosts);
	free(claims);
}
