/* SPDX-License-Identifier: Apache-2.0
 * UTC times as text, in the formats of strftime(). Any thread may call these. */
#ifndef KEDGE_BASE_DATE_H
#define KEDGE_BASE_DATE_H

#include "base/types.h"

#define DATE_DAY     "%Y-%m-%d"
#define DATE_SECOND  DATE_DAY "T%H:%M:%S"
#define DATE_UTC     DATE_SECOND "Z"
#define DATE_RFC5322 "%a, %d %b %Y %H:%M:%S" /* without the zone */

/* Returns the length, or 0 if @size is too small. */
size_t date_format(usec_t wall, const char *format, char *ret, size_t size);

/* 0 unless all of @text is a time after the start of 1970, on a day that exists. A month stands for its first day. */
usec_t date_parse(const char *text, const char *format);

/* Accepts a fraction and an offset, as other programs write them. Times before 1970 become 0. */
[[nodiscard]] bool date_parse_rfc3339(const char *text, usec_t *ret);

#define SPAN_TEXT_BYTES 48
/* Such as "7.0 s" or "2 h 5 min". Returns @ret. */
const char *span_text(usec_t span, char ret[SPAN_TEXT_BYTES]);

#endif
