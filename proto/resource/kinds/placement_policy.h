/* SPDX-License-Identifier: Apache-2.0
 * The spec of the cluster's placement policy. */
#ifndef KEDGE_RESOURCE_KINDS_PLACEMENT_POLICY_H
#define KEDGE_RESOURCE_KINDS_PLACEMENT_POLICY_H

#include "proto/resource/spec.h"

#define PLACEMENT_POLICY_NAME "default"

struct placement_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char admission[8];
	bool spread_replicas;
	uint32_t flap_limit, voters;
	usec_t flap_period, takeover_wait;
	bool return_after_drain;
	char time_zone[48];
	char vote_handover[12], late_replicas[8];
	usec_t vote_handover_after;
	char balancing[12], balance_strategy[8];
	uint32_t balance_threshold, balance_tolerance, max_temperature;
	usec_t balance_period, balance_cooldown, sleep_after;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

#endif
