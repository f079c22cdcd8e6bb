/* SPDX-License-Identifier: Apache-2.0
 * Wake-on-LAN on the interface with the node's address, @listen. Everything is [any]. */
#ifndef KEDGE_FEATURES_SLEEP_WOL_H
#define KEDGE_FEATURES_SLEEP_WOL_H

#include "store/store.h"

/* Enable magic packets on the ports below any bridges, bonds and VLANs, and set @ret_macs to their addresses.
 * -EOPNOTSUPP: no port has accepted that, and @ret_macs has the addresses of all. */
[[nodiscard]] int wol_arm(const char *listen, char ret_macs[SLEEP_MACS_BYTES], struct err *e);

/* Broadcast a magic packet for each of @macs. */
[[nodiscard]] int wol_send(const char *listen, const char *macs, struct err *e);

#endif
