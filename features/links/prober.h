/* SPDX-License-Identifier: Apache-2.0
 * A thread that probes every path to every peer, and routes each peer through the best one. */
#ifndef KEDGE_FEATURES_LINKS_PROBER_H
#define KEDGE_FEATURES_LINKS_PROBER_H

#include "features/links/choice.h"
#include "net/lan/lan.h"
#include "proto/resource/kinds/node_profile.h"

#include <netinet/in.h>

#define PATH_LAN     NODE_LINKS_MAX /* the links come first */
#define PATHS        (PATH_LAN + 1)
#define PROBER_ROUND (40 * USEC_PER_MS) /* a path is left within four, before TCP's first retransmission */

/* Zeroed first: it is compared byte by byte. */
struct prober_config {
	char links[NODE_LINKS_MAX][IFNAMSIZ];
	struct sockaddr_in nodes[NODES_MAX + 1]; /* where those with links receive probes; port 0: it takes no part */
};

struct prober_peer {
	path_history_t histories[PATHS], prompt[PATHS];
	uint64_t lags_until[PATHS]; /* a round */
	unsigned slow, lagging;     /* sets of paths; the first includes the second */
	int current;
	unsigned silent_rounds; /* without an answer on any path */
	bool has_lan;           /* it says that the LAN connects it with some node */
	bool had_link;          /* a link to it has been clean */
};

struct prober_view {
	char interfaces[PATHS][IFNAMSIZ];
	unsigned speeds[PATHS];         /* negotiated, in Mbit/s; 0: unknown */
	char problem[REASON_BYTES_MAX]; /* in setting them up */
	struct prober_peer peers[NODES_MAX + 1];
};

struct prober;

/* [any] None of these waits for the network. @listen must stay. Closing leaves the routes, and returns NULL. */
struct prober *prober_open(node_id_t self, const char *listen);
void prober_configure(struct prober *p, const struct prober_config *config);
void prober_look(struct prober *p, struct prober_view *ret);
struct prober *prober_close(struct prober *p);

#endif
