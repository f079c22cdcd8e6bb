/* SPDX-License-Identifier: Apache-2.0
 * The download of an image that a hub offers to its sites. */
#ifndef KEDGE_JOB_HUB_DOWNLOAD_H
#define KEDGE_JOB_HUB_DOWNLOAD_H

#include "agent/job/attempt.h"

#define HUB_URL_PREFIX "hub://" /* followed by the image's name at the hub */

/* [worker] Append what @writer lacks. -EINVAL: the hub does not offer it. */
[[nodiscard]] int job_download_from_hub(struct job_attempt *a, const struct worker_download *spec,
					struct image_writer *writer, struct err *e);

#endif
