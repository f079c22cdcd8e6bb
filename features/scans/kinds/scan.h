/* SPDX-License-Identifier: Apache-2.0
 * The spec of the vulnerability scan. */
#ifndef KEDGE_FEATURES_SCANS_KINDS_SCAN_H
#define KEDGE_FEATURES_SCANS_KINDS_SCAN_H

#include "base/calendar.h"
#include "features/scans/protocol.h"
#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

struct scan_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], feed[PATH_BYTES_MAX], schedule[CALENDAR_BYTES_MAX], alert_from[8];
	uint32_t n_match_labels;
	struct named_text match_labels[4];
	usec_t max_age;
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind scan_kind;

#endif
