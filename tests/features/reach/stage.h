/* SPDX-License-Identifier: Apache-2.0
 * Three network namespaces: a node, a guest behind a real macvtap or tap, and the rest of the network.
 *
 * The guest is 10.7.0.57 and fd07::57. Its router is .254 and ::254, with neighbours at .9, .130 and ::9, and with
 * 198.51.100.0/24 and fd09::9 behind it. Both sides serve TCP and UDP on stage_ports. */
#ifndef KEDGE_TESTS_REACH_STAGE_H
#define KEDGE_TESTS_REACH_STAGE_H

#include "net/lan/frame.h"
#include "net/lan/policy.h"

#define STAGE_DEVICE "guest0"
#define CLOSED_PORT  81

enum side { GUEST, PEERS };

extern const uint16_t stage_ports[3];

void stage_open(bool is_tap);
void stage_close(void);
/* Run a shell command there. */
void stage_run(enum side side, const char *command);

/* Send the first packet of @flow from a real socket, which is returned. */
int stage_send(const struct lan_flow *flow);
/* Close that socket. 0: the other end has responded within @wait_ms. -ECONNREFUSED or -ETIMEDOUT otherwise. */
int stage_finish(int fd, int wait_ms);

/* Send @frame from the rest of the network. */
void stage_send_frame(const struct lan_frame *frame);
/* Repeat the IGMPv2 @query until a report of that version arrives, which only a query provokes. */
bool stage_await_igmp_report(const struct lan_frame *query);

#endif
