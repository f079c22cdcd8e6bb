/* SPDX-License-Identifier: Apache-2.0
 * The spec of a patch plan. */
#ifndef KEDGE_FEATURES_PATCHING_KINDS_PATCH_PLAN_H
#define KEDGE_FEATURES_PATCHING_KINDS_PATCH_PLAN_H

#include "base/calendar.h"
#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define PATCH_PLAN_KIND "patch-plan"

struct patch_plan_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	uint32_t n_vms, n_match_labels, attempt;
	char vms[64][NAME_BYTES_MAX];
	struct named_text match_labels[4];
	char schedule[CALENDAR_BYTES_MAX], window[CALENDAR_BYTES_MAX], reboot[16];
	bool snapshot, rollback;
	usec_t soak, health_timeout, step_timeout;
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind patch_plan_kind;

#endif
