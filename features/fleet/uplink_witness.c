/* SPDX-License-Identifier: Apache-2.0
 * A site's part of getting a witness: it sends a token, and then connects the waiting witness to one of its nodes. The
 * relay sees only their TLS. */
#include "features/fleet/uplink.h"
#include "net/names.h"

#include <string.h>

#define RELAY_TIME (15 * USEC_PER_SEC) /* less than the hub's patience */
#define DIALS      10

/* A token is kedge-join:ADDRESS:ID:SECRET:FINGERPRINT. The hub does not learn the address. */
static void send_token(struct uplink *u)
{
	struct fleet_witness reply = {0};
	struct uplink_answer answer;
	char token[ANSWER_BYTES_MAX], *at;

	if (unpack_str(unpack_key(uplink_ask(u, &fleet_witness_type, &reply, &answer), "token"), token, sizeof token)) {
		at = token + strlen(token);
		for (int colons = 0; colons < 3 && at > token;)
			colons += *--at == ':';
		*at = '\0';
		text_fit(reply.token, sizeof reply.token, at + 1);
		text_fit(u->inviting_node, sizeof u->inviting_node, token + strcspn(token, ":") + 1);
		uplink_send(u, &fleet_witness_type, &reply);
	} else {
		log_warning("cannot ask for a witness: %s", answer.error.text);
	}
	uplink_answer_free(&answer);
}

static int relay(const char *witness, const char *node, struct err *e)
{
	struct net_ips ips;

	if (!net_address_is_name(witness))
		return net_client_relay(witness, node, RELAY_TIME, e);
	return net_resolve(witness, node, &ips, e) < 0
		       ? e->code
		       : net_client_relay(ips.v[random_u64() % ips.n], node, RELAY_TIME, e);
}

void uplink_take_witness(struct uplink *u, const struct fleet_witness *w)
{
	struct err e = {0};
	int rc = -1;

	if (!u->link.witness)
		return;
	if (!w->address[0]) {
		send_token(u);
		return;
	}
	for (int i = 0; u->inviting_node[0] && rc < 0 && i < DIALS; i++) {
		uplink_pump(u);
		rc = relay(w->address, u->inviting_node, &e);
	}
	if (rc < 0 && u->inviting_node[0])
		log_warning("cannot reach the new witness: %s", e.text);
	u->inviting_node[0] = '\0';
}
