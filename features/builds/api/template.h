/* SPDX-License-Identifier: Apache-2.0
 * Containers in the templates of VM sets. */
#ifndef KEDGE_FEATURES_BUILDS_API_TEMPLATE_H
#define KEDGE_FEATURES_BUILDS_API_TEMPLATE_H

#include "agent/api/kinds.h"

/* [loop] Add what the template @t of @plan needs from a pull. @old is the stored template, or NULL. The last two
 * digests are replaced together with the image. */
[[nodiscard]] int builds_complete_template(struct plan *plan, struct vm_spec *t, const struct vm_spec *old,
					   char kernel[DIGEST_BYTES_MAX], char initrd[DIGEST_BYTES_MAX],
					   struct mistake *m);

#endif
