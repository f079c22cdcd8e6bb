/* SPDX-License-Identifier: Apache-2.0
 * Runs a program that needs further descriptors. */
#ifndef KEDGE_BASE_CHILD_FILES_H
#define KEDGE_BASE_CHILD_FILES_H

#include "base/child.h"

enum { CHILD_INPUT_FD = 3, CHILD_OUTPUT_FD };

/* [worker] As child_run(), and pass @input and @output with those numbers. Either may be -1. */
int child_run_with(const struct child *c, int input, int output, struct buf *text);

#endif
