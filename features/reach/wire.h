/* SPDX-License-Identifier: Apache-2.0
 * Sends frames to a guest or in its name, and observes its NIC. Everything is [worker]. */
#ifndef KEDGE_REACH_WIRE_H
#define KEDGE_REACH_WIRE_H

#include "net/lan/frame.h"
#include "net/lan/policy.h"

#include <net/if.h>

struct wire {
	struct ether_addr mac; /* the guest's */
	uint16_t port;         /* only TCP and UDP with this port are observed */
	enum lan_pass pass;    /* of what is sent in the guest's name */
	/* private */
	char twin_name[IFNAMSIZ];
	char device[IFNAMSIZ], bridge[IFNAMSIZ];
	int fd, twin;
	uint8_t received[LAN_FRAME_BYTES];
};

/* On failure, the wire needs no closing. */
[[nodiscard]] int wire_open(struct wire *w, const char *device, const char *mac, struct err *e);
void wire_close(struct wire *w);

/* The frame passes the NIC's inbound rules. Its MAC addresses are filled in. */
void wire_send_to_guest(struct wire *w, struct lan_frame frame);
/* The caller must have checked that the guest may send the frame, and sets the receiver. False: it was not sent. */
bool wire_send_as_guest(struct wire *w, struct lan_frame frame);
/* The next frame that the guest has sent or been sent, other than those above. It is valid until the next call.
 * False: there was none before @until. */
bool wire_receive(struct wire *w, usec_t until, struct lan_frame *ret, bool *ret_is_from_guest);

#endif
