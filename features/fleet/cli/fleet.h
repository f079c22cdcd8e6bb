/* SPDX-License-Identifier: Apache-2.0
 * The commands of a fleet, --site and seed files. */
#ifndef KEDGE_CLI_FLEET_H
#define KEDGE_CLI_FLEET_H

#include "cli/command.h"
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/resource.h"

/* fleet.c: route the requests of @c through the hub, unless it needs a direct connection. */
int fleet_select_site(const struct command *c, const struct args *args, struct err *e);
int fleet_parse_token(const char *token, struct fleet_link_spec *ret, struct err *e);
/* [USER:PASSWORD@]HOST:PORT */
int fleet_parse_proxy(const char *proxy, struct fleet_link_spec *ret, struct err *e);
/* PROTO_E_EXISTS: the cluster has a link. */
int fleet_create_link(const struct args *args, const struct fleet_link_spec *link, struct err *e);

/* fleet_status.c: read the sites that @args selects, and print them as JSON or with @print. */
typedef void fleet_printer(const struct args *args, const struct msgpack_object *status);
int fleet_show(const struct args *args, fleet_printer *print, struct err *e);

int command_fleet_availability(const struct args *args, struct err *e);
int command_fleet_status(const struct args *args, struct err *e);
int command_seed(const struct args *args, struct err *e);

/* fleet_revoke.c */
int command_fleet_revoke(const struct args *args, struct err *e);
int command_fleet_revocations(const struct args *args, struct err *e);

/* fleet_offer.c */
int command_fleet_offer(const struct args *args, struct err *e);
int command_fleet_offered(const struct args *args, struct err *e);

/* rollout.c */
int rollout_warn(const struct args *args, void *spec, struct err *e);
int command_fleet_plan(const struct args *args, struct err *e);
int command_fleet_approve(const struct args *args, struct err *e);
int command_fleet_retry(const struct args *args, struct err *e);
int command_fleet_resume(const struct args *args, struct err *e);
int command_fleet_revert(const struct args *args, struct err *e);

#endif
