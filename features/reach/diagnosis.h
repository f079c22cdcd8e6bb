/* SPDX-License-Identifier: Apache-2.0
 * Finds the first step at which traffic between a guest on this node and a host is lost. */
#ifndef KEDGE_REACH_DIAGNOSIS_H
#define KEDGE_REACH_DIAGNOSIS_H

#include "net/lan/policy.h"

#include <net/if.h>

#define REACH_HOST_BYTES    254
#define REACH_TEXT_BYTES    640
#define REACH_STEPS_MAX     10
#define REACH_PATIENCE      (2 * USEC_PER_SEC)
#define REACH_PATIENCES_MAX 4 /* in all, which is less than the time limit of a request */

struct reach_nic {
	unsigned index; /* in the VM's document */
	char device[IFNAMSIZ], mac[18], network[NAME_BYTES_MAX];
	char addresses[REASON_BYTES_MAX];       /* that the guest has used on it, separated by commas */
	char subnet[LAN_ADDRESS_BYTES_MAX + 4]; /* these three are "" unless Kedge configures them */
	char gateway[LAN_ADDRESS_BYTES_MAX], dns[LAN_ADDRESS_BYTES_MAX];
	char problem[REASON_BYTES_MAX]; /* of the network on this node */
	bool is_lan;
	bool uses_nat;      /* what leaves @subnet gets the node's address */
	bool is_behind_nat; /* no connection from outside @subnet arrives */
	bool has_peer;      /* the peer is in the same network */
	struct lan_limits limits;
};

/* The host, if it is a VM that the caller may see. */
struct reach_peer {
	char name[NAME_BYTES_MAX]; /* "": it is none */
	bool is_stopped, is_isolated;
	char macs[VM_CARDS_MAX * 18 + 1]; /* separated by spaces; "": it may use any */
	struct lan_limits limits;         /* only the rules */
};

struct reach_question {
	char vm[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	bool in;                     /* the host connects to the guest */
	char host[REACH_HOST_BYTES]; /* an address or a DNS name */
	uint8_t protocol;            /* IPPROTO_TCP, IPPROTO_UDP, or IPPROTO_ICMP for a ping */
	uint16_t port;
	bool is_isolated;
	usec_t patience; /* for each response */
	size_t n_nics;
	struct reach_nic *nics;
	struct reach_peer peer;
	/* [worker] Append what the rule @index of the VM, or of the peer, matches. False: `internal` has added it. */
	bool (*describe_rule)(void *ctx, bool of_peer, unsigned index, struct buf *ret);
	void *ctx;
};

/* Ordered by severity. */
enum reach_result { REACH_PASSED, REACH_UNVERIFIED, REACH_FAILED };

struct reach_step {
	const char *name; /* static: link, address, anti-spoofing, dns, rule, route, service or host */
	enum reach_result result;
	char text[REACH_TEXT_BYTES];
};

struct reach_report {
	enum reach_result result;            /* the worst of the steps */
	const struct reach_nic *nic;         /* NULL: the VM has none */
	char address[LAN_ADDRESS_BYTES_MAX]; /* of the host; "" if it was not resolved */
	size_t n;
	struct reach_step steps[REACH_STEPS_MAX]; /* only the last can have failed */
};

/* [worker] Blocks for up to REACH_PATIENCES_MAX times q->patience. */
void reach_diagnose(const struct reach_question *q, struct reach_report *ret);

#endif
