/* SPDX-License-Identifier: Apache-2.0
 * Reads values as Windows and editors save them: with a byte-order mark, in UTF-16, or with CRLF. */
#ifndef KEDGE_CLI_INPUT_H
#define KEDGE_CLI_INPUT_H

#include "base/base.h"

/* Make @text UTF-8 without a mark, and with LF. */
void input_normalize(struct buf *text);
/* file_read() and the above. @max is the limit for UTF-8. */
[[nodiscard]] int input_read_file(const char *path, size_t max, struct buf *ret, struct err *e);
/* The next line of standard input without its end, cut to @size. False: there is none. */
bool input_read_line(char *ret, size_t size);

#endif
