/* SPDX-License-Identifier: Apache-2.0
 * `kedge apply --merge`: documents that name only the fields to change. */
#ifndef KEDGE_CLI_MERGE_H
#define KEDGE_CLI_MERGE_H

#include "cli/command.h"

/* Like apply_text(), but each document is merged into the current one. PROTO_E_CONFLICT: that has changed meanwhile. */
int merge_text(const struct args *args, const char *file, const char *folder, const struct buf *text, bool *ret_changed,
	       struct err *e);

#endif
