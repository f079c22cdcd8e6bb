/* SPDX-License-Identifier: Apache-2.0
 * The spec of a metrics target. */
#ifndef KEDGE_RESOURCE_KINDS_METRICS_TARGET_H
#define KEDGE_RESOURCE_KINDS_METRICS_TARGET_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define METRICS_TARGETS_MAX           4
#define METRICS_TARGET_TEXT_BYTES_MAX 1024

struct metrics_target_oauth2 {
	uint64_t said;
	char token_url[METRICS_TARGET_TEXT_BYTES_MAX];
	char client_id[METRICS_TARGET_TEXT_BYTES_MAX];
	char scope[METRICS_TARGET_TEXT_BYTES_MAX];
};

struct metrics_target_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char url[METRICS_TARGET_TEXT_BYTES_MAX];
	usec_t interval;
	char secret[NAME_BYTES_MAX];
	char user[METRICS_TARGET_TEXT_BYTES_MAX];
	struct metrics_target_oauth2 oauth2;
	uint32_t n_external_labels;
	struct named_text external_labels[LABELS_MAX];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

extern const struct kind metrics_target_kind;

#endif
