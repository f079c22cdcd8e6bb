/* SPDX-License-Identifier: Apache-2.0
 * The specs of image sources and of the download policy. */
#ifndef KEDGE_FEATURES_DOWNLOADS_KINDS_KINDS_H
#define KEDGE_FEATURES_DOWNLOADS_KINDS_KINDS_H

#include "base/calendar.h"
#include "proto/resource/spec.h"

#define IMAGE_SOURCES_MAX    128
#define DOWNLOAD_POLICY_NAME "default"

struct image_source_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], url[2048], sha256[DIGEST_BYTES_MAX];
	uint32_t copies, n_labels;
	char description[DESCRIPTION_BYTES_MAX];
	struct named_text labels[LABELS_MAX];
};

struct download_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], window[CALENDAR_BYTES_MAX];
	uint64_t rate;
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind image_source_kind, download_policy_kind;

#endif
