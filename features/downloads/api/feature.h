/* SPDX-License-Identifier: Apache-2.0
 * Image sources and the download policy inside kedged. Everything is [loop]. */
#ifndef KEDGE_FEATURES_DOWNLOADS_API_FEATURE_H
#define KEDGE_FEATURES_DOWNLOADS_API_FEATURE_H

#include "agent/api/feature.h"
#include "features/downloads/kinds/kinds.h"

extern const struct feature downloads_feature[];
extern const struct kind_ops download_policy_ops;

/* The limits for a download that begins now. The policy of the request @places, which may be NULL, takes precedence.
 * PROTO_E_NOT_YET: the window is closed. */
[[nodiscard]] int downloads_pace(struct api *api, const struct apply_places *places, struct worker_pace *ret,
				 struct err *e);

#endif
