/* SPDX-License-Identifier: Apache-2.0
 * What the scrub of image files (agent/api/standby/checks_files.c) needs from this module. */
#ifndef KEDGE_IMAGE_SCRUB_H
#define KEDGE_IMAGE_SCRUB_H

#include "agent/image/images.h"

/* [worker] As image_verify(), at most at this rate; 0: unlimited. */
[[nodiscard]] int image_scrub(const char *folder, const char *digest, uint64_t bytes_per_sec,
			      const _Atomic bool *cancel);

/* [loop] The file is intact. One that an administrator has put back is taken over. */
void images_confirm(struct images *im, const char *digest);
/* [loop] The file seems missing or damaged: verify it again, and replace it from another node. False: there is no
 * prospect of that, and @ret_obstacle completes "the file is ...". */
bool images_replace(struct images *im, const char *digest, char ret_obstacle[REASON_BYTES_MAX]);

#endif
