/* SPDX-License-Identifier: Apache-2.0
 * The interface settings behind redundant links. Each call blocks for a moment. */
#ifndef KEDGE_FEATURES_LINKS_ROUTES_H
#define KEDGE_FEATURES_LINKS_ROUTES_H

#include "base/base.h"

/* Let the interface of node @self accept its peers' packets, whichever way the route to them points. */
[[nodiscard]] int route_prepare_link(const char *name, node_id_t self, bool brings_up, struct err *e);
[[nodiscard]] int route_prepare_lan(const char *name, struct err *e);
void route_release_link(const char *name, node_id_t self);

#endif
