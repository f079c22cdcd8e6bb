/* SPDX-License-Identifier: Apache-2.0
 * What host updates, on the service loop, ask of the core. See agent/power/power.h. */
#ifndef KEDGE_AGENT_API_POWER_UPDATE_H
#define KEDGE_AGENT_API_POWER_UPDATE_H

#include "agent/api/requests/methods.h"

struct power_problems;

void site_check_reboot(struct api *api, uint64_t nodes, struct power_problems *ret);
void site_add_power(const struct store_power *record, struct change *c);
void site_describe_power(struct api *api, char ret[EVENT_BYTES_MAX]);
bool site_update_is_due(struct api *api, uint64_t revision);
void site_update_proceed(struct api *api, uint64_t revision, bool needs_reboot);
void site_update_permit(struct api *api, uint64_t revision, const char *wait);
void site_update_hold(struct api *api, bool level, bool drain);

#endif
