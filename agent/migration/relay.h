/* SPDX-License-Identifier: Apache-2.0
 * Between kedged and kedge-migrate, which carries one migration stream between a QEMU and the other node.
 *
 * Standard input is a SOCK_SEQPACKET socket. kedged sends one request; kedge-migrate reports once when it has
 * authenticated the source, and once if it fails. Both are programs of one build, so these are plain structs. */
#ifndef KEDGE_MIGRATION_RELAY_H
#define KEDGE_MIGRATION_RELAY_H

#include "net/net.h"

#define RELAY_PROGRAM "kedge-migrate"
#define RELAY_QEMU_FD 3
#define RELAY_PEER_FD 4 /* on the target: the connection that kedged accepted */

struct relay_request {
	uint32_t peer; /* the number in its certificate */
	uint64_t token;
	char address[ADDRESS_BYTES_MAX]; /* of the target; "": this is the target */
	char listen[ADDRESS_BYTES_MAX];
	char ca_cert[PATH_BYTES_MAX], cert[PATH_BYTES_MAX], key[PATH_BYTES_MAX];
	struct net_trust trust;
	size_t n_first;
	uint8_t first[NET_BULK_FIRST_BYTES_MAX]; /* what kedged has read from the connection */
};

struct relay_report {
	char error[REASON_BYTES_MAX]; /* "": the source is authenticated */
};

#endif
