/* SPDX-License-Identifier: Apache-2.0
 * The commands for a second site. */
#ifndef KEDGE_CLI_SITE_H
#define KEDGE_CLI_SITE_H

#include "cli/command.h"

/* kedge site vms: prints the members of the recovery plans, and the objects that they need. */
int command_site_vms(const struct args *args, struct err *e);
/* kedge site sync: updates the standbys of a plan now. */
int command_site_sync(const struct args *args, struct err *e);
/* kedge site handover: stops the VMs of a plan here, so that the other site can take them over. */
int command_site_handover(const struct args *args, struct err *e);
/* kedge site failover: takes over the VMs of a plan, or begins or ends a test of its standbys. */
int command_site_failover(const struct args *args, struct err *e);
/* kedge site failback: like a failover, but if both sites have run the VMs, this site's version is first stopped and
 * kept as snapshots. */
int command_site_failback(const struct args *args, struct err *e);

#endif
